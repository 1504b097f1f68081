//! Damping: ignores evidence that a member is dead, if such evidence against this member has been
//! wrong before.
//!
//! Some members can send packets, but receive none at their address. Either the address is wrong,
//! or a NAT or firewall blocks incoming packets. Other nodes then declare the member failed. The
//! member learns of this decision from the nodes that it probes, and announces that it is alive.
//! But the next packet to its address fails too, so the member is declared failed again. Without
//! damping, this cycle would repeat without a pause.
//!
//! So this module counts how often a member has contradicted evidence. There are two kinds of
//! contradiction: the member refutes a suspicion, or it answers after its address has refused a
//! packet.
//!
//! After a contradiction, evidence of the same kind is ignored until the member has been silent for
//! 10 s. Each further contradiction doubles this period, up to 60 s. If four such periods pass
//! without a contradiction, the counter is reset to zero. After a member starts or restarts, there
//! is no damping before its first contradiction.
//!
//! Only a packet that comes directly from the member ends the member's silence. A report from
//! another node does not end the silence. If reports counted, two nodes could keep telling each
//! other that a dead member is alive.
//!
//! Source: route flap damping (RFC 2439). In that mechanism, a penalty also grows with each change
//! and decreases with time.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::clock::Mono;
use crate::id::NodeId;

/// The first damping period. It applies after evidence of a member's death was wrong for the first
/// time. This node trusts such evidence again when the member has been silent for this period. In a
/// cluster of ten nodes, each member probes this node about every 9 s, so a live member is normally
/// not silent for this long.
const WAIT_MIN: Duration = Duration::from_secs(10);
/// The longest damping period (see `WAIT_MIN`). Each time that evidence of a member's death is
/// wrong, the period doubles, up to this limit. In a cluster of thousands, a live member often
/// sends nothing to this node for longer than this limit. This node then trusts the evidence again.
/// So a member with a wrong address can still be suspected once a minute.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// A `Damper` resets its count after this many damping periods (`Damper::wait`) without wrong
/// evidence.
const WAITS_KEPT: u32 = 4;
/// How long this node remembers that a member's address has refused a packet. If the member proves
/// within this time that it is alive, the refusal is recorded as wrong evidence of a crash.
const REFUSAL_KEPT: Duration = Duration::from_secs(60);

/// A sign that a member may be dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Evidence {
    /// The member's address refuses packets or streams.
    Refusal,
    /// A probe of the member got no answer on any path.
    Silence,
}

/// Counts how often one kind of evidence of a member's death turned out to be wrong. Each such case
/// is called a *contradiction*.
#[derive(Debug, Default)]
struct Damper {
    /// Number of contradictions.
    count: u32,
    /// When the evidence last turned out to be wrong.
    last: Mono,
}

impl Damper {
    fn wait(&self) -> Duration {
        let doublings = self.count.saturating_sub(1).min(8);
        (WAIT_MIN * (1 << doublings)).min(WAIT_MAX)
    }

    fn is_over(&self, now: Mono) -> bool {
        self.count == 0 || now >= self.last + self.wait() * WAITS_KEPT
    }

    fn contradicted(&mut self, now: Mono) {
        if self.is_over(now) {
            self.count = 0;
        }
        self.count = self.count.saturating_add(1);
        self.last = now;
    }
}

/// The damping state for one member. The state is dropped when the member restarts or changes its
/// address.
#[derive(Debug, Default)]
struct Voice {
    /// When this node last received a packet from the member's process. This node starts to record
    /// this time after the member's address has refused a packet, or after the member has refuted a
    /// suspicion.
    heard: Option<Mono>,
    /// The source address of the member's packets.
    from: Option<SocketAddr>,
    refused: Option<Mono>,
    refusals: Damper,
    silences: Damper,
    /// Whether this node has already reported to the application that the address is unreachable.
    told: bool,
}

impl Voice {
    fn damper(&mut self, evidence: Evidence) -> &mut Damper {
        match evidence {
            Evidence::Refusal => &mut self.refusals,
            Evidence::Silence => &mut self.silences,
        }
    }

    fn was_refused(&self, now: Mono) -> bool {
        self.refused.is_some_and(|at| now < at + REFUSAL_KEPT)
    }
}

/// The damping state of members whose address has refused a packet or stream, and of
/// members that have refuted a suspicion.
#[derive(Debug, Default)]
pub(super) struct Damping {
    /// The damping state of each member that needs it. All these members are in the member list.
    voices: BTreeMap<NodeId, Voice>,
}

impl Damping {
    /// Records that the member's address has refused a packet or a stream.
    pub(super) fn refused(&mut self, now: Mono, id: NodeId) {
        self.voices.entry(id).or_default().refused = Some(now);
    }

    /// Records that the evidence of a member's death was wrong. Call this when a suspected member
    /// has announced a higher incarnation. Only the member itself can raise its incarnation, so the
    /// member is alive.
    pub(super) fn came_back(&mut self, now: Mono, id: NodeId) {
        let voice = self.voices.entry(id).or_default();
        voice.heard = Some(now);
        voice.silences.contradicted(now);
        if voice.was_refused(now) {
            voice.refusals.contradicted(now);
        }
    }

    /// Call this if a crash check has found the member alive. If the member's address has recently
    /// refused a packet, this method records that the refusal was wrong evidence of a crash.
    pub(super) fn survived(&mut self, now: Mono, id: NodeId) {
        if let Some(voice) = self.voices.get_mut(&id)
            && voice.was_refused(now)
        {
            voice.refusals.contradicted(now);
        }
    }

    /// Records that a packet or frame has arrived from the member itself.
    pub(super) fn heard(&mut self, now: Mono, id: NodeId, from: Option<SocketAddr>) {
        if let Some(voice) = self.voices.get_mut(&id) {
            voice.heard = Some(now);
            voice.from = from.or(voice.from);
        }
    }

    /// Call this when the member has acked a ping that was sent to its address. The
    /// address works, so an unanswered probe counts as evidence again.
    pub(super) fn answered(&mut self, id: NodeId) {
        if let Some(voice) = self.voices.get_mut(&id) {
            voice.silences = Damper::default();
        }
    }

    /// Whether to ignore new evidence of this kind, because the member still sends packets. The
    /// member's `Damper` counts how often such evidence was wrong. If the evidence is ignored, this
    /// method also postpones the reset of that count.
    pub(super) fn dismisses(&mut self, now: Mono, id: NodeId, evidence: Evidence) -> bool {
        let Some(voice) = self.voices.get_mut(&id) else {
            return false;
        };
        let heard = voice.heard;
        let damper = voice.damper(evidence);
        let speaks = heard.is_some_and(|at| now < at + damper.wait());
        let dismissed = speaks && !damper.is_over(now);
        if dismissed {
            damper.last = now;
        }
        dismissed
    }

    /// Whether to report now that the member's address cannot be reached.
    /// Returns `true` only once.
    pub(super) fn tell_once(&mut self, id: NodeId) -> bool {
        let voice = self.voices.get_mut(&id);
        voice.is_some_and(|voice| !std::mem::replace(&mut voice.told, true))
    }

    /// Whether this node has already reported that the member's address is unreachable.
    pub(super) fn is_told(&self, id: NodeId) -> bool {
        self.voices.get(&id).is_some_and(|voice| voice.told)
    }

    /// The source address of the member's packets.
    pub(super) fn source(&self, id: NodeId) -> Option<SocketAddr> {
        self.voices.get(&id)?.from
    }

    /// Drops the damping state of a member. Call this if the member has a new process or a new
    /// address, or is gone permanently.
    pub(super) fn forget(&mut self, id: NodeId) {
        self.voices.remove(&id);
    }

    /// Drops the damping state of all members. Call this when this node has a new address, because
    /// its paths to the other members have changed.
    pub(super) fn clear(&mut self) {
        self.voices.clear();
    }

    /// Drops the damping state of a member if its counts of wrong evidence and its latest refusal
    /// have all expired.
    pub(super) fn tidy(&mut self, now: Mono) {
        self.voices.retain(|_, voice| {
            let over = voice.refusals.is_over(now) && voice.silences.is_over(now);
            !over || voice.was_refused(now)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANN: NodeId = NodeId(1);

    fn secs(secs: u64) -> Mono {
        Mono::from_secs(secs)
    }

    #[test]
    fn evidence_counts_at_once_until_its_member_contradicts_it() {
        let mut damping = Damping::default();
        damping.heard(secs(0), ANN, None);
        damping.refused(secs(1), ANN);
        damping.heard(secs(1), ANN, None);
        assert!(!damping.dismisses(secs(1), ANN, Evidence::Refusal));
        damping.came_back(secs(2), ANN);
        assert!(damping.dismisses(secs(2), ANN, Evidence::Refusal));
        assert!(damping.dismisses(secs(2), ANN, Evidence::Silence));
    }

    #[test]
    fn a_member_that_was_only_silent_crashes_at_once() {
        let mut damping = Damping::default();
        damping.came_back(secs(0), ANN);
        assert!(damping.dismisses(secs(1), ANN, Evidence::Silence));
        assert!(!damping.dismisses(secs(1), ANN, Evidence::Refusal));
    }

    #[test]
    fn each_contradiction_doubles_the_silence_that_it_takes_up_to_a_minute() {
        let mut damping = Damping::default();
        for wait in [10, 20, 40, 60, 60] {
            damping.refused(secs(100), ANN);
            damping.came_back(secs(100), ANN);
            for evidence in [Evidence::Refusal, Evidence::Silence] {
                assert!(damping.dismisses(secs(99 + wait), ANN, evidence));
                assert!(!damping.dismisses(secs(100 + wait), ANN, evidence));
            }
        }
        // The member sends another packet, so the evidence is ignored for another 60 s.
        damping.heard(secs(159), ANN, None);
        assert!(damping.dismisses(secs(218), ANN, Evidence::Refusal));
    }

    #[test]
    fn what_others_hear_keeps_nobody_alive() {
        let mut damping = Damping::default();
        damping.refused(secs(0), ANN);
        for at in 0..100 {
            damping.survived(secs(at), ANN);
            assert!(!damping.dismisses(secs(at), ANN, Evidence::Refusal));
        }
    }

    #[test]
    fn an_answer_from_its_address_lets_silence_count_again() {
        let mut damping = Damping::default();
        damping.refused(secs(0), ANN);
        damping.came_back(secs(0), ANN);
        damping.answered(ANN);
        assert!(!damping.dismisses(secs(1), ANN, Evidence::Silence));
        assert!(damping.dismisses(secs(1), ANN, Evidence::Refusal));
    }

    #[test]
    fn contradictions_are_forgotten_and_nothing_is_kept_of_them() {
        let mut damping = Damping::default();
        damping.refused(secs(0), ANN);
        damping.came_back(secs(0), ANN);
        assert!(damping.tell_once(ANN) && !damping.tell_once(ANN));
        for at in [9, 18, 27] {
            damping.heard(secs(at), ANN, None);
        }
        damping.tidy(secs(27));
        assert!(damping.dismisses(secs(27), ANN, Evidence::Silence));
        damping.heard(secs(66), ANN, None);
        damping.tidy(secs(66));
        assert!(damping.dismisses(secs(66), ANN, Evidence::Silence));
        damping.heard(secs(106), ANN, None);
        assert!(!damping.dismisses(secs(106), ANN, Evidence::Silence));
        damping.tidy(secs(106));
        assert!(damping.voices.is_empty());
    }
}
