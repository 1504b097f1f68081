//! Clones: two processes with one id, because a data directory was copied. The later one stops.
//!
//! A process stops only for a record of its own id with a higher incarnation. Nobody can replay
//! such a record, and for a manager nobody can forge it. But the clone has started later, so its
//! incarnation is the higher one. The original must overtake it first:
//!
//! ```text
//! original                                     clone
//!   hears of the clone, and pings it ─▶
//!                                    ◀─ ack: when I started
//!   has started earlier: raises its incarnation
//!   hello ─▶                            pings back, and stops when the original answers
//! ```
//!
//! Meanwhile the other nodes must not take a manager's clone for the manager, or the logs of the
//! two would meet. So they wait a moment before they believe that a live manager has restarted at
//! another address, and pass its new record to the old address.

use std::time::Duration;

use rand_chacha::ChaCha12Rng;

use super::Membership;
use super::act::{Act, Heard};
use super::ahead::made_up;
use super::probe::Reason;
use crate::bugs::Bug;
use crate::clock::Now;
use crate::id::NodeId;
use crate::types::{Event, Fatal, MemberState, Role};
use crate::wire::MemberInfo;

/// How long a live manager has to contradict a record that puts it at another address.
const CONTRADICTION_MAX: Duration = Duration::from_millis(250);

impl Membership {
    // --- our own id ---

    /// What this node's ack to its own id has in place of the wall clock.
    pub(crate) fn since_ms(&self) -> u64 {
        self.rivals.since_ms
    }

    /// Notes the time in an ack from this node's own id. An older release sends none, or its
    /// present time. It then counts as the later process.
    pub(crate) fn hear_since(&mut self, since_ms: Option<u64>) {
        self.rivals.rival_since_ms = since_ms;
    }

    /// Handles a member record that has this node's id. The record may date from before a restart,
    /// or come from a copy of this node.
    pub(super) fn handle_rival(
        &mut self,
        now: Now,
        info: MemberInfo,
        rng: &mut ChaCha12Rng,
    ) -> Heard {
        let mine = self.myself();
        // A node that is leaving must not raise its incarnation, because a higher
        // incarnation would make it alive again.
        let made_up = made_up(now, info.incarnation, mine.incarnation);
        // A record of this process can be higher only if it has since corrected its incarnation.
        let is_passed = info.run == mine.run
            && (info.incarnation <= mine.incarnation || info.address != mine.address);
        if is_passed || self.leaving || made_up {
            return Heard::Old;
        }
        if info.address == mine.address {
            // The record dates from before this node's restart. Our incarnation is derived from the
            // clock, so it is usually higher than the record's incarnation.
            self.overtake(now, &info);
        } else if !self.detector.is_probing(Reason::OwnId) {
            let address = self.rivals.rival.insert(info).address;
            self.start_probe(now, Reason::OwnId, address, rng);
        }
        Heard::Old
    }

    /// Handles the end of the probe of a rival. `from` has answered it, if anybody has.
    pub(super) fn meet_rival(&mut self, now: Now, from: Option<NodeId>) {
        let Some(rival) = self.rivals.rival.take() else {
            return;
        };
        let mine = self.myself();
        if from != Some(mine.id) {
            // The record comes from an earlier run of this node.
            return self.overtake(now, &rival);
        }
        let rival_since_ms = self.rivals.rival_since_ms.unwrap_or(u64::MAX);
        let is_earlier = (self.rivals.since_ms, mine.run) < (rival_since_ms, rival.run);
        if is_earlier && !self.bugs.has(Bug::CloneStays) {
            self.overtake(now, &rival);
        } else if mine.incarnation < rival.incarnation {
            let (id, other) = (mine.id, rival.address);
            let fatal = Event::Fatal(Fatal::Copied { id, other });
            return self.acts.push_back(Act::Tell(fatal));
        }
        self.acts.push_back(Act::Greet(rival.address));
    }

    fn overtake(&mut self, now: Now, other: &MemberInfo) {
        if other.incarnation >= self.myself().incarnation {
            self.raise_incarnation(now, other.incarnation);
        }
    }

    // --- the ids of others ---

    /// Holds back a newer record that would replace a live manager with another process at another
    /// address. Returns `None` if the record is no such one, or has waited long enough.
    pub(super) fn hold_back(&mut self, now: Now, info: &MemberInfo) -> Option<Heard> {
        let listed = self.table.get(info.id);
        let listed = listed.filter(|it| it.state == MemberState::Alive);
        let old = &listed?.info;
        let has_moved = old.run != info.run && old.address != info.address;
        if old.role != Role::Manager || !has_moved || self.bugs.has(Bug::HastyMove) {
            return None;
        }
        // Further records do not prolong the wait.
        let at = match self.rivals.held.get(&info.id) {
            Some((at, _)) if *at <= now.mono => return None,
            Some((_, held)) if held.incarnation >= info.incarnation => return Some(Heard::Old),
            Some((at, _)) => *at,
            None => now.mono + CONTRADICTION_MAX,
        };
        self.rivals.held.insert(info.id, (at, info.clone()));
        self.acts.push_back(Act::Warn(info.clone()));
        Some(Heard::News)
    }

    /// Applies the records whose wait is over. A contradiction has made such a record old.
    pub(super) fn release_held(&mut self, now: Now, rng: &mut ChaCha12Rng) {
        let due = self.rivals.held.values().filter(|(at, _)| *at <= now.mono);
        for info in due.map(|(_, info)| info.clone()).collect::<Vec<_>>() {
            let id = info.id;
            self.hear_alive(now, info, rng);
            self.rivals.held.remove(&id);
        }
    }
}
