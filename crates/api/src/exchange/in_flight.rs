//! In flight: counts the memory of each request against the node's memory budget.
//!
//! The request body is counted when it arrives. The response is counted before it is created. Both
//! stay counted until the client has received the response. The first bytes of the body and of the
//! response are not counted. These bytes are called the *free allowance*. So a node with a full
//! budget can still answer small requests, and report its state.
//!
//! An HTTP/2 connection can have many open requests, and their allowances would add up. So if a
//! connection already has an open request, each further request is charged a fixed amount, and gets
//! a much smaller allowance.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::FromRequestParts;
use axum::http::Extensions;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use dui_client::Code;
use dui_node::{Account, Budget, BudgetFull, Consumer};
use hyper::body::{Frame, SizeHint};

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

/// The default size limit for a request body. A route can set its own limit.
pub(crate) const BODY_BYTES_MAX: usize = 2 << 20;

/// The memory that one request takes from the budget. The memory is released when the last clone of
/// this value is dropped.
#[derive(Clone, Debug)]
pub(crate) struct InFlight(Arc<Share>);

#[derive(Debug)]
struct Share {
    account: Account,
    /// How many bytes are not charged to the memory budget. The request body and the response each
    /// have this allowance.
    free: usize,
    /// The size of the response so far, in bytes.
    answer: AtomicUsize,
    /// The largest body that the route accepts.
    body_max: AtomicUsize,
}

impl InFlight {
    /// Counts a request that has just arrived. `client` is the client whose limits
    /// apply.
    pub(crate) fn new(
        budget: &Budget,
        client: Option<Consumer>,
        connection: Option<&Connection>,
    ) -> Result<Self, Refusal> {
        let is_beside_others = connection.is_some_and(|connection| connection.is_beside_others);
        let in_flight = Self(Arc::new(Share {
            account: budget.request(client),
            free: match is_beside_others {
                true => INCLUDED_BYTES,
                false => FREE_BYTES,
            },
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

    /// Reserves more memory for a request body that has grown from `counted` to `length` bytes.
    pub(crate) fn body(&self, counted: usize, length: usize) -> Result<(), Refusal> {
        let counted = counted.max(self.0.free);
        if length > counted {
            self.take(length - counted)?;
        }
        Ok(())
    }

    /// Reserves memory for the next message of a stream. The reservation ends when the client has
    /// received the message.
    ///
    /// Set `lasts` for a long-lived stream, such as a watch. Small messages of such a stream need
    /// no reservation. So the stream stays open even if the memory budget is used up.
    pub(crate) fn message(&self, bytes: Bytes, lasts: bool) -> Result<Bytes, BudgetFull> {
        if bytes.len() <= if lasts { FREE_BYTES } else { self.0.free } {
            return Ok(bytes);
        }
        let account = self.0.account.another();
        account.take(bytes.len())?;
        Ok(held(bytes, account))
    }

    /// Reserves `bytes` additional bytes of the memory budget for the response.
    pub(crate) fn answer_more(&self, bytes: usize) -> Result<(), Refusal> {
        self.answer(self.0.answer.load(Ordering::Relaxed) + bytes)
    }

    /// Makes sure that enough memory is reserved for a response with this total size.
    fn answer(&self, bytes: usize) -> Result<(), Refusal> {
        let room = self.0.answer.load(Ordering::Relaxed).max(self.0.free);
        if bytes > room {
            self.take(bytes - room)?;
        }
        self.0.answer.fetch_max(bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Counts the size of the response against the memory budget. If the budget is full and the
    /// request is read-only (`reads`), returns a refusal instead of the response.
    pub(crate) fn answered(self, response: Response, reads: bool) -> Response {
        // Skip a streamed response, because its size is not known. The messages of a stream are
        // charged one by one.
        if let Some(bytes) = response.body().size_hint().exact() {
            match self.answer(usize::try_from(bytes).unwrap_or(usize::MAX)) {
                Err(refusal) if reads => return refusal.into_response(),
                // If the request was a write, the write has already been executed. So the client
                // must get the response even if the memory budget is full.
                Ok(()) | Err(_) => {}
            }
        }
        if self.0.account.is_empty() {
            return response;
        }
        let account = self.0.account.clone();
        response.map(|body| Body::new(Counted { body, account }))
    }
}

fn overloaded(full: BudgetFull) -> Refusal {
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
    account: Account,
}

/// Bytes that keep their memory reserved until they are written to the socket.
struct Waiting {
    bytes: Bytes,
    _account: Account,
}

fn held(bytes: Bytes, account: Account) -> Bytes {
    Bytes::from_owner(Waiting {
        bytes,
        _account: account,
    })
}

impl AsRef<[u8]> for Waiting {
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
        let counted = |bytes| held(bytes, self.account.clone());
        Poll::Ready(frame.map(|frame| frame.map(|frame| frame.map_data(counted))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
