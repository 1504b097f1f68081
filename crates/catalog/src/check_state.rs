//! Check state: turns the results of one check into a status that changes rarely.
//!
//! Each change is a write that reaches every node. A worse result counts at once, because requests
//! would fail. A better result must first last for a *hold time*, which doubles while the check
//! keeps failing. So a flapping instance stays out. It is then only *held back*: it is the last
//! resort of its service, and nothing removes it.

use std::time::Duration;

use dui_core::Mono;

use crate::check::Check;
use crate::record::{CheckResult, Status};

/// A restart or two of an instance are no flapping.
const FREE_FAILURES: u32 = 2;
const HOLD_MIN: Duration = Duration::from_secs(1);
const HOLD_MAX: Duration = Duration::from_secs(60);
/// After this time without a failure, the earlier ones are forgotten.
const CALM: Duration = Duration::from_secs(300);
/// A check counts as held back until it has failed for so long. Otherwise each flap would be a write.
const LINGER: Duration = Duration::from_secs(5);
/// How long a reason stays although the check fails in another way.
const REASON_LIFE: Duration = Duration::from_secs(60);
const REASON_CHARS_MAX: usize = 200;

#[derive(Clone, Debug)]
pub(crate) struct CheckState {
    pub(crate) status: Status,
    pub(crate) reason: String,
    /// The better status that the check would have without a hold time.
    pub(crate) held_back: Option<Status>,
    lingers_until: Option<Mono>,
    /// The first and the latest result of a series of critical ones.
    critical: Option<(Mono, Mono)>,
    /// How many runs in a row have succeeded, or below zero have failed.
    streak: i32,
    /// From when on another reason for the same status is published.
    reason_until: Mono,
    /// A better result, and when its hold time ends.
    better: Option<(Mono, Status, String)>,
    failures: u32,
    last_failure: Mono,
    /// Whether the last change was for the worse. Getting worse still is the same failure.
    is_failing: bool,
    /// When the last heartbeat stops to count.
    expires: Option<Mono>,
}

impl CheckState {
    pub(crate) fn new(now: Mono, status: Status, reason: &str) -> Self {
        Self {
            status,
            reason: shown(status, reason),
            held_back: None,
            lingers_until: None,
            critical: (status == Status::Critical).then_some((now, now)),
            streak: 0,
            reason_until: now,
            better: None,
            failures: 0,
            last_failure: now,
            is_failing: false,
            expires: None,
        }
    }

    /// Goes on from what an earlier run of the node has published.
    pub(crate) fn restored(now: Mono, result: &CheckResult) -> Self {
        let mut it = Self::new(now, result.status(), &result.reason);
        if result.held_back.is_some() {
            (it.held_back, it.critical) = (Some(result.unheld_status()), None);
        }
        it
    }

    /// The status and its reason without a hold time.
    pub(crate) fn real(&self) -> (Status, &str) {
        let better = self.better.as_ref().map(|it| (it.1, &*it.2));
        better.unwrap_or((self.status, &self.reason))
    }

    /// When the check removes its instance. A check that runs must fail once more after that time,
    /// so that no long interval and no pause of the node removes an instance that has recovered.
    pub(crate) fn end(&self, check: &Check) -> Option<Mono> {
        let (first, latest) = self.critical?;
        Some(first + check.deregister_after?).filter(|end| check.ttl.is_some() || latest >= *end)
    }

    pub(crate) fn deadline(&self) -> Option<Mono> {
        let held_until = self.better.as_ref().map(|better| better.0);
        let all = [held_until, self.lingers_until, self.expires];
        all.into_iter().flatten().min()
    }

    pub(crate) fn expect_heartbeat(&mut self, by: Mono) {
        self.expires = Some(by);
    }

    /// Starts the time to deregistration anew, for a new registration whose ttl may be shorter.
    pub(crate) fn register(&mut self, now: Mono, ttl: Option<Duration>) {
        self.critical = self.critical.map(|_| (now, now));
        self.expires = self.expires.zip(ttl).map(|(at, ttl)| at.min(now + ttl));
    }

    /// Takes the result of a run. It counts when as many runs agree as `check` demands.
    pub(crate) fn run(&mut self, now: Mono, check: &Check, status: Status, reason: &str) {
        let (is_first, real) = (self.streak == 0, self.real().0);
        self.streak = match status {
            Status::Critical => self.streak.min(0).saturating_sub(1),
            _ => self.streak.max(0).saturating_add(1),
        };
        let reached = |count: u16| self.streak.unsigned_abs() >= count.into();
        let counted = if status != Status::Critical {
            let recovers = is_first || check.successes_before_passing.is_none_or(reached);
            (status <= real || recovers).then_some(status)
        } else if real == Status::Critical || check.failures_before_critical.is_none_or(reached) {
            Some(Status::Critical)
        } else {
            let warns = check.failures_before_warning.is_some_and(reached);
            warns.then_some(Status::Warning)
        };
        match counted {
            Some(status) => self.report(now, status, reason),
            None => self.critical = None,
        }
    }

    pub(crate) fn report(&mut self, now: Mono, status: Status, reason: &str) {
        let reason = shown(status, reason);
        let first = self.critical.map_or(now, |it| it.0);
        self.critical = (status == Status::Critical).then_some((first, now));
        if status > self.status && Some(status) >= self.held_back {
            (self.held_back, self.lingers_until) = (Some(status), None);
        } else if self.held_back.is_some() {
            self.lingers_until.get_or_insert(now + LINGER);
        }
        if status > self.status {
            let due = self.better.take().map_or(now + self.hold(now), |it| it.0);
            self.better = Some((due, status, reason));
            return self.end_hold(now);
        }
        if self.better.take().is_some() {
            self.last_failure = now;
        }
        if status < self.status {
            if now >= self.last_failure + CALM {
                self.failures = 0;
            }
            self.failures = self.failures.saturating_add(u32::from(!self.is_failing));
            self.last_failure = now;
            self.change(now, status, reason);
        } else if reason != self.reason && now >= self.reason_until {
            (self.reason, self.reason_until) = (reason, now + REASON_LIFE);
        }
    }

    pub(crate) fn tick(&mut self, now: Mono) {
        if self.expires.take_if(|at| *at <= now).is_some() {
            self.report(now, Status::Critical, "no heartbeat came in time");
        }
        if self.lingers_until.take_if(|at| *at <= now).is_some() {
            self.held_back = self.better.as_ref().map(|it| it.1);
        }
        self.end_hold(now);
    }

    fn end_hold(&mut self, now: Mono) {
        if let Some((_, status, reason)) = self.better.take_if(|it| it.0 <= now) {
            self.change(now, status, reason);
        }
    }

    fn change(&mut self, now: Mono, status: Status, reason: String) {
        self.is_failing = status < self.status;
        (self.status, self.held_back, self.lingers_until) = (status, None, None);
        (self.reason, self.reason_until) = (reason, now + REASON_LIFE);
    }

    fn hold(&self, now: Mono) -> Duration {
        let flaps = self.failures.checked_sub(FREE_FAILURES + 1);
        match flaps.filter(|_| now < self.last_failure + CALM) {
            None => Duration::ZERO,
            Some(doublings) => HOLD_MAX.min(HOLD_MIN * 2u32.pow(doublings.min(6))),
        }
    }
}

/// A passing check has no reason, so the notes of heartbeats cause no writes.
fn shown(status: Status, reason: &str) -> String {
    match status {
        Status::Passing => String::new(),
        _ => short(reason),
    }
}

/// Cuts a client's text to what is published.
pub(crate) fn short(reason: &str) -> String {
    reason.chars().take(REASON_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_counts_at_once_and_each_recovery_from_the_third_takes_longer() {
        let mut now = Mono::ZERO;
        let mut check = CheckState::new(now, Status::Passing, "");
        let mut hold_after = |pause: Duration| {
            now += pause;
            check.report(now, Status::Warning, "slow");
            check.report(now, Status::Critical, "refused");
            assert_eq!(check.status, Status::Critical);
            check.report(now, Status::Passing, "");
            let hold = check.deadline().unwrap_or(now) - now;
            now += hold;
            check.tick(now);
            assert_eq!(check.status, Status::Passing);
            hold.as_secs()
        };
        let holds = [HOLD_MIN; 10].map(&mut hold_after);
        assert_eq!(holds, [0, 0, 1, 2, 4, 8, 16, 32, 60, 60]);
        assert_eq!(hold_after(CALM), 0);
    }

    #[test]
    fn runs_count_when_enough_of_them_agree() {
        let check = Check {
            failures_before_warning: Some(2),
            failures_before_critical: Some(3),
            successes_before_passing: Some(2),
            ..Check::default()
        };
        let mut state = CheckState::new(Mono::ZERO, Status::Critical, "");
        let statuses = "+-+---+--++--++".chars().map(|run| {
            let status = [Status::Critical, Status::Passing][usize::from(run == '+')];
            state.run(Mono::ZERO, &check, status, "");
            &state.real().0.as_str()[..1]
        });
        assert_eq!(statuses.collect::<String>(), "ppppwcccccppwwp");
    }

    #[test]
    fn a_check_that_flaps_for_an_hour_changes_a_few_times() {
        let mut check = CheckState::new(Mono::ZERO, Status::Passing, "");
        let mut changes = 0;
        for second in 0..3_600 {
            let (now, before) = (Mono::from_secs(second), (check.status, check.held_back));
            let status = [Status::Critical, Status::Passing][second as usize % 2];
            check.tick(now);
            check.report(now, status, "");
            changes += u32::from((check.status, check.held_back) != before);
        }
        assert!(
            changes < 12 && check.status == Status::Critical,
            "{changes}"
        );
    }
}
