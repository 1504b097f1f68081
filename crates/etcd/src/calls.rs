//! Calls: decides which node carries out a request, and whether the request is
//! sent again.
//!
//! ```text
//!   client ─▶ any node ─▶ the leader, or this node itself
//!                ▲            │ it no longer leads, and has changed nothing
//!                └────────────┘ repeat for up to 5 s
//! ```
//!
//! A failed request is retried if the failed attempt has changed nothing. It is also retried if a
//! repetition is harmless. Reads and lease renewals are harmless to repeat. A request with an id is
//! also harmless to repeat, because the managers use the id to detect duplicates. In all other
//! cases, the client gets an error that says that the result is unknown.

use std::time::Duration;

use bytes::Bytes;
use dui_node::consistent::Place;
use dui_node::core::NodeId;
use futures_util::StreamExt;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Status;

use crate::codec::{Requests, Responses};
use crate::error::{Problem, is_unreached, status as failed, unreached};
use crate::leaderless::{patience, while_led};
use crate::lease::KEEP_ALIVE;
use crate::lock::rounds::WAIT;
use crate::methods::{Access, Answer, Handler, Method, Needs};
use crate::once;
use crate::service::{Etcd, TIME_MAX};
use crate::tunnels::Kind;

/// The longest wait before a request is sent again. The wait ends early if a new leader
/// becomes known.
const PAUSE: Duration = Duration::from_millis(20);
/// After a node has learned of a new leader, it waits this long for the old leader's response. This
/// limit applies only to requests that can be retried.
const FORMER_LEADER_MAX: Duration = Duration::from_millis(100);
/// If an attempt of a long-running request fails after more than this time, the deadline of the
/// request is reset. The request then gets the full [`TIME_MAX`] again for its retries.
const WAIT_MIN: Duration = Duration::from_secs(1);
/// How long a node without a leader waits before it refuses a watch. Etcd's clients try again
/// without a pause.
const REFUSAL_DELAY: Duration = Duration::from_millis(250);

/// At most this many requests of one stream run concurrently. Concurrency lets the leader combine
/// many lease renewals into one log record.
const TOGETHER_MAX: usize = 64;

/// The sender of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A client.
    Client,
    /// Another node, which has forwarded a request from one of its clients. This node must not
    /// forward such a request to a third node.
    Node,
}

impl Etcd {
    /// Carries out a request that has a single response.
    pub(crate) async fn call(
        &self,
        method: &'static Method,
        request: Bytes,
        origin: Origin,
    ) -> Result<Bytes, Status> {
        let mut until = Instant::now() + TIME_MAX;
        let (mut tries, mut last) = (Tries::default(), None);
        loop {
            let place = self.place(method, &request, origin, until).await;
            let (began, asked) = (Instant::now(), place.as_ref().ok().copied());
            let response = match place {
                Ok(place) => self.call_at(place, method, &request, until).await,
                Err(status) => Err(status),
            };
            let status = match response {
                Err(status) if origin == Origin::Client && is_repeatable(method, &status) => status,
                response => return response,
            };
            if is_long(method)
                && began.elapsed() > WAIT_MIN
                && asked.is_some()
                && !is_unreached(&status)
            {
                until = Instant::now() + TIME_MAX;
            }
            tries.note(method, &status);
            if Instant::now() + PAUSE >= until {
                return Err(tries.result(status));
            }
            // Retries are rare. Box the future of `pause`, so that it does not enlarge the
            // future of every request.
            Box::pin(self.pause(asked, asked.is_some() && asked != last)).await;
            last = asked;
        }
    }

    /// Waits before the next attempt. The failed attempt went to the node `asked`. `is_first` is
    /// false if the last two attempts went to the same node. If `is_first` is true, the wait ends
    /// as soon as another node is the leader.
    async fn pause(&self, asked: Option<Place>, is_first: bool) {
        tokio::select! {
            () = sleep(PAUSE) => {}
            () = self.consistent().other_leader(asked), if is_first => {}
        }
    }

    async fn call_at(
        &self,
        place: Place,
        method: &'static Method,
        request: &Bytes,
        until: Instant,
    ) -> Result<Bytes, Status> {
        let (Handler::Unary(handler) | Handler::Long(handler) | Handler::Each(handler)) =
            method.handler
        else {
            return Err(Status::unimplemented("dui: this method is a stream"));
        };
        if let Place::There(node) = place {
            self.reach(node, Kind::Calls, until).await?;
        }
        let response: Answer<'_, Bytes> = match place {
            Place::Here => handler(self, request.clone()),
            Place::There(node) => {
                let (client, request) = (self.consumer(), request.clone());
                let call = self.tunnels().call(node, method.path, client, request);
                match is_harmless(method) && !is_long(method) {
                    true => Box::pin(unless(self.consistent().other_leader(Some(place)), call)),
                    false => Box::pin(call),
                }
            }
        };
        if is_long(method) {
            return response.await;
        }
        let response = timeout_at(until, response).await;
        response.unwrap_or_else(|_| Err(Problem::TimedOut.status()))
    }

    /// Opens a stream. `wants_leader` is set if the client has asked to be told when there is no
    /// leader. Other clients get an error after which they open the stream again.
    pub(crate) async fn open(
        &self,
        method: &'static Method,
        requests: Requests,
        origin: Origin,
        wants_leader: bool,
    ) -> Result<Responses, Status> {
        // Only the node of the client knows what the client has asked for.
        let is_told = wants_leader || origin == Origin::Node;
        let is_stream = matches!(method.handler, Handler::Stream(_));
        let told = move |status| match is_stream {
            true => for_stream(status, is_told),
            false => status,
        };
        let mut responses = self
            .responses(method, requests, origin)
            .await
            .map_err(told)?;
        if wants_leader || reports_changes(method) {
            responses = while_led(self.consistent().clone(), responses);
        }
        Ok(Box::pin(responses.map(move |it| it.map_err(told))))
    }

    async fn responses(
        &self,
        method: &'static Method,
        requests: Requests,
        origin: Origin,
    ) -> Result<Responses, Status> {
        let Handler::Stream(handler) = method.handler else {
            let etcd = self.clone();
            let responses = requests.map(move |request| {
                let etcd = etcd.clone();
                async move { etcd.call(method, request?, origin).await }
            });
            return Ok(Box::pin(responses.buffered(TOGETHER_MAX)));
        };
        let mut until = Instant::now() + TIME_MAX;
        if reports_changes(method) {
            let left = || patience(self.consistent());
            if left().is_zero() {
                sleep(REFUSAL_DELAY).await;
            }
            if left().is_zero() {
                return Err(Problem::NoLeader.status());
            }
            until = Instant::now() + left();
        }
        match self.stream_place(method, origin, until).await? {
            Place::Here => handler(self, requests).await,
            Place::There(node) => {
                let (tunnels, client) = (self.tunnels(), self.consumer());
                tunnels.open(node, method.path, client, requests).await
            }
        }
    }

    /// Finds the node for a stream, and connects to it. Waits out a change of the leader.
    async fn stream_place(
        &self,
        method: &Method,
        origin: Origin,
        until: Instant,
    ) -> Result<Place, Status> {
        loop {
            let place = self.place(method, &Bytes::new(), origin, until).await?;
            let Place::There(node) = place else {
                return Ok(place);
            };
            match self.reach(node, Kind::Streams, until).await {
                Err(_) if Instant::now() + PAUSE < until => sleep(PAUSE).await,
                reached => return reached.map(|()| place),
            }
        }
    }

    /// Connects to the leader `node`. Gives up at `until`, or when another node leads.
    async fn reach(&self, node: NodeId, kind: Kind, until: Instant) -> Result<(), Status> {
        tokio::select! {
            biased;
            reached = timeout_at(until, self.tunnels().reach(node, kind)) => {
                reached.unwrap_or_else(|_| Err(unreached()))
            }
            () = self.consistent().other_leader(Some(Place::There(node))) => Err(unreached()),
        }
    }

    /// Finds the node that can carry out a request.
    async fn place(
        &self,
        method: &Method,
        request: &Bytes,
        origin: Origin,
        until: Instant,
    ) -> Result<Place, Status> {
        let has_copy = || self.consistent().has_copy();
        let can_be_here = match method.needs {
            Needs::Nothing => true,
            Needs::Copy => has_copy(),
            Needs::Leader => false,
            Needs::LeaderUnless(is_enough) => has_copy() && is_enough(request),
        };
        if can_be_here {
            return Ok(Place::Here);
        }
        let limit = match origin {
            Origin::Client => until.saturating_duration_since(Instant::now()),
            // Another node has forwarded the request. This node might be the new leader, and might
            // not have learned the election result yet. So wait briefly.
            Origin::Node => PAUSE,
        };
        match self.consistent().leader(limit).await.map_err(failed)? {
            Place::There(_) if origin == Origin::Node => Err(Problem::NotLeader.status()),
            place => Ok(place),
        }
    }

    /// Whether this node knows a leader. Waits out an election.
    pub(crate) async fn has_leader(&self) -> bool {
        let consistent = self.consistent();
        consistent.leader(patience(consistent)).await.is_ok()
    }
}

/// Whether the silence of this stream tells the client that nothing has changed.
fn reports_changes(method: &Method) -> bool {
    [
        "/etcdserverpb.Watch/Watch",
        "/v3electionpb.Election/Observe",
    ]
    .contains(&method.path)
}

fn is_long(method: &Method) -> bool {
    matches!(method.handler, Handler::Long(_))
}

/// Whether a request that has failed with `status` can be sent again.
fn is_repeatable(method: &Method, status: &Status) -> bool {
    let nothing_done = Problem::NotLeader.is(status) || Problem::NoLeader.is(status);
    nothing_done || is_unknown(status) && is_harmless(method)
}

/// Whether it is safe to carry out a request of this method twice.
fn is_harmless(method: &Method) -> bool {
    // `WAIT` is safe to repeat. The first request adds the client's key to the queue of the
    // lock. A repeated request finds this key, and does not add a second key.
    method.access == Access::Read || [once::PATH, WAIT, KEEP_ALIVE].contains(&method.path)
}

/// Waits for `response` from the leader. The future `replaced` completes when another node becomes
/// the leader. Shortly after `replaced` completes, this function returns an error. This avoids a
/// long wait: if the old leader's host has vanished, the connection fails only after several
/// seconds.
async fn unless(
    replaced: impl Future<Output = ()>,
    response: impl Future<Output = Result<Bytes, Status>>,
) -> Result<Bytes, Status> {
    let silent = async {
        replaced.await;
        sleep(FORMER_LEADER_MAX).await;
    };
    tokio::select! {
        biased;
        response = response => response,
        () = silent => Err(Problem::LeaderLost.status()),
    }
}

/// Whether a request that has failed with `status` may have been carried out anyway.
fn is_unknown(status: &Status) -> bool {
    Problem::ConnectionLost.is(status) || Problem::LeaderLost.is(status)
}

/// The results of several attempts of one request.
#[derive(Default)]
struct Tries {
    /// The latest error that leaves the outcome unknown. The request may have been carried out
    /// despite this error.
    unknown: Option<Status>,
}

impl Tries {
    fn note(&mut self, method: &Method, status: &Status) {
        if method.access != Access::Read && is_unknown(status) {
            self.unknown = Some(status.clone());
        }
    }

    /// Returns the error that the client gets. `last` is the error of the last attempt.
    fn result(self, last: Status) -> Status {
        self.unknown.unwrap_or_else(|| for_client(last))
    }
}

/// Replaces the error `NotLeader` with `TimedOut`. A client cannot fix the cause of
/// `NotLeader`, and some clients would stop retrying after that error.
fn for_client(status: Status) -> Status {
    match Problem::NotLeader.is(&status) {
        true => Problem::TimedOut.status(),
        false => status,
    }
}

/// Replaces the errors `NotLeader` and `NoLeader` with [`Problem::LeaderLost`]. After `LeaderLost`,
/// etcd's clients reopen their stream. After `NotLeader` or `NoLeader`, they would cancel their
/// watches. `NoLeader` stays if the client `is_told` about it.
fn for_stream(status: Status, is_told: bool) -> Status {
    match Problem::NotLeader.is(&status) || Problem::NoLeader.is(&status) && !is_told {
        true => Problem::LeaderLost.status(),
        false => status,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::future::pending;

    use super::*;
    use crate::methods::by_path;

    #[test]
    fn a_watch_learns_that_there_is_no_leader_only_if_it_has_asked() {
        for problem in [Problem::NoLeader, Problem::NotLeader] {
            assert!(Problem::LeaderLost.is(&for_stream(problem.status(), false)));
        }
        assert!(Problem::NoLeader.is(&for_stream(Problem::NoLeader.status(), true)));
        assert!(Problem::LeaderLost.is(&for_stream(Problem::NotLeader.status(), true)));
        let other = for_stream(Problem::TimedOut.status(), false);
        assert!(Problem::TimedOut.is(&other));
    }

    #[tokio::test(start_paused = true)]
    async fn a_renewal_does_not_wait_for_a_leader_that_was_replaced_and_is_silent() {
        let answer = async |after| {
            sleep(after).await;
            Ok(Bytes::new())
        };
        assert!(unless(pending(), answer(TIME_MAX)).await.is_ok());
        assert!(unless(async {}, answer(PAUSE)).await.is_ok());
        let lost = unless(async {}, answer(TIME_MAX)).await.unwrap_err();
        let repeats = |path| is_repeatable(by_path(path).method().unwrap(), &lost);
        assert!(repeats(KEEP_ALIVE) && !repeats("/etcdserverpb.KV/Put"));
    }

    #[test]
    fn a_write_that_may_be_done_is_not_reported_as_undone() {
        let result = |path, statuses: [Problem; 2]| {
            let method = by_path(path).method().unwrap();
            let mut tries = Tries::default();
            let [first, last] = statuses.map(Problem::status);
            assert!(is_repeatable(method, &first), "{path}");
            tries.note(method, &first);
            tries.note(method, &last);
            tries.result(last)
        };
        let lost = [Problem::LeaderLost, Problem::NoLeader];
        assert!(Problem::LeaderLost.is(&result(once::PATH, lost)));
        let read = result("/etcdserverpb.KV/Range", lost);
        assert!(Problem::NoLeader.is(&read), "nothing is unknown about it");
        let undone = [Problem::NotLeader, Problem::NoLeader];
        assert!(Problem::NoLeader.is(&result(once::PATH, undone)));
    }
}
