//! Readiness: uses the status of the other managers to decide when a manager
//! proposes a cluster.
//!
//! The rules in [`bootstrap`](crate::bootstrap) make sure that there is only one cluster.
//! This module only avoids useless proposals. A manager is *fresh* if it belongs to no
//! cluster and holds no proposal. With `--expect N`, the N fresh managers with the lowest
//! ids create the cluster. They must all see one another, and this set must be stable for
//! a moment. Then the manager with the lowest id makes the proposal.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dui_core::NodeId;

use crate::ids::{ClusterId, ManagerKind};
use crate::rpc::ManagerStatus;

/// The set of ready managers must stay the same for this time. Then one of these managers makes the
/// proposal.
const STEADY: Duration = Duration::from_millis(300);

/// The next action of a manager that belongs to no cluster yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Advice {
    /// Wait, and report this reason to the user.
    Wait(String),
    /// Propose that these managers bootstrap a cluster.
    Propose(BTreeSet<NodeId>),
    /// Join this cluster, to which another manager belongs.
    Join(ClusterId),
}

/// Decides when a manager without a cluster proposes to create one.
#[derive(Debug)]
pub struct Readiness {
    me: NodeId,
    expect: u32,
    kind: ManagerKind,
    /// The set of managers that would bootstrap the cluster, and the time of the last change to
    /// this set.
    steady: Option<(BTreeSet<NodeId>, Duration)>,
}

impl Readiness {
    /// Creates the state for the manager `me`. `expect` is the number of managers that bootstrap
    /// together, including `me`.
    pub fn new(me: NodeId, expect: u32, kind: ManagerKind) -> Self {
        Self {
            me,
            expect,
            kind,
            steady: None,
        }
    }

    /// Selects the managers to ask for their status: the other managers with the lowest
    /// ids. The result has at most `2 * expect` ids.
    pub fn to_ask(&self, managers: &BTreeSet<NodeId>) -> Vec<NodeId> {
        let others = managers.iter().copied().filter(|id| *id != self.me);
        others.take(2 * self.expect as usize).collect()
    }

    /// Whether the number of managers that are ready to bootstrap is at least twice
    /// `expect`.
    pub fn is_crowded(&self, answers: &BTreeMap<NodeId, Option<ManagerStatus>>) -> bool {
        let fresh = answers.values().flatten();
        let fresh = fresh.filter(|status| status.fresh && status.expect == self.expect);
        fresh.count() + 1 >= 2 * self.expect as usize && self.expect > 1
    }

    /// Returns what this manager has to do at the time `now`. `answers` has the latest
    /// status of each manager that is alive. The status is `None` if the manager has not
    /// answered yet.
    pub fn advise(
        &mut self,
        now: Duration,
        answers: &BTreeMap<NodeId, Option<ManagerStatus>>,
    ) -> Advice {
        let advice = self.assess(answers);
        let Advice::Propose(voters) = &advice else {
            self.steady = None;
            return advice;
        };
        self.steady.take_if(|(before, _)| before != voters);
        let (_, since) = self.steady.get_or_insert_with(|| (voters.clone(), now));
        if now.saturating_sub(*since) < STEADY {
            return Advice::Wait("all that are expected are here".into());
        }
        advice
    }

    fn assess(&self, answers: &BTreeMap<NodeId, Option<ManagerStatus>>) -> Advice {
        let status_of = |id: &NodeId| answers.get(id)?.as_ref();
        let known = || answers.keys().filter_map(|id| Some((id, status_of(id)?)));
        if let Some(formed) = known().find_map(|(_, status)| status.member) {
            return Advice::Join(formed);
        }
        if let Some((id, other)) =
            known().find(|(_, status)| status.expect != 0 && status.expect != self.expect)
        {
            return Advice::Wait(format!(
                "this manager expects {}, {id} expects {}: start all with the same --expect",
                self.expect, other.expect
            ));
        }
        let own = self.kind.ephemeral;
        let agrees = |status: &ManagerStatus| status.expect == self.expect;
        if let Some((id, other)) =
            known().find(|(_, status)| agrees(status) && status.ephemeral != own)
        {
            let disk = |ephemeral| if ephemeral { "none" } else { "one" };
            return Advice::Wait(format!(
                "of the data directories, this manager has {}, {id} has {}: start all with \
                 --data-dir, or all without (--ephemeral)",
                disk(own),
                disk(other.ephemeral)
            ));
        }
        if let Some((id, _)) = known().find(|(_, status)| !status.fresh) {
            return Advice::Wait(format!("{id} is bootstrapping with others"));
        }
        let mut fresh: BTreeSet<NodeId> = known()
            .filter(|(_, status)| agrees(status))
            .map(|(id, _)| *id)
            .collect();
        fresh.insert(self.me);
        let wanted = self.expect as usize;
        if fresh.len() < wanted {
            return Advice::Wait(format!("{} of {wanted} managers are here", fresh.len()));
        }
        // Wait for all managers with a lower id to answer. If such a manager has no cluster and no
        // proposal yet, that manager must be the proposer.
        if let Some(silent) = answers
            .iter()
            .find(|(id, answer)| **id < self.me && answer.is_none())
        {
            return Advice::Wait(format!("{} has not answered yet", silent.0));
        }
        let voters: BTreeSet<NodeId> = fresh.into_iter().take(wanted).collect();
        if voters.first() != Some(&self.me) {
            return Advice::Wait("another manager bootstraps".into());
        }
        let sees_all = |status: &ManagerStatus| voters.iter().all(|id| status.sees.contains(id));
        let mut others = voters.iter().filter(|id| **id != self.me);
        if let Some(id) = others.find(|id| !status_of(id).is_some_and(sees_all)) {
            return Advice::Wait(format!("{id} does not see all of the others yet"));
        }
        Advice::Propose(voters)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DISK: ManagerKind = ManagerKind { ephemeral: false };
    const ANN: NodeId = NodeId(1);
    const BO: NodeId = NodeId(2);
    const CY: NodeId = NodeId(3);

    fn fresh(sees: &[NodeId]) -> Option<ManagerStatus> {
        Some(ManagerStatus {
            expect: 3,
            fresh: true,
            member: None,
            ephemeral: false,
            sees: sees.to_vec(),
            log: None,
        })
    }

    fn all() -> BTreeMap<NodeId, Option<ManagerStatus>> {
        let everybody = [ANN, BO, CY];
        [BO, CY].map(|id| (id, fresh(&everybody))).into()
    }

    fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn reason(advice: Advice) -> String {
        match advice {
            Advice::Wait(why) => why,
            other => panic!("did not wait: {other:?}"),
        }
    }

    #[test]
    fn the_lowest_proposes_when_all_have_seen_each_other_for_a_moment() {
        let mut ann = Readiness::new(ANN, 3, DISK);
        assert!(matches!(ann.advise(at(0), &all()), Advice::Wait(_)));
        assert!(matches!(ann.advise(at(299), &all()), Advice::Wait(_)));
        let voters = BTreeSet::from([ANN, BO, CY]);
        assert_eq!(ann.advise(at(300), &all()), Advice::Propose(voters));
    }

    #[test]
    fn managers_with_and_without_a_disk_do_not_bootstrap_together() {
        let mut mixed = all();
        for status in mixed.get_mut(&CY).into_iter().flatten() {
            status.ephemeral = true;
        }
        let mut ann = Readiness::new(ANN, 3, DISK);
        for ms in [0, 300, 600] {
            let why = reason(ann.advise(at(ms), &mixed));
            assert!(why.contains("--data-dir, or all without"), "{why}");
            assert!(why.contains(&CY.to_string()), "{why}");
        }
        // Ann also makes no proposal if the other managers have a data directory but Ann has no
        // data directory.
        let why =
            reason(Readiness::new(ANN, 3, ManagerKind { ephemeral: true }).advise(at(300), &all()));
        assert!(why.contains("this manager has none"), "{why}");
        // Data directories matter only for a bootstrap. A new manager can join an existing cluster
        // whether or not the other managers have data directories.
        for status in mixed.get_mut(&CY).into_iter().flatten() {
            status.member = Some(ClusterId(7));
        }
        assert_eq!(ann.advise(at(900), &mixed), Advice::Join(ClusterId(7)));
    }

    #[test]
    fn a_change_restarts_the_wait() {
        let mut ann = Readiness::new(ANN, 3, DISK);
        ann.advise(at(0), &all());
        let mut blind = all();
        blind.insert(CY, fresh(&[ANN, CY]));
        let why = reason(ann.advise(at(200), &blind));
        assert!(why.contains("does not see all"), "{why}");
        assert!(matches!(ann.advise(at(400), &all()), Advice::Wait(_)));
        assert!(matches!(ann.advise(at(700), &all()), Advice::Propose(_)));
    }

    #[test]
    fn others_wait_for_the_manager_with_the_lowest_id() {
        let mut bo = Readiness::new(BO, 3, DISK);
        let everybody = [ANN, BO, CY];
        let answers = [ANN, CY].map(|id| (id, fresh(&everybody))).into();
        for ms in [0, 1_000] {
            let why = reason(bo.advise(at(ms), &answers));
            assert!(why.contains("another manager"), "{why}");
        }
        let silent = BTreeMap::from([
            (ANN, None),
            (CY, fresh(&everybody)),
            (NodeId(4), fresh(&[])),
        ]);
        let why = reason(bo.advise(at(2_000), &silent));
        assert!(why.contains("has not answered"), "{why}");
    }

    #[test]
    fn different_expected_numbers_are_refused_and_both_are_named() {
        let mut answers = all();
        if let Some(Some(status)) = answers.get_mut(&CY) {
            status.expect = 5;
        }
        let why = reason(Readiness::new(ANN, 3, DISK).advise(at(0), &answers));
        assert!(
            why.contains("expects 3") && why.contains("expects 5"),
            "{why}"
        );
    }

    #[test]
    fn a_manager_that_knows_a_formed_cluster_joins_it() {
        let mut answers = all();
        if let Some(Some(status)) = answers.get_mut(&CY) {
            status.member = Some(ClusterId(7));
            status.fresh = false;
        }
        let advice = Readiness::new(ANN, 3, DISK).advise(at(0), &answers);
        assert_eq!(advice, Advice::Join(ClusterId(7)));
    }

    #[test]
    fn twice_as_many_managers_as_expected_are_noticed() {
        let ann = Readiness::new(ANN, 3, DISK);
        let mut answers = all();
        for id in 4..=6 {
            assert!(!ann.is_crowded(&answers), "{} others", answers.len());
            answers.insert(NodeId(id), fresh(&[]));
        }
        assert!(ann.is_crowded(&answers));
    }

    #[test]
    fn a_single_expected_manager_bootstraps_alone() {
        let mut ann = Readiness::new(ANN, 1, DISK);
        ann.advise(at(0), &BTreeMap::new());
        let advice = ann.advise(at(300), &BTreeMap::new());
        assert_eq!(advice, Advice::Propose(BTreeSet::from([ANN])));
    }
}
