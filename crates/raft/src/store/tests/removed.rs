//! Removed: tests a manager that has removed itself from the voters, but is still the leader.

use std::collections::{BTreeMap, BTreeSet};

use dui_core::NodeId;
use dui_managers::ids::ManagerKind;

use super::cluster::{ALL, Cluster};
use crate::group::GroupError;

#[tokio::test]
async fn a_leader_that_has_removed_itself_refuses_every_further_change() {
    let (cluster, first) = Cluster::led().await;
    let leader = cluster.group(first).unwrap();
    let others: BTreeSet<NodeId> = ALL.into_iter().filter(|id| *id != first).collect();
    leader.set_voters(&others).await.unwrap();

    let itself = BTreeMap::from([(first, ManagerKind { ephemeral: false })]);
    let results = [
        leader.add_learners(&itself).await,
        leader.set_voters(&others).await,
        leader.remove_learners(&BTreeSet::from([NodeId(9)])).await,
        leader.finish_change().await,
    ];
    for result in results {
        assert!(
            matches!(result, Err(GroupError::NotLeader(_))),
            "{result:?}"
        );
    }
    assert_eq!(leader.watch_status().status().stopped, None);
    for group in cluster.groups() {
        group.stop().await;
    }
}
