//! Route: decides which node carries out a request, and whether the request is sent again.
//!
//! ```text
//!   caller ─▶ any node ─▶ the leader, or this node itself
//!                ▲            │ it no longer leads, and has changed nothing
//!                └────────────┘ repeat for up to 5 s
//! ```
//!
//! A request is repeated if the failed attempt has changed nothing, or if a second execution is
//! harmless. In all other cases, the caller learns that the outcome is unknown.

use std::borrow::Cow;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use dui_core::NodeId;
use dui_flow::priority::Priority;
use dui_kv::Error::{NoSpace, TooManyKeys};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::access::{Service, TIME_MAX};
use super::error::Error;
use super::forward::link::WINDOW_BYTES;
use super::forward::links::{FORMER_LEADER_MAX, Path};
use super::forward::method::{Class, Method};
use super::forward::older::OlderCall;
use super::incident::{Cause, SLOW, Subject, brief};
use super::reply::Output;
use crate::consistent::Place;

/// The news of another leader starts the next attempt at once. Without news, the pause between two
/// attempts doubles from the first of these times to the second.
const PAUSE_MIN: Duration = Duration::from_millis(1);
pub(super) const PAUSE_MAX: Duration = Duration::from_millis(20);
/// How long a forwarded request waits for the end of an election, which this node may have won.
const ELECTION_MAX: Duration = Duration::from_millis(100);
/// If a long request fails after more than this time, the search for a leader begins anew.
const WAIT_MIN: Duration = Duration::from_secs(1);
/// Only with these can a client say that an old answer will do.
const STALE_READS: [Method; 4] = [
    Method::Range,
    Method::Txn,
    Method::ConsulRead,
    Method::ConsulTxn,
];

/// A request with one answer.
pub(super) trait Call: Clone + Send + Sync {
    type Output: Output;

    fn plan(&self) -> Plan;

    /// What the log says about the request.
    fn subject(&self) -> Subject<'_> {
        (self.plan().method, &[])
    }

    /// The request as another node gets it.
    fn encoded(&self) -> Vec<u8>;

    /// The request as a leader of an older release gets it.
    fn encoded_for_older(&self) -> Result<Vec<u8>, Error> {
        Ok(self.encoded())
    }

    /// Whether the caller only asks who it is. A denial is then no refusal that must be counted.
    fn is_question(&self) -> bool {
        false
    }

    /// Checks the caller's rights, and carries out the request on this node.
    fn run(self, service: &Service) -> impl Future<Output = Result<Self::Output, Error>> + Send;
}

/// How a request is routed.
#[derive(Clone, Copy)]
pub(super) struct Plan {
    pub(super) method: Method,
    pub(super) needs: Needs,
    pub(super) effect: Effect,
    pub(super) priority: Priority,
}

impl Plan {
    pub(super) fn new(method: Method, needs: Needs, effect: Effect) -> Self {
        Self {
            method,
            needs,
            effect,
            priority: method.priority(),
        }
    }
}

/// Which node can carry out a request.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Needs {
    /// Any voter, even without a leader.
    Copy,
    /// Any voter that can bring its copy up to date.
    CurrentCopy,
    Leader,
}

/// What a request does to the store.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Effect {
    Reads,
    /// A second execution is harmless.
    Idempotent,
    Writes,
}

/// Reports a slow request when it ends, also if its client has given up.
struct Timed<'a, C: Call>(&'a Service, &'a C, Instant);

impl<C: Call> Drop for Timed<'_, C> {
    fn drop(&mut self) {
        let (Self(service, call, _), took) = (&*self, self.2.elapsed());
        let method = call.plan().method;
        // The roster waits for all members, and the node's own tasks have no address.
        let waits = method.is_long() || method == Method::Roster;
        if took > SLOW && !waits && service.identity().address().is_some() {
            service.tell(call.subject(), Cause::Slow(took));
        }
    }
}

impl Service {
    /// Carries out a request, here or at the leader.
    pub(super) async fn call<C: Call>(&self, call: C) -> Result<C::Output, Error> {
        let plan = call.plan();
        self.for_plan(plan).route(&call, plan).await
    }

    /// The service for the steps of a request with this plan.
    fn for_plan(&self, plan: Plan) -> Cow<'_, Self> {
        match plan.priority > self.priority {
            true => Cow::Owned(self.clone().with_priority(plan.priority)),
            false => Cow::Borrowed(self),
        }
    }

    async fn route<C: Call>(&self, call: &C, plan: Plan) -> Result<C::Output, Error> {
        let Plan {
            method,
            needs,
            effect,
            ..
        } = plan;
        let began = Instant::now();
        let _timed = Timed(self, call, began);
        let search = self.timeout.min(TIME_MAX);
        let mut tries = Tries::new(effect, began + search);
        let mut is_here = needs != Needs::Leader;
        // The leader that has accepted a link, but does not know the method there.
        let mut older = None;
        loop {
            let known = self.replica().place();
            is_here = is_here && self.consistent.has_copy();
            let error = match self.path(plan, is_here, older, tries.until).await {
                Ok(path) => {
                    let (node, path) = path.unzip();
                    let sent = method.is_long().then(Instant::now);
                    let is_judged_here = path.is_none();
                    let is_arriving = AtomicBool::new(false);
                    let attempt = pin!(self.attempt(path, call, plan, &is_arriving));
                    let error = tokio::select! {
                        biased;
                        answer = attempt => match answer {
                            Ok(answer) => return Ok(answer),
                            Err(error) => error,
                        },
                        () = self.expiry(began, &is_arriving), if sent.is_none() => Error::TimedOut,
                    };
                    if let (Some(voter), Needs::Copy, Error::NotLeader) = (node, needs, &error) {
                        // It has no copy now.
                        self.state().sources.avoid(voter, WAIT_MIN);
                    }
                    if sent.is_some_and(|sent| sent.elapsed() > WAIT_MIN) {
                        tries.until = Instant::now() + search;
                    }
                    if matches!(error, Error::Unsupported(_))
                        && method.class() == Class::Maintenance
                        && node != older
                    {
                        older = node;
                        continue;
                    }
                    let is_refusal =
                        error.denial().is_some() || matches!(error, Error::Limited(..));
                    match is_judged_here && is_refusal {
                        true if needs == Needs::Copy && self.may_lack_user() => Error::NotLeader,
                        true => {
                            self.report_unless(call.is_question(), call.subject(), &error);
                            error
                        }
                        false => error,
                    }
                }
                Err(error) => error,
            };
            if self.is_forwarded {
                return Err(error);
            }
            if is_here && error == Error::NotLeader {
                // The leader gives this voter no index to read at. It can still answer itself.
                is_here = false;
                continue;
            }
            let pause = tries.note(error)?;
            // Retries are rare, so their future must not enlarge that of every request.
            let _ = Box::pin(timeout(pause, self.consistent.other_leader(known))).await;
        }
    }

    /// Carries out a request that has arrived on a link. Its sender keeps the deadline.
    pub(super) async fn call_here<C: Call>(&self, call: C) -> Result<C::Output, Error> {
        let plan = call.plan();
        if plan.needs != Needs::Copy {
            self.leader(Instant::now() + ELECTION_MAX).await?;
        }
        let (is_question, (method, key)) = (call.is_question(), call.subject());
        let key = brief(key).to_vec();
        let answer = call.run(&self.for_plan(plan)).await;
        answer.inspect_err(|error| self.report_unless(is_question, (method, &key), error))
    }

    fn report_unless(&self, is_question: bool, subject: Subject<'_>, error: &Error) {
        if !is_question {
            self.report(subject, error);
        }
    }

    /// Whether the leader may know the caller, or a right of it, that this copy does not have yet.
    fn may_lack_user(&self) -> bool {
        !self.is_forwarded
            && self.identity().may_be_user()
            && matches!(self.replica().place(), Some(Place::There(_)))
    }

    /// The node that carries out a request, and the way to it. `None` means this node.
    async fn path(
        &self,
        Plan { method, needs, .. }: Plan,
        is_here: bool,
        older: Option<NodeId>,
        until: Instant,
    ) -> Result<Option<(NodeId, Path)>, Error> {
        if is_here && needs == Needs::Copy {
            return Ok(None);
        }
        if needs == Needs::Copy
            && STALE_READS.contains(&method)
            && !self.is_forwarded
            && (self.replica().place().is_none() || self.patience().is_zero())
            && let Some(found) = self.any_copy(method, until).boxed().await
        {
            return Ok(Some(found));
        }
        let node = match self.leader(until).await? {
            Place::There(node) if !is_here => node,
            _ => return Ok(None),
        };
        if older == Some(node) {
            // A leader that accepts links judges its callers, so it needs no `check_older`.
            let connecting = self.state().links.older(node, method).boxed();
            let path = Box::pin(self.while_leading(node, until, connecting)).await?;
            return Ok(Some((node, path)));
        }
        let path = self.reach(node, method, until).await?;
        if let Path::Older(..) = path {
            self.check_older(method)?;
        }
        Ok(Some((node, path)))
    }

    /// A link to any voter, unless an election brings a leader soon.
    async fn any_copy(&self, method: Method, until: Instant) -> Option<(NodeId, Path)> {
        let (state, wait) = (
            self.state(),
            self.patience().min((until - Instant::now()) / 2),
        );
        if !wait.is_zero() && self.consistent.leader(wait).await.is_ok() {
            return None;
        }
        let mut voters = self.node().other_voters(None).await;
        while let Some(voter) = state
            .sources
            .choose(voters.clone())
            .or(voters.last().copied())
        {
            match timeout_at(until, state.links.reach(voter, method, self.priority))
                .await
                .ok()?
            {
                Ok(path @ Path::Link(_)) => return Some((voter, path)),
                _ => state.sources.avoid(voter, TIME_MAX),
            }
            voters.retain(|it| *it != voter);
        }
        None
    }

    pub(super) async fn leader(&self, until: Instant) -> Result<Place, Error> {
        let place = match self.replica().place() {
            Some(place) => place,
            None if self.node().core.is_stopped() => return Err(Error::Stopped),
            None if self.is_forwarded => self.consistent.leader(ELECTION_MAX).await?,
            None => self.consistent.leader(until - Instant::now()).await?,
        };
        match place {
            Place::There(_) if self.is_forwarded => Err(Error::NotLeader),
            place => Ok(place),
        }
    }

    /// Connects to the leader `node`. Gives up at `until`, or when another node leads.
    pub(super) async fn reach(
        &self,
        node: NodeId,
        method: Method,
        until: Instant,
    ) -> Result<Path, Error> {
        let links = &self.state().links;
        if let Some(link) = links.open(node, self.priority) {
            return Ok(Path::Link(link));
        }
        Box::pin(self.while_leading(
            node,
            until,
            links.reach(node, method, self.priority).boxed(),
        ))
        .await
    }

    async fn while_leading(
        &self,
        node: NodeId,
        until: Instant,
        connecting: BoxFuture<'_, Result<Path, Error>>,
    ) -> Result<Path, Error> {
        tokio::select! {
            biased;
            Ok(path) = timeout_at(until, connecting) => path,
            _ = timeout_at(until, self.consistent.other_leader(Some(Place::There(node)))) => {
                Err(Error::NoLeader(format!("the leader {node} cannot be reached")))
            }
        }
    }

    async fn attempt<C: Call>(
        &self,
        path: Option<Path>,
        call: &C,
        Plan { method, effect, .. }: Plan,
        is_arriving: &AtomicBool,
    ) -> Result<C::Output, Error> {
        let is_impatient = effect != Effect::Writes && !method.is_long();
        match path {
            // The box keeps the deep futures of Raft out of the types of all callers.
            None => call.clone().run(self).boxed().await,
            Some(Path::Link(link)) => {
                let (credentials, request) = (self.credentials(), call.encoded());
                let allowed = match (self.priority, effect) {
                    (Priority::Urgent, Effect::Idempotent | Effect::Writes) => {
                        let (own, bytes) = (
                            &self.state().urgent_bytes,
                            credentials.len() + request.len(),
                        );
                        Box::pin(own.take(Some(&self.caller()), bytes)).await
                    }
                    _ => None,
                };
                let mut channel = link.open(method, &credentials, is_impatient);
                (channel.client, channel.priority) = (self.client.clone(), self.priority);
                channel.request(&request).await.map_err(|error| {
                    match error.is_interruption() {
                        // The leader cannot have executed a request whose end it lacks.
                        true => Error::NotLeader,
                        false => error,
                    }
                })?;
                drop(request);
                if let Some(allowed) = allowed {
                    channel = channel.holding(allowed, TIME_MAX).await?;
                }
                is_arriving.store(channel.announced().await? > WINDOW_BYTES, Relaxed);
                C::Output::receive(channel).await
            }
            Some(Path::Older(node, adapter)) => {
                let call = OlderCall {
                    adapter: &*adapter,
                    to: node,
                    method,
                    client: (self.client.as_ref(), self.credentials()),
                    request: call.encoded_for_older()?.into(),
                };
                let replaced = Box::pin(async {
                    self.consistent.other_leader(Some(Place::There(node))).await;
                    sleep(FORMER_LEADER_MAX).await;
                });
                tokio::select! {
                    biased;
                    answer = C::Output::ask_older(call).boxed() => answer,
                    () = replaced, if is_impatient => Err(Error::LeaderLost),
                }
            }
        }
    }

    /// Refuses what a leader of an older release does not know, or would allow without a check.
    pub(super) fn check_older(&self, method: Method) -> Result<(), Error> {
        match method.class() != Class::Rights && self.identity().needs_no_check() {
            true => Ok(()),
            false => Err(Error::Unsupported(
                "dui: the leader knows neither users nor prefixes of tokens: upgrade it".into(),
            )),
        }
    }

    /// Waits until a request must give up. Beyond [`TIME_MAX`], only a node with a leader waits.
    /// A large answer that has begun takes as long as the link needs.
    async fn expiry(&self, began: Instant, is_arriving: &AtomicBool) {
        sleep_until(began + self.timeout.min(TIME_MAX)).await;
        let _ = Box::pin(timeout_at(began + self.timeout, self.leader_lost())).await;
        if is_arriving.load(Relaxed) {
            std::future::pending().await
        }
    }
}

/// The failed attempts of one request.
struct Tries {
    effect: Effect,
    until: Instant,
    pause: Duration,
    /// The latest error after which a write may have been applied.
    unknown: Option<Error>,
}

impl Tries {
    fn new(effect: Effect, until: Instant) -> Self {
        Self {
            effect,
            until,
            pause: PAUSE_MIN / 2,
            unknown: None,
        }
    }

    /// Returns the longest pause before the next attempt, or the error for the caller.
    fn note(&mut self, error: Error) -> Result<Duration, Error> {
        match self.effect {
            _ if error.is_undelivered() => {}
            Effect::Reads if error.is_interruption() => {}
            Effect::Idempotent if error.is_interruption() => self.unknown = Some(error.clone()),
            // Only the store can tell what has become of an earlier attempt. The leader counts
            // the keys and the disk space before the store looks up the id.
            _ if matches!(error, Error::Refused(why) if ![TooManyKeys, NoSpace].contains(&why)) => {
                return Err(error);
            }
            _ => return Err(self.unknown.take().unwrap_or(error)),
        }
        self.pause = PAUSE_MAX.min(self.pause * 2);
        if Instant::now() + self.pause < self.until {
            return Ok(self.pause);
        }
        Err(self.unknown.take().unwrap_or(match error {
            // A client cannot mend this, and some clients of etcd would stop retrying.
            Error::NotLeader => Error::TimedOut,
            error => error,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_harmless_request_is_repeated_after_it_may_have_arrived() {
        for effect in [Effect::Reads, Effect::Idempotent, Effect::Writes] {
            let repeats = |error| {
                Tries::new(effect, Instant::now() + TIME_MAX)
                    .note(error)
                    .is_ok()
            };
            assert!(repeats(Error::NotLeader) && repeats(Error::unled()));
            assert_eq!(repeats(Error::LeaderLost), effect != Effect::Writes);
            assert_eq!(repeats(Error::ConnectionLost), effect != Effect::Writes);
            assert!(!repeats(Error::TimedOut) && !repeats(Error::Unsupported(String::new())));
        }
    }

    #[test]
    fn a_write_that_may_be_done_is_not_reported_as_undone() {
        let result = |effect, first, last| {
            let mut tries = Tries::new(effect, Instant::now() + TIME_MAX);
            assert!(tries.note(first).is_ok());
            tries.until = Instant::now();
            tries.note(last)
        };
        for last in [
            Error::unled(),
            Error::Overloaded,
            TooManyKeys.into(),
            NoSpace.into(),
        ] {
            assert_eq!(
                result(Effect::Idempotent, Error::LeaderLost, last.clone()),
                Err(Error::LeaderLost)
            );
            assert_eq!(
                result(Effect::Reads, Error::LeaderLost, last.clone()),
                Err(last.clone())
            );
            assert_eq!(
                result(Effect::Idempotent, Error::NotLeader, last.clone()),
                Err(last)
            );
        }
    }
}
