//! Retry: if a node fails or does not answer, the client tries another node.
//!
//! Every node has all data, so any node can answer. A client uses the same node as long as that
//! node answers. If the node stops answering, the client switches to the next node. After the
//! client has tried all nodes, it waits before it tries them again. Each wait is longer than the
//! previous wait, and has random jitter. The jitter prevents many clients from retrying at the same
//! moment.
//!
//! A client retries a request if no node has received it, or if the node has refused it for a
//! temporary reason. An idempotent request is also retried if its outcome is unknown. Writes of
//! shared entries are idempotent, because a retry stores the same value again. Writes of consistent
//! entries are also idempotent: the managers recognize a retry by its request id, and do not apply
//! the write twice. However, if a write has an unknown outcome, the client retries it only within
//! five minutes of the first attempt. After a longer time, the managers might have forgotten the
//! request id, and the retry could overwrite a newer value.
//!
//! If all attempts fail, the caller gets the error that says most. A node that knows no leader says
//! more than a dead node, whichever of them was asked last.

use std::collections::VecDeque;
use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher, Hasher};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::clock;
use crate::error::{Error, UNAVAILABLE};
use crate::problem::Code;

/// How many times the client tries each node before it returns an error.
pub(crate) const ROUNDS: usize = 4;

/// The time to wait after all nodes have been tried once. Each later wait is twice as long.
const WAIT: Duration = Duration::from_millis(50);
const WAIT_MAX: Duration = Duration::from_secs(2);

/// The longest time for which the client retries a write, measured from the first attempt. The
/// managers remember a request id for ten minutes, so this time must be shorter than ten minutes.
const REPEAT_MAX: Duration = Duration::from_secs(300);

/// The nodes that a client can connect to, and the node that the client currently uses.
#[derive(Debug)]
pub(crate) struct Nodes {
    bases: Vec<String>,
    current: AtomicUsize,
    /// The addresses as they were given, for those without a scheme.
    bare: Vec<Option<String>>,
}

impl Nodes {
    pub(crate) fn new(bases: Vec<String>) -> Result<Self, Error> {
        if bases.is_empty() {
            return Err(Error::BadAddress {
                given: String::new(),
                why: "give at least one",
            });
        }
        // Start with a random node, so that different clients are spread over all nodes.
        let first = random() as usize % bases.len();
        Ok(Self {
            bases,
            current: AtomicUsize::new(first),
            bare: Vec::new(),
        })
    }

    pub(crate) fn one(base: &str) -> Self {
        Self {
            bases: vec![base.into()],
            current: AtomicUsize::new(0),
            bare: Vec::new(),
        }
    }

    pub(crate) fn note_given(&mut self, addresses: &[impl AsRef<str>]) {
        let given = addresses.iter().map(|it| it.as_ref().trim_end_matches('/'));
        let bare = given.map(|it| (!it.contains("://")).then(|| it.into()));
        self.bare = bare.collect();
    }

    /// The same nodes for a client with a CA, whose token must not cross a network in clear. A client
    /// with a certificate needs TLS `on_loopback` too.
    #[cfg(feature = "tls")]
    pub(crate) fn secured(&self, on_loopback: bool) -> Self {
        let mut bases = self.bases.clone();
        for (base, bare) in bases.iter_mut().zip(&self.bare) {
            let place = base.trim_start_matches("http://").parse();
            let is_loopback = place.is_ok_and(|it: std::net::SocketAddr| it.ip().is_loopback());
            if let Some(bare) = bare.as_ref().filter(|_| on_loopback || !is_loopback) {
                *base = format!("https://{bare}");
            }
        }
        Self {
            bases,
            current: self.current.load(Ordering::Relaxed).into(),
            bare: self.bare.clone(),
        }
    }

    #[cfg(feature = "tls")]
    pub(crate) fn require_tls(&self) -> Result<(), Error> {
        match self.bases.iter().find(|it| it.starts_with("http:")) {
            Some(plain) => Err(Error::BadAddress {
                given: plain.clone(),
                why: "a client certificate needs https://, and only a client without one uses http://",
            }),
            None => Ok(()),
        }
    }

    /// Makes the client use the first node.
    pub(crate) fn begin_with_first(&self) {
        self.current.store(0, Ordering::Relaxed);
    }

    pub(crate) fn current(&self) -> &str {
        &self.bases[self.current.load(Ordering::Relaxed) % self.bases.len()]
    }

    /// Switches from the node at `address` to the next node. If another request has already
    /// switched, nothing happens.
    pub(crate) fn turn_from(&self, address: &str) {
        let current = self.current.load(Ordering::Relaxed);
        if self.bases[current % self.bases.len()] == address {
            let next = (current + 1) % self.bases.len();
            let _ =
                self.current
                    .compare_exchange(current, next, Ordering::Relaxed, Ordering::Relaxed);
        }
    }

    /// Creates the retry state for one request.
    pub(crate) fn tries(&self) -> Tries<'_> {
        Tries {
            nodes: self,
            failed: 0,
            rounds: ROUNDS,
            unknown: None,
            round: VecDeque::new(),
            began: clock::now(),
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.bases.len()
    }
}

/// The retry state of one request.
#[derive(Debug)]
pub(crate) struct Tries<'a> {
    nodes: &'a Nodes,
    failed: usize,
    /// How many times it tries each node.
    pub(crate) rounds: usize,
    /// The error of an earlier attempt with an unknown outcome. It is possible that a node executed
    /// that attempt.
    unknown: Option<Error>,
    /// The errors of the latest attempts, one for each node. Older errors are out of date.
    round: VecDeque<Error>,
    /// The time of the first attempt, as [`clock::now`] returns it.
    began: Duration,
}

impl Tries<'_> {
    /// Whether to retry after this error. Before it returns `true`, this method switches to another
    /// node, and waits if a backoff is due. A client with a single node never retries. The caller
    /// then gets the error.
    pub(crate) async fn go_on(&mut self, address: &str, error: &Error, repeatable: bool) -> bool {
        let nodes = self.nodes.count();
        if nodes < 2 || !worth_another(error, repeatable) {
            return false;
        }
        if may_be_done(error) {
            self.unknown = Some(best(self.unknown.take(), error.clone()));
        }
        if self.round.len() == nodes {
            self.round.pop_front();
        }
        self.round.push_back(error.clone());
        tracing::debug!(event = "request_repeated", node = address, %error);
        self.nodes.turn_from(address);
        self.failed += 1;
        let rounds = self.failed / nodes;
        if self.failed.is_multiple_of(nodes) {
            let is_leaderless = self.round.iter().any(|it| it.is(Code::NoLeader));
            if rounds >= self.rounds || is_leaderless || has_waited(error) {
                return false;
            }
            tokio::time::sleep(wait(rounds)).await;
        }
        true
    }

    /// Whether a node may have carried out an earlier attempt.
    pub(crate) fn are_in_doubt(&self) -> bool {
        self.unknown.is_some()
    }

    /// Whether it is too late to retry a write. `error` is the error of the last attempt, and `now`
    /// is the current time.
    pub(crate) fn are_too_late(&self, error: &Error, now: Duration) -> bool {
        let is_unknown = self.unknown.is_some() || may_be_done(error);
        is_unknown && now.saturating_sub(self.began) > REPEAT_MAX
    }

    /// Chooses the error to return after the last attempt of a write. If an attempt has an unknown
    /// outcome, another temporary error would wrongly suggest that no node executed the request.
    pub(crate) fn result(mut self, last: Error) -> Error {
        // Only these statuses tell of the data. A node can give the others before it looks for an
        // earlier attempt.
        let is_early = matches!(&last, Error::Problem(it) if !matches!(it.status, 404 | 409 | 410 | 412 | 504));
        match self.unknown.take() {
            unknown if may_be_done(&last) => best(unknown, last),
            Some(unknown) if is_early || worth_another(&last, true) => unknown,
            _ => self.result_of_read(last),
        }
    }

    /// Chooses the error to return after the last attempt of a request that changes nothing.
    pub(crate) fn result_of_read(self, last: Error) -> Error {
        match worth_another(&last, true) {
            true => best(self.round, last),
            // `last` is a final answer from a node, so it is more accurate than any
            // earlier error.
            false => last,
        }
    }
}

/// The error that says most about the cluster. Among equal ones, the latest.
fn best(earlier: impl IntoIterator<Item = Error>, last: Error) -> Error {
    let rank = |error: &Error| match error {
        Error::Unreachable { .. } => 0,
        Error::Timeout { .. } | Error::Broken { .. } => 1,
        Error::Untrusted { .. } => 2,
        _ if !has_waited(error) => 3,
        _ => 4,
    };
    let better = earlier.into_iter().filter(|it| rank(it) > rank(&last));
    better.max_by_key(rank).unwrap_or(last)
}

/// Returns the backoff time after `rounds` rounds of attempts. In one round, the client tries each
/// node once. To add jitter, the result is a random value between 50% and 100% of the full backoff
/// time.
pub(crate) fn wait(rounds: usize) -> Duration {
    let doubled = 1 << rounds.saturating_sub(1).min(16);
    let full = (WAIT * doubled).min(WAIT_MAX);
    full / 2 + full.mul_f64(random() as f64 / u64::MAX as f64 / 2.0)
}

/// A wait that grows with each failure. Cancelling it does not make it begin again.
#[derive(Debug, Default)]
pub(crate) struct Backoff {
    failures: usize,
    until: Option<tokio::time::Instant>,
}

impl Backoff {
    pub(crate) fn fail(&mut self) {
        self.failures += 1;
        self.until = Some(tokio::time::Instant::now() + wait(self.failures));
    }

    pub(crate) async fn over(&self) {
        if let Some(until) = self.until {
            tokio::time::sleep_until(until).await;
        }
    }
}

/// Whether the error shows that the node has already waited for a leader. In that case,
/// another round of retries would not help.
fn has_waited(error: &Error) -> bool {
    error.is(Code::NoLeader) || error.is(Code::OutcomeUnknown)
}

/// Whether it is possible that a node executed the request despite this error.
pub(crate) fn may_be_done(error: &Error) -> bool {
    let is_broken = matches!(error, Error::Timeout { .. } | Error::Broken { .. });
    is_broken || error.is(Code::Stalled) || error.is(Code::OutcomeUnknown)
}

/// Whether to retry at another node after this error. The client retries only if the retry is safe
/// and might succeed.
fn worth_another(error: &Error, repeatable: bool) -> bool {
    match error {
        Error::Unreachable { .. } | Error::Untrusted { .. } => true,
        Error::Timeout { .. } | Error::Broken { .. } => repeatable,
        Error::Problem(problem) => {
            let nothing_done = [
                Code::Leaving,
                Code::Stopped,
                Code::NotReady,
                Code::TokensNotRead,
                Code::TooManyWatchers,
                Code::TooManyWrites,
                Code::TooManyRequests,
                Code::ClockAhead,
                Code::StorageFailed,
                Code::NotStored,
            ];
            nothing_done.iter().any(|code| problem.is(*code))
                || repeatable && (problem.is(Code::Stalled) || has_waited(error))
        }
        Error::Etcd { code, .. } => repeatable && *code == UNAVAILABLE,
        Error::BadAddress { .. }
        | Error::BadToken
        | Error::BadEnvironment(_)
        | Error::BadCertificate(_)
        | Error::NotUnderstood { .. } => false,
    }
}

/// A random number. It is good enough to distribute clients among nodes.
pub(crate) fn random() -> u64 {
    RandomState::new().build_hasher().finish()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::problem::Problem;

    fn nodes() -> Nodes {
        Nodes::new(vec!["a".into(), "b".into(), "c".into()]).unwrap()
    }

    fn broken() -> Error {
        Error::Broken {
            address: "a".into(),
            why: "gone".into(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn every_node_gets_its_chance_in_each_round_and_then_the_error_is_told() {
        let nodes = nodes();
        let mut tries = nodes.tries();
        let mut asked = vec![nodes.current().to_owned()];
        while tries.go_on(asked.last().unwrap(), &broken(), true).await {
            asked.push(nodes.current().to_owned());
        }
        assert_eq!(asked.len(), ROUNDS * 3);
        for round in asked.chunks(3) {
            let mut round = round.to_vec();
            round.sort();
            assert_eq!(round, ["a", "b", "c"]);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn nodes_that_have_waited_for_a_leader_are_asked_once() {
        let nodes = nodes();
        let mut tries = nodes.tries();
        let mut asked = 1;
        let no_leader = Error::Problem(Box::new(Problem::new(Code::NoLeader, "")));
        while tries.go_on(nodes.current(), &no_leader, true).await {
            asked += 1;
        }
        assert_eq!(asked, 3);
    }

    #[tokio::test(start_paused = true)]
    async fn the_best_of_the_latest_answers_is_told_whichever_node_was_asked_last() {
        let refused = |code| Error::Problem(Box::new(Problem::new(code, "")));
        let dead = || Error::Unreachable {
            address: "a".into(),
            why: "refused".into(),
        };
        // Each node fails as `first` says in the first round, and as `later` says from then on.
        let told = async |first: &[Error; 3], later: &[Error; 3], is_write: bool| {
            let nodes = nodes();
            let mut tries = nodes.tries();
            for (asked, error) in first.iter().chain(later.iter().cycle()).enumerate() {
                if !tries.go_on(nodes.current(), error, true).await {
                    return match is_write {
                        true => (tries.result(error.clone()), asked + 1),
                        false => (tries.result_of_read(error.clone()), asked + 1),
                    };
                }
            }
            unreachable!("the errors never end")
        };
        let (no_leader, leaving) = (refused(Code::NoLeader), refused(Code::Leaving));
        for (turn, is_write) in (0..3).flat_map(|turn| [(turn, false), (turn, true)]) {
            let turned = |mut errors: [Error; 3]| {
                errors.rotate_left(turn);
                errors
            };
            let all = turned([no_leader.clone(), leaving.clone(), dead()]);
            assert_eq!(told(&all, &all, is_write).await, (no_leader.clone(), 3));
            let all = turned([leaving.clone(), dead(), dead()]);
            assert_eq!(told(&all, &all, is_write).await, (leaving.clone(), 12));
            let gone = [dead(), dead(), dead()];
            assert_eq!(told(&all, &gone, is_write).await, (dead(), 12));
            let all = turned([no_leader.clone(), broken(), dead()]);
            let expected = if is_write { &broken() } else { &no_leader };
            assert_eq!(&told(&all, &all, is_write).await.0, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_that_may_be_done_is_not_reported_as_undone() {
        let nodes = nodes();
        let refused = |code| Error::Problem(Box::new(Problem::new(code, "")));
        let result = async |first: Error, last: Code| {
            let mut tries = nodes.tries();
            assert!(tries.go_on(nodes.current(), &first, true).await);
            tries.result(refused(last))
        };
        let early = [Code::Overloaded, Code::EntriesFull, Code::BadRequest];
        for last in early.into_iter().chain([Code::NoLeader]) {
            assert_eq!(result(broken(), last).await, broken());
        }
        for last in [Code::NoLeader, Code::UnknownLease] {
            let undone = refused(Code::Leaving);
            assert_eq!(result(undone, last).await, refused(last));
        }
        let answered = result(broken(), Code::UnknownLease).await;
        assert_eq!(answered, refused(Code::UnknownLease));
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_that_may_be_done_is_not_repeated_after_a_long_pause() {
        let nodes = nodes();
        let mut tries = nodes.tries();
        let (soon, late) = (tries.began, tries.began + REPEAT_MAX * 2);
        let undone = Error::Problem(Box::new(Problem::new(Code::Leaving, "")));
        assert!(!tries.are_too_late(&undone, late));
        assert!(!tries.are_too_late(&broken(), soon));
        assert!(tries.are_too_late(&broken(), late));
        assert!(tries.go_on(nodes.current(), &broken(), true).await);
        assert!(tries.are_too_late(&undone, late));
    }

    #[tokio::test]
    async fn what_may_have_been_done_is_not_done_again_unless_that_is_harmless() {
        let refused = |code| Error::Problem(Box::new(Problem::new(code, "")));
        for (error, repeatable, again) in [
            (broken(), false, false),
            (broken(), true, true),
            (refused(Code::Leaving), false, true),
            (refused(Code::TooManyRequests), false, true),
            (refused(Code::Stalled), false, false),
            (refused(Code::Stalled), true, true),
            (refused(Code::OutcomeUnknown), false, false),
            (refused(Code::OutcomeUnknown), true, true),
            (refused(Code::UnknownKey), true, false),
            (refused(Code::AckTimeout), true, false),
            (refused(Code::EntriesFull), true, false),
            (refused(Code::TombstonesFull), true, false),
        ] {
            assert_eq!(
                worth_another(&error, repeatable),
                again,
                "{error:?} {repeatable}"
            );
        }
    }

    #[test]
    fn nobody_turns_away_twice_for_one_failure() {
        let nodes = nodes();
        let first = nodes.current().to_owned();
        nodes.turn_from(&first);
        let second = nodes.current().to_owned();
        assert_ne!(first, second);
        nodes.turn_from(&first);
        assert_eq!(nodes.current(), second);
    }

    #[test]
    fn waits_grow_have_an_end_and_are_not_all_alike() {
        assert!(wait(1) >= WAIT / 2 && wait(1) <= WAIT);
        assert!(wait(60) <= WAIT_MAX && wait(60) >= WAIT_MAX / 2);
        let waits: std::collections::BTreeSet<_> = (0..20).map(|_| wait(3)).collect();
        assert!(waits.len() > 10);
    }
}
