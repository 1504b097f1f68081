//! Heir: the manager that takes over from a leader that serves no API.
//!
//! All nodes forward the requests of their clients to the leader, but a node inside another
//! program might not answer them. Such a leader hands over to a manager that does. It never hands
//! over to one that does not, so leadership cannot go round in a circle.
//!
//! If no voter serves, a stand-by becomes an extra voter first. As the next leader, it removes the
//! surplus voter by the usual rules.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dui_core::NodeId;

use crate::voters::{Situation, Step, has_caught_up};

/// The time between two attempts to hand over.
const HAND_OVER_AGAIN: Duration = Duration::from_secs(1);

/// The search of one leader for its heir.
#[derive(Debug, Default)]
pub(super) struct Heirs {
    /// The other managers that serve the API. Empty if the leader serves it too.
    pub(super) serving: BTreeSet<NodeId>,
    /// A record of this term. A voter that has not stored it may have a disk that hangs.
    proof: Option<u64>,
    not_before: Duration,
}

impl Heirs {
    /// The voter to which the leader hands over now, if any.
    pub(super) fn take(&mut self, now: Duration, group: &Situation<'_>) -> Option<NodeId> {
        let heir = self.best(group).filter(|id| group.voters.contains(id))?;
        let proof = *self.proof.get_or_insert(group.last);
        let matched = group.matched.get(&heir).filter(|index| **index >= proof);
        if now < self.not_before || !has_caught_up(matched, group.last) {
            return None;
        }
        self.not_before = now + HAND_OVER_AGAIN;
        Some(heir)
    }

    /// Changes the `usual` step, so that the heir gets a vote and keeps it.
    pub(super) fn step(&self, usual: Step, group: &Situation<'_>) -> Step {
        let Some(heir) = self.best(group) else {
            return usual;
        };
        let votes = group.voters.contains(&heir);
        match usual {
            Step::SetVoters(next) if votes && !next.contains(&heir) => Step::Rest,
            Step::Rest if !votes => seat(heir, group),
            Step::RemoveLearners(surplus) if surplus.contains(&heir) => seat(heir, group),
            usual => usual,
        }
    }

    pub(super) fn best(&self, group: &Situation<'_>) -> Option<NodeId> {
        let in_memory = group.managers.get(&group.me)?.kind.ephemeral;
        let able = self.serving.iter().copied().filter(|id| {
            group.managers.get(id).is_some_and(|manager| {
                // A stand-by takes the place of a voter. That must not move data off a disk.
                let keeps_data = group.voters.contains(id) || in_memory || !manager.kind.ephemeral;
                manager.gone.is_none() && manager.willing && !manager.demoted && keeps_data
            })
        });
        able.max_by_key(|id| {
            let part = (group.voters.contains(id), group.learners.contains(id));
            (part, group.matched.get(id).copied())
        })
    }
}

/// The next step that makes `heir` an extra voter.
fn seat(heir: NodeId, group: &Situation<'_>) -> Step {
    if !group.learners.contains(&heir) {
        Step::AddLearners(BTreeMap::from([(heir, group.managers[&heir].kind)]))
    } else if has_caught_up(group.matched.get(&heir), group.last) {
        Step::SetVoters(group.voters.iter().copied().chain([heir]).collect())
    } else {
        Step::Rest
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::ManagerKind;
    use crate::voters::{Candidate, Rules};

    const ANN: NodeId = NodeId(1);
    const BO: NodeId = NodeId(2);
    const DURABLE: Candidate = Candidate {
        kind: ManagerKind { ephemeral: false },
        gone: None,
        ended: false,
        willing: true,
        demoted: false,
    };

    /// What Ann does. She leads with ten records, and only Bo serves.
    fn next(
        bo: Candidate,
        voters: &[NodeId],
        learners: &[NodeId],
        matched: u64,
    ) -> (Option<NodeId>, Step) {
        let group = Situation {
            rules: &Rules::default(),
            me: ANN,
            voters: &voters.iter().copied().collect(),
            learners: &learners.iter().copied().collect(),
            last: 10,
            matched: &BTreeMap::from([(BO, matched)]),
            managers: &BTreeMap::from([(ANN, DURABLE), (BO, bo)]),
            leaving: false,
        };
        let mut heirs = Heirs::default();
        heirs.serving.insert(BO);
        let heir = heirs.take(Duration::ZERO, &group);
        assert_eq!(
            heirs.take(Duration::ZERO, &group),
            None,
            "not twice at once"
        );
        (heir, heirs.step(group.next_step(), &group))
    }

    #[test]
    fn a_stand_by_learns_votes_and_leads_when_it_has_stored_the_log() {
        let teach = Step::AddLearners(BTreeMap::from([(BO, DURABLE.kind)]));
        assert_eq!(next(DURABLE, &[ANN], &[], 0), (None, teach));
        assert_eq!(next(DURABLE, &[ANN], &[BO], 0), (None, Step::Rest));
        let both = Step::SetVoters(BTreeSet::from([ANN, BO]));
        assert_eq!(next(DURABLE, &[ANN], &[BO], 9), (None, both));
        assert_eq!(next(DURABLE, &[ANN, BO], &[], 9), (None, Step::Rest));
        assert_eq!(next(DURABLE, &[ANN, BO], &[], 10), (Some(BO), Step::Rest));
    }

    #[test]
    fn a_stand_by_that_is_demoted_gone_or_without_a_disk_inherits_nothing() {
        let mut unfit = [DURABLE; 3];
        unfit[0].demoted = true;
        unfit[1].gone = Some(Duration::ZERO);
        unfit[2].kind.ephemeral = true;
        for bo in unfit {
            assert_eq!(next(bo, &[ANN], &[], 0), (None, Step::Rest));
        }
    }
}
