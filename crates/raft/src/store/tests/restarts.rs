//! Tests in which managers are killed or cut off before a record is acknowledged. Reads must not be
//! stale, and acknowledged records must not be lost. If the outcome of a write is unknown, the
//! error must say so.

use std::time::Duration;

use dui_core::NodeId;
use dui_kv::AuthChange;
use dui_managers::state::Command;
use dui_managers::version::ClusterVersion;

use super::cluster::{ALL, Cluster, until};
use crate::group::{Group, GroupError};

/// A record that changes something, so that it raises the revision.
fn record(number: u128) -> Command {
    Command::Demote {
        manager: NodeId(1_000 + number),
        demoted: true,
    }
}

/// Retries a read until a majority confirms it. Returns the revision that this read sees.
async fn confirmed(group: &Group) -> u64 {
    for _ in 0..1_200 {
        match group.confirm().await {
            Ok(()) => return group.agreed().borrow().state.revision(),
            Err(GroupError::NotLeader(_) | GroupError::NoMajority) => {}
            Err(other) => panic!("{other}"),
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("the manager never led again");
}

#[tokio::test]
async fn a_leader_that_restarts_before_an_election_confirms_no_old_read() {
    let (cluster, leader) = Cluster::led().await;
    for group in cluster.groups() {
        group.set_campaigning(false);
    }
    // Delay the requests with records, but not the heartbeats. Then heartbeats can confirm a read
    // before the new records are replicated.
    cluster.slow_log_calls(Duration::from_millis(20));
    for number in 0..3 {
        let group = cluster.group(leader).unwrap();
        let acknowledged = group.write(record(number)).await.unwrap().revision;
        cluster.kill(leader).await;
        cluster.start(leader).await;
        let read = confirmed(&cluster.group(leader).unwrap()).await;
        assert!(read >= acknowledged, "{read} after {acknowledged}");
    }
}

#[tokio::test]
async fn a_record_whose_leader_is_cut_off_has_an_outcome_that_is_unknown() {
    let (cluster, leader) = Cluster::led().await;
    let group = cluster.group(leader).unwrap();
    cluster.cut(leader);
    let writing = tokio::spawn({
        let group = group.clone();
        async move { group.write(record(1)).await }
    });
    // Wait until the record is in the log of the old leader. No other manager gets this
    // record.
    let last = || group.watch_status().status();
    until("the record", || {
        (last().last > last().committed).then_some(())
    })
    .await;
    let others: Vec<Group> = ALL
        .into_iter()
        .filter(|id| *id != leader)
        .map(|id| cluster.group(id).unwrap())
        .collect();
    for other in &others {
        other.leader_died(leader).await.unwrap();
    }
    until("another leader", || {
        others
            .iter()
            .any(|other| other.watch_status().status().leads)
            .then_some(())
    })
    .await;
    cluster.heal();
    let written = writing.await.unwrap();
    assert!(
        matches!(written, Err(GroupError::Unknown(_))),
        "{written:?}"
    );
    // The old leader refuses a new record at once, so the record is certainly not written. The
    // error must be `NotLeader`, not `Unknown`.
    let refused = group.write(record(2)).await;
    assert!(
        matches!(refused, Err(GroupError::NotLeader(_))),
        "{refused:?}"
    );
}

#[tokio::test]
async fn a_remaining_manager_has_every_record_of_its_log_even_without_a_known_majority() {
    for survivor in ALL {
        let (cluster, _) = Cluster::led().await;
        // A later record, such as that of the cluster version, would write the commit of this one.
        let leader = cluster.settled().await;
        // The majority must need the survivor. Otherwise, it can learn of the commit before it has
        // written the record, and write both together.
        let third = ALL.into_iter().find(|id| ![leader, survivor].contains(id));
        cluster.cut(third.unwrap());
        let writer = cluster.group(leader).unwrap();
        let acknowledged = writer.write(record(1)).await.unwrap().revision;
        cluster.heal();
        let group = cluster.group(survivor).unwrap();
        cluster.settled().await;
        // The group is still running, and `full_copy` must include the acknowledged record. The
        // test later repeats this check with a stopped group.
        assert_eq!(
            group.full_copy().await.unwrap().state.revision(),
            acknowledged
        );

        for id in ALL {
            cluster.kill(id).await;
        }
        cluster.start(survivor).await;
        let group = cluster.group(survivor).unwrap();
        let applied = group.agreed().borrow().state.revision();
        group.stop().await;
        let whole = group.full_copy().await.unwrap();
        assert_eq!(whole.state.revision(), acknowledged, "{survivor}");
        assert!(whole.state.demoted().contains(&NodeId(1_001)));
        // The manager `survivor` does not know that the last record was committed. So `full_copy`
        // includes this record in the count `unknown`.
        assert!(applied < acknowledged && whole.unknown > 0, "{whole:?}");
    }
}

#[tokio::test]
async fn a_change_of_users_is_in_force_after_a_crash_even_without_a_leader() {
    let (cluster, leader) = Cluster::led().await;
    let group = cluster.group(leader).unwrap();
    let is_raised = || (group.version() == ClusterVersion::NEWEST).then_some(());
    until("the version rises", is_raised).await;
    cluster.settled().await;
    let (syncs, change) = (
        group.store_metrics().fsyncs.count(),
        AuthChange::AddRole("shop".into()),
    );
    let change = Some(change.to_change());
    let written = group.write(Command::Kv(dui_kv::Command { now_ms: 0, change }));
    written.await.unwrap();
    let is_synced = || (group.store_metrics().fsyncs.count() >= syncs + 2).then_some(());
    until("the record and its commit are synced", is_synced).await;
    for id in ALL {
        cluster.kill(id).await;
    }
    cluster.start(leader).await;
    let agreed = cluster.group(leader).unwrap().agreed();
    let has_role = || {
        agreed
            .borrow()
            .state
            .kv()
            .auth()
            .role("shop")
            .ok()
            .map(drop)
    };
    until("the role is there", has_role).await;
}

#[tokio::test]
async fn no_command_of_a_caller_passes_for_a_cluster_version() {
    let (cluster, leader) = Cluster::led().await;
    let group = cluster.group(leader).unwrap();
    let before = (group.version(), group.log_end());
    let command = Command::Demote {
        manager: NodeId(u128::MAX),
        demoted: false,
    };
    group.write(command).await.unwrap();
    assert_eq!((group.version(), group.log_end()), before);
}
