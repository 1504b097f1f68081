//! Streams: counts the open requests of one HTTP/2 connection.
//!
//! A client is *known* if its request has passed the access check (module `guard`). A connection is
//! busy while a known client has an open request on it. At all other times, the connection is idle.
//! The server can close an idle connection to make room for a new connection. So an unauthenticated
//! client cannot occupy a connection slot permanently.
//!
//! With HTTP/2 flow control, a client can keep reading from the socket, but leave one response
//! unread. hyper (the HTTP library) keeps such a response in memory. So this module sets a time
//! limit for reading a response. Responses of unknown length, such as event streams, have no limit,
//! because their clients may pause for any length of time.
//!
//! While one response is unread, the client can send more requests. The new responses also stay in
//! memory, so they are charged to the node's memory budget. A response without a body has no bytes
//! to charge, so this module limits the number of such responses instead.

use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, ready};

use axum::body::{Body, Bytes, HttpBody};
use dui_node::Admitted;
use dui_node::core::mutex::lock;
use hyper::body::{Frame, SizeHint};
use tokio::time::sleep;

use super::strangers::{Slot, Strangers};
use crate::server::socket::UNREAD_INTERVAL;

/// How many bytes a client must read within [`UNREAD_INTERVAL`]. If fewer bytes are
/// waiting, the client must read all of them within that time.
const READ_BYTES_MIN: usize = 1 << 20;

/// How many responses without a body can wait to be sent on one connection. Responses stay unsent
/// while the client does not read.
const UNSENT_HEADS_MAX: usize = 1_024;
/// The minimum size of a response's HEADERS frame (RFC 9113, section 4.1).
const HEAD_BYTES_MIN: usize = 10;

/// The open requests of one connection.
#[derive(Debug)]
pub(super) struct Streams {
    place: Arc<Admitted>,
    /// The number of open requests that have passed the access check. After a connection has moved
    /// to another thread, its requests can run on two threads. So lock this mutex while you mark
    /// `place` as busy or idle, to keep the updates in order.
    open: Mutex<usize>,
    /// Whether any request on this connection has passed the access check.
    is_known: AtomicBool,
    pub(super) strangers: Strangers,
    /// Whether writing is blocked because the client does not read from the socket.
    is_blocked: AtomicBool,
    /// The estimated number of unsent responses that have no body. Responses stay unsent while the
    /// client does not read from the socket.
    unsent_heads: AtomicUsize,
    /// The number of response chunks that the client has not read yet.
    unread: AtomicUsize,
    /// The number of response chunks that the client has read.
    read: AtomicUsize,
    /// How many bytes were written to the connection.
    written: AtomicUsize,
}

/// An open request. This value is dropped when the response is complete.
#[derive(Debug)]
pub(super) struct OpenStream {
    streams: Arc<Streams>,
    /// Counts the request towards the limit for unauthenticated or refused requests. `None` if the
    /// request has passed the access check.
    stranger: Option<Arc<Slot>>,
}

impl Streams {
    pub(super) fn new(place: Arc<Admitted>, strangers: Strangers) -> Self {
        Self {
            place,
            open: Mutex::new(0),
            is_known: AtomicBool::new(false),
            strangers,
            is_blocked: AtomicBool::new(false),
            unsent_heads: AtomicUsize::new(0),
            unread: AtomicUsize::new(0),
            read: AtomicUsize::new(0),
            written: AtomicUsize::new(0),
        }
    }

    /// Whether any open request has passed the access check.
    fn has_open(&self) -> bool {
        *self.count() > 0
    }

    fn count(&self) -> MutexGuard<'_, usize> {
        lock(&self.open)
    }

    /// Whether the connection has an open request that passed the access check, or a response that
    /// the client has not read yet.
    pub(super) fn is_busy(&self) -> bool {
        self.has_open() || self.unread.load(Relaxed) > 0 || self.is_blocked.load(Relaxed)
    }

    /// Returns an error if the connection has exceeded a limit and must end.
    pub(super) fn check(&self) -> io::Result<()> {
        if self.unsent_heads.load(Relaxed) > UNSENT_HEADS_MAX {
            return Err(io::Error::other("too many unread answers"));
        }
        self.strangers.check()
    }

    /// Whether any request on this connection has passed the access check.
    pub(super) fn is_known(&self) -> bool {
        self.is_known.load(Relaxed)
    }

    /// Counts a request that has passed the access check.
    pub(super) fn open(self: &Arc<Self>) -> OpenStream {
        let mut open = self.count();
        *open += 1;
        self.is_known.store(true, Relaxed);
        self.place.works();
        OpenStream {
            streams: self.clone(),
            stranger: None,
        }
    }

    /// Counts a request that is unauthenticated, or that the guard has refused.
    pub(super) fn open_for_stranger(self: &Arc<Self>) -> OpenStream {
        OpenStream {
            streams: self.clone(),
            stranger: Some(self.strangers.open()),
        }
    }

    /// Counts bytes that were written to the connection.
    pub(super) fn wrote(&self, bytes: usize) {
        self.written.fetch_add(bytes, Relaxed);
        // If another thread increments `unsent_heads` between the load and the store,
        // that increment is lost. This is acceptable, because the value is only an
        // estimate.
        let unsent = self.unsent_heads.load(Relaxed);
        let unsent = unsent.saturating_sub(bytes / HEAD_BYTES_MIN);
        self.unsent_heads.store(unsent, Relaxed);
    }

    /// Marks the connection as blocked and idle, because the client has stopped reading.
    pub(super) fn wait(&self) {
        self.is_blocked.store(true, Relaxed);
        self.place.waits();
    }

    /// Marks the connection as no longer blocked, because the client is reading again.
    pub(super) fn go_on(&self) {
        self.is_blocked.store(false, Relaxed);
        let open = self.count();
        if *open > 0 {
            self.place.works();
        }
    }

    /// Resolves when the client does not read an answer, or reads it too slowly.
    pub(super) async fn stuck(&self) {
        loop {
            let waits = self.unread.load(Relaxed) > 0;
            let [read, written] = [&self.read, &self.written].map(|it| it.load(Relaxed));
            sleep(UNREAD_INTERVAL).await;
            let has_written = self.written.load(Relaxed).wrapping_sub(written);
            if waits && self.read.load(Relaxed) == read && has_written < READ_BYTES_MIN {
                return;
            }
        }
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        if self.stranger.is_some() {
            return;
        }
        let mut open = self.streams.count();
        *open -= 1;
        if *open == 0 {
            self.streams.place.waits();
        }
    }
}

/// The answer to an open request.
pub(super) struct Answer {
    body: Body,
    stream: OpenStream,
    /// Whether there is a time limit for the client to read this answer.
    is_watched: bool,
}

impl Answer {
    pub(super) fn new(body: Body, stream: OpenStream) -> Self {
        let streams = &stream.streams;
        if let Some(slot) = &stream.stranger {
            streams.strangers.answered(slot.clone());
        } else if body.is_end_stream() && streams.is_blocked.load(Relaxed) {
            streams.unsent_heads.fetch_add(1, Relaxed);
        }
        // Responses to unauthenticated clients always have a time limit, because these
        // clients cannot call any method that returns an endless stream.
        let is_watched = stream.stranger.is_some() || body.size_hint().exact().is_some();
        Self {
            body,
            stream,
            is_watched,
        }
    }

    /// Sets the time limit also for a body that does not tell its size, if it `is_finite`.
    pub(super) fn watched_if(mut self, is_finite: bool) -> Self {
        self.is_watched |= is_finite;
        self
    }
}

impl HttpBody for Answer {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if !self.is_watched {
            return Poll::Ready(frame);
        }
        let watched = |bytes| Bytes::from_owner(Unread::new(bytes, &self.stream));
        Poll::Ready(frame.map(|frame| frame.map(|frame| frame.map_data(watched))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A chunk of a response body that hyper has not written to the socket yet.
struct Unread {
    bytes: Bytes,
    streams: Arc<Streams>,
    /// If the request is unauthenticated or was refused, it counts as open until this chunk is
    /// dropped. hyper can keep the chunk after the task of the request has finished.
    _stranger: Option<Arc<Slot>>,
}

impl Unread {
    fn new(bytes: Bytes, stream: &OpenStream) -> Self {
        stream.streams.unread.fetch_add(1, Relaxed);
        Self {
            bytes,
            streams: stream.streams.clone(),
            _stranger: stream.stranger.clone(),
        }
    }
}

impl AsRef<[u8]> for Unread {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Unread {
    fn drop(&mut self) {
        self.streams.unread.fetch_sub(1, Relaxed);
        self.streams.read.fetch_add(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::net::{IpAddr, Ipv4Addr};

    use dui_node::{Admission, Bounds, Budget, Consumer};
    use http_body_util::BodyExt;
    use tokio::time::timeout;

    use super::*;

    const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    /// Creates an `Admission` that accepts only one connection. Returns the `Admission` and the
    /// `Streams` of that connection.
    fn only() -> (Admission, Arc<Streams>) {
        let admission = Admission::new(Bounds {
            total: 1,
            unnamed: 1,
            per_address: 1,
            per_loopback_address: 1,
        });
        let place = Arc::new(admission.admit(HERE).unwrap());
        let strangers = Strangers::new(Budget::new(1 << 20), Consumer::at(HERE));
        (admission, Arc::new(Streams::new(place, strangers)))
    }

    #[tokio::test]
    async fn a_connection_keeps_its_place_until_its_last_request_has_ended() {
        let (admission, streams) = only();
        assert!(!streams.has_open());
        let one = streams.open();
        assert!(streams.has_open());
        let other = streams.open();
        drop(one);
        assert!(admission.admit(HERE).is_none());
        drop(other);
        assert!(admission.admit(HERE).is_some());
    }

    #[tokio::test]
    async fn a_request_of_a_stranger_does_not_keep_the_place_of_its_connection() {
        let (admission, streams) = only();
        let _open = streams.open_for_stranger();
        streams.go_on();
        assert!(admission.admit(HERE).is_some());
    }

    #[tokio::test]
    async fn a_known_client_that_leaves_many_empty_answers_unread_loses_its_connection() {
        let (_admission, streams) = only();
        let ask = || (0..1_000).for_each(|_| drop(Answer::new(Body::empty(), streams.open())));
        streams.wait();
        assert!(streams.is_busy());
        streams.go_on();
        ask();
        ask();
        assert!(!streams.is_busy() && streams.check().is_ok());
        // A client that reads slowly keeps its connection.
        streams.wait();
        for _ in 0..3 {
            streams.wrote(1_000 * HEAD_BYTES_MIN);
            ask();
            assert!(streams.check().is_ok());
        }
        ask();
        assert!(streams.check().is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_does_not_read_an_answer_is_noticed() {
        let (_admission, streams) = only();
        let stream = streams.open();
        let mut answer = Answer::new(Body::from("text"), stream);
        let unread = answer.frame().await.unwrap().unwrap();
        let long = UNREAD_INTERVAL * 4;
        timeout(long, streams.stuck()).await.unwrap();
        drop(unread);
        assert!(timeout(long, streams.stuck()).await.is_err());
    }
}
