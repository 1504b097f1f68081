//! Last copy: decides when a single manager recovers a cluster that has lost its majority.
//!
//! This module applies only to clusters that run on loopback and have their data only in memory.
//! When a voter of such a cluster exits, its data and its id are lost. If too many voters exit, the
//! majority is lost permanently. On a real network, missing voters might only be cut off, so an
//! operator must confirm the loss. On loopback, no voter can be cut off, so the managers can
//! confirm the loss themselves. The remaining manager with the longest log creates a new cluster
//! from its log. The other managers learn that the new cluster replaces their old cluster, and they
//! join it.
//!
//! The log of a manager might lack the latest change of the voters. Then the voters in this log may
//! all have exited, although newer voters are alive. So the manager asks all remaining managers
//! where their logs end. Only the manager with the longest log creates the new cluster. The answers
//! can change over time, so two managers might each conclude that they have the longest log. Then a
//! kernel lock allows only one of them to create a cluster (see [`JoinAction::ContinueAlone`]).
//! The member list of a starved manager can lack a live voter. So the kernel also refuses the lock
//! while a manager runs the group whose log was not compared.
//!
//! ```text
//!   Voters ann, bo, cy. Bo and cy are killed. Ann continues alone.
//!   Five voters, three are killed. Dan has 7 records, eve has 8. Eve continues.
//!   Ann's log lists the voters ann, bo, cy. A later record lists cy, dan, eve.
//!     Bo and eve are killed. Cy reports a longer log, so ann does not continue.
//! ```

use std::collections::BTreeSet;

use dui_core::{LeaderNews, NodeId, Role};

use super::{CHECK_AGAIN, Join, JoinAction, Observed, OwnGroup, SETTLED};
use crate::bugs::Bug;
use crate::ids::ClusterId;

impl Join {
    /// Returns the actions for recovering from a permanent loss of the majority. Returns `None` if
    /// the cluster can still have a majority, or if this manager runs no Raft group.
    pub(super) fn continue_alone(
        &mut self,
        own: ClusterId,
        group: OwnGroup<'_>,
        observed: &Observed,
    ) -> Option<Vec<JoinAction>> {
        if !self.has_lost_its_majority(own, group, observed) {
            self.copies.clear();
            return None;
        }
        // Another manager might already have created a new cluster to replace `own`. If that new
        // cluster is alive, do not create another one.
        if let Some(other) = self.other_cluster(own, observed) {
            let met = self.handle_other_cluster(own, &other, group, observed);
            return Some([met, vec![JoinAction::WakeIn(CHECK_AGAIN)]].concat());
        }
        // The member list of a manager that has just started may lack one with a longer log.
        if observed.now < SETTLED {
            return Some(vec![JoinAction::WakeIn(SETTLED - observed.now)]);
        }
        let left = self.managers_left(observed);
        let next = if self.copies.are_shorter(group.log, self.setup.me, &left) {
            self.copies.clear();
            self.compared = [left, vec![self.setup.me]].concat();
            JoinAction::ContinueAlone
        } else {
            JoinAction::Ask(left)
        };
        Some(vec![next, JoinAction::WakeIn(CHECK_AGAIN)])
    }

    /// Whether this manager's cluster has permanently lost its majority, because too many voters
    /// have exited. The voters are taken from the Raft log and from the leader news. A manager can
    /// be sure of this only on loopback, and only if no voter has a data directory. In other
    /// setups, a missing voter might only be cut off, or might come back with its data.
    pub(crate) fn has_lost_its_majority(
        &self,
        own: ClusterId,
        group: OwnGroup<'_>,
        observed: &Observed,
    ) -> bool {
        let in_memory = self.setup.loopback && self.setup.ephemeral;
        let waits = self.bugs.has(Bug::NeverContinuesAlone);
        let Some(raft) = group.runs.filter(|_| in_memory && !waits) else {
            return false;
        };
        let news = self.own_news.as_ref();
        let news = news.filter(|news| own == ClusterId(news.cluster_id));
        let disks = raft.voters.iter().any(|id| !raft.ephemeral.contains(id))
            || news.is_some_and(|news| !news.ephemeral);
        let left = |id: NodeId| id == self.setup.me || !self.has_ended(id, observed);
        let is_newest = |own: &&LeaderNews| news.is_none_or(|news| own.revision >= news.revision);
        let applied = group.applied.filter(is_newest);
        // The log can end with an uncommitted change of the voters. So also check the last
        // committed list of voters. These voters might elect a leader whose log lacks the change.
        // Do not count this manager if it has applied the newest known list of voters: it would not
        // vote for a candidate with a shorter log.
        let helps = |id: NodeId| left(id) && (id != self.setup.me || applied.is_none());
        let works = applied.or(news).is_some_and(|news| {
            let left = news.voters.iter().filter(|id| helps(**id)).count();
            left > news.voters.len() / 2
        });
        !disks && !works && !raft.can_decide(left)
    }

    /// All other managers that might still be running, in ascending order. Each of these managers
    /// may have a longer log.
    fn managers_left(&self, observed: &Observed) -> Vec<NodeId> {
        let listed = observed.members.iter();
        let listed = listed.filter(|m| m.role == Role::Manager && m.id != self.setup.me);
        let mut left: BTreeSet<NodeId> = listed.map(|member| member.id).collect();
        left.extend(&self.unseen);
        left.retain(|id| !self.has_ended(*id, observed));
        left.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use dui_core::{Member, MemberState};

    use super::super::tests::{ANN, BO, CY, NOTHING, cy, member, member_of, news, raft_status};
    use super::*;

    #[test]
    fn the_majority_is_lost_if_the_new_voters_exit_before_the_change_is_committed() {
        let mut raft = raft_status(&BTreeSet::from([ANN, BO, CY]));
        raft.configs.insert(0, BTreeSet::from([CY]));
        raft.ephemeral = raft.voters.clone();
        let (mut join, mut observed) = cy();
        let (dan, eve) = (NodeId(4), NodeId(5));
        let others = [dan, eve].map(|id| member(id, MemberState::Alive));
        observed.members.extend(others);
        let gossiped = news(7, &[CY], true);
        join.note(&member_of(7), Some(&gossiped));
        for (revision, voters, is_lost) in [
            (gossiped.revision, &[CY][..], true),
            // The gossiped news is newer than the log, so the voters in the log are stale.
            (gossiped.revision - 1, &[CY], false),
            // The other voters in the committed configuration can elect a leader without this
            // manager.
            (gossiped.revision + 1, &[CY, dan, eve], false),
        ] {
            let mut applied = news(7, voters, true);
            applied.revision = revision;
            let mut group = NOTHING;
            (group.runs, group.applied) = (Some(&raft), Some(&applied));
            let found = join.has_lost_its_majority(ClusterId(7), group, &observed);
            assert_eq!(found, is_lost, "{revision}");
        }
    }

    #[test]
    fn a_manager_that_has_just_started_waits_until_it_knows_the_others() {
        let mut raft = raft_status(&BTreeSet::from([ANN, BO]));
        raft.ephemeral = raft.voters.clone();
        let group = OwnGroup {
            runs: Some(&raft),
            ..NOTHING
        };
        // Bo has given up its vote and left, so Ann leads alone. Cy's log does not have this yet.
        let (mut join, mut observed) = cy();
        observed.members.push(member(BO, MemberState::Left));
        observed.now = SETTLED / 4;
        let actions = join.next_actions(&member_of(7), group, &observed);
        assert_eq!(actions, [JoinAction::WakeIn(SETTLED * 3 / 4)]);

        observed.members.push(member(ANN, MemberState::Alive));
        observed.now = SETTLED;
        let actions = join.next_actions(&member_of(7), group, &observed);
        assert_eq!(actions[0], JoinAction::Ask(vec![ANN]));
    }

    #[test]
    fn the_last_voter_waits_for_a_silent_manager_but_not_for_a_silent_worker() {
        let mut raft = raft_status(&BTreeSet::from([ANN, CY]));
        raft.ephemeral = raft.voters.clone();
        let group = OwnGroup {
            runs: Some(&raft),
            ..NOTHING
        };
        for (role, next) in [
            (Role::Manager, JoinAction::Ask(vec![BO])),
            (Role::Worker, JoinAction::ContinueAlone),
        ] {
            let (mut join, mut observed) = cy();
            observed.members.push(member(ANN, MemberState::Failed));
            join.handle_reaped(&Member {
                role,
                crashed: false,
                ..member(BO, MemberState::Failed)
            });
            let actions = join.next_actions(&member_of(7), group, &observed);
            assert_eq!(actions, [next, JoinAction::WakeIn(CHECK_AGAIN)], "{role:?}");
            assert_eq!(join.awaited().any(|id| *id == BO), role == Role::Manager);
        }
    }
}
