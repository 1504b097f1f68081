//! Probe: asks one member whether it is alive, step by step.
//!
//! ```text
//!   0        1 unit       2 units               3, 4 units   5 units
//!   ping ──▶ ping again ─▶ 3 indirect + stream ─▶ ping again ─▶ verdict
//! ```
//!
//! A member gets more than one ping only if it does not answer. So the extra pings cost nothing if
//! all members answer. With 25% packet loss, five pings instead of two reduce false suspicions by a
//! factor of ten.
//!
//! The time unit in the diagram is normally 100 ms. The unit is longer if the measured round-trip
//! time is long. The unit is also multiplied by `1 + score`. This is Lifeguard's awareness score,
//! which grows when this node itself seems unhealthy. If the probe checks for a crash, the second
//! ping follows after a tenth of a unit. The timer for each step starts only when the previous step
//! has run. So the member has the full time to answer, even if this node gets too little CPU time.
//!
//! Sources: SWIM (Das et al., DSN 2002), section 3.1. The nacks come from Lifeguard, section IV-A.
//! The attempt by stream comes from the memberlist library.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use crate::clock::Mono;
use crate::id::NodeId;
use crate::wire::Subject;

/// Number of steps in a probe after the first ping and before the final timeout. The time between
/// two steps is `Probe::unit`.
const STEPS: u32 = 4;
/// Maximum number of open probes. Further probes do not start.
const PROBES_MAX: usize = 1_024;
/// Maximum number of open probes that this node runs for other nodes. Without this limit, a
/// thousand requests would leave no room for this node's own probes.
const FOR_OTHERS_MAX: usize = PROBES_MAX / 2;
/// Maximum number of timed-out probes that this node remembers. If an ack still arrives for such a
/// probe, the network path is slow.
const JUDGED_MAX: usize = 64;
/// The shortest and the longest wait for an ack after the target's address has refused a probe.
/// Within these bounds, the wait depends on the round-trip time.
const OVERRULE_MIN: Duration = Duration::from_millis(10);
const OVERRULE_MAX: Duration = Duration::from_millis(200);
/// The largest factor by which a long round-trip time lengthens the steps of a probe.
const SLOWER_MAX: u32 = 4;

/// The reason for a probe. The reason decides how the result of the probe is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// The member is next in the schedule, or it is a suspect. If it does not
    /// answer, this node accuses it.
    Round(Subject),
    /// This node checks whether the member has crashed, and uses the result itself.
    Confirm(Subject),
    /// Another node (`asker`) has asked this node to check whether the member has crashed.
    ConfirmFor {
        subject: Subject,
        asker: NodeId,
        seq: u32,
    },
    /// An indirect probe, as in SWIM: this node pings `target` for `asker`, and forwards the ack to
    /// `asker`.
    Relay {
        target: NodeId,
        asker: NodeId,
        seq: u32,
    },
    /// A new node has announced that it uses the probed address. The answer shows which node really
    /// uses the address.
    Claim(NodeId),
    /// The node at the probed address may have the same id as this node. The answer shows its real
    /// id.
    OwnId,
}

impl Reason {
    /// The member that has to answer. Returns `None` if the probe accepts an answer from any node
    /// at the probed address.
    pub(crate) fn target(&self) -> Option<NodeId> {
        match *self {
            Reason::Round(subject)
            | Reason::Confirm(subject)
            | Reason::ConfirmFor { subject, .. } => Some(subject.id),
            Reason::Relay { target, .. } => Some(target),
            Reason::Claim(_) | Reason::OwnId => None,
        }
    }
}

impl Reason {
    /// Whether this probe checks a member for a crash. If so, a refusal by the member's address
    /// (such as a TCP reset) confirms the crash.
    pub(crate) fn confirms(&self) -> bool {
        matches!(self, Reason::Confirm(_) | Reason::ConfirmFor { .. })
    }

    fn is_for_others(&self) -> bool {
        matches!(self, Reason::Relay { .. } | Reason::ConfirmFor { .. })
    }

    /// The wait after the first ping. It is short in a crash check, for this reason: a process that
    /// exits may close its streams before its UDP socket. If the first ping arrives between these
    /// two moments, it is neither answered nor refused. Only the next ping is refused.
    fn first_wait(&self, unit: Duration) -> Duration {
        if self.confirms() { unit / 10 } else { unit }
    }
}

/// The next step of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    PingAgain,
    /// In a regular probe, this node now asks other members to ping the target, and also tries a
    /// stream. If this node probes on behalf of another node, it sends a nack to that node.
    Indirect,
    Verdict,
}

/// A probe that has not ended.
#[derive(Debug)]
pub(crate) struct Probe {
    pub(crate) reason: Reason,
    pub(crate) address: SocketAddr,
    pub(crate) sent_at: Mono,
    /// The times at which the second ping and the latest ping were sent.
    pub(crate) again_at: Option<(Mono, Mono)>,
    /// Members that were asked to ping the target for this node. An ack from any of these members
    /// shows that the target is alive.
    pub(crate) relays: Vec<NodeId>,
    pub(crate) nacks: usize,
    /// Whether the target's host has refused the probe, for example with *port unreachable*. If the
    /// target answers later, the refusal is ignored.
    pub(crate) refused: bool,
    step: Step,
    /// Number of steps so far.
    steps: u32,
    due: Mono,
    unit: Duration,
}

impl Probe {
    /// Returns the round-trip time for an ack that has just arrived in a packet. After several
    /// pings, it is unclear which ping the ack answers (see Karn's algorithm).
    ///
    /// If the time since the last ping is close to the `known` round-trip time, this method
    /// measures from the last ping. Otherwise it measures from the second ping, so that a lost
    /// first ping does not make a fast link seem slow.
    ///
    /// If `known` is `None`, this method measures from the first ping. In this case, the result may
    /// be too long. That error is harmless: the next probe then waits long enough for its ack, and
    /// measures the correct value.
    pub(crate) fn round_trip(&self, now: Mono, known: Option<Duration>) -> Duration {
        let (Some(rtt), Some((second, last))) = (known, self.again_at) else {
            return now.saturating_sub(self.sent_at);
        };
        let after_last = now.saturating_sub(last);
        if (rtt / 2..=rtt * 4).contains(&after_last) {
            after_last
        } else {
            now.saturating_sub(second)
        }
    }

    /// Records that this probe has just sent another ping.
    pub(crate) fn pinged_again(&mut self, now: Mono) {
        let second = self.again_at.map_or(now, |(second, _)| second);
        self.again_at = Some((second, now));
    }

    fn advance(&mut self, now: Mono) {
        // The step `Indirect` and the pings after it happen only for `Reason::Round` and
        // `Reason::Relay`.
        let accuses = matches!(self.reason, Reason::Round(_) | Reason::Relay { .. });
        self.steps += 1;
        let (step, units) = match self.steps {
            1 if accuses => (Step::Indirect, 1),
            2..STEPS if accuses => (Step::PingAgain, 1),
            1 => (Step::Verdict, STEPS),
            _ => (Step::Verdict, 1),
        };
        self.step = step;
        self.due = now + self.unit * units;
    }
}

/// All open probes, by sequence number.
#[derive(Debug, Default)]
pub(crate) struct Probes {
    flying: BTreeMap<u32, Probe>,
    /// When the next step of each probe is due.
    due: BTreeSet<(Mono, u32)>,
    /// The probes that have timed out, the oldest first.
    judged: VecDeque<(u32, Probe)>,
}

impl Probes {
    /// Adds a probe whose first ping is sent now. Returns `false` if too many probes are open.
    pub(crate) fn start(
        &mut self,
        now: Mono,
        seq: u32,
        reason: Reason,
        address: SocketAddr,
        unit: Duration,
    ) -> bool {
        let room = if reason.is_for_others() {
            FOR_OTHERS_MAX
        } else {
            PROBES_MAX
        };
        if self.flying.len() >= room || self.flying.contains_key(&seq) {
            return false;
        }
        let due = now + reason.first_wait(unit);
        self.due.insert((due, seq));
        self.flying.insert(
            seq,
            Probe {
                reason,
                address,
                sent_at: now,
                again_at: None,
                relays: Vec::new(),
                nacks: 0,
                refused: false,
                step: Step::PingAgain,
                steps: 0,
                due,
                unit,
            },
        );
        true
    }

    /// When the next step of any probe is due.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Returns the next step that is due. Call this method until it returns `None`. The
    /// step `Verdict` ends its probe.
    pub(crate) fn due(&mut self, now: Mono) -> Option<(u32, Step)> {
        let (at, seq) = *self.due.first().filter(|(at, _)| *at <= now)?;
        self.due.remove(&(at, seq));
        let probe = self.flying.get_mut(&seq)?;
        let step = probe.step;
        probe.advance(now);
        self.due.insert((probe.due, seq));
        Some((seq, step))
    }

    pub(crate) fn len(&self) -> usize {
        self.flying.len()
    }

    pub(crate) fn get_mut(&mut self, seq: u32) -> Option<&mut Probe> {
        self.flying.get_mut(&seq)
    }

    pub(crate) fn finish(&mut self, seq: u32) -> Option<Probe> {
        let probe = self.flying.remove(&seq)?;
        self.due.remove(&(probe.due, seq));
        Some(probe)
    }

    /// Finishes a probe that got no ack in time. Unlike [`Probes::finish`], this method
    /// remembers the probe, so that a late ack can be recognized.
    pub(crate) fn judge(&mut self, seq: u32) -> Option<&Probe> {
        let probe = self.finish(seq)?;
        if self.judged.len() == JUDGED_MAX {
            self.judged.pop_front();
        }
        self.judged.push_back((seq, probe));
        self.judged.back().map(|(_, probe)| probe)
    }

    /// Called for an ack that has arrived too late. Removes and returns the matching timed-out
    /// probe.
    pub(crate) fn too_late(&mut self, seq: u32, from: NodeId) -> Option<Probe> {
        let is_it =
            |(judged, probe): &(u32, Probe)| *judged == seq && probe.reason.target() == Some(from);
        let place = self.judged.iter().position(is_it)?;
        self.judged.remove(place).map(|(_, probe)| probe)
    }

    /// Records that the target's host has refused the probe `seq`. The probe sends one more ping,
    /// and ends after 1.5 times the round-trip time `rtt`. Returns `None` if this probe was already
    /// refused before.
    pub(crate) fn refuse(&mut self, now: Mono, seq: u32, rtt: Duration) -> Option<&mut Probe> {
        let probe = self.flying.get_mut(&seq).filter(|probe| !probe.refused)?;
        probe.refused = true;
        probe.step = Step::Verdict;
        self.due.remove(&(probe.due, seq));
        probe.due = now + (rtt * 3 / 2).clamp(OVERRULE_MIN, OVERRULE_MAX);
        self.due.insert((probe.due, seq));
        Some(probe)
    }

    /// The sequence numbers of the open probes that match a condition.
    pub(crate) fn matching(&self, mut wanted: impl FnMut(&Probe) -> bool) -> Vec<u32> {
        let found = self.flying.iter().filter(|(_, probe)| wanted(probe));
        found.map(|(seq, _)| *seq).collect()
    }

    /// Delays all next steps by this time.
    pub(crate) fn postpone(&mut self, by: Duration) {
        for probe in self.flying.values_mut() {
            probe.due += by;
        }
        let due = std::mem::take(&mut self.due).into_iter();
        self.due = due.map(|(at, seq)| (at + by, seq)).collect();
    }

    /// Drops all probes, because their answers cannot arrive any more.
    pub(crate) fn clear(&mut self) {
        self.flying.clear();
        self.due.clear();
        self.judged.clear();
    }
}

/// The time between the steps of a probe, for a member with this round-trip
/// time. The result is between `quickest` and four times `quickest`.
pub(crate) fn unit(quickest: Duration, rtt: Option<Duration>) -> Duration {
    rtt.map_or(quickest, |rtt| {
        (rtt * 2).clamp(quickest, quickest * SLOWER_MAX)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Incarnation;

    const UNIT: Duration = Duration::from_millis(100);
    const ADDRESS: SocketAddr =
        SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 7781);

    fn round() -> Reason {
        Reason::Round(Subject {
            id: NodeId(1),
            incarnation: Incarnation(1),
        })
    }

    fn ms(ms: u64) -> Mono {
        Mono::from_millis(ms)
    }

    #[test]
    fn a_silent_member_is_pinged_again_and_by_others_and_judged_after_five_units() {
        let mut probes = Probes::default();
        assert!(probes.start(ms(0), 7, round(), ADDRESS, UNIT));
        for (at, step) in [
            (100, Step::PingAgain),
            (200, Step::Indirect),
            (300, Step::PingAgain),
            (400, Step::PingAgain),
            (500, Step::Verdict),
        ] {
            assert_eq!(probes.due(ms(at - 1)), None);
            assert_eq!(probes.due(ms(at)), Some((7, step)));
        }
    }

    /// Suppose that a node gets no CPU for 400 ms. If the steps had fixed
    /// deadlines, the node would then run all steps at once. It would accuse a
    /// member whose ack is already in the socket.
    #[test]
    fn a_starved_node_still_gives_every_step_its_full_wait() {
        let mut probes = Probes::default();
        probes.start(ms(0), 7, round(), ADDRESS, UNIT);
        assert_eq!(probes.due(ms(900)), Some((7, Step::PingAgain)));
        assert_eq!(probes.due(ms(900)), None);
        assert_eq!(probes.deadline(), Some(ms(1_000)));
    }

    #[test]
    fn slow_links_get_longer_steps_within_bounds() {
        assert_eq!(unit(UNIT, None), UNIT);
        assert_eq!(unit(UNIT, Some(ms(1))), UNIT);
        assert_eq!(unit(UNIT, Some(ms(90))), ms(180));
        assert_eq!(unit(UNIT, Some(ms(9_000))), ms(400));
    }

    #[test]
    fn an_ack_after_several_pings_measures_from_the_one_that_it_answers() {
        let mut probes = Probes::default();
        assert!(probes.start(ms(0), 7, round(), ADDRESS, UNIT));
        let probe = probes.get_mut(7).expect("it is in flight");
        for at in [100, 300, 400] {
            probe.pinged_again(ms(at));
        }
        let known = |rtt| Some(Duration::from_millis(rtt));
        for (rtt, at, is) in [(2, 401, 1), (2, 405, 5), (2, 450, 350), (240, 450, 350)] {
            let is = Duration::from_millis(is);
            assert_eq!(probe.round_trip(ms(at), known(rtt)), is, "{rtt} {at}");
        }
        assert_eq!(probe.round_trip(ms(401), None), Duration::from_millis(401));
    }
}
