//! Suspects: tracks the suspected members, and the time when the next suspicion expires.
//!
//! After this process was suspended or has changed its address, this node's view is out of
//! date. So the node is *quiet* for a while: it accuses no member, and no suspicion
//! expires.

use std::collections::BTreeMap;
use std::time::Duration;

use super::suspicion::Suspicion;
use crate::clock::Mono;
use crate::id::NodeId;
use crate::tuning::Tuning;

/// How long this node stays quiet (accuses no member) after its process was suspended or
/// its address has changed.
const QUIET: Duration = Duration::from_secs(1);

/// All suspicions, one for each suspect.
#[derive(Debug)]
pub(super) struct Suspects {
    me: NodeId,
    interval: Duration,
    tuning: Tuning,
    suspicions: BTreeMap<NodeId, Suspicion>,
    /// A lower bound for the time at which the next suspicion expires. Without this field,
    /// the node would have to check all suspicions after each packet. That check would take
    /// longer than handling the packet.
    due: Option<Mono>,
    quiet_until: Mono,
}

impl Suspects {
    /// Starts without suspects. `interval` is the time between two rounds of probes.
    pub(super) fn new(me: NodeId, interval: Duration, tuning: Tuning) -> Self {
        Self {
            me,
            interval,
            tuning,
            suspicions: BTreeMap::new(),
            due: None,
            quiet_until: Mono::ZERO,
        }
    }

    // --- getters ---

    /// Whether this node is the only accuser of a member.
    pub(super) fn is_ours(&self, id: NodeId) -> bool {
        let suspicion = self.suspicions.get(&id);
        suspicion.is_some_and(|suspicion| suspicion.is_of(self.me))
    }

    /// Returns each member for which this node is the only accuser.
    pub(super) fn ours(&self) -> Vec<NodeId> {
        let all = self.suspicions.iter();
        let ours = all.filter(|(_, suspicion)| suspicion.is_of(self.me));
        ours.map(|(id, _)| *id).collect()
    }

    /// Whether this node is quiet now. A quiet node accuses no member, and its suspicions
    /// do not expire.
    pub(super) fn is_quiet(&self, now: Mono) -> bool {
        now < self.quiet_until
    }

    /// Whether a suspicion can begin and expire within this time.
    pub(super) fn can_end_within(&self, time: Duration) -> bool {
        time >= self.tuning.suspicion_min
    }

    // --- commands ---

    /// Stops this node from accusing members for the duration `QUIET`. No suspicion expires during
    /// that time.
    pub(super) fn be_quiet(&mut self, now: Mono) {
        self.quiet_until = now + QUIET;
    }

    /// Starts a suspicion of the member `id`. `by` is the first accuser. `live` is the
    /// number of live members.
    pub(super) fn suspect(&mut self, now: Mono, id: NodeId, by: NodeId, live: usize) {
        let suspicion = Suspicion::new(now, by, live, self.interval, &self.tuning);
        let suspicion = if by == self.me {
            suspicion.asking()
        } else {
            suspicion
        };
        self.due = earlier(self.due, suspicion.deadline());
        self.suspicions.insert(id, suspicion);
    }

    /// Adds `by` as a further accuser of a suspect. Returns `true` if this accusation
    /// shortens the suspicion.
    pub(super) fn accuse(&mut self, id: NodeId, by: NodeId) -> bool {
        let suspicion = self.suspicions.get_mut(&id);
        let suspicion = suspicion.expect("a suspect has a suspicion");
        let counts = suspicion.accuse(by);
        if counts {
            self.due = earlier(self.due, suspicion.deadline());
        }
        counts
    }

    /// Records whether a suspect has answered a probe. The result matters only if this
    /// node is the only accuser.
    pub(super) fn looked(&mut self, now: Mono, id: NodeId, answered: bool) {
        let suspicion = self.suspicions.get_mut(&id);
        if let Some(suspicion) = suspicion.filter(|suspicion| suspicion.is_of(self.me)) {
            suspicion.looked(now, answered);
            self.due = earlier(self.due, suspicion.deadline());
        }
    }

    /// Ends the suspicion of this member.
    pub(super) fn remove(&mut self, id: NodeId) {
        self.suspicions.remove(&id);
    }

    /// Extends each suspicion by `by`, the time in which this node could not receive packets.
    pub(super) fn postpone(&mut self, by: Duration) {
        for suspicion in self.suspicions.values_mut() {
            suspicion.postpone(by);
        }
    }

    // --- time ---

    /// When to call [`Suspects::expired`] next.
    pub(super) fn deadline(&self) -> Option<Mono> {
        // While this node is quiet, no suspicion expires. So do not wake up before the quiet period
        // ends.
        self.due.map(|at| at.max(self.quiet_until))
    }

    /// Returns the suspects that did not refute the suspicion in time. These members stay suspects
    /// until the caller calls [`Suspects::remove`].
    pub(super) fn expired(&mut self, now: Mono) -> Vec<NodeId> {
        let mut expired = Vec::new();
        if self.is_quiet(now) || self.due.is_none_or(|at| now < at) {
            return expired;
        }
        self.due = None;
        for (id, suspicion) in &self.suspicions {
            if suspicion.deadline() <= now {
                expired.push(*id);
            } else {
                self.due = earlier(self.due, suspicion.deadline());
            }
        }
        expired
    }
}

/// Returns the earlier of `held` and `at`. Returns `at` if `held` is `None`.
fn earlier(held: Option<Mono>, at: Mono) -> Option<Mono> {
    Some(held.map_or(at, |held| held.min(at)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: NodeId = NodeId(1);
    const ANN: NodeId = NodeId(2);
    const BO: NodeId = NodeId(3);

    fn suspects() -> Suspects {
        Suspects::new(ME, Duration::from_secs(1), Tuning::default())
    }

    #[test]
    fn a_suspect_expires_at_the_deadline_unless_it_refutes() {
        let mut suspects = suspects();
        suspects.suspect(Mono::ZERO, ANN, BO, 10);
        suspects.suspect(Mono::ZERO, BO, ANN, 10);
        suspects.remove(BO);
        let at = suspects.deadline().expect("there is a suspect");
        assert!(suspects.expired(at - Duration::from_nanos(1)).is_empty());
        assert_eq!(suspects.expired(at), [ANN]);
    }

    #[test]
    fn no_suspicion_ends_while_this_node_is_quiet() {
        let mut suspects = suspects();
        suspects.suspect(Mono::ZERO, ANN, BO, 10);
        let at = suspects.deadline().expect("there is a suspect");
        suspects.be_quiet(at);
        assert!(suspects.is_quiet(at));
        assert!(suspects.expired(at).is_empty());
        assert_eq!(suspects.deadline(), Some(at + QUIET));
        assert_eq!(suspects.expired(at + QUIET), [ANN]);
    }

    #[test]
    fn a_suspect_is_ours_until_another_node_accuses_it() {
        let mut suspects = suspects();
        suspects.suspect(Mono::ZERO, ANN, ME, 10);
        assert_eq!(suspects.ours(), [ANN]);
        assert!(suspects.accuse(ANN, BO) && !suspects.accuse(ANN, BO));
        assert!(!suspects.is_ours(ANN));
    }
}
