//! Memory: how long each condition has lasted, and which conditions the log has reported.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_core::Mono;

use super::condition::{Condition, Health, Kind, Severity};
use super::facts::{Facts, Log, Past};
use super::judge::{GRACE, judge};

/// A voter passes through these conditions when an outage ends. They get a line in the log only
/// if they last for [`STEP_MAX`].
const STEPS: [Kind; 5] = [
    Kind::NoLeader,
    Kind::Loading,
    Kind::NotFollowing,
    Kind::CatchingUp,
    Kind::WritesStalled,
];
const STEP_MAX: Duration = Duration::from_secs(1);
const SLOW_SYNC: Duration = Duration::from_secs(1);
/// An older sync says nothing about the disk.
const SYNC_AGE_MAX: Duration = Duration::from_secs(30);

/// What a node remembers between two judgements of its health.
#[derive(Debug)]
pub(super) struct Memory {
    started: Mono,
    past: Past,
    unsettled_since: Option<Mono>,
    /// The duration of the latest sync, and when it was first seen.
    sync: (Duration, Mono),
    /// When each present condition began, and the highest severity that was logged for it.
    present: BTreeMap<String, (Mono, Option<Severity>)>,
}

/// A line for the log.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// A condition has begun, or has become more severe.
    Began(Condition),
    /// The condition with this name has ended after this time.
    Ended(String, Duration),
}

impl Memory {
    /// See [`Past::is_new`] for `is_new`.
    pub(super) fn new(now: Mono, is_new: bool) -> Self {
        Self {
            started: now,
            past: Past {
                is_new,
                ..Past::default()
            },
            unsettled_since: None,
            sync: (Duration::ZERO, now),
            present: BTreeMap::new(),
        }
    }

    /// Judges these facts, and remembers them.
    pub(super) fn assess(&mut self, now: Mono, facts: &Facts) -> (Health, Vec<Change>) {
        self.note(now, facts);
        let mut conditions = judge(facts, &self.past);
        let changes = self.compare(now, &mut conditions);
        let health = Health {
            ready: !conditions.iter().any(|it| it.unready),
            conditions,
            store: facts.replica.as_ref().map(|it| it.store),
            cluster_version: facts.replica.as_ref().map(|it| it.version),
            backup_age: facts.backup_age,
            replaced: facts.replaced.clone(),
        };
        self.past.has_served |= health.ready && !facts.is_unsettled();
        (health, changes)
    }

    fn note(&mut self, now: Mono, facts: &Facts) {
        let past = &mut self.past;
        past.uptime = now.saturating_sub(self.started);
        if facts.log.is_faulty() || facts.disk.hangs.is_some() {
            (past.has_served, past.is_new) = (false, false);
        }

        if facts.last_sync != self.sync.0 {
            self.sync = (facts.last_sync, now);
            past.slow_syncs += 1;
        }
        if facts.last_sync < SLOW_SYNC || now > self.sync.1 + SYNC_AGE_MAX {
            past.slow_syncs = 0;
        }

        // The log reports a lag only after a while. That time counts towards the grace.
        let began = match facts.log {
            Log::Unled | Log::Behind(_) | Log::Stalled => now.saturating_sub(facts.unfollowed),
            _ => now,
        };
        let since = self.unsettled_since.map_or(began, |since| since.min(began));
        self.unsettled_since = facts.is_unsettled().then_some(since);
        past.unsettled = now.saturating_sub(self.unsettled_since.unwrap_or(now));
    }

    /// Fills in how long each condition has lasted, and returns the lines for the log.
    fn compare(&mut self, now: Mono, conditions: &mut [Condition]) -> Vec<Change> {
        let mut before = std::mem::take(&mut self.present);
        let mut changes = Vec::new();
        for condition in conditions {
            let (since, mut logged) = before.remove(&condition.name).unwrap_or((now, None));
            condition.lasted = now.saturating_sub(since);
            // A normal start or election needs no line, and leaving has a line of its own.
            let matters = match condition.severity {
                Severity::Info => condition.lasted >= GRACE && !condition.is_any(&[Kind::Leaving]),
                _ => condition.lasted >= STEP_MAX || !condition.is_any(&STEPS),
            };
            if matters && logged < Some(condition.severity) {
                logged = Some(condition.severity);
                changes.push(Change::Began(condition.clone()));
            }
            self.present.insert(condition.name.clone(), (since, logged));
        }
        for (name, (since, logged)) in before {
            changes.extend(logged.map(|_| Change::Ended(name, now.saturating_sub(since))));
        }
        changes
    }
}
