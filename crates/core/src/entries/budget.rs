//! Budget: limits the memory for entries, and decides which entries are
//! refused.
//!
//! Values and tombstones have separate budgets. A local write is checked against the budget for its
//! kind of entry, so tombstones never prevent a write of a value. A value with a ttl becomes a
//! tombstone when it expires, even if memory is full. So the memory for that tombstone is reserved
//! when the value is written.
//!
//! Writes from peers are treated differently, because another node has already accepted them. If
//! this node refused these writes, its entries would differ from those of all other nodes. So this
//! node accepts these writes even if both budgets are full, up to one overall limit. This limit is
//! large enough to merge the two sides of a partition, even if each side has filled its tombstone
//! budget. If a tombstone replaces a value, memory is freed, so such a tombstone is always
//! accepted. So a lack of memory never keeps a deleted value in the store.
//!
//! Local writes under `dui/` may use this extra memory too. Nodes publish their tags and the
//! fingerprints of their keys there. Otherwise a full store would prevent a rotation of the key.

use std::time::Duration;

use super::held::Cost;
use crate::clock::Mono;
use crate::entry::{EntryKey, Kind, WriteError};
use crate::types::Event;

/// The prefix of the entries in which nodes publish data about themselves.
const RESERVED_PREFIX: &str = "dui/";
/// When a budget is full, the application gets at most one report in this interval.
const TELL_EVERY: Duration = Duration::from_secs(60);

/// The limits of the two budgets. Also stores when each budget was last reported as full
/// to the application.
#[derive(Debug)]
pub(super) struct Budget {
    values_max: u64,
    tombstones_max: u64,
    values_told: Option<Mono>,
    tombstones_told: Option<Mono>,
}

impl Budget {
    pub(super) fn new(values_max: u64, tombstones_max: u64) -> Self {
        Self {
            values_max,
            tombstones_max,
            values_told: None,
            tombstones_told: None,
        }
    }

    pub(super) fn values_max(&self) -> u64 {
        self.values_max
    }

    pub(super) fn tombstones_max(&self) -> u64 {
        self.tombstones_max
    }

    /// Checks whether a write of this node fits into the budgets. `used` is the memory of
    /// all entries, including writes of this node that are not durable yet. `before` is
    /// the cost of the replaced entry, and `after` is the cost of the new entry.
    ///
    /// # Errors
    /// The error says which budget is full.
    pub(super) fn check(
        &self,
        key: &EntryKey,
        used: Cost,
        before: Cost,
        after: Cost,
    ) -> Result<(), WriteError> {
        let is_reserved = key.as_str().starts_with(RESERVED_PREFIX);
        let (bytes, max) = (used.values, self.values_max);
        let grows = after.values.saturating_sub(before.values);
        let limit = match is_reserved {
            true => self.values_bound(),
            false => max,
        };
        if grows > 0 && bytes.saturating_add(grows) > limit {
            return Err(WriteError::Full { bytes, max });
        }
        let (bytes, max) = (used.tombstones, self.tombstones_max);
        let grows = after.tombstones.saturating_sub(before.tombstones);
        let fits = is_reserved || grows == 0 || bytes.saturating_add(grows) <= max;
        let all_grows = after.total().saturating_sub(before.total());
        let all_fits = all_grows == 0 || used.total().saturating_add(all_grows) <= self.bound();
        if fits && all_fits {
            Ok(())
        } else {
            Err(WriteError::TombstonesFull { bytes, max })
        }
    }

    /// Returns whether there is memory for a peer's entry. Also returns an event if a
    /// full budget must be reported to the application.
    pub(super) fn admits(
        &mut self,
        now: Mono,
        used: Cost,
        before: Cost,
        after: Cost,
        kind: Kind,
    ) -> (bool, Option<Event>) {
        let grows = after.total() > before.total();
        let is_value = kind == Kind::Value;
        if grows && is_value && self.values_overfull(used) {
            return (false, self.tell_values(now, used));
        }
        let fits = !grows || used.total() <= self.bound();
        let over = !is_value && used.tombstones > self.tombstones_max;
        let told = (!fits || over).then(|| self.tell_tombstones(now, used));
        (fits, told.flatten())
    }

    /// Whether memory use is so high that this node refuses almost all entries from
    /// peers.
    pub(super) fn is_overfull(&self, used: Cost) -> bool {
        self.values_overfull(used) || used.total() > self.bound()
    }

    /// Returns the event that reports a full tombstone budget. Returns `None` if such an event was
    /// sent recently.
    pub(super) fn tell_tombstones(&mut self, now: Mono, used: Cost) -> Option<Event> {
        is_due(now, &mut self.tombstones_told).then_some(Event::TombstonesFull {
            bytes: used.tombstones,
            bytes_max: self.tombstones_max,
        })
    }

    fn tell_values(&mut self, now: Mono, used: Cost) -> Option<Event> {
        is_due(now, &mut self.values_told).then_some(Event::SharedFull {
            bytes: used.values,
            bytes_max: self.values_max,
        })
    }

    /// Maximum memory of all entries, including the writes of peers.
    fn bound(&self) -> u64 {
        let tombstones = self.tombstones_max.saturating_mul(2);
        self.values_bound().saturating_add(tombstones)
    }

    fn values_bound(&self) -> u64 {
        self.values_max.saturating_add(self.values_max / 4)
    }

    fn values_overfull(&self, used: Cost) -> bool {
        used.values > self.values_bound()
    }
}

/// Whether a full budget can be reported again. `told` is the time of the last report. If the
/// result is `true`, sets `told` to `now`.
fn is_due(now: Mono, told: &mut Option<Mono>) -> bool {
    let due = told.is_none_or(|at| now >= at + TELL_EVERY);
    if due {
        *told = Some(now);
    }
    due
}
