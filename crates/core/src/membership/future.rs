//! Future: what becomes of an incarnation that is more than a day ahead of the clock.
//!
//! Members refuse such a number. Otherwise one forged accusation at the highest number could never
//! be refuted. But a node that has once started with a wrong clock has stored such a number, and
//! peers with the same wrong clock have accepted it. Two rules bring that node back:
//!
//! - The node takes its clock as its incarnation, if a peer's clock agrees with its own. One clock
//!   is not enough: it may be the wrong one, and the stored number right.
//! - A member that holds a number from the future replaces it with any number that is not.
//!
//! Two clocks can also be behind together. So the node returns above its former number as soon as
//! that is no longer in the future.

use super::Membership;
use super::act::Act;
use super::ahead::{AHEAD_MAX_MS, is_ahead_of};
use crate::clock::Now;
use crate::id::Incarnation;

/// The start of 2026. Hosts without a battery boot with an earlier time, and all with the same one.
const PLAUSIBLE_FROM_MS: u64 = 1_767_225_600_000;

impl Membership {
    /// Handles the wall clock of a peer. Returns `true` if this node has changed its incarnation.
    ///
    /// The peer need not be a member, because nodes that refuse each other never become members.
    /// A forged time achieves nothing unless our own clock says the same.
    pub(crate) fn hear_clock(&mut self, now: Now, theirs_ms: u64) -> bool {
        let (early_ms, late_ms) = (now.wall_ms.min(theirs_ms), now.wall_ms.max(theirs_ms));
        if self.leaving || late_ms - early_ms > AHEAD_MAX_MS || early_ms < PLAUSIBLE_FROM_MS {
            return false;
        }
        let mut info = self.myself().clone();
        let is_due = |former: &mut Incarnation| !is_ahead_of(early_ms, former.next());
        info.incarnation = if is_ahead_of(late_ms, info.incarnation) {
            self.former = Some(info.incarnation);
            Incarnation(now.wall_ms)
        } else if let Some(former) = self.former.take_if(is_due) {
            former.max(info.incarnation).next()
        } else {
            return false;
        };
        self.rivals.date_anew(now);
        self.table.put(now, info);
        self.acts.push_back(Act::Refute);
        true
    }
}
