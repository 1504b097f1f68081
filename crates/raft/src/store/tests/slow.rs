//! Tests with slow disks. The voters must still elect a leader.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dui_core::NodeId;
use dui_managers::bootstrap::Decision;
use dui_managers::election_timeout::{Lead, TimeoutFloor};
use dui_managers::ids::{ClusterId, ManagerKind};
use dui_managers::state::Command;
use dui_managers::status::RaftStatus;

use super::cluster::{ALL, Cluster, each, until};
use crate::group::{Group, Lane, ResponseFuture, Transport, Unreached};

/// The duration of a slow sync. It is longer than the election timeout for fast disks.
const SLOW: Duration = Duration::from_millis(700);

fn is_outpaced(group: &Group) -> bool {
    group.elections().outpaced
}

#[tokio::test]
async fn a_dead_leader_is_replaced_although_a_vote_takes_longer_than_the_shortest_timeout() {
    let cluster = Cluster::new();
    for id in ALL {
        cluster.start(id).await;
    }
    cluster.begin().await;
    // With logs of different lengths, the voter with the shorter one can spoil the first election.
    let first = cluster.settled().await;
    assert!(!cluster.groups().iter().any(is_outpaced));

    for id in ALL {
        cluster.disk(id).slow_syncs(SLOW);
    }
    cluster.stop(first).await;
    let rest: Vec<NodeId> = ALL.into_iter().filter(|id| *id != first).collect();
    for group in cluster.groups() {
        group.leader_died(first).await.unwrap();
    }
    let outpaced = || cluster.groups().iter().all(is_outpaced).then_some(());
    until("a sync that was measured", outpaced).await;

    // Restart the groups, because real managers also restart them. After the restart, the timeouts
    // are long enough for the slow disks.
    each(&rest, |id| {
        let cluster = cluster.clone();
        async move {
            cluster.stop(id).await;
            cluster.start(id).await;
        }
    })
    .await;
    let second = cluster.leader().await;
    assert!(rest.contains(&second));
    assert!(!cluster.groups().iter().any(is_outpaced));
    let beats: Vec<RaftStatus> = cluster
        .groups()
        .iter()
        .map(|group| group.watch_status().status())
        .collect();
    assert!(
        beats.iter().all(|status| status.leader == Some(second)),
        "{beats:?}"
    );
    for group in cluster.groups() {
        group.stop().await;
    }
}

/// Waits until there is a leader. In the meantime, restarts the group each time that `TimeoutFloor`
/// asks for a restart. A real manager also does this if a majority is alive but has no leader.
async fn elect(cluster: Cluster, id: NodeId) {
    let (mut floor, began) = (TimeoutFloor::default(), Instant::now());
    loop {
        let group = cluster.group(id).unwrap();
        let leader = group.watch_status().status().leader;
        // Check that the reported leader is running. The status shows the old, dead leader until a
        // new election starts.
        if leader.is_some_and(|leader| cluster.group(leader).is_some()) {
            return;
        }
        let waited = began.elapsed();
        assert!(waited < Duration::from_secs(40), "no leader is elected");
        if floor.update(waited, Lead::Wanted, group.elections()) {
            cluster.stop(id).await;
            cluster.start_with(id, floor.floor()).await;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test]
async fn a_fast_and_a_slow_disk_elect_one_of_them() {
    let (cluster, first) = Cluster::led().await;
    let rest: Vec<NodeId> = ALL.into_iter().filter(|id| *id != first).collect();
    let (fast, slow) = (rest[0], rest[1]);
    cluster.stop(slow).await;
    cluster.disk(slow).slow_syncs(SLOW);
    cluster.start(slow).await;
    let waits = |id| cluster.group(id).unwrap().elections().timeout;
    assert!(waits(slow) > waits(fast), "each knows its own disk alone");
    cluster.stop(first).await;

    each(&rest, |id| elect(cluster.clone(), id)).await;
    // Wait for a leader that can write. The first leader might be replaced soon. When a manager
    // raises its minimum election timeout, it restarts its group, and this can cause another
    // election.
    let record = Command::Demote {
        manager: NodeId(9),
        demoted: true,
    };
    assert!(rest.contains(&cluster.write(record).await));
    for group in cluster.groups() {
        group.stop().await;
    }
}

#[tokio::test]
async fn a_leader_keeps_its_majority_while_the_other_disks_are_busy() {
    const SYNC: Duration = Duration::from_millis(1_500);
    let (cluster, leader) = Cluster::led().await;
    for id in ALL.into_iter().filter(|id| *id != leader) {
        cluster.disk(id).slow_syncs(SYNC);
    }
    let group = cluster.group(leader).unwrap();
    let record = Command::Demote {
        manager: NodeId(9),
        demoted: true,
    };
    let began = Instant::now();
    let writing = tokio::spawn({
        let group = group.clone();
        async move { group.write(record).await }
    });
    // `confirm` succeeds only if a majority answers heartbeats. These answers must not wait
    // for the slow syncs.
    while !writing.is_finished() {
        group.confirm().await.unwrap();
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    writing.await.unwrap().unwrap();
    assert!(began.elapsed() >= SYNC, "the record waited for a disk");
}

pub(super) struct NoPeers;

impl Transport for NoPeers {
    fn call(&self, _: NodeId, _: Lane, _: Vec<u8>, _: Duration) -> ResponseFuture {
        Box::pin(async { Err(Unreached("there is nobody else".into())) })
    }
}

#[tokio::test]
async fn a_group_in_memory_keeps_its_whole_state_when_it_is_restarted() {
    let me = ALL[0];
    let opened = super::super::in_memory();
    let transport = Arc::new(NoPeers);
    let group = Group::start_on(ClusterId(7), me, opened, transport, Duration::ZERO).await;
    let group = group.unwrap();
    group
        .begin(&[me], ManagerKind { ephemeral: true })
        .await
        .unwrap();
    until("it leads", || {
        group.watch_status().status().leads.then_some(())
    })
    .await;
    let created = Command::Decide {
        decision: Decision::Created,
        base: 40,
    };
    let revision = group.write(created).await.unwrap().revision;
    let term = group.watch_status().status().term;

    let group = group.started_anew(Duration::from_secs(4)).await.unwrap();
    assert_eq!(group.elections().timeout, Duration::from_secs(4));
    group.loaded().await.unwrap();
    assert!(group.agreed().borrow().state.revision() >= revision);
    until("it leads again", || {
        group.watch_status().status().leads.then_some(())
    })
    .await;
    assert!(
        group.watch_status().status().term > term,
        "there was another election"
    );
    group.confirm().await.unwrap();
    group.stop().await;
}
