//! Building: bounds the memory of the answers of a route that reads, whatever its handler does.
//!
//! Nobody knows the size of an answer before it is built. So only a few requests of a route build
//! at a time. An answer for which the budget has no room is dropped at once. Its request waits for
//! that much memory with empty hands, and then builds the answer again.

use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::{FromRequestParts, Request};
use axum::http::request::Parts;
use axum::response::Response;
use dui_node::core::mutex::lock;
use dui_node::{Turn, Turns};
use tokio::time::timeout;

use crate::exchange::in_flight::{ANSWER_TURN_MAX, InFlight, overloaded};
use crate::exchange::refusal::Refusal;

/// How many requests of one route may build an answer that the budget does not count yet.
const BUILDERS_MAX: u64 = 2;
/// A handler that takes longer waits for another node, and must not hold up the next request.
const TURN_MAX: Duration = Duration::from_millis(500);

/// The turns of one route. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct Builders(Turns);

/// One run of a handler. The default is that of a route without [`Builders`].
#[derive(Clone, Default)]
pub(crate) struct Attempt {
    turn: Arc<Mutex<Option<Turn>>>,
    is_second: bool,
}

impl Builders {
    pub(crate) fn new() -> Self {
        Self(Turns::new(BUILDERS_MAX))
    }

    /// Runs `handler` once or twice. It must change nothing, and gets no body.
    pub(crate) async fn answer<F: Future<Output = Response>>(
        self,
        head: Parts,
        in_flight: InFlight,
        handler: impl Fn(Request) -> F,
    ) -> Result<Response, Refusal> {
        let run = move |attempt: Attempt| {
            let mut request = Request::from_parts(head.clone(), Body::empty());
            request.extensions_mut().insert(attempt);
            handler(request)
        };
        let turn = timeout(ANSWER_TURN_MAX, self.0.take(in_flight.client(), 1)).await;
        let turn = turn.map_err(|_| overloaded("too many requests wait for this route"))?;
        let first = Attempt {
            turn: Mutex::new(Some(turn)).into(),
            is_second: false,
        };
        let mut running = pin!(run(first.clone()));
        let response = match timeout(TURN_MAX, &mut running).await {
            Ok(response) => response,
            Err(_) => {
                first.end_turn();
                running.await
            }
        };
        let bytes = usize::try_from(response.body().size_hint().lower()).unwrap_or(usize::MAX);
        let Err(lacking) = in_flight.try_answer(bytes) else {
            return Ok(response);
        };
        drop(response);
        first.end_turn();
        in_flight.answer_more(lacking).await?;
        let second = Attempt {
            is_second: true,
            ..Attempt::default()
        };
        Ok(run(second).await)
    }
}

impl Attempt {
    /// A handler asks this before it waits for a change, and so lets the next request build. It may
    /// not wait if an earlier attempt has waited already.
    pub(crate) fn may_wait(&self) -> bool {
        self.end_turn();
        !self.is_second
    }

    fn end_turn(&self) {
        *lock(&self.turn) = None;
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Attempt {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refusal> {
        Ok(parts.extensions.get().cloned().unwrap_or_default())
    }
}
