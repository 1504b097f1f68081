//! Failure detector: probes members, and records which of them answer.
//!
//! In each round, the node probes one member. If the member does not answer, the node sends another
//! ping. Next, it asks other members (*relays*) to ping the member, and also tries a stream. If
//! there is still no answer, the probe fails. The parent module decides what an answer or a missing
//! answer means for the member.
//!
//! Source: SWIM (Das et al., DSN 2002); Lifeguard (arXiv:1707.00788).

use std::net::SocketAddr;
use std::time::Duration;

use rand_chacha::ChaCha12Rng;
use rand_core::Rng;

use super::act::Act;
use super::awareness::Awareness;
use super::entry::Entry;
use super::probe::{self, Probe, Probes, Reason, Step};
use super::schedule::Schedule;
use super::table::Table;
use crate::bugs::{Bug, Bugs};
use crate::clock::Mono;
use crate::id::NodeId;
use crate::tuning::Tuning;
use crate::types::Histogram;
use crate::wire;

/// The round-trip time that this node assumes until it has a measurement.
const RTT_ASSUMED: Duration = Duration::from_millis(15);
/// Shortest and longest time to wait for an answer.
const ANSWER_MIN: Duration = Duration::from_millis(10);
const ANSWER_MAX: Duration = Duration::from_millis(400);

/// An ack that belongs to a probe of ours.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ack {
    pub(super) reason: Reason,
    /// The member that is alive: the target of the probe, or the node at the
    /// address if the probe has no target.
    pub(super) from: NodeId,
    /// Whether the ack came through a relay, and not directly from the target.
    pub(super) relayed: bool,
    /// Whether the ack came after the probe had timed out.
    pub(super) late: bool,
}

/// A probe that got no answer on any path.
#[derive(Clone, Copy, Debug)]
pub(super) struct Silence {
    pub(super) reason: Reason,
    pub(super) address: SocketAddr,
    /// The number of members that were asked to ping the target for this node. `nacks` is how many
    /// of these members reported that the target did not answer.
    pub(super) relays: usize,
    pub(super) nacks: usize,
    /// Whether the address refused our packets.
    pub(super) refused: bool,
}

/// Schedules and tracks the probes that this node sends.
#[derive(Debug)]
pub(super) struct FailureDetector {
    interval: Duration,
    /// A random offset from the start of each round. This node sends its probe
    /// at this offset.
    phase: Duration,
    round_at: Mono,
    /// The shortest time between two steps of a probe. A long round-trip time increases the time
    /// between the steps.
    unit: Duration,
    /// Number of members to ask for an indirect probe.
    relays: usize,
    schedule: Schedule,
    probes: Probes,
    awareness: Awareness,
    /// The round-trip time of the latest probe that needed only one ping.
    last_rtt: Option<Duration>,
    /// The round-trip times of all probes that needed only one ping.
    round_trips: Histogram,
    /// Whether our probes ask members for their wall clock.
    asks_time: bool,
    /// Whether this node is leaving and starts no more probes.
    stopped: bool,
    bugs: Bugs,
}

impl FailureDetector {
    pub(super) fn new(
        now: Mono,
        interval: Duration,
        tuning: &Tuning,
        bugs: Bugs,
        rng: &mut ChaCha12Rng,
    ) -> Self {
        let phase = Duration::from_nanos(rng.next_u64() % interval.as_nanos().max(1) as u64);
        Self {
            interval,
            phase,
            round_at: now + phase,
            unit: tuning.probe_unit,
            relays: tuning.relays,
            schedule: Schedule::default(),
            probes: Probes::default(),
            awareness: Awareness::new(tuning.awareness_max),
            last_rtt: None,
            round_trips: Histogram::default(),
            asks_time: false,
            stopped: false,
            bugs,
        }
    }

    // --- getters ---

    /// How slow this node seems to be; see [`Awareness::score`].
    pub(super) fn awareness(&self) -> u32 {
        self.awareness.score()
    }

    /// Number of probes that wait for an answer.
    pub(super) fn in_flight(&self) -> usize {
        self.probes.len()
    }

    /// The round-trip times of all probes that needed only one ping.
    pub(super) fn round_trips(&self) -> Histogram {
        self.round_trips
    }

    /// Whether a probe for this reason is waiting for an answer.
    pub(super) fn is_probing(&self, reason: Reason) -> bool {
        let same = |probe: &Probe| probe.reason == reason;
        !self.probes.matching(same).is_empty()
    }

    /// The same as [`Self::is_probing`], for one address.
    pub(super) fn is_probing_at(&self, reason: Reason, address: SocketAddr) -> bool {
        let same = |probe: &Probe| probe.reason == reason && probe.address == address;
        !self.probes.matching(same).is_empty()
    }

    /// Returns how long a member should need to answer if no packet is lost. The result depends on
    /// the round-trip time to this member. If that round-trip time is unknown, this method uses the
    /// latest measurement for any member.
    pub(super) fn answer_within(&self, table: &Table, id: NodeId) -> Duration {
        (self.round_trip_to(table, Some(id)) * 2).clamp(ANSWER_MIN, ANSWER_MAX)
    }

    /// The round-trip time to a member. If it is unknown, returns the
    /// round-trip time to the member that answered last.
    fn round_trip_to(&self, table: &Table, id: Option<NodeId>) -> Duration {
        let entry = id.and_then(|id| table.get(id));
        entry
            .and_then(Entry::exact_rtt)
            .or(self.last_rtt)
            .or_else(|| entry?.rtt())
            .unwrap_or(RTT_ASSUMED)
    }

    // --- inputs ---

    /// Finishes the probe that this ack answers. `from` is the sender of the ack. Returns
    /// `None` if the ack does not answer one of our probes.
    pub(super) fn handle_ack(
        &mut self,
        now: Mono,
        table: &mut Table,
        seq: u32,
        from: NodeId,
        by_packet: bool,
    ) -> Option<Ack> {
        let Some(probe) = self.probes.get_mut(seq) else {
            // The ack might belong to a probe that has timed out. A late ack does not change the
            // result of the probe. But a late ack shows that the link is slow, so measure the
            // round-trip time.
            let probe = self.probes.too_late(seq, from)?;
            self.measure(now, table, from, &probe, by_packet);
            return Some(Ack {
                reason: probe.reason,
                from,
                relayed: false,
                late: true,
            });
        };
        // An ack counts only if it comes from the target or from a relay. Any other sender
        // is a node that now uses the target's address, so its ack says nothing about the
        // target.
        let relayed = probe.relays.contains(&from);
        let from = match probe.reason.target() {
            Some(target) if self.bugs.has(Bug::StrangersAck) => target,
            Some(target) if target != from && !relayed => return None,
            Some(target) => target,
            None => from,
        };
        let probe = self.probes.finish(seq)?;
        if !relayed {
            self.measure(now, table, from, &probe, by_packet);
        }
        if let Reason::Round(_) = probe.reason {
            self.awareness.better();
        }
        Some(Ack {
            reason: probe.reason,
            from,
            relayed,
            late: false,
        })
    }

    fn measure(
        &mut self,
        now: Mono,
        table: &mut Table,
        from: NodeId,
        probe: &Probe,
        by_packet: bool,
    ) {
        let exact = probe.again_at.is_none();
        // If the probe needed several pings and the ack came on a stream, do not measure the
        // round-trip time. The stream was opened after the first pings, so the measured time would
        // be too long.
        let tells = by_packet || exact;
        if let Some(entry) = table.get_mut(from).filter(|_| tells) {
            let rtt = probe.round_trip(now, entry.rtt());
            entry.measured(rtt, exact);
            if exact {
                self.last_rtt = Some(rtt);
                self.round_trips.note(rtt);
            }
        }
    }

    /// Counts a nack: a relay reports that the target has not answered yet.
    pub(super) fn handle_nack(&mut self, seq: u32) {
        if let Some(probe) = self.probes.get_mut(seq) {
            probe.nacks += 1;
        }
    }

    /// Called when `address` has refused a packet or stream. `member` is the live member at this
    /// address, if any. The refusal could be forged, or come from a firewall. So this node pings
    /// the member once more before it accepts the refusal as evidence of a crash. Returns the pings
    /// to send, or `None` if no probe is checking this address for a crash. `pause` is extra time
    /// to wait for the answer, because the member can be slow to read its socket.
    pub(super) fn handle_refusal(
        &mut self,
        now: Mono,
        table: &Table,
        address: SocketAddr,
        member: Option<NodeId>,
        pause: Duration,
    ) -> Option<Vec<Act>> {
        let confirms = |probe: &Probe| probe.address == address && probe.reason.confirms();
        let confirming = self.probes.matching(confirms);
        let rtt = self.round_trip_to(table, member) + pause;
        let mut pings = Vec::new();
        for seq in &confirming {
            if let Some(probe) = self.probes.refuse(now, *seq, rtt) {
                pings.push(ping_again(now, table, *seq, probe));
            }
        }
        (!confirming.is_empty()).then_some(pings)
    }

    /// Raises the awareness score, because this node seems to be slow or to lose packets.
    pub(super) fn note_own_fault(&mut self) {
        self.awareness.worse();
    }

    /// Gives each probe more time, because this node woke up later than planned.
    pub(super) fn was_late(&mut self, by: Duration) {
        // This node seems to get too little CPU time. In that case, healthy peers appear slow to
        // this node. So raise the awareness score to lengthen the timeouts.
        if by > self.unit {
            self.awareness.worse();
        }
        self.probes.postpone(by);
    }

    // --- commands ---

    /// Sets whether the next probes ask members for their wall clock.
    pub(super) fn ask_time(&mut self, asks: bool) {
        self.asks_time = asks;
    }

    /// Starts a probe, and returns its first ping. Returns `None` if there are
    /// too many probes, or if this node is leaving. If `hurried` is true, the
    /// awareness score does not lengthen the timeouts.
    pub(super) fn start(
        &mut self,
        now: Mono,
        table: &Table,
        reason: Reason,
        address: SocketAddr,
        hurried: bool,
        rng: &mut ChaCha12Rng,
    ) -> Option<Act> {
        let mut seq = rng.next_u32();
        if self.asks_time {
            seq -= seq % wire::CLOCK_EVERY;
        }
        let target = reason.target().and_then(|target| table.get(target));
        let unit = probe::unit(self.unit, target.and_then(Entry::rtt));
        let unit = if hurried {
            unit
        } else {
            self.awareness.scale(unit)
        };
        if self.stopped || !self.probes.start(now, seq, reason, address, unit) {
            return None;
        }
        Some(ping(table, seq, reason, address, false))
    }

    /// Cancels the probes that could lead to an accusation of this member. Call
    /// this when the state of the member has changed.
    pub(super) fn settled(&mut self, id: NodeId) {
        let about =
            |probe: &Probe| matches!(probe.reason, Reason::Round(subject) if subject.id == id);
        for seq in self.probes.matching(about) {
            self.probes.finish(seq);
        }
    }

    /// Drops all probes, because their answers cannot arrive any more.
    pub(super) fn clear(&mut self) {
        self.probes.clear();
    }

    /// Drops all probes after this process was suspended. The next round begins one
    /// interval from now.
    pub(super) fn thaw(&mut self, now: Mono) {
        self.probes.clear();
        self.round_at = now + self.interval;
    }

    /// Drops all probes, and starts no more.
    pub(super) fn stop(&mut self) {
        self.probes.clear();
        self.stopped = true;
    }

    // --- time ---

    /// When the next round begins, or the next step of a probe is due.
    pub(super) fn deadline(&self) -> Mono {
        let step = self.probes.deadline();
        step.map_or(self.round_at, |at| at.min(self.round_at))
    }

    /// Whether a round begins now.
    pub(super) fn is_round_due(&self, now: Mono) -> bool {
        now >= self.round_at
    }

    /// Begins a round, and returns the member to probe. `round_ms` is the time of the
    /// hybrid clock. All members compute the same round number from this time.
    pub(super) fn begin_round(
        &mut self,
        now: Mono,
        round_ms: u64,
        table: &Table,
    ) -> Option<NodeId> {
        let interval_ms = self.interval.as_millis().max(1) as u64;
        let phase_ms = self.phase.as_millis() as u64;
        let into_round = (round_ms + interval_ms - phase_ms % interval_ms) % interval_ms;
        self.round_at = now + Duration::from_millis(interval_ms - into_round);
        let live = table.live();
        let mine = live.binary_search(&table.me()).ok()?;
        let round = round_ms / interval_ms;
        let target = self.schedule.target(round, mine, live.len())?;
        Some(live[target])
    }

    /// Returns the next step that is due, with the sequence number of its probe. Call
    /// this method until it returns `None`.
    pub(super) fn due(&mut self, now: Mono) -> Option<(u32, Step)> {
        self.probes.due(now)
    }

    /// Sends another ping of a probe.
    pub(super) fn ping_again(&mut self, now: Mono, table: &Table, seq: u32) -> Option<Act> {
        let probe = self.probes.get_mut(seq)?;
        Some(ping_again(now, table, seq, probe))
    }

    /// Asks relays to ping the target, and tries a stream. If another node has requested the probe,
    /// sends a nack to that node instead. The nack says that the target has not answered.
    pub(super) fn go_indirect(
        &mut self,
        table: &Table,
        seq: u32,
        rng: &mut ChaCha12Rng,
    ) -> Vec<Act> {
        let Some(probe) = self.probes.get_mut(seq) else {
            return Vec::new();
        };
        if let Reason::Relay { asker, seq, .. } = probe.reason {
            return vec![Act::NackFor { asker, seq }];
        }
        let Some(target) = probe.reason.target() else {
            return Vec::new();
        };
        let address = probe.address;
        // Do not choose a relay that is listed at the target's address. An ack from such a relay
        // could be mistaken for an ack of the target.
        let there = table.others_at(address, target);
        probe.relays = table.sample(self.relays, rng, |id| id == target || there.contains(&id));
        let ask = |via: &NodeId| Act::Relay {
            via: *via,
            seq,
            target,
            address,
        };
        let mut acts: Vec<Act> = probe.relays.iter().map(ask).collect();
        acts.push(Act::StreamPing {
            to: address,
            seq,
            target,
            accused: table.accused(target),
        });
        acts
    }

    /// Ends a probe that got no answer. The probe is remembered for a while, because its ack can
    /// still arrive late.
    pub(super) fn judge(&mut self, seq: u32) -> Option<Silence> {
        let probe = self.probes.judge(seq)?;
        Some(Silence {
            reason: probe.reason,
            address: probe.address,
            relays: probe.relays.len(),
            nacks: probe.nacks,
            refused: probe.refused,
        })
    }
}

fn ping_again(now: Mono, table: &Table, seq: u32, probe: &mut Probe) -> Act {
    probe.pinged_again(now);
    ping(table, seq, probe.reason, probe.address, true)
}

fn ping(table: &Table, seq: u32, reason: Reason, to: SocketAddr, again: bool) -> Act {
    let target = reason.target();
    Act::Ping {
        to,
        seq,
        again,
        target,
        accused: target.and_then(|target| table.accused(target)),
    }
}
