//! Fitness: whether the group can count on this manager.
//!
//! The rule: *if a restarted voter is fit, the next one may be stopped.* So a manager is fit only
//! if it has stored and applied a record that was committed after its start, its copy has been
//! compared with the others, and it keeps up.
//!
//! Keeping up is measured in time, because a record can have ten bytes or a megabyte. The manager
//! notes what the leader had committed at some moment. When it has all that, it has *followed* up
//! to that moment.

use std::time::Duration;

use dui_core::mutex::lock;
use openraft::LogIdOptionExt;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::Instant;

use super::Group;
use super::following::Following;
use super::transfer::SYNCING_MAX;
use crate::bugs::CopyBug;

/// For how long a manager may lag, be without a leader, or wait for its disk, and still be fit. An
/// election takes less. Slow disks lengthen both.
const PATIENCE: Duration = Duration::from_secs(3);

/// Whether the group can count on this manager, and if not, why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fitness {
    /// It has all but the newest records, and takes part in their commit.
    Fit,
    /// It has just started, and reads its state or compares it with the others.
    Loading,
    /// It hears no leader, or only one without a majority. That may be this manager itself.
    Unled,
    /// It hears a leader, but lacks records that were committed a while ago.
    Behind {
        /// How many records it lacks.
        records: u64,
    },
    /// It leads and a majority answers, but no majority stores its records.
    Stalled,
    /// Its disk does not finish a write.
    DiskHangs {
        /// For how long.
        since: Duration,
    },
    /// It has put a damaged copy aside, and does not vote until it has a new one.
    Repairing,
    /// Its copy has turned out to be wrong. The group stops; see [`Group::fault`].
    Diverged,
}

impl Group {
    /// Whether the group can count on this manager.
    pub fn fitness(&self) -> Fitness {
        let (records, following) = self.following();
        let is_recent = |at: Instant| at.elapsed() < self.patience();
        // A record takes up to two syncs, and a mark is pursued only after the one before it.
        let syncs = || (self.store.log.metrics().fsync_time_last * 4).min(SYNCING_MAX);
        let keeps_up = |at: Instant| is_recent(at) || at.elapsed() < syncs();
        let since = self.store.log.waited();
        match following.latest.filter(|(at, _)| is_recent(*at)) {
            _ if self.fault().is_some() => Fitness::Diverged,
            _ if since >= self.patience() => Fitness::DiskHangs { since },
            _ if self.store.log.is_repairing() => Fitness::Repairing,
            _ if !self.loaded.is_over() => Fitness::Loading,
            None => Fitness::Unled,
            Some(_) if CopyBug::HastyReadiness.is_made() => Fitness::Fit,
            Some((_, wanted)) => match following.followed.map(keeps_up) {
                Some(true) if following.is_checked => Fitness::Fit,
                Some(true) => Fitness::Loading,
                _ if self.raft.is_leader() => Fitness::Stalled,
                _ => Fitness::Behind {
                    records: wanted.saturating_sub(records),
                },
            },
        }
    }

    /// How old this manager's copy may be: the time since the last moment of which it has all
    /// committed records. If it knows no such moment, the time since its start.
    pub fn unfollowed(&self) -> Duration {
        let (_, following) = self.following();
        following.followed.unwrap_or(following.started).elapsed()
    }

    /// Notes that a leader with a majority had this many records at that moment.
    pub(super) fn note_led(&self, at: Instant, records: u64) {
        let own = self.records();
        let mut following = lock(&self.following);
        following.reach(own);
        following.latest = Some((at, records));
        following.pursued.get_or_insert((at, records));
    }

    /// How many records this manager has both stored and applied.
    pub(super) fn records(&self) -> u64 {
        let stored = self
            .raft
            .watch_log_progress()
            .get()
            .and_then(|end| end.last_log_id);
        let applied = self.raft.data_metrics().borrow_watched().last_applied;
        stored.next_index().min(applied.next_index())
    }

    fn following(&self) -> (u64, Following) {
        let records = self.records();
        let mut following = lock(&self.following);
        following.reach(records);
        (records, *following)
    }

    pub(super) fn patience(&self) -> Duration {
        PATIENCE.max(self.election_timeout() * 2)
    }
}
