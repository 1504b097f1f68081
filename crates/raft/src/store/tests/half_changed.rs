//! Half changed: tests an interrupted change of the voters. Such a change needs two records, and
//! the leader is lost after the first record. The next leader must finish the change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use dui_core::NodeId;
use dui_managers::ids::ManagerKind;

use super::cluster::{ALL, Cluster, until};

const NEW: NodeId = NodeId(4);
const DISK: ManagerKind = ManagerKind { ephemeral: false };

#[tokio::test]
async fn a_change_of_voters_that_its_leader_did_not_finish_is_finished_by_the_next() {
    let (cluster, first) = Cluster::led().await;
    cluster.add(NEW).await;
    let leader = cluster.group(first).unwrap();
    leader
        .add_learners(&BTreeMap::from([(NEW, DISK)]))
        .await
        .unwrap();
    let caught_up = || {
        let status = leader.watch_status().status();
        (status.matched.get(&NEW) == Some(&status.last)).then_some(())
    };
    until("it has caught up", caught_up).await;

    // A change of the voters needs two records. Disconnect the leader after it has sent the first
    // record, so that no other manager gets the second record.
    cluster.cut_once_changing(first);
    let replaced = ALL.into_iter().find(|id| *id != first).unwrap();
    let all = ALL.into_iter().chain([NEW]);
    let next: BTreeSet<NodeId> = all.filter(|id| *id != replaced).collect();
    let changing = tokio::spawn({
        let next = next.clone();
        async move { leader.set_voters(&next).await }
    });
    let rest: Vec<NodeId> = ALL
        .into_iter()
        .chain([NEW])
        .filter(|id| *id != first)
        .collect();
    let half_done = || {
        let received = |id: &NodeId| {
            cluster
                .group(*id)
                .unwrap()
                .watch_status()
                .status()
                .is_changing()
        };
        rest.iter().all(received).then_some(())
    };
    until("the others have the first record", half_done).await;
    cluster.stop(first).await;
    assert!(changing.await.unwrap().is_err(), "it did not end");

    let elected = || {
        let leaders = rest
            .iter()
            .map(|id| cluster.group(*id).unwrap().watch_status().status().leader);
        let leaders: BTreeSet<_> = leaders.collect();
        let next = leaders.first().copied().flatten().filter(|id| *id != first);
        next.filter(|_| leaders.len() == 1)
    };
    let second = cluster
        .group(until("another leader", elected).await)
        .unwrap();
    let before = second.watch_status().status();
    assert!(before.is_changing() && before.voters.contains(&replaced));
    let began = Instant::now();
    // Retry, because a new leader refuses the change until it has committed a record of its
    // own.
    while let Err(error) = second.finish_change().await {
        assert!(began.elapsed() < Duration::from_secs(12), "{error}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let after = second.watch_status().status();
    assert!(!after.is_changing());
    assert_eq!(after.voters, next, "the replaced voter no longer counts");
    for group in cluster.groups() {
        group.stop().await;
    }
}
