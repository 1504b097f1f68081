//! Tend: runs all timers that are due, and schedules the next wake-up.

use rand_core::Rng;

use super::Peer;
use super::leave::Step;
use crate::clock::Now;
use crate::id::NodeId;
use crate::types::{Event, Output, Timer};

/// When a leaving node repeats its `Left` rumor, it sends the rumor to this many peers.
const TOLD_AGAIN: usize = 6;

impl Peer {
    /// Runs all timers that are due, and schedules the next wake-up.
    pub(super) fn settle(&mut self, now: Now) {
        self.tend(now);
        self.deliver_rumors(now);
        self.schedule_wake(now);
    }

    pub(super) fn tend(&mut self, now: Now) {
        self.outbox.present = now.mono;
        self.drain_acts(now);
        self.discover(now);
        self.synchronize(now);
        self.tend_streams(now);
        self.tend_leave(now);
        self.tend_ending(now);
        self.tend_entries(now);
        self.tend_examination(now);
        self.tend_refusals(now);
        self.review_signatures(now);
        if self.discovery.take_known_changed() {
            self.persist_soon(now.mono);
        }
        if self.outbox.persist_at.is_some_and(|at| at <= now.mono) {
            self.persist(false);
        }
    }

    pub(super) fn schedule_wake(&mut self, now: Now) {
        let quiet = self.leave.is_begun() || self.examinations.examiner;
        let departures = self.membership.table().departures();
        let parts = [
            Some(self.membership.deadline()),
            self.rumors.gossip.deadline(),
            (!quiet).then(|| self.discovery.deadline(departures)),
            self.member_sync.deadline().map(|at| (at, Timer::Reconcile)),
            self.streams.deadline().map(|at| (at, Timer::Ring)),
            self.leave.deadline().map(|at| (at, Timer::Leave)),
            self.outbox.persist_at.map(|at| (at, Timer::Persist)),
            self.entries.deadline(now).map(|at| (at, Timer::Expiry)),
            self.examinations.deadline().map(|at| (at, Timer::Examine)),
            self.ending.deadline().map(|at| (at, Timer::Ending)),
        ];
        let next = parts.into_iter().flatten().min();
        // If a timer is overdue, schedule the wake-up for now. A wake-up time in the past
        // would look like a suspension of the process.
        let next = next.map(|(at, why)| (at.max(now.mono), why));
        if let Some((at, why)) = next {
            self.outbox.push(Output::WakeAt { at, why });
        }
        self.outbox.wake = next;
    }

    /// If it is time to compare our data with the data of a peer, requests that peer's digest.
    fn synchronize(&mut self, now: Now) {
        if self.leave.is_begun() {
            return self.member_sync.stop();
        }
        for id in self.member_sync.on_time(now.mono) {
            self.compare_with(id);
        }
        let due = self.member_sync.newcomer.deadline();
        if due.is_some_and(|at| at <= now.mono) {
            let known = self.membership.live().len();
            match self.membership.sample(1, &mut self.rng, |_| false).first() {
                Some(id) => {
                    let seq = self.compare_with(*id);
                    let newcomer = &mut self.member_sync.newcomer;
                    newcomer.compares(now.mono, seq, known);
                }
                None => self.member_sync.newcomer.stop(),
            }
        }
    }

    /// Asks a member for its digest with an extra ping. Returns the sequence
    /// number of the ping.
    pub(super) fn compare_with(&mut self, id: NodeId) -> u32 {
        let mut packet = self.outbox.packer.empty();
        let seq = self.rng.next_u32();
        packet.digest = Some(self.digest(seq));
        packet.probe.ping = Some(seq);
        if self.member_sync.newcomer.is_active() {
            // The member might not know this node yet, so the ping contains our
            // record.
            packet.rumors.push(self.rumors.my_alive());
        } else {
            packet.brief = true;
        }
        self.send_to(id, packet);
        seq
    }

    /// If this node is leaving, completes the leave or repeats the `Left` rumor.
    fn tend_leave(&mut self, now: Now) {
        match self.leave.on_time(now.mono, &self.membership) {
            None => {}
            Some(Step::Done { acked, wanted }) => {
                self.persist(false);
                self.outbox.tell(Event::Left { acked, wanted });
            }
            Some(Step::Repeat { rumor, acked }) => {
                let Some(rumor) = self.rumors.gossip.get(rumor).cloned() else {
                    return;
                };
                let (members, rng) = (&self.membership, &mut self.rng);
                for id in members.sample(TOLD_AGAIN, rng, |id| acked.contains(&id)) {
                    let mut packet = self.outbox.packer.empty();
                    packet.rumors.push(rumor.clone());
                    self.send_to(id, packet);
                }
            }
        }
    }

    fn tend_ending(&mut self, now: Now) {
        let (members, rng) = (&self.membership, &mut self.rng);
        self.ending.on_time(now.mono, members, rng);
        self.drain_ending(now);
    }
}
