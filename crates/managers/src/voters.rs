//! Voters: decides which managers vote. The decision changes when managers start, fail or leave.
//!
//! The leader aims for an odd number of voters, and for at most [`Rules::voters_max`]. The managers
//! that do not vote are stand-bys, and cause no work for the leader. Before a manager becomes a
//! voter, it is a learner and receives all records.
//!
//! A voter is replaced if it is gone for too long. A voter without a data directory is
//! replaced at once if its process has exited, because its id never comes back. One
//! change can replace several voters. But the voters that stay must be a majority, so
//! that they can commit the change alone.
//!
//! Before a leader without a data directory leaves, it adds another manager as a voter. The leader
//! keeps its own vote, so for a moment there is one extra voter. The next leader removes the old
//! leader from the voters.
//!
//! The leader asks for the next [`Step`], carries it out, and asks again.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use dui_core::NodeId;

use crate::ids::ManagerKind;

/// A learner can become a voter if it is at most this many records behind the leader.
const CAUGHT_UP: u64 = 64;

/// The limits that decide how many managers vote, and when a voter is replaced. They are
/// the same for all clusters.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// The maximum number of voters. Default 5.
    pub voters_max: usize,
    /// How long a voter without a data directory may be silent before it is
    /// replaced. Default 60 s.
    pub ephemeral_gone_max: Duration,
    /// How long a voter with a data directory may be silent before it is replaced.
    /// Default 10 min.
    pub durable_gone_max: Duration,
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            voters_max: 5,
            ephemeral_gone_max: Duration::from_secs(60),
            durable_gone_max: Duration::from_secs(600),
        }
    }
}

/// What the leader knows about a manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// Whether the manager has a data directory.
    pub kind: ManagerKind,
    /// How long the manager has been gone, or `None` if the manager is alive. The time
    /// before the leader's election is not counted.
    pub gone: Option<Duration>,
    /// Whether the manager has left, or its process is proven dead.
    pub ended: bool,
    /// Whether the manager belongs to this cluster and accepts records.
    pub willing: bool,
    /// Whether an operator does not want the manager to vote.
    pub demoted: bool,
}

/// What the leader knows about its group.
#[derive(Clone, Copy, Debug)]
pub struct Situation<'a> {
    /// The limits that decide how many managers vote, and when a voter is replaced.
    pub rules: &'a Rules,
    /// The id of the leader.
    pub me: NodeId,
    /// The voters.
    pub voters: &'a BTreeSet<NodeId>,
    /// The learners.
    pub learners: &'a BTreeSet<NodeId>,
    /// The index of the last record in the leader's log.
    pub last: u64,
    /// For each other manager, the highest log index that is replicated to that manager.
    pub matched: &'a BTreeMap<NodeId, u64>,
    /// What the leader knows about each manager that is in the member list or in the Raft group.
    pub managers: &'a BTreeMap<NodeId, Candidate>,
    /// Whether the leader is leaving and will give up its own vote.
    pub leaving: bool,
}

/// The next change of the voters or learners.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// There is nothing to do.
    Rest,
    /// Send these managers all records.
    AddLearners(BTreeMap<NodeId, ManagerKind>),
    /// Make these managers the only voters.
    SetVoters(BTreeSet<NodeId>),
    /// Send these managers no more records.
    RemoveLearners(BTreeSet<NodeId>),
    /// Finish a change of the voters that an earlier leader began.
    FinishChange,
}

impl fmt::Display for Step {
    /// Writes the name of the step and its managers, such as `seat 7f3a…, 9c0d…`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |ids: &mut dyn Iterator<Item = &NodeId>| {
            let ids: Vec<String> = ids.map(NodeId::to_string).collect();
            ids.join(", ")
        };
        match self {
            Self::Rest => f.write_str("rest"),
            Self::AddLearners(new) => write!(f, "teach {}", list(&mut new.keys())),
            Self::SetVoters(voters) => write!(f, "seat {}", list(&mut voters.iter())),
            Self::RemoveLearners(old) => write!(f, "dismiss {}", list(&mut old.iter())),
            Self::FinishChange => f.write_str("settle"),
        }
    }
}

impl Situation<'_> {
    /// Decides on the next step.
    pub fn next_step(&self) -> Step {
        let Situation {
            voters, learners, ..
        } = *self;
        let surplus: BTreeSet<NodeId> = learners
            .iter()
            .copied()
            .filter(|id| !self.may_vote(*id))
            .collect();
        if !surplus.is_empty() {
            return Step::RemoveLearners(surplus);
        }
        let target = self.target();
        let unwanted: Vec<NodeId> = self.unwanted();
        let staying = voters.len().saturating_sub(unwanted.len() + self.leaver());
        let missing = target.saturating_sub(staying);

        let ready = learners.iter().copied().filter(|id| self.caught_up(*id));
        let promoted: Vec<NodeId> = ready.take(missing).collect();
        if learners.len() < missing {
            let new = self.stand_bys().filter(|(id, _)| !learners.contains(id));
            let new: BTreeMap<NodeId, ManagerKind> = new.take(missing - learners.len()).collect();
            if !new.is_empty() {
                return Step::AddLearners(new);
            }
        }
        if let Some(next) = self.next_voters(target, &unwanted, &promoted) {
            return Step::SetVoters(next);
        }
        if staying >= target && !learners.is_empty() {
            return Step::RemoveLearners(learners.clone());
        }
        Step::Rest
    }

    /// The desired number of voters. It is odd, and at most the number of available managers. If
    /// lost voters cannot be replaced, they are removed two at a time. Removing just one would not
    /// help. For example, groups of three voters and of two voters both need two votes.
    fn target(&self) -> usize {
        let stays = |id: NodeId| !(self.leaving && id == self.me);
        let voters = self.voters.iter().filter(|id| stays(**id));
        let voters = voters.filter_map(|id| self.managers.get(id));
        let voters = voters.filter(|manager| !manager.demoted);
        let lost = voters.clone().filter(|manager| self.is_lost(manager));
        let stand_by = self.stand_bys().filter(|(id, _)| stays(*id)).count();
        let able = voters.count() + stand_by;
        let irreplaceable = lost.count().saturating_sub(stand_by);
        let able = (able - irreplaceable / 2 * 2).clamp(1, self.rules.voters_max.max(1));
        able - usize::from(able.is_multiple_of(2))
    }

    /// The managers that do not vote, but could become voters. Learners are included.
    pub(crate) fn stand_bys(&self) -> impl Iterator<Item = (NodeId, ManagerKind)> {
        let others = self.managers.iter().filter(|(id, manager)| {
            manager.willing && self.may_vote(**id) && !self.voters.contains(id)
        });
        others.map(|(id, manager)| (*id, manager.kind))
    }

    /// The voters that have to be replaced, because an operator has demoted them or
    /// because they are lost.
    fn unwanted(&self) -> Vec<NodeId> {
        let voters = self.voters.iter().copied();
        let unwanted = voters.filter(|id| {
            let manager = self.managers.get(id);
            *id != self.me && manager.is_none_or(|manager| manager.demoted || self.is_lost(manager))
        });
        // Replace only a minority of the voters at a time, so that the remaining voters can
        // agree on the change alone.
        let most = (self.voters.len().saturating_sub(1)) / 2;
        unwanted.take(most.max(1)).collect()
    }

    /// Returns the next set of voters, or `None` if the current set is at least as good.
    fn next_voters(
        &self,
        target: usize,
        unwanted: &[NodeId],
        promoted: &[NodeId],
    ) -> Option<BTreeSet<NodeId>> {
        let voters = self.voters;
        let target = target + self.leaver();
        let mut next = voters.clone();
        next.extend(promoted);
        // First remove the lost voters, and then the surplus voters. Never remove
        // the leader.
        let here = |id: &NodeId| {
            let manager = self.managers.get(id);
            manager.is_some_and(|manager| manager.gone.is_none())
        };
        for id in unwanted {
            if next.len() > target {
                next.remove(id);
            }
        }
        // If the leader is leaving, it keeps all live voters, because the group needs their votes
        // after the leader has left.
        while next.len() > target && !self.leaving {
            let others = next.iter().copied().filter(|id| *id != self.me);
            let last = others.max_by_key(|id| (!here(id), *id))?;
            next.remove(&last);
        }
        // An even number of voters tolerates the same number of failures as the next lower odd
        // number. So if the new number of voters would be even, leave out one new voter. It is
        // added when another manager can become a voter too.
        let stay = next.len().saturating_sub(self.leaver());
        if stay.is_multiple_of(2) && next.len() > voters.len() {
            let new = promoted.iter().copied().next_back()?;
            next.remove(&new);
        }
        let able = next.iter().filter(|id| here(id)).count();
        (next != *voters && able > next.len() / 2).then_some(next)
    }

    fn may_vote(&self, id: NodeId) -> bool {
        let manager = self.managers.get(&id);
        manager.is_some_and(|manager| manager.gone.is_none() && !manager.demoted)
    }

    /// 1 if the leader is a voter and is leaving, otherwise 0.
    fn leaver(&self) -> usize {
        usize::from(self.leaving && self.voters.contains(&self.me))
    }

    fn is_lost(&self, manager: &Candidate) -> bool {
        if manager.kind.ephemeral && manager.ended {
            return true;
        }
        let max = if manager.kind.ephemeral {
            self.rules.ephemeral_gone_max
        } else {
            self.rules.durable_gone_max
        };
        manager.gone.is_some_and(|gone| gone >= max)
    }

    fn caught_up(&self, id: NodeId) -> bool {
        has_caught_up(self.matched.get(&id), self.last) && self.may_vote(id)
    }
}

/// Whether a learner has enough records to become a voter. `matched` is the index of the learner's
/// last record, and `last` is the index of the leader's last record.
pub(crate) fn has_caught_up(matched: Option<&u64>, last: u64) -> bool {
    matched.is_some_and(|matched| *matched > 0 && matched + CAUGHT_UP >= last)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A simulated group, and the managers outside of it. Manager 1 is the leader.
    #[derive(Clone)]
    struct Group {
        voters: BTreeSet<NodeId>,
        learners: BTreeSet<NodeId>,
        managers: BTreeMap<NodeId, Candidate>,
        leaving: bool,
    }

    const HERE: Candidate = Candidate {
        kind: ManagerKind { ephemeral: false },
        gone: None,
        ended: false,
        willing: true,
        demoted: false,
    };

    fn ids(ids: impl IntoIterator<Item = u128>) -> BTreeSet<NodeId> {
        ids.into_iter().map(NodeId).collect()
    }

    impl Group {
        fn of(voters: u128, managers: u128) -> Self {
            Self {
                voters: ids(1..=voters),
                learners: ids([]),
                managers: ids(1..=managers).into_iter().map(|id| (id, HERE)).collect(),
                leaving: false,
            }
        }

        fn change(&mut self, id: u128, change: impl FnOnce(&mut Candidate)) {
            change(self.managers.entry(NodeId(id)).or_insert(HERE));
        }

        fn gone(&mut self, id: u128, secs: u64) {
            self.change(id, |manager| manager.gone = Some(Duration::from_secs(secs)));
        }

        /// Simulates that the process of the manager `id` has just exited, and that the leader has
        /// proof of the exit.
        fn ended(&mut self, id: u128) {
            self.gone(id, 0);
            self.change(id, |manager| manager.ended = true);
        }

        fn nobody_has_a_disk(mut self) -> Self {
            for manager in self.managers.values_mut() {
                manager.kind.ephemeral = true;
            }
            self
        }

        fn next(&self) -> Step {
            let everybody = self.managers.keys();
            let matched = everybody.map(|id| (*id, 100)).collect();
            let situation = Situation {
                rules: &Rules::default(),
                me: NodeId(1),
                voters: &self.voters,
                learners: &self.learners,
                last: 100,
                matched: &matched,
                managers: &self.managers,
                leaving: self.leaving,
            };
            situation.next_step()
        }

        /// Carries out all remaining steps, and checks each step.
        fn settle(&mut self) -> &BTreeSet<NodeId> {
            for _ in 0..20 {
                match self.next() {
                    Step::Rest => return &self.voters,
                    Step::AddLearners(new) => self.learners.extend(new.keys()),
                    Step::RemoveLearners(old) => self.learners.retain(|id| !old.contains(id)),
                    Step::FinishChange => panic!("no change is under way"),
                    Step::SetVoters(next) => {
                        let here = |id: &&NodeId| self.managers[id].gone.is_none();
                        let able = next.iter().filter(here).count();
                        assert!(able > next.len() / 2, "{next:?} could not decide");
                        assert!(next.contains(&NodeId(1)), "the leader votes");
                        self.learners.retain(|id| !next.contains(id));
                        self.voters = next;
                    }
                }
            }
            panic!("never settles: {:?}", self.next());
        }
    }

    #[test]
    fn an_odd_number_votes_and_five_at_most() {
        for (managers, voters) in [(1, 1), (2, 1), (3, 3), (4, 3), (5, 5), (6, 5), (100, 5)] {
            let mut group = Group::of(1, managers);
            assert_eq!(group.settle().len(), voters, "of {managers}");
            assert!(group.learners.is_empty(), "no learner remains");
        }
    }

    #[test]
    fn a_voter_that_has_left_with_its_disk_keeps_its_vote_for_ten_minutes() {
        let mut group = Group::of(3, 4);
        group.gone(2, 599);
        assert_eq!(*group.settle(), ids([1, 2, 3]));
        group.gone(2, 600);
        assert_eq!(*group.settle(), ids([1, 3, 4]));
    }

    #[test]
    fn a_silent_voter_without_a_disk_keeps_its_vote_for_a_minute() {
        let mut group = Group::of(3, 4);
        group.change(3, |manager| manager.kind.ephemeral = true);
        group.gone(3, 59);
        assert_eq!(*group.settle(), ids([1, 2, 3]));
        group.gone(3, 60);
        assert_eq!(*group.settle(), ids([1, 2, 4]));
    }

    #[test]
    fn a_voter_whose_process_has_ended_is_replaced_at_once_unless_it_has_a_disk() {
        let mut group = Group::of(3, 4).nobody_has_a_disk();
        group.ended(3);
        assert_eq!(*group.settle(), ids([1, 2, 4]));
        let mut group = Group::of(3, 4);
        group.ended(3);
        assert_eq!(
            *group.settle(),
            ids([1, 2, 3]),
            "a voter with a disk comes back"
        );
    }

    /// Both remaining voters must keep a copy of the data. If one of them is killed next,
    /// the other voter has the last copy.
    #[test]
    fn both_remaining_voters_of_three_keep_voting() {
        let mut group = Group::of(3, 3).nobody_has_a_disk();
        group.ended(3);
        assert_eq!(*group.settle(), ids([1, 2, 3]));
    }

    /// Simulates that the leader `leaver` hands over leadership. Returns the voters after the first
    /// step of the next leader.
    fn successor(mut group: Group, leaver: u128) -> BTreeSet<NodeId> {
        group.leaving = false;
        group.change(leaver, |manager| manager.demoted = true);
        let me = *group
            .voters
            .iter()
            .find(|id| **id != NodeId(leaver) && group.managers[*id].gone.is_none())
            .expect("somebody is left");
        let everybody = group.managers.keys();
        let matched = everybody.map(|id| (*id, 100)).collect();
        let situation = Situation {
            rules: &Rules::default(),
            me,
            voters: &group.voters,
            learners: &group.learners,
            last: 100,
            matched: &matched,
            managers: &group.managers,
            leaving: false,
        };
        match situation.next_step() {
            Step::SetVoters(voters) => voters,
            step => panic!("{step:?} removes no voter"),
        }
    }

    #[test]
    fn a_leaving_leader_first_makes_another_manager_a_voter() {
        for (voters, managers, while_leaving, afterwards) in [
            (3, 4, ids(1..=4), ids(2..=4)),
            (1, 2, ids([1, 2]), ids([2])),
            (5, 6, ids(1..=6), ids(2..=6)),
            // There is no stand-by. So only one of the two remaining managers votes
            // after the leader has handed over.
            (3, 3, ids(1..=3), ids([2])),
        ] {
            let mut group = Group::of(voters, managers).nobody_has_a_disk();
            group.leaving = true;
            assert_eq!(*group.settle(), while_leaving, "{voters} of {managers}");
            assert_eq!(successor(group, 1), afterwards, "{voters} of {managers}");
        }
    }

    #[test]
    fn a_leaving_leader_that_no_longer_votes_needs_no_replacement() {
        let mut group = Group::of(1, 2).nobody_has_a_disk();
        group.voters = ids([2]);
        group.leaving = true;
        assert_eq!(group.next(), Step::Rest);
    }

    /// New users often try this first: they kill one of three nodes, and then stop
    /// the leader.
    #[test]
    fn the_last_of_three_votes_alone_when_one_was_killed_and_the_leader_leaves() {
        let mut group = Group::of(3, 3).nobody_has_a_disk();
        group.ended(2);
        group.settle();
        group.leaving = true;
        assert_eq!(*group.settle(), ids([1, 3]));
        assert_eq!(successor(group, 1), ids([3]));
    }

    #[test]
    fn a_lost_voter_without_a_replacement_keeps_its_vote() {
        // Reducing the number of voters would not help. A group of two voters still needs two
        // votes. A group of one voter has only one copy of the data.
        let mut group = Group::of(3, 3);
        group.gone(3, 3_600);
        assert_eq!(*group.settle(), ids([1, 2, 3]));
    }

    #[test]
    fn if_two_of_five_voters_are_lost_three_remain() {
        let mut group = Group::of(5, 5);
        group.gone(4, 3_600);
        group.gone(5, 3_600);
        assert_eq!(*group.settle(), ids([1, 2, 3]));
    }

    #[test]
    fn a_demoted_voter_is_replaced_by_a_stand_by_and_stays_out() {
        let mut group = Group::of(3, 4);
        group.change(2, |manager| manager.demoted = true);
        assert_eq!(*group.settle(), ids([1, 3, 4]));
        group.change(2, |manager| manager.demoted = false);
        assert_eq!(*group.settle(), ids([1, 3, 4]), "no vote is free");
    }

    #[test]
    fn a_manager_of_another_cluster_does_not_become_a_learner() {
        let mut group = Group::of(1, 3);
        group.change(2, |manager| manager.willing = false);
        group.change(3, |manager| manager.willing = false);
        assert_eq!(*group.settle(), ids([1]));
    }
}
