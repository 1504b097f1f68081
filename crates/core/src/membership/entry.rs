//! Entry: the record of one member on this node.
//!
//! In a cluster of thousands, each node has thousands of entries. So an entry has to be
//! small. The test `an_entry_is_small` checks its size.

use std::time::Duration;

use super::story::{Fact, Line, Story};
use crate::clock::Now;
use crate::id::Incarnation;
use crate::reconcile;
use crate::types::{Member, MemberState, WhyEntry};
use crate::wire::{MemberInfo, Subject, member_key};

/// The bit of `rtt_us` that marks the value as a guess. See [`Entry::exact_rtt`].
const GUESSED: u32 = 1 << 31;

/// The record of one member.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) info: MemberInfo,
    pub(crate) since_ms: u64,
    story: Story,
    /// The smoothed round-trip time in microseconds, or 0 if it was not measured yet. If the bit
    /// [`GUESSED`] is set, the value is an estimate and can be far too high. This happens if
    /// several pings were sent and it is unknown which ping was answered.
    rtt_us: u32,
    /// Identifies which of our encryption salts this member already knows. The value is 0 if the
    /// member knows no salt. A member knows a salt if the member's replay protection tracks this
    /// salt. The `peer` module assigns the ids of the salts.
    pub(crate) introduced: u16,
    pub(crate) state: MemberState,
    mark: Mark,
}

/// Extra information about a member, in addition to its state. A member has at most one mark, so
/// one byte is enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mark {
    None,
    /// The member has joined, and nothing else has happened. So the member's history is not stored.
    /// The history is computed from `info` and `since_ms`.
    Arrived,
    /// See [`Entry::is_crashed`].
    Crashed,
}

impl Entry {
    pub(super) fn new(now: Now, info: MemberInfo) -> Self {
        Self {
            info,
            since_ms: now.wall_ms,
            story: Story::default(),
            rtt_us: 0,
            introduced: 0,
            state: MemberState::Alive,
            mark: Mark::None,
        }
    }

    pub(crate) fn subject(&self) -> Subject {
        Subject {
            id: self.info.id,
            incarnation: self.info.incarnation,
        }
    }

    /// Whether the member has failed and there is proof that its process has ended.
    pub(crate) fn is_crashed(&self) -> bool {
        self.mark == Mark::Crashed
    }

    /// Marks a failed member as crashed, because there is proof that its process has ended. Returns
    /// `true` if the mark is new.
    pub(crate) fn prove_crash(&mut self) -> bool {
        self.state == MemberState::Failed
            && std::mem::replace(&mut self.mark, Mark::Crashed) != Mark::Crashed
    }

    /// Whether the member is alive or suspect, and so counts as part of the
    /// cluster.
    pub(crate) fn is_live(&self) -> bool {
        is_live(self.state)
    }

    /// The history of the member, oldest event first.
    pub(crate) fn story(&self) -> Vec<WhyEntry> {
        let arrival = (self.mark == Mark::Arrived).then(|| self.arrival().told());
        arrival.into_iter().chain(self.story.told()).collect()
    }

    pub(crate) fn rtt(&self) -> Option<Duration> {
        let us = self.rtt_us & !GUESSED;
        (us > 0).then(|| Duration::from_micros(us.into()))
    }

    fn is_guessed(&self) -> bool {
        self.rtt_us & GUESSED != 0
    }

    /// The round-trip time, if it was measured exactly. An estimated value is not returned, because
    /// it can be far too long.
    pub(crate) fn exact_rtt(&self) -> Option<Duration> {
        self.rtt().filter(|_| !self.is_guessed())
    }

    /// Adds a round-trip sample to the smoothed value, with Jacobson's estimator and gain 1/8 (RFC
    /// 6298). If the stored value is only an estimate, an exact sample replaces it completely.
    pub(crate) fn measured(&mut self, sample: Duration, exact: bool) {
        let held = self.rtt().filter(|_| !(exact && self.is_guessed()));
        let guessed = !exact && (self.is_guessed() || held.is_none());
        let smoothed = held.map_or(sample, |old| (old * 7 + sample) / 8);
        let us = u32::try_from(smoothed.as_micros()).unwrap_or(u32::MAX);
        self.rtt_us = us.clamp(1, !GUESSED) | if guessed { GUESSED } else { 0 };
    }

    pub(crate) fn snapshot(&self) -> Member {
        Member {
            id: self.info.id,
            run: self.info.run,
            name: self.info.name.clone(),
            role: self.info.role,
            address: self.info.address,
            state: self.state,
            crashed: self.is_crashed(),
            incarnation: self.info.incarnation,
            messages: self.info.messages,
            version: self.info.version.clone(),
            rtt: self.rtt(),
            since_ms: self.since_ms,
        }
    }

    fn arrival(&self) -> Line {
        Line {
            at_ms: self.since_ms,
            fact: Fact::Alive(self.info.incarnation, self.info.address),
        }
    }

    pub(super) fn note(&mut self, line: Line) {
        if self.story.is_empty() && self.mark != Mark::Arrived && line == self.arrival() {
            self.mark = Mark::Arrived;
        } else {
            self.keep_arrival();
            self.story.push(line);
        }
    }

    /// Stores the member's join event in the member's history. Before this call, the event is not
    /// stored, but is computed from `info` and `since_ms`. So call this method before these fields
    /// change.
    fn keep_arrival(&mut self) {
        if self.mark == Mark::Arrived {
            self.mark = Mark::None;
            self.story.push(self.arrival());
        }
    }

    /// Replaces the member's record with a newer record that the member has announced. The member
    /// becomes alive.
    pub(super) fn renew(&mut self, now: Now, info: MemberInfo) {
        self.keep_arrival();
        if self.state != MemberState::Alive {
            self.since_ms = now.wall_ms;
        }
        if self.info.address != info.address {
            self.rtt_us = 0;
        }
        if self.info.run != info.run {
            self.introduced = 0;
        }
        self.info = info;
        self.state = MemberState::Alive;
        self.mark = Mark::None;
    }

    pub(super) fn set_state(&mut self, now: Now, incarnation: Incarnation, state: MemberState) {
        self.keep_arrival();
        self.info.incarnation = incarnation;
        self.state = state;
        self.mark = Mark::None;
        self.since_ms = now.wall_ms;
        if !self.is_live() {
            self.introduced = 0;
        }
    }

    pub(super) fn hash(&self) -> u64 {
        reconcile::hash(&member_key(self.subject()))
    }
}

pub(super) fn is_live(state: MemberState) -> bool {
    matches!(state, MemberState::Alive | MemberState::Suspect)
}

#[cfg(test)]
pub(super) mod tests {
    use std::net::SocketAddr;

    use super::*;
    use crate::clock::Mono;
    use crate::id::{MessageCounter, NodeId, RunId};
    use crate::types::Role;

    /// A member with this id, in its first incarnation.
    pub(in crate::membership) fn info(id: u128) -> MemberInfo {
        MemberInfo {
            id: NodeId(id),
            run: RunId(1),
            incarnation: Incarnation(1),
            name: "ann".parse().expect("a name"),
            role: Role::Worker,
            address: SocketAddr::from(([127, 0, 0, 1], 7781)),
            version: "".into(),
            cookie: 0,
            messages: MessageCounter(1),
        }
    }

    /// The size matters, because the N nodes of a cluster together store N² entries.
    #[test]
    fn an_entry_is_small() {
        let entry = size_of::<Entry>();
        assert!(entry <= 176, "{entry} bytes");
    }

    #[test]
    fn an_exact_round_trip_takes_the_place_of_a_guess() {
        let now = Now {
            mono: Mono::ZERO,
            wall_ms: 0,
        };
        let mut entry = Entry::new(now, info(1));
        let ms = Duration::from_millis;
        entry.measured(ms(301), false);
        assert_eq!((entry.rtt(), entry.exact_rtt()), (Some(ms(301)), None));
        entry.measured(ms(1), true);
        assert_eq!(entry.exact_rtt(), Some(ms(1)));
        entry.measured(ms(9), false);
        assert_eq!(entry.exact_rtt(), Some(ms(2)));
    }
}
