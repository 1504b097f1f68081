//! Schedule: decides when a client renews which leases, at which node, and which locks it watches.
//!
//! After a renewal, a lease is valid at least for its time to live. The client measures this time
//! from the moment when it *sent* the renewal. This gives the earliest time at which the lease can
//! expire, even if the nodes stop answering.
//!
//! When one lease is due, those that are nearly due go along. So they soon travel together. A slow
//! renewal stays open beside the next one, because its answer still counts.
//!
//! This module does no I/O. All times are those of [`clock::now`](crate::clock::now).

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::error::Error;
use crate::holdings::{FailedLease, HOLDINGS_MAX, Holding};
use crate::problem::Code;
use crate::retry::{self, Nodes};

/// The number of renewals in one time to live (ttl).
pub(crate) const RENEWALS: u32 = 4;
/// A holder must stop when only its ttl divided by this is certain.
pub(crate) const NOTICE: u32 = 3;
/// If a node is silent for the ttl divided by this, the next node is asked too.
const TRIES: u32 = 6;
/// The most passes through all nodes in one ttl, if they refuse at once.
const PASSES_MAX: u32 = 20;
/// A larger request would wait at the node behind the uploads of its client.
const BODY_BYTES_MAX: usize = 16 << 10;
/// The JSON of a holding, without its key.
const HOLDING_BYTES: usize = 64;
/// A lock is watched after this time, so a short one costs no request.
const WATCH_AFTER: Duration = Duration::from_millis(100);
/// The shortest time between two openings of the watch.
const REOPEN_AFTER: Duration = Duration::from_millis(250);
/// More for each lock, because the node checks them all at each opening.
const REOPEN_AFTER_EACH: Duration = Duration::from_millis(1);
/// After this time, a node of an older release may have been upgraded.
const UPGRADE: Duration = Duration::from_secs(60);

/// What the owner of a lease knows about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Certainty {
    /// The lease cannot expire before this time.
    pub(crate) until: Duration,
    /// A node has said that the lease has ended, or that the key of its lock is deleted.
    pub(crate) is_gone: bool,
}

#[derive(Debug, PartialEq)]
pub(crate) enum Task {
    Renew(Renewal),
    /// Watch these locks, in place of the earlier ones.
    Watch(Vec<Holding>),
}

/// One request.
#[derive(Debug, PartialEq)]
pub(crate) struct Renewal {
    pub(crate) address: Arc<str>,
    pub(crate) leases: Vec<Holding>,
    /// Whether the node knows only the route for one lease.
    pub(crate) is_single: bool,
    /// The longest one among the leases. A later answer is of no use.
    pub(crate) ttl: Duration,
    sent: Duration,
}

#[derive(Debug)]
pub(crate) struct Schedule {
    nodes: Arc<Nodes>,
    leases: HashMap<String, Kept>,
    wakes_at: Duration,
    /// Until when a node gets single renewals. Zero for one that has taken several at once.
    older: HashMap<Arc<str>, Duration>,
    last_error: Option<Error>,
    watch: LockWatch,
}

#[derive(Debug)]
struct Kept {
    holding: Holding,
    ttl: Duration,
    certainty: watch::Sender<Certainty>,
    due: Duration,
    /// When and where the latest renewal was sent, unless it has succeeded.
    open: Option<(Duration, Arc<str>)>,
    /// The refusals in the present pass through all nodes.
    refusals: usize,
    /// How many of the two warnings were given since the last renewal.
    warnings: usize,
    held_since: Option<Duration>,
    is_watched: bool,
}

#[derive(Debug, Default)]
struct LockWatch {
    locks: usize,
    due: Option<Duration>,
    opened: Duration,
    not_before: Duration,
    failures: usize,
}

impl Schedule {
    pub(crate) fn new(nodes: Arc<Nodes>) -> Self {
        Self {
            nodes,
            leases: HashMap::new(),
            wakes_at: Duration::MAX,
            older: HashMap::new(),
            last_error: None,
            watch: LockWatch::default(),
        }
    }

    /// When to call [`Self::poll`]. It may have nothing to do then.
    pub(crate) fn wakes_at(&self) -> Duration {
        self.wakes_at.min(self.watch.due.unwrap_or(Duration::MAX))
    }

    pub(crate) fn handle_answer(
        &mut self,
        now: Duration,
        renewal: Renewal,
        answer: Result<Vec<FailedLease>, Error>,
    ) {
        let is_older = self.learn_release(now, &renewal, &answer);
        let failed = answer.map_err(|error| {
            tracing::debug!(event = "renewal_failed", node = &*renewal.address, %error);
            self.last_error = Some(error);
        });
        let failed: Option<HashMap<_, _>> =
            (failed.ok()).map(|all| all.into_iter().map(|it| (it.id.clone(), it)).collect());
        for Holding { id, .. } in &renewal.leases {
            let Some(kept) = self.leases.get_mut(id) else {
                continue;
            };
            let is_latest = kept.open.as_ref().is_some_and(|it| it.0 == renewal.sent);
            if failed.as_ref().is_some_and(|it| !it.contains_key(id)) {
                kept.renewed(renewal.sent, is_latest);
            } else if is_latest && is_older {
                (kept.open, kept.due) = (None, now);
            } else if is_latest {
                kept.refused(renewal.sent, self.nodes.count());
            }
            self.wakes_at = self.wakes_at.min(kept.wakes_at());
        }
        self.lose(failed.iter().flat_map(HashMap::values));
    }

    pub(crate) fn handle_news(&mut self, failed: &FailedLease) {
        self.lose([failed].into_iter());
    }

    pub(crate) fn handle_end_of_watch(&mut self, now: Duration, error: &Error) {
        tracing::debug!(event = "lock_watch_ended", %error);
        let watch = &mut self.watch;
        let has_worked = now > watch.opened + UPGRADE;
        watch.failures = if has_worked { 1 } else { watch.failures + 1 };
        let pause = match is_unknown_route(error) {
            true => UPGRADE,
            false => retry::wait(watch.failures),
        };
        watch.not_before = watch.not_before.max(now + pause);
        (watch.locks, watch.due) = (0, Some(watch.not_before));
        for kept in self.leases.values_mut() {
            kept.is_watched = false;
        }
    }

    pub(crate) fn keep(&mut self, id: String, ttl: Duration, certainty: watch::Sender<Certainty>) {
        let sent = certainty.borrow().until - ttl;
        let kept = Kept {
            holding: Holding {
                id: id.clone(),
                key: None,
                token: None,
            },
            ttl,
            certainty,
            due: sent + ttl / RENEWALS,
            open: None,
            refusals: 0,
            warnings: 0,
            held_since: None,
            is_watched: false,
        };
        self.wakes_at = self.wakes_at.min(kept.due);
        self.leases.insert(id, kept);
    }

    pub(crate) fn hold(&mut self, now: Duration, id: &str, key: String, token: u64) {
        if let Some(kept) = self.leases.get_mut(id) {
            (kept.holding.key, kept.holding.token) = (Some(key), Some(token));
            kept.held_since = Some(now);
            let due = self.watch.not_before.max(now + WATCH_AFTER);
            self.watch.due.get_or_insert(due);
        }
    }

    pub(crate) fn forget(&mut self, id: &str) {
        if self.leases.remove(id).is_some_and(|it| it.is_watched) {
            self.watch.locks -= 1;
            if self.watch.locks == 0 {
                self.watch.due.get_or_insert(self.watch.not_before);
            }
        }
    }

    pub(crate) fn poll(&mut self, now: Duration) -> Vec<Task> {
        let mut tasks = Vec::new();
        if self.wakes_at <= now {
            self.warn(now);
            tasks.extend(self.renewals(now).into_iter().map(Task::Renew));
            let times = self.leases.values().map(Kept::wakes_at);
            self.wakes_at = times.min().unwrap_or(Duration::MAX);
        }
        if self.watch.due.take_if(|due| *due <= now).is_some() {
            tasks.extend(self.watched(now).map(Task::Watch));
        }
        tasks
    }

    fn renewals(&mut self, now: Duration) -> Vec<Renewal> {
        let mut renewals: Vec<Renewal> = Vec::new();
        let mut is_any_due = false;
        let mut silent = None;
        for kept in self.leases.values().filter(|it| it.due <= now) {
            is_any_due = true;
            let at_current = |it: &&(_, Arc<str>)| *it.1 == *self.nodes.current();
            silent = silent.or(kept.open.as_ref().filter(at_current));
        }
        if !is_any_due {
            return renewals;
        }
        if let Some((_, address)) = silent {
            self.nodes.turn_from(address);
        }
        let address: Arc<str> = self.nodes.current().into();
        let is_single = self.older.get(&address).is_some_and(|until| now < *until);
        let mut room = 0;
        for kept in self.leases.values_mut().filter(|it| it.goes_along(now)) {
            (kept.open, kept.due) = (Some((now, address.clone())), now + kept.ttl / TRIES);
            let bytes = HOLDING_BYTES + kept.holding.key.as_ref().map_or(0, String::len);
            match renewals.last_mut().filter(|_| !is_single && bytes <= room) {
                Some(renewal) => {
                    renewal.leases.push(kept.holding.clone());
                    renewal.ttl = renewal.ttl.max(kept.ttl);
                }
                None => {
                    room = BODY_BYTES_MAX - HOLDING_BYTES;
                    renewals.push(Renewal {
                        address: address.clone(),
                        leases: vec![kept.holding.clone()],
                        is_single,
                        ttl: kept.ttl,
                        sent: now,
                    });
                }
            }
            room = room.saturating_sub(bytes);
        }
        renewals
    }

    /// The locks to watch from now on, unless the open watch has them all.
    fn watched(&mut self, now: Duration) -> Option<Vec<Holding>> {
        let leases = self.leases.values_mut();
        let mut locks: Vec<_> = leases.filter(|it| it.held_since.is_some()).collect();
        locks.sort_unstable_by_key(|it| it.held_since);
        locks.truncate(HOLDINGS_MAX);
        let is_ripe = |it: &&mut Kept| it.held_since.is_some_and(|at| at + WATCH_AFTER <= now);
        let ripe = locks.partition_point(is_ripe);
        if ripe < locks.len() {
            self.watch.due = Some(now + REOPEN_AFTER);
        }
        if ripe > 0 && ripe == self.watch.locks {
            return None;
        }
        self.watch.locks = ripe;
        if ripe > 0 {
            let pause = REOPEN_AFTER + REOPEN_AFTER_EACH * u32::try_from(ripe).unwrap_or(u32::MAX);
            (self.watch.opened, self.watch.not_before) = (now, now + pause);
            self.watch.due = self.watch.due.map(|_| now + pause);
        }
        let watched = locks.into_iter().take(ripe).map(|kept| {
            kept.is_watched = true;
            kept.holding.clone()
        });
        Some(watched.collect())
    }

    /// Returns whether this answer shows that the node must get single renewals.
    fn learn_release(
        &mut self,
        now: Duration,
        renewal: &Renewal,
        answer: &Result<Vec<FailedLease>, Error>,
    ) -> bool {
        let is_known = self.older.get(&renewal.address) == Some(&Duration::ZERO);
        let until = match answer {
            _ if renewal.is_single => return false,
            Ok(_) => Duration::ZERO,
            Err(error) if is_unknown_route(error) => now + UPGRADE,
            // An older node keeps no room for this route, so it applies its limits before it says 404.
            Err(error) if error.is_limit() && !is_known => now + renewal.ttl / TRIES,
            Err(_) => return false,
        };
        self.older.insert(renewal.address.clone(), until);
        !until.is_zero()
    }

    fn lose<'a>(&mut self, failed: impl Iterator<Item = &'a FailedLease>) {
        let ends = [Code::UnknownLease, Code::LockLost].map(Code::as_str);
        let mut lost = Vec::new();
        for FailedLease { id, .. } in failed.filter(|it| ends.contains(&&*it.code)) {
            if let Some(kept) = self.leases.get(id) {
                kept.certainty.send_modify(|it| it.is_gone = true);
                lost.push(kept.name().to_owned());
                self.forget(id);
            }
        }
        if let Some(first) = lost.first() {
            let why = "the lease has ended, or the key of the lock was deleted";
            tracing::warn!(event = "lease_lost", count = lost.len(), first, why);
        }
    }

    /// One line stands for all leases, because an outage hits them all.
    fn warn(&mut self, now: Duration) {
        for (level, event) in ["lease_ending", "lease_lost"].into_iter().enumerate() {
            let (mut count, mut first) = (0, None);
            for kept in self.leases.values_mut() {
                if kept.warnings == level && kept.warns_at() <= now {
                    (kept.warnings, count) = (level + 1, count + 1);
                    first.get_or_insert_with(|| kept.name().to_owned());
                }
            }
            if let Some(first) = first {
                let error = self.last_error.as_ref().map(tracing::field::display);
                let why = "no renewal has succeeded in time";
                tracing::warn!(event, count, first, why, error);
            }
        }
    }
}

impl Kept {
    fn name(&self) -> &str {
        self.holding.key.as_ref().unwrap_or(&self.holding.id)
    }

    fn wakes_at(&self) -> Duration {
        self.due.min(self.warns_at())
    }

    fn warns_at(&self) -> Duration {
        let until = self.certainty.borrow().until;
        match self.warnings {
            0 => until - self.ttl / NOTICE,
            1 => until,
            _ => Duration::MAX,
        }
    }

    fn goes_along(&self, now: Duration) -> bool {
        match self.open {
            None => self.due <= now + self.ttl / RENEWALS / 2,
            Some(_) => self.due <= now,
        }
    }

    fn renewed(&mut self, sent: Duration, is_latest: bool) {
        let until = sent + self.ttl;
        if self.certainty.borrow().until < until {
            self.certainty.send_modify(|it| it.until = until);
            self.warnings = 0;
        }
        if is_latest {
            (self.open, self.due, self.refusals) = (None, sent + self.ttl / RENEWALS, 0);
        }
    }

    fn refused(&mut self, sent: Duration, nodes: usize) {
        self.refusals = (self.refusals + 1) % nodes;
        self.due = match self.refusals {
            0 => sent + self.ttl / PASSES_MAX,
            _ => sent,
        };
    }
}

fn is_unknown_route(error: &Error) -> bool {
    // A proxy in front of the node may know only the routes of its time. Its 502 says nothing.
    let statuses = ["status 403", "status 404", "status 405", "status 501"];
    let is_foreign = matches!(error, Error::NotUnderstood { why, .. } if statuses.iter().any(|it| why.starts_with(it)));
    is_foreign || error.is(Code::UnknownPath) || error.is(Code::WrongMethod)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::problem::Problem;

    const TTL: Duration = Duration::from_secs(12);

    fn ms(time: u64) -> Duration {
        Duration::from_millis(time)
    }

    fn schedule() -> Schedule {
        let nodes = Nodes::new(vec!["a".into(), "b".into()]).unwrap();
        nodes.begin_with_first();
        Schedule::new(nodes.into())
    }

    fn keep(schedule: &mut Schedule, id: usize, now: Duration) -> watch::Receiver<Certainty> {
        let (until, is_gone) = (now + TTL, false);
        let (sender, certainty) = watch::channel(Certainty { until, is_gone });
        schedule.keep(id.to_string(), TTL, sender);
        certainty
    }

    /// The time of the next renewals, and those renewals.
    fn next(schedule: &mut Schedule) -> (Duration, Vec<Renewal>) {
        loop {
            let now = schedule.wakes_at();
            let tasks = schedule.poll(now).into_iter();
            let renewals = Vec::from_iter(tasks.filter_map(|task| match task {
                Task::Renew(renewal) => Some(renewal),
                Task::Watch(_) => None,
            }));
            if !renewals.is_empty() {
                return (now, renewals);
            }
        }
    }

    fn refusal(code: Code) -> Error {
        Error::Problem(Box::new(Problem::new(code, "")))
    }

    fn failed(id: usize, code: Code) -> FailedLease {
        let (id, code) = (id.to_string(), code.as_str().into());
        FailedLease { id, code }
    }

    #[test]
    fn leases_of_all_ages_travel_together_in_small_requests() {
        let mut schedule = schedule();
        for id in 0..5_000 {
            let now = ms(id as u64 * 3 / 5);
            keep(&mut schedule, id, now);
            schedule.hold(now, &id.to_string(), format!("jobs/{id}/{id:016}"), 9);
        }
        let (mut requests, mut renewed) = (0, 0);
        while renewed < 4 * 5_000 {
            let (now, renewals) = next(&mut schedule);
            for renewal in renewals {
                let leases = renewal.leases.clone();
                (requests, renewed) = (requests + 1, renewed + leases.len());
                let body = serde_json::to_vec(&crate::holdings::Holdings { leases }).unwrap();
                assert!(body.len() <= BODY_BYTES_MAX);
                schedule.handle_answer(now, renewal, Ok(Vec::new()));
            }
        }
        assert!(renewed / requests > 100, "{requests}");
    }

    #[test]
    fn a_silent_node_is_left_and_its_late_answer_still_counts() {
        let mut schedule = schedule();
        let certainty = keep(&mut schedule, 1, ms(0));
        let (at, mut first) = next(&mut schedule);
        assert_eq!((at, &*first[0].address), (ms(3_000), "a"));
        let (at, second) = next(&mut schedule);
        assert_eq!((at, &*second[0].address), (ms(5_000), "b"));
        schedule.handle_answer(ms(6_000), first.remove(0), Ok(Vec::new()));
        assert_eq!(certainty.borrow().until, ms(3_000) + TTL);
    }

    #[test]
    fn each_lease_of_a_request_has_its_own_fate() {
        let mut schedule = schedule();
        let all = [0, 1, 2, 3].map(|id| keep(&mut schedule, id, ms(0)));
        let (now, mut renewals) = next(&mut schedule);
        let codes = [Code::UnknownLease, Code::LockLost, Code::RoleTooLow];
        let failures = codes.into_iter().enumerate().map(|(id, it)| failed(id, it));
        schedule.handle_answer(now, renewals.remove(0), Ok(failures.collect()));
        let fates = all.map(|it| (it.borrow().is_gone, it.borrow().until > TTL));
        let expected = [(true, false), (true, false), (false, false), (false, true)];
        assert_eq!(fates, expected);
    }

    #[test]
    fn an_older_node_gets_single_renewals_even_if_it_is_at_a_limit() {
        for code in [Code::UnknownPath, Code::TooManyRequests] {
            let mut schedule = schedule();
            let _kept = [0, 1].map(|id| keep(&mut schedule, id, ms(0)));
            let (now, mut renewals) = next(&mut schedule);
            schedule.handle_answer(now, renewals.remove(0), Err(refusal(code)));
            let (at, singles) = next(&mut schedule);
            assert_eq!((at, singles.len()), (now, 2));
            assert!(singles.iter().all(|it| it.is_single && &*it.address == "a"));
        }
    }

    #[test]
    fn only_a_proxy_that_lacks_the_route_counts_as_an_older_node() {
        for (status, is_single) in [("404 Not Found", true), ("502 Bad Gateway", false)] {
            let mut schedule = schedule();
            let _kept = keep(&mut schedule, 0, ms(0));
            for turn in 0..4 {
                let (now, mut renewals) = next(&mut schedule);
                if turn == 3 {
                    assert_eq!(renewals[0].is_single, is_single, "{status}");
                }
                let refusal = crate::sending::refused("a", status, b"<html>");
                schedule.handle_answer(now, renewals.remove(0), Err(refusal));
            }
        }
    }

    #[test]
    fn a_large_watch_is_seldom_opened_anew() {
        let (mut schedule, mut openings) = (schedule(), 0);
        for id in 0..4_000 {
            let now = ms(id as u64 / 2);
            keep(&mut schedule, id, now);
            schedule.hold(now, &id.to_string(), "key".into(), 9);
            openings += schedule.poll(now).len();
        }
        assert_eq!(openings, 3);
    }

    #[test]
    fn only_locks_that_last_are_watched_and_a_released_one_is_never_named_again() {
        let mut schedule = schedule();
        let watched = |schedule: &mut Schedule| match &schedule.poll(schedule.wakes_at())[..] {
            [Task::Watch(locks)] => Vec::from_iter(locks.iter().map(|it| it.id.clone())),
            other => panic!("{other:?}"),
        };
        for id in 0..3 {
            keep(&mut schedule, id, ms(0));
            schedule.hold(ms(id as u64), &id.to_string(), "key".into(), 9);
        }
        assert_eq!(watched(&mut schedule), ["0"]);
        schedule.forget("1");
        assert_eq!(watched(&mut schedule), ["0", "2"]);
        schedule.forget("0");
        schedule.handle_end_of_watch(ms(400), &refusal(Code::NoLeader));
        assert_eq!(watched(&mut schedule), ["2"]);
        schedule.handle_news(&failed(2, Code::LockLost));
        assert_eq!(watched(&mut schedule), [""; 0]);
    }
}
