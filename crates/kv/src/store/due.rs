//! Due: the periodic work of the leader, such as lease expiry and history compaction.
//!
//! Only the leader decides what is due, and it writes its decisions to the log as commands. So all
//! managers do the same work, even if their versions of dui have different rules.

use std::time::Duration;

use super::Store;
use crate::request::{Change, CompactionRequest, LeaseIds};

/// The largest number of keys that one command deletes when leases expire. The command
/// exceeds this limit only if a single lease has more keys.
const KEYS_MAX: usize = 1_000;
/// One `Sweep` command visits this many compacted changes, and frees their memory. This takes about
/// 2 ms.
const SWEEP: u64 = 1_000;
/// The leader compacts old revisions when it can compact at least this many. For fewer revisions,
/// an extra record in the Raft log is not worth the cost.
const COMPACT_MIN: i64 = 1_000;
/// The minimum time between two marks. A mark stores a revision with its timestamp.
/// Compaction uses the marks to find the revisions that are old enough.
const MARK_EVERY_MS: u64 = 60_000;
/// The largest number of stored marks (pairs of a timestamp and a revision). With one mark
/// per minute, the marks cover one day.
const MARKS_MAX: usize = 1_440;
/// Limits the size of the history. If old versions use more than 1 / `HISTORY` of the quota, a
/// compaction is due.
const HISTORY: u64 = 4;

/// How much history the store keeps. If the history uses more than a quarter of the quota, the
/// store keeps less than these settings specify.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keep {
    /// Keeps all changes that are younger than this. Default: one hour. Maximum: one day.
    pub age: Duration,
    /// Keeps at least this many revisions. Default: 10,000.
    pub revisions: i64,
}

impl Default for Keep {
    fn default() -> Self {
        Self {
            age: Duration::from_secs(3_600),
            revisions: 10_000,
        }
    }
}

impl Store {
    /// Returns the next command that the leader must propose at the time `now_ms`. The leader calls
    /// this function again after each applied command. It also calls this function at the time that
    /// [`Self::next_due_ms`] returns.
    ///
    /// `keep` says how much history is kept. With `None`, the whole history is kept until a
    /// client compacts it.
    pub fn due(&self, now_ms: u64, keep: Option<&Keep>) -> Option<Change> {
        self.due_sparing(now_ms, keep, |_| false)
    }

    /// The same, but no lease expires for which `is_spared` holds.
    #[doc(hidden)]
    pub fn due_sparing(
        &self,
        now_ms: u64,
        keep: Option<&Keep>,
        is_spared: impl Fn(i64) -> bool,
    ) -> Option<Change> {
        let ids = self.ended(now_ms, is_spared);
        if !ids.is_empty() {
            return Some(Change::Expire(LeaseIds { ids }));
        }
        if !self.is_swept() {
            return Some(Change::Sweep(SWEEP));
        }
        let revision = self.to_compact(now_ms, keep?)?;
        let physical = false;
        Some(Change::Compact(CompactionRequest { revision, physical }))
    }

    /// Returns the next command that frees some history at once, whatever its age. Returns `None`
    /// if nothing more can be freed. If `compacts` is `false`, only revisions that are already
    /// compacted are freed.
    pub fn shrink(&self, compacts: bool) -> Option<Change> {
        if !self.is_swept() {
            return Some(Change::Sweep(SWEEP));
        }
        let helps = compacts && self.versions.old_bytes() > 0;
        let revision = self.middle_revision().filter(|_| helps)?;
        let physical = false;
        Some(Change::Compact(CompactionRequest { revision, physical }))
    }

    /// The time (see `Clock`) at which the leader must call [`Self::due`] again, even if nothing
    /// changes until then. At that time a lease expires, or enough revisions become old enough for
    /// a compaction.
    pub fn next_due_ms(&self, keep: Option<&Keep>) -> Option<u64> {
        let end = self.leases.ends().next().map(|(ends_ms, _)| ends_ms);
        let compaction = keep.and_then(|keep| self.next_compaction_ms(keep));
        end.into_iter().chain(compaction).min()
    }

    fn ended(&self, now_ms: u64, is_spared: impl Fn(i64) -> bool) -> Vec<i64> {
        let ended = self
            .leases
            .ends()
            .take_while(|(ends_ms, _)| *ends_ms <= now_ms);
        let mut keys = 0;
        let mut ids = Vec::new();
        for (_, id) in ended.filter(|(_, id)| !is_spared(*id)) {
            keys += 1 + self.lease_keys(id).take(KEYS_MAX).count() + self.cost_of_session(id);
            if keys > KEYS_MAX && !ids.is_empty() {
                break;
            }
            ids.push(id);
        }
        ids
    }

    fn to_compact(&self, now_ms: u64, keep: &Keep) -> Option<i64> {
        let (now, kept) = (self.revision(), self.compacted().max(1));
        if self.versions.old_bytes() > self.quota_bytes() / HISTORY {
            return self.middle_revision();
        }
        let since_ms = now_ms.checked_sub(keep.age.as_millis() as u64)?;
        let later = self.marks.partition_point(|(ms, _)| *ms <= since_ms);
        // If the last command is older than `keep.age`, all revisions are old enough, so use the
        // current revision. `self.marks` might have no timestamp for this revision, because an idle
        // store adds nothing to `self.marks`.
        let marked = match self.now_ms <= since_ms {
            true => now,
            false => self.marks.get(later.checked_sub(1)?)?.1,
        };
        let revision = (now - keep.revisions).min(marked);
        (revision >= kept + COMPACT_MIN).then_some(revision)
    }

    /// The revision at which a compaction removes the older half of the revisions.
    fn middle_revision(&self) -> Option<i64> {
        let (now, kept) = (self.revision(), self.compacted().max(1));
        let half = now - (now - kept) / 2;
        (half > kept).then_some(half)
    }

    fn next_compaction_ms(&self, keep: &Keep) -> Option<u64> {
        let least = self.compacted().max(1) + COMPACT_MIN;
        let first = self
            .marks
            .partition_point(|(_, revision)| *revision < least);
        let ms = self.marks.get(first).map_or(self.now_ms, |(ms, _)| *ms);
        let due_ms = ms.saturating_add(keep.age.as_millis() as u64);
        (self.revision() - keep.revisions >= least).then_some(due_ms)
    }

    /// Adds a *mark*: the current revision with its timestamp. Does nothing if the last mark has
    /// the same revision, or is younger than `MARK_EVERY_MS`.
    pub(super) fn mark(&mut self) {
        let (ms, revision) = self.marks.last().copied().unwrap_or_default();
        if revision == self.revision() || self.now_ms < ms + MARK_EVERY_MS {
            return;
        }
        self.marks.push((self.now_ms, self.revision()));
        if self.marks.len() > MARKS_MAX {
            self.marks.remove(0);
        }
    }
}
