//! Refuse: refuses packets and streams, and reports why.

use std::net::SocketAddr;

use super::Peer;
use super::refusals::{Sender, TELL_EVERY};
use crate::clock::{Mono, Now, Timestamp};
use crate::id::NodeId;
use crate::seal::{OpenError, Stranger, VERSION};
use crate::types::{Cause, Event, Output, Refusal};
use crate::wire::{DecodeError, Way};

impl Peer {
    /// The addresses of the nodes that this node keeps out, because their incarnations are more
    /// than a day ahead of its clock.
    #[doc(hidden)]
    pub fn kept_out_by_clock(&self, now: Now) -> Vec<SocketAddr> {
        let kept_out = |refusal: &Refusal| match *refusal {
            Refusal::ClockAhead { id, from, .. } if !self.membership.is_live(id) => Some(from),
            _ => None,
        };
        let refusals = self.refusals.within(now.mono, TELL_EVERY);
        refusals.filter_map(kept_out).collect()
    }

    pub(super) fn refuse_unopened(&mut self, now: Now, from: SocketAddr, error: OpenError) {
        match error {
            OpenError::Version(theirs) => {
                self.outbox.counters.dropped.version += 1;
                let ours = VERSION;
                let refusal = Refusal::OtherVersion { theirs, ours, from };
                self.refuse_from(now.mono, Sender::Claimed, refusal);
            }
            OpenError::Key(theirs) => {
                self.outbox.counters.dropped.key += 1;
                let (sender, ip) = (Sender::Claimed, Some(from.ip()));
                let is_new = self
                    .refusals
                    .is_new(now.mono, sender, ip, Cause::Key(theirs));
                if is_new || self.examinations.is_open() {
                    let refusal = Refusal::key(theirs, &self.config.keys, from);
                    self.tell_refusal(now.mono, sender, refusal, is_new);
                }
            }
            OpenError::TurnedAway(by) => {
                let refusal = Refusal::key(by.key, &self.config.keys, from);
                self.refuse_from(now.mono, Sender::Sure, refusal);
            }
            OpenError::Replayed => self.outbox.counters.dropped.replay += 1,
            OpenError::Own => {}
            OpenError::Truncated | OpenError::Forged => self.outbox.counters.dropped.malformed += 1,
        }
    }

    pub(super) fn refuse_undecoded(&mut self, now: Now, from: SocketAddr, error: DecodeError) {
        match error {
            DecodeError::OtherCluster(theirs) => {
                self.outbox.counters.dropped.cluster += 1;
                let ours = self.config.cluster.to_string();
                self.refuse(now.mono, Refusal::OtherCluster { theirs, ours, from });
            }
            DecodeError::Garbled | DecodeError::Bounds(_) => {
                self.outbox.counters.dropped.malformed += 1
            }
        }
    }

    /// Counts and reports a stream that this node has refused during the handshake.
    pub(super) fn refuse_stream(&mut self, now: Now, refusal: Refusal, stranger: Option<Stranger>) {
        match &refusal {
            Refusal::OtherCluster { .. } => self.outbox.counters.dropped.cluster += 1,
            Refusal::OtherKey { .. } | Refusal::NotSealed { .. } => {
                self.outbox.counters.dropped.key += 1
            }
            Refusal::OtherVersion { .. } => self.outbox.counters.dropped.version += 1,
            Refusal::OtherProtocol { .. } => self.outbox.counters.dropped.malformed += 1,
            Refusal::ClockAhead { .. }
            | Refusal::TimestampAhead { .. }
            | Refusal::NotForgotten { .. }
            | Refusal::Unsigned { .. } => {}
        }
        if let (Some(from), Some(stranger)) = (refusal.from(), stranger) {
            self.turned_away(now, from, Way::Stream, stranger);
        }
        self.refuse_from(now.mono, Sender::Sure, refusal);
    }

    /// If a packet uses an unknown cluster key, tells its sender that the keys differ.
    pub(super) fn turn_away(&mut self, now: Now, from: SocketAddr, bytes: &[u8]) {
        if self.outbox.seal.may_turn_away(bytes) && self.outbox.limits.cards.admit(now.mono, from) {
            let own = Stranger::new(&self.config.keys, &self.config.cluster, now.wall_ms);
            let answer = self.outbox.seal.turn_away(bytes, &own);
            let answer = answer.map(|bytes| Output::Send { to: from, bytes });
            answer
                .into_iter()
                .for_each(|answer| self.outbox.push(answer));
        }
    }

    /// Records for `dui doctor` that the node at `from` has a different cluster key and has
    /// rejected our message.
    pub(super) fn turned_away(&mut self, now: Now, from: SocketAddr, way: Way, by: Stranger) {
        let same_name = by.may_be_of(&self.config.cluster);
        self.examinations
            .handle_stranger(now, from, way, by, same_name);
    }

    /// Refuses a packet. The source address counts as verified only if the cluster has a key.
    /// Without a key, any host could have sent the packet.
    pub(super) fn refuse(&mut self, now: Mono, refusal: Refusal) {
        let sender = if self.outbox.seal.keyed() {
            Sender::Sure
        } else {
            Sender::Claimed
        };
        self.refuse_from(now, sender, refusal);
    }

    fn refuse_from(&mut self, now: Mono, sender: Sender, refusal: Refusal) {
        let from = refusal.from().map(|from| from.ip());
        let is_new = self.refusals.is_new(now, sender, from, refusal.cause());
        self.tell_refusal(now, sender, refusal, is_new);
    }

    fn tell_refusal(&mut self, now: Mono, sender: Sender, refusal: Refusal, is_new: bool) {
        if refusal.is_of_node() {
            self.examinations.handle_refusal(&refusal);
        }
        if is_new {
            self.refusals.add(now, sender, refusal.clone());
            self.outbox.tell(Event::Refused(refusal));
        }
    }

    /// Reports which refusals were repeated, and how many times.
    pub(super) fn tend_refusals(&mut self, now: Now) {
        for (refusal, times) in self.refusals.came_again(now.mono) {
            self.outbox.tell(Event::RefusedAgain { refusal, times });
        }
    }

    /// Reports a node whose clock is too far ahead.
    pub(super) fn refuse_ahead(&mut self, now: Now, origin: NodeId, timestamp: Timestamp) {
        let ahead_ms = timestamp.ms().saturating_sub(now.wall_ms);
        let refusal = Refusal::TimestampAhead {
            origin,
            ahead_s: (ahead_ms / 1_000)
                .checked_next_power_of_two()
                .unwrap_or(u64::MAX),
        };
        self.refuse(now.mono, refusal);
    }
}
