//! Transfer: sends calls to one manager within its [window](super::window), and returns the
//! responses in the same order.
//!
//! A call that is large for the link is cut into [fragments](super::fragments), and the receiver
//! confirms each of them. A transfer fails when no response arrives for a while. Its total duration
//! has no limit.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use futures_util::stream::{FuturesOrdered, StreamExt};
use openraft::base::BoxFuture;
use tokio::time::{Instant, timeout_at};

use super::fragments::Cutter;
use super::remote::{Remote, RpcResult, unreachable};
use super::window::Window;
use crate::bugs::CopyBug;
use crate::rpc::AppendEntriesResponse;
use crate::rpc::Response;
use crate::transport::Unreached;

/// The receiver handles 64 requests of a connection at once, and others use the connection too.
const FLIGHTS_MAX: usize = 56;
/// A request gets at least this time for each byte, which is enough at 1 Mbit/s. That matters for
/// an older manager, which takes no fragments.
const BYTE_TIME: Duration = Duration::from_micros(9);
/// A request gets at most this much more time while the receiver says that it waits for its disk.
pub(super) const SYNCING_MAX: Duration = Duration::from_secs(8);

/// The response to a flight, and the time that it took.
type Arrival = (Result<Vec<u8>, Unreached>, Duration);

/// The calls that are on their way to one manager.
pub(super) struct Transfer<'a> {
    remote: &'a Remote,
    /// The longest time from one response to the next.
    patience: Duration,
    progressed: Instant,
    /// The rest of the latest call.
    unsent: Option<Cutter>,
    flights: VecDeque<Flight>,
    arrivals: FuturesOrdered<BoxFuture<'static, Arrival>>,
    bytes: usize,
    /// The part of `bytes` whose responses have come, and wait behind an older flight.
    answered: Arc<AtomicUsize>,
    /// The response to the oldest call. It comes with the fragment that arrives last.
    response: Option<Response>,
}

/// A request without a response: a whole call, or a fragment.
struct Flight {
    bytes: usize,
    /// Its bytes, and those that were ahead of it when it left.
    in_flight: usize,
    patience: Duration,
    ends_call: bool,
}

impl<'a> Transfer<'a> {
    pub(super) fn new(remote: &'a Remote, patience: Duration) -> Self {
        Self {
            remote,
            patience,
            progressed: Instant::now(),
            unsent: None,
            flights: VecDeque::new(),
            arrivals: FuturesOrdered::new(),
            bytes: 0,
            answered: Arc::default(),
            response: None,
        }
    }

    /// Sends a single call.
    pub(super) async fn ask(mut self, call: Vec<u8>) -> RpcResult<Response> {
        self.push(call);
        loop {
            if let Some(response) = self.advance().await? {
                return Ok(response);
            }
        }
    }

    /// `None` for an older manager.
    pub(super) fn window(&self) -> Option<Window> {
        self.remote.network.peers.window(self.remote.to)
    }

    /// Whether [`Self::push`] may be called.
    pub(super) fn has_room(&self) -> bool {
        self.unsent.is_none() && self.is_open()
    }

    fn is_open(&self) -> bool {
        let on_link = self.bytes - self.overtaking();
        self.flights.len() < FLIGHTS_MAX && self.window().is_none_or(|it| on_link < it.bytes())
    }

    /// The bytes that have arrived while an older call waits for a slow disk. If they filled the
    /// window, a large record and all behind it would miss the next sync.
    fn overtaking(&self) -> usize {
        let is_slow = || {
            self.remote
                .network
                .peers
                .syncing(self.remote.to)
                .is_some_and(|at| at.elapsed() < SYNCING_MAX)
        };
        Some(self.answered.load(Ordering::Relaxed))
            .filter(|it| *it > 0 && is_slow())
            .unwrap_or(0)
    }

    fn fragment_bytes(&self) -> usize {
        let window = self.window().filter(|_| !CopyBug::FloodedLink.is_made());
        window.map_or(usize::MAX, |it| it.bytes() / 2)
    }

    pub(super) fn push(&mut self, call: Vec<u8>) {
        assert!(self.unsent.is_none(), "the caller waits for room");
        if call.len() <= self.fragment_bytes() {
            return self.launch(call, true);
        }
        let number = self.remote.network.sendings.fetch_add(1, Ordering::Relaxed);
        self.unsent = Some(Cutter::new(number, call));
    }

    /// Waits for the next response. Returns `None` if the oldest call is not complete yet. This
    /// future can be dropped without a loss. After an error, the transfer is of no further use.
    pub(super) async fn advance(&mut self) -> RpcResult<Option<Response>> {
        while self.is_open()
            && let Some(cutter) = self.unsent.take()
        {
            let (fragment, rest) = cutter.cut(self.fragment_bytes());
            self.launch(
                fragment.encoded(self.remote.network.cluster),
                rest.is_none(),
            );
            self.unsent = rest;
            if self.has_room() {
                // The next call need not wait for a response.
                return Ok(None);
            }
        }
        let Some(patience) = self.flights.front().map(|it| it.patience) else {
            return std::future::pending().await;
        };
        let (peers, to) = (&self.remote.network.peers, self.remote.to);
        let arrival = loop {
            let (end, overtaking) = (self.progressed + patience, self.overtaking());
            let next = poll_fn(|cx| match self.arrivals.poll_next_unpin(cx) {
                Poll::Pending if self.overtaking() > overtaking => Poll::Ready(None),
                polled => polled,
            });
            let arrival = timeout_at(end, next).await;
            match arrival {
                // The window may have room again.
                Ok(None) => return Ok(None),
                // Each new attempt would bring new records, and so be too late again.
                Err(_)
                    if let Some(at) = peers.syncing(to)
                        && at > self.progressed =>
                {
                    self.progressed = at
                }
                _ => break arrival,
            }
        };
        let (bytes, took, flight) = match (arrival, self.flights.pop_front()) {
            (Ok(Some((Ok(bytes), took))), Some(flight)) => (bytes, took, flight),
            (failure, _) => {
                peers.update_window(to, Window::handle_failure);
                return Err(match failure {
                    Ok(Some((Err(unreached), _))) => unreachable(unreached),
                    _ => unreachable("the transfer makes no progress"),
                });
            }
        };
        self.progressed = Instant::now();
        self.bytes -= flight.bytes;
        self.answered.fetch_sub(flight.bytes, Ordering::Relaxed);
        let reply = self.remote.hear(&bytes);
        if let Some(held_us) = reply.held_us {
            let delay = took.saturating_sub(Duration::from_micros(held_us));
            peers.update_window(to, |it| {
                it.handle_response(flight.bytes, flight.in_flight, delay)
            });
        }
        if !reply.is_incomplete {
            self.response = Some(Response::decode(&bytes).map_err(unreachable)?);
        }
        // Each new attempt can begin with a small probe, and then fail with the same large record.
        let is_conflict = matches!(
            self.response,
            Some(Response::Append(AppendEntriesResponse::Conflict))
        );
        if !is_conflict || CopyBug::ProbingLeader.is_made() {
            peers.handle_confirmed(to, self.progressed);
        }
        if !flight.ends_call {
            return Ok(None);
        }
        let response = self.response.take().map(Some);
        response.ok_or_else(|| unreachable("it has lost a fragment"))
    }

    fn launch(&mut self, request: Vec<u8>, ends_call: bool) {
        let (bytes, began) = (request.len(), Instant::now());
        if self.flights.is_empty() {
            self.progressed = began;
        }
        self.bytes += bytes;
        self.flights.push_back(Flight {
            bytes,
            in_flight: self.bytes,
            patience: self.patience.max(BYTE_TIME * bytes as u32),
            ends_call,
        });
        // The transport must not give up while the requests ahead of this one make progress.
        let limit = self.flights.iter().map(|it| it.patience).sum::<Duration>() + SYNCING_MAX;
        let Remote { network, to, lane } = self.remote;
        let calling = network.transport.call(*to, *lane, request, limit);
        let answered = self.answered.clone();
        let arrival = async move {
            let response = calling.await;
            answered.fetch_add(bytes, Ordering::Relaxed);
            (response, began.elapsed())
        };
        self.arrivals.push_back(Box::pin(arrival));
    }
}
