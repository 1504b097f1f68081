//! Trouble: reports problems of the managers' Raft log, and reports each problem only once.
//!
//! After a failure of the disk, the manager opens the Raft log again every 10 s. If the disk stays
//! full, the Raft log fails again each time. The error can be different each time. For example, the
//! log cannot be opened, or there is no space for a vote or a record. This module reports each
//! different error once. It also reports the end of the failure. A failure is over when the Raft
//! log has written data and has worked for 30 s.
//!
//! A snapshot needs much more space than a record. If a snapshot cannot be saved, the group keeps
//! running. So a failed snapshot is reported as a separate problem.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::election_timeout::Elections;
use crate::status::StoreMetrics;

/// The pause before a Raft group is started again after a failure of the disk or of the
/// Raft library.
pub(crate) const RETRY: Duration = Duration::from_secs(10);
/// How long a Raft log must work after a failure before the failure counts as over.
const WELL_AFTER: Duration = RETRY.saturating_mul(3);
/// The maximum number of different problems that are remembered. When this limit is
/// reached, the list is cleared, so each problem is reported again.
const REPORTED_MAX: usize = 16;
/// A disk is reported as slow if the 99th percentile of its sync times exceeds this duration.
const SLOW_FSYNC: Duration = Duration::from_millis(10);
/// The shortest time between two warnings about a slow disk.
const SLOW_AGAIN: Duration = Duration::from_secs(600);

/// The problems that were reported during the current failure of the Raft log.
#[derive(Debug, Default)]
pub(crate) struct Trouble {
    reported: BTreeSet<String>,
    /// When the group was started.
    since: Duration,
    /// When the slow disk was last reported.
    slow_reported: Option<Duration>,
    /// Whether this manager has already warned that slow disks make the election timeout longer.
    stretched_reported: bool,
    /// Whether this manager has already logged that it cannot save snapshots.
    unsaved_reported: bool,
}

impl Trouble {
    /// Stores the time at which the group has started.
    pub(crate) fn begins(&mut self, now: Duration) {
        self.since = now;
    }

    /// Whether this problem is new, so that it must be logged.
    pub(crate) fn is_new(&mut self, what: &str) -> bool {
        if self.reported.len() >= REPORTED_MAX {
            self.reported.clear();
        }
        self.reported.insert(what.into())
    }

    /// Whether this message was already logged during the current failure. Returns `false` if there
    /// is no failure. Remembering only the last message would not be enough, because a failure can
    /// alternate between several messages.
    pub(crate) fn repeats(&mut self, what: &str) -> bool {
        !self.reported.is_empty() && !self.is_new(what)
    }

    /// Whether the reported problems have just ended. Returns `true` only once for each failure.
    /// The caller must then log that the Raft log works again.
    pub(crate) fn ends(&mut self, now: Duration, store: &StoreMetrics) -> bool {
        let worked = now.saturating_sub(self.since) >= WELL_AFTER;
        let well = worked && store.fsyncs.count() > 0 && store.failed.is_none();
        well && !std::mem::take(&mut self.reported).is_empty()
    }

    /// Logs that the Raft library has stopped. Most likely the disk has failed.
    pub(crate) fn report_stopped(&mut self, why: &str, store: &StoreMetrics) {
        let failed = store.failed.as_deref();
        // The error message of the Raft library is different for each record. So use the
        // error message of the store to recognize a repeated failure.
        if !self.is_new(failed.unwrap_or(why)) {
            return;
        }
        if let Some(reason) = failed {
            tracing::warn!(target: "dui", event = "managers_log_failed", reason);
        }
        tracing::error!(
            target: "dui", event = "group_stopped", reason = why,
            remedy = "remove the cause that the reason names: the log is opened again every 10 s",
        );
    }

    /// Logs that snapshots cannot be saved, or that they can be saved again.
    pub(crate) fn report_snapshot(&mut self, store: &StoreMetrics) {
        match &store.snapshot {
            Some(Err(reason)) if !self.unsaved_reported => tracing::warn!(
                target: "dui", event = "managers_log_not_compacted", reason = reason.as_str(),
                kept = "this manager continues, but its log grows: it tries again after some \
                        time, at least every 5 min",
            ),
            Some(Ok(())) if self.unsaved_reported => {
                tracing::info!(target: "dui", event = "managers_log_compacted");
            }
            _ => return,
        }
        self.unsaved_reported = !self.unsaved_reported;
    }

    /// Logs that a file of the group is missing.
    pub(crate) fn report_missing(&mut self, why: &str, remedy: &str) {
        if self.is_new(why) {
            tracing::error!(target: "dui", event = "group_stopped", reason = why, remedy);
        }
    }

    /// Logs a warning if a group has started with a longer election timeout than fast disks
    /// need.
    pub(crate) fn report_stretched(&mut self, elections: Elections, store: &StoreMetrics) {
        let stretched = elections.wait_for_disks();
        if stretched && !self.stretched_reported {
            tracing::warn!(
                target: "dui", event = "slow_disk",
                fsync_ms = store.fsync_time_last.as_millis() as u64,
                election_timeout_ms = elections.timeout.as_millis() as u64,
                remedy = "elections wait for this disk, or for another voter's disk: give that \
                          data directory a faster disk, or a disk of its own",
            );
        }
        self.stretched_reported = stretched;
    }

    /// Logs a warning if the disk is slow. A slow disk can delay every commit, because a majority
    /// must sync each record.
    pub(crate) fn report_slow(&mut self, now: Duration, store: &StoreMetrics) {
        let p99 = store.fsync_time_p99;
        let due = self.slow_reported.is_none_or(|at| now >= at + SLOW_AGAIN);
        if p99 > SLOW_FSYNC && due {
            self.slow_reported = Some(now);
            tracing::warn!(
                target: "dui", event = "slow_disk", fsync_p99_ms = p99.as_millis() as u64,
                remedy = "every record waits for this disk: give the data directory a faster \
                          disk, or a disk of its own",
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use dui_core::Histogram;

    use super::*;

    fn store(fsyncs: u64, failed: bool) -> StoreMetrics {
        let mut times = Histogram::default();
        (0..fsyncs).for_each(|_| times.note(Duration::ZERO));
        StoreMetrics {
            fsyncs: times,
            failed: failed.then(|| "full".into()),
            ..StoreMetrics::default()
        }
    }

    #[test]
    fn a_disk_that_stays_full_is_reported_once_however_it_fails() {
        let mut trouble = Trouble::default();
        let second = Duration::from_secs(1);
        assert!(
            !trouble.ends(WELL_AFTER, &store(9, false)),
            "there was none"
        );
        assert!(trouble.is_new("it cannot be opened"));
        for _ in 0..100 {
            assert!(!trouble.is_new("it cannot be opened"));
            // The disk can have space for a vote but be too full for the next record. Then the
            // failure continues.
            assert!(!trouble.ends(second, &store(1, false)));
            assert!(!trouble.ends(WELL_AFTER, &store(1, true)));
            // Nothing was written yet, so the disk may still be full.
            assert!(!trouble.ends(WELL_AFTER, &store(0, false)));
        }
        assert!(trouble.is_new("a record does not fit"), "another trouble");
        assert!(trouble.ends(WELL_AFTER, &store(1, false)));
        assert!(!trouble.ends(WELL_AFTER, &store(1, false)), "reported once");
        assert!(!trouble.repeats("electing") && !trouble.repeats("electing"));
        assert!(
            trouble.is_new("it cannot be opened"),
            "it is new again after the recovery"
        );
        assert!(!trouble.repeats("electing") && trouble.repeats("electing"));
    }

    #[test]
    fn a_snapshot_that_cannot_be_saved_is_reported_once_until_one_is_saved() {
        let mut trouble = Trouble::default();
        let mut is_reported = |snapshot| {
            let store = StoreMetrics {
                snapshot,
                ..StoreMetrics::default()
            };
            trouble.report_snapshot(&store);
            trouble.unsaved_reported
        };
        assert!(!is_reported(Some(Ok(()))));
        assert!(is_reported(Some(Err("40 MiB are free".into()))));
        assert!(is_reported(Some(Err("39 MiB are free".into()))));
        // `None` means that the group was restarted, and has not tried to save a snapshot
        // yet. So the problem still counts as reported.
        assert!(is_reported(None));
        assert!(!is_reported(Some(Ok(()))));
    }

    #[test]
    fn the_number_of_remembered_reports_is_limited() {
        let mut trouble = Trouble::default();
        for number in 0..10_000 {
            trouble.is_new(&number.to_string());
        }
        assert!(trouble.reported.len() <= REPORTED_MAX);
    }
}
