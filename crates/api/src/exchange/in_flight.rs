//! In flight: counts the memory of each request against the node's memory budget.
//!
//! A large body waits its turn before it is read, and counts until the request is carried out. A
//! large response waits its turn before it is created, and counts until the client has received it.
//! Small bodies and responses are not counted: they fit the *free allowance*. So a node with a full
//! budget can still answer small requests, and report its state.
//!
//! An HTTP/2 connection can have many open requests, and their allowances would add up. So if a
//! connection already has an open request, each further request is charged a fixed amount, and gets
//! a much smaller allowance.

use std::fmt::Display;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::FromRequestParts;
use axum::http::Extensions;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use dui_client::Code;
use dui_etcd::Claimed;
use dui_node::service::Service;
use dui_node::{Account, Budget, BudgetFull, Claim, Consumer, Priority};
use hyper::body::{Frame, SizeHint};
use tokio::time::timeout;

use crate::exchange::refusal::Refusal;
use crate::server::connection::Connection;

/// The free allowance: the number of bytes of a request body that are not charged to the
/// memory budget. The response has the same allowance.
pub(crate) const FREE_BYTES: usize = 16 << 10;

/// The fixed cost of an open HTTP/2 request in the memory budget, in bytes. The first open request
/// of a connection is free. The body and the response are counted separately.
pub(crate) const REQUEST_BYTES: usize = 4 << 10;

/// The smaller free allowance of a request that is already charged [`REQUEST_BYTES`]. For such a
/// request, this value replaces [`FREE_BYTES`].
const INCLUDED_BYTES: usize = 512;

/// The flow-control window of an HTTP/2 request: how much of its body can arrive while it waits.
pub(crate) const STREAM_WINDOW: u32 = 256 << 10;

/// A larger message of a stream counts as a large answer, if there is room among those. Smaller ones
/// do not, because a stream may stall for days, and reads would wait behind it.
const MESSAGE_BYTES_MAX: usize = 4 << 20;

/// A list of up to this size, such as that of the members, need not wait behind large answers.
const MODERATE_BYTES: usize = 256 << 10;

/// The longest wait for a response that is built whole. A few of them fill the memory. A stalled one
/// is ended only after this time, so a crowd of stalled clients does not fill it in several rounds.
pub(crate) const ANSWER_TURN_MAX: Duration = Duration::from_secs(25);

/// The default size limit for a request body. A route can set its own limit.
pub(crate) const BODY_BYTES_MAX: usize = 2 << 20;

/// Decides how much of the memory budget a request can use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// It changes nothing.
    Read,
    Write(Priority),
}

/// The memory that one request takes from the budget. The memory is released when the last clone of
/// this value is dropped.
#[derive(Clone, Debug)]
pub(crate) struct InFlight(Arc<Share>);

#[derive(Debug)]
struct Share {
    budget: Budget,
    /// Counts the request itself, and whatever cannot wait.
    account: Account,
    large_body: OnceLock<Claim>,
    large_answer: OnceLock<Arc<Claim>>,
    /// The size of the body so far, in bytes.
    body: AtomicUsize,
    /// How many bytes are not charged to the memory budget. The request body and the response each
    /// have this allowance.
    free: usize,
    /// The size of the response so far, in bytes.
    answer: AtomicUsize,
    /// The largest body that the route accepts.
    body_max: AtomicUsize,
}

impl InFlight {
    /// Counts a request that has just arrived. `client` is the client whose limits apply.
    pub(crate) fn new(
        budget: &Budget,
        client: Option<Consumer>,
        connection: Option<&Connection>,
        kind: Kind,
    ) -> Result<Self, Refusal> {
        let is_beside_others = connection.is_some_and(|connection| connection.is_beside_others);
        let free = match is_beside_others {
            true => INCLUDED_BYTES,
            false => FREE_BYTES,
        };
        let in_flight = Self(Arc::new(Share {
            budget: budget.clone(),
            account: match kind {
                Kind::Read => budget.yielding(client),
                Kind::Write(priority) => budget.request_with(priority, client),
            },
            large_body: OnceLock::new(),
            large_answer: OnceLock::new(),
            body: AtomicUsize::new(0),
            free,
            answer: AtomicUsize::new(0),
            body_max: AtomicUsize::new(BODY_BYTES_MAX),
        }));
        if is_beside_others {
            in_flight.take(REQUEST_BYTES)?;
        }
        Ok(in_flight)
    }

    /// Gets the `InFlight` from the extensions of a request. Returns `None` if the
    /// request came through a port without a memory budget.
    pub(crate) fn of(extensions: &Extensions) -> Option<Self> {
        extensions.get().cloned()
    }

    /// The client whose limits apply. `None` if no per-client limits apply.
    pub(crate) fn into_client(self) -> Option<Consumer> {
        self.client()
    }

    pub(crate) fn client(&self) -> Option<Consumer> {
        self.0.account.consumer().cloned()
    }

    /// Sets the largest body that the route accepts.
    pub(crate) fn limit_body(&self, bytes_max: usize) {
        self.0.body_max.store(bytes_max, Ordering::Relaxed);
    }

    /// The largest body that the route accepts.
    pub(crate) fn body_max(&self) -> usize {
        self.0.body_max.load(Ordering::Relaxed)
    }

    /// Reserves `bytes` additional bytes of the memory budget for the request.
    pub(crate) fn take(&self, bytes: usize) -> Result<(), Refusal> {
        self.0.account.take(bytes).map_err(overloaded)
    }

    /// Reserves memory for a body that has grown to `length` bytes, or refuses it at once.
    pub(crate) fn body_now(&self, length: usize) -> Result<(), Refusal> {
        match self.body_growth(length) {
            0 => Ok(()),
            more => self.take(more),
        }
    }

    /// Whether a body of `length` bytes is large, and has not had its turn yet.
    pub(crate) fn needs_turn(&self, length: usize) -> bool {
        length > FREE_BYTES.max(self.0.body.load(Ordering::Relaxed))
    }

    /// Waits until there is memory for a body of `length` bytes.
    pub(crate) async fn body(&self, length: usize) -> Result<(), Refusal> {
        if !self.needs_turn(length) {
            return self.body_now(length);
        }
        let Share {
            budget,
            large_body,
            free,
            ..
        } = &*self.0;
        let claim = large_body.get_or_init(|| budget.writing(self.client()));
        // The limit on connections bounds what their first requests hold.
        let unread = match *free {
            FREE_BYTES => 0,
            _ => length.min(STREAM_WINDOW as usize),
        };
        let turn = budget.turn(claim, self.body_growth(length), unread);
        turn.await.map_err(overloaded)
    }

    fn body_growth(&self, length: usize) -> usize {
        let before = self.0.body.fetch_max(length, Ordering::Relaxed);
        length.saturating_sub(before.max(self.0.free))
    }

    /// Reserves memory for the next message of a stream. The reservation ends when the client has
    /// received the message.
    ///
    /// Small messages need no reservation. So a watch stays open even if the budget is used up.
    pub(crate) fn message(&self, bytes: Bytes) -> Result<Bytes, BudgetFull> {
        self.note_sent(bytes.len());
        if bytes.len() <= FREE_BYTES {
            return Ok(bytes);
        }
        if bytes.len() > MESSAGE_BYTES_MAX {
            let claim = self.0.budget.reading(self.client());
            if claim.try_turn(bytes.len()) {
                return Ok(held(bytes, claim));
            }
        }
        let account = self.0.account.another();
        account.take(bytes.len())?;
        Ok(held(bytes, account))
    }

    /// Counts a part of a stream for `dui top`.
    pub(crate) fn note_sent(&self, bytes: usize) {
        self.0.budget.note_bytes(self.0.account.consumer(), bytes);
    }

    /// Waits until there is memory for `bytes` additional bytes of the response.
    pub(crate) async fn answer_more(&self, bytes: usize) -> Result<(), Refusal> {
        let total = self.0.answer.load(Ordering::Relaxed) + bytes;
        if total <= FREE_BYTES {
            return self.answer_now(total);
        }
        let turn = timeout(ANSWER_TURN_MAX, self.large_answer().turn(bytes)).await;
        turn.map_err(|_| {
            overloaded(format!(
                "other answers have used the memory for {ANSWER_TURN_MAX:?}"
            ))
        })?;
        self.0.answer.store(total, Ordering::Relaxed);
        Ok(())
    }

    /// Reserves memory for a response with this total size, unless it would have to wait its turn.
    /// The error has the bytes that it lacks.
    pub(crate) fn try_answer(&self, total: usize) -> Result<(), usize> {
        let more = total.saturating_sub(self.0.answer.load(Ordering::Relaxed));
        if total > FREE_BYTES && more > 0 {
            let fits = self.large_answer().try_turn(more)
                || total <= MODERATE_BYTES && self.take(more).is_ok();
            fits.then_some(()).ok_or(more)?;
            self.0.answer.store(total, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Reserves memory for a response with this total size, or refuses it at once.
    pub(crate) fn answer_now(&self, total: usize) -> Result<(), Refusal> {
        let counted = self.0.answer.load(Ordering::Relaxed).max(self.0.free);
        let more = total.saturating_sub(counted);
        if more > 0 && (total <= FREE_BYTES || !self.large_answer().try_turn(more)) {
            self.take(more)?;
        }
        self.0.answer.fetch_max(total, Ordering::Relaxed);
        Ok(())
    }

    /// Makes `service` count what it fetches from the leader as a part of this response.
    pub(crate) fn counting(&self, service: &Service) -> Service {
        let claim = self.large_answer().clone();
        service.clone().counting_in(claim, ANSWER_TURN_MAX)
    }

    fn large_answer(&self) -> &Arc<Claim> {
        let claim = || Arc::new(self.0.budget.reading(self.client()));
        self.0.large_answer.get_or_init(claim)
    }

    /// Counts the size of the response against the memory budget. If the budget is full and the
    /// request is read-only (`reads`), returns a refusal instead of the response.
    pub(crate) fn answered(self, response: Response, reads: bool) -> Response {
        let bytes =
            self.0.body.load(Ordering::Relaxed) + response.body().size_hint().lower() as usize;
        (self.0.budget).note_request(self.0.account.consumer(), bytes, is_refusal(&response));
        // A stream has the size 0 here. Its messages are charged one by one.
        if response.extensions().get::<Claimed>().is_none() {
            let bytes = response.body().size_hint().lower();
            match self.answer_now(usize::try_from(bytes).unwrap_or(usize::MAX)) {
                Err(refusal) if reads => return refusal.into_response(),
                // If the request was a write, the write has already been executed. So the client
                // must get the response even if the memory budget is full.
                Ok(()) | Err(_) => {}
            }
        }
        let claim = self.0.large_answer.get().cloned();
        if self.0.account.is_empty() && claim.as_ref().is_none_or(|it| it.bytes() == 0) {
            return response;
        }
        let memory = (self.0.account.clone(), claim);
        response.map(|body| Body::new(Counted { body, memory }))
    }
}

/// Whether a client lacks a right, has reached a limit, or is not served.
fn is_refusal(response: &Response) -> bool {
    use tonic::Code::{PermissionDenied, ResourceExhausted, Unauthenticated, Unavailable};
    let code = response.headers().get("grpc-status");
    let code = code.map(|it| tonic::Code::from_bytes(it.as_bytes()));
    matches!(response.status().as_u16(), 401 | 403 | 413 | 429 | 500..)
        || matches!(
            code,
            Some(PermissionDenied | ResourceExhausted | Unauthenticated | Unavailable)
        )
}

pub(crate) fn overloaded(full: impl Display) -> Refusal {
    let detail = format!(
        "{full}: try again in a moment, read and write less at once, or raise --request-memory"
    );
    Refusal::new(Code::Overloaded, detail)
}

/// Lets a handler take `InFlight` as an argument. A handler with a large response uses
/// it to reserve memory before it builds the response.
impl<S: Send + Sync> FromRequestParts<S> for InFlight {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refusal> {
        let detail = "the router of this request does not count what is in flight";
        Self::of(&parts.extensions).ok_or_else(|| Refusal::new(Code::Internal, detail))
    }
}

/// A response body that keeps its memory reserved until the client has received all bytes.
struct Counted {
    body: Body,
    memory: (Account, Option<Arc<Claim>>),
}

/// Bytes that keep their memory reserved until they are written to the socket.
struct Waiting<Memory> {
    bytes: Bytes,
    _memory: Memory,
}

fn held(bytes: Bytes, memory: impl Send + 'static) -> Bytes {
    Bytes::from_owner(Waiting {
        bytes,
        _memory: memory,
    })
}

impl<Memory> AsRef<[u8]> for Waiting<Memory> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl HttpBody for Counted {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        let counted = |bytes| held(bytes, self.memory.clone());
        Poll::Ready(frame.map(|frame| frame.map(|frame| frame.map_data(counted))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
