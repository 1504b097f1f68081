//! Sweep: compaction of old revisions. A compaction takes effect at once, and a *sweep*
//! then frees the memory step by step.
//!
//! A compaction only sets the first revision that can still be read. Afterwards, the sweep visits
//! each older change once, and removes the version that this change has replaced. Sweeping a
//! million changes takes seconds. So the leader splits the work into many commands in the Raft log.
//! Each command removes the same versions on every manager. This matters because the remaining
//! versions count towards the quota, and all managers must compute the same usage.

use super::Versions;
use crate::error::Error;
use crate::record::Record;

impl Versions {
    /// Compacts all revisions before `revision`.
    pub(crate) fn compact(&mut self, revision: i64) -> Result<(), Error> {
        if revision <= self.compacted {
            return Err(Error::Compacted);
        }
        if revision > self.revision() {
            return Err(Error::FutureRevision);
        }
        self.compacted = revision;
        self.swept = 0;
        Ok(())
    }

    /// Whether the memory of all compacted revisions has been freed.
    pub(crate) fn is_swept(&self) -> bool {
        self.to_sweep().is_none()
    }

    /// The next change that a sweep must visit.
    fn to_sweep(&self) -> Option<&Record> {
        let next = self.history.get(self.swept);
        next.filter(|next| next.mod_revision() <= self.compacted)
    }

    /// Visits at most `most` compacted changes, and frees their memory.
    pub(crate) fn sweep(&mut self, most: u64) {
        for _ in 0..most {
            let Some(change) = self.to_sweep().cloned() else {
                return;
            };
            let place = self.place_of_old(&change);
            let before = place.checked_sub(1);
            let replaced = before.and_then(|before| self.older.get(before));
            let is_replaced = replaced.is_some_and(|replaced| {
                replaced.key() == change.key() && replaced.mod_revision() < self.compacted
            });
            if is_replaced {
                self.forget(place - 1);
            }
            if change.mod_revision() == self.compacted {
                // A watch can begin at the revision `compacted`, and must then report all changes
                // of that revision, including deletions. So keep this change in the history.
                self.swept += 1;
                continue;
            }
            if change.is_deletion() {
                self.graves.add(change.key(), change.mod_revision());
                self.forget(self.place_of_old(&change));
            }
            self.history.remove(0);
            self.removed = self.removed.max(change.mod_revision());
        }
    }

    /// Returns the index of `change` in `older`. If `older` does not contain the change,
    /// returns the index at which it would be inserted.
    fn place_of_old(&self, change: &Record) -> usize {
        let sought = (change.key(), change.place());
        self.older
            .partition_point(|record| (record.key(), record.place()) < sought)
    }

    /// Removes an old version from memory.
    fn forget(&mut self, place: usize) {
        let size = self.older.remove(place).size();
        self.old_bytes -= size;
        self.bytes -= size;
    }
}
