//! Tests that the requests and the log stay small, even if there are many records or large records.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_kv::{Change, PutRequest};
use dui_managers::bootstrap::Decision;
use dui_managers::ids::{ClusterId, ManagerKind};
use dui_managers::state::{Command, ViewMember};
use futures_util::future::join_all;
use openraft::storage::RaftLogStorage;
use tokio::time::timeout;

use super::cluster::{ALL, Cluster, until};
use super::slow::NoPeers;
use crate::group::Group;
use crate::rpc::REQUEST_BYTES;

const NEW: NodeId = NodeId(4);

/// Writes `count` records of about `bytes` bytes each. All of them change the same member.
pub(super) async fn write(leader: &Group, count: usize, bytes: usize) {
    for number in 0..count {
        let member = ViewMember {
            id: NEW,
            name: "x".repeat(bytes),
            address: format!("10.0.0.1:{number}"),
            manager: false,
        };
        let changed = Command::View {
            joined: vec![member],
            gone: Vec::new(),
        };
        leader.write(changed).await.unwrap();
    }
}

/// Writes so many records that a snapshot is due, if the log is half as large as the last
/// one. They change nothing.
pub(super) async fn write_many(leader: &Group) {
    let created = Command::Decide {
        decision: Decision::Created,
        base: 0,
    };
    for _ in 0..9 {
        join_all((0..500).map(|_| leader.write(created.clone()))).await;
    }
}

#[tokio::test]
async fn a_manager_that_was_away_gets_large_records_in_several_requests() {
    let (cluster, leader) = Cluster::led().await;
    let away = ALL.into_iter().find(|id| *id != leader).unwrap();
    cluster.cut(away);
    let leader = cluster.group(leader).unwrap();
    write(&leader, 12, 300_000).await;
    cluster.heal();
    let written = leader.agreed().borrow().index();
    let away = cluster.group(away).unwrap().agreed();
    let caught_up = || (away.borrow().index() >= written).then_some(());
    until("it has caught up", caught_up).await;
    let largest = cluster.largest_request();
    assert!((600_000..=REQUEST_BYTES).contains(&largest), "{largest}");
    for group in cluster.groups() {
        group.stop().await;
    }
}

#[tokio::test]
async fn a_log_of_many_bytes_is_replaced_by_a_snapshot_which_a_new_manager_gets_in_parts() {
    let (cluster, leader) = Cluster::led().await;
    let disk = cluster.disk(leader);
    let leader = cluster.group(leader).unwrap();
    write(&leader, 20, 1_000_000).await;
    let has_snapshot = || disk.names().contains(&"snapshot".into()).then_some(());
    until("a snapshot after few records", has_snapshot).await;
    // Write more records, so that the leader purges the start of its log. Otherwise, the
    // new manager would get records instead of a snapshot.
    write(&leader, 20, 1_000_000).await;
    write_many(&leader).await;
    until("the start is purged", || leader.stopped().log.purged()).await;

    cluster.add(NEW).await;
    let kind = ManagerKind { ephemeral: false };
    leader
        .add_learners(&BTreeMap::from([(NEW, kind)]))
        .await
        .unwrap();
    let new = cluster.group(NEW).unwrap().agreed();
    let expected = leader.agreed().borrow().state.clone();
    let caught_up = || (new.borrow().state.view() == expected.view()).then_some(());
    until("it has caught up", caught_up).await;
    assert!(new.borrow().state.members() == expected.members());
    assert!(cluster.disk(NEW).names().contains(&"snapshot".into()));
    let largest = cluster.largest_request();
    assert!(largest <= REQUEST_BYTES, "{largest}");
    for group in cluster.groups() {
        group.stop().await;
    }
}

#[tokio::test]
async fn a_log_of_many_records_is_replaced_by_a_snapshot_but_for_the_last_thousand() {
    let (me, kind) = (ALL[0], ManagerKind { ephemeral: true });
    let opened = super::super::in_memory();
    let mut log = opened.log.clone();
    let group = Group::start_on(ClusterId(7), me, opened, Arc::new(NoPeers), Duration::ZERO).await;
    let group = group.unwrap();
    group.begin(&[me], kind).await.unwrap();
    let leads = || group.watch_status().status().leads.then_some(());
    until("it leads", leads).await;
    let created = Command::Decide {
        decision: Decision::Created,
        base: 0,
    };
    for _ in 0..8 {
        assert!(log.purged().is_none(), "a snapshot after few records");
        join_all((0..500).map(|_| group.write(created.clone()))).await;
    }
    join_all((0..500).map(|_| group.write(created.clone()))).await;
    let purged = until("the beginning is removed", || log.purged()).await;
    // The exact index varies, because the snapshot is made with a short delay after the log reaches
    // its length limit.
    assert!((3_000..3_600).contains(&purged.index), "{purged}");
    let last = log.get_log_state().await.unwrap().last_log_id.unwrap();
    assert!(last.index - purged.index >= 1_000);
    group.stop().await;
}

#[tokio::test]
async fn a_manager_gives_up_its_entries_for_a_large_snapshot_but_a_crash_brings_them_back() {
    let (cluster, leader) = Cluster::led().await;
    let away = ALL.into_iter().find(|id| *id != leader).unwrap();
    let put = |key: &str| {
        Command::Kv(dui_kv::Command {
            now_ms: 0,
            change: Some(Change::Put(PutRequest {
                key: key.into(),
                value: vec![7; 10_000],
                ..PutRequest::default()
            })),
        })
    };
    let group = || cluster.group(away).unwrap();
    let count = async || {
        group()
            .full_copy()
            .await
            .unwrap()
            .state
            .kv()
            .records()
            .len()
    };
    cluster.write(put("old")).await;
    cluster.settled().await;
    cluster.cut(away);
    let leader = cluster.group(cluster.write(put("new")).await).unwrap();
    write_many(&leader).await;
    until("the start is purged", || leader.stopped().log.purged()).await;

    cluster.heal();
    let mut agreed = group().agreed();
    let emptied = timeout(Duration::from_secs(60), agreed.wait_for(|it| it.is_emptied));
    assert_eq!(emptied.await.unwrap().unwrap().state.kv().records(), []);
    assert!(group().entries().is_none());
    cluster.cut(away);
    cluster.kill(away).await;
    cluster.start(away).await;
    assert_eq!(count().await, 1);

    cluster.heal();
    cluster.settled().await;
    assert_eq!(count().await, 2);
    assert!(
        !cluster
            .disk(away)
            .names()
            .iter()
            .any(|name| name.starts_with("arriving"))
    );
    for group in cluster.groups() {
        group.stop().await;
    }
}

#[tokio::test]
async fn a_leader_that_cannot_read_an_old_record_sends_a_snapshot() {
    let (cluster, id) = Cluster::led().await;
    let away = ALL.into_iter().find(|other| *other != id).unwrap();
    cluster.stop(away).await;
    let leader = cluster.group(id).unwrap();
    write(&leader, 10, 10_000).await;
    cluster
        .disk(id)
        .rot(&super::super::file::name_of(1), |bytes| bytes[50_000] ^= 1);
    cluster.start(away).await;
    assert_eq!(cluster.settled().await, id);
    assert!(cluster.disk(away).names().contains(&"snapshot".into()));
    for group in cluster.groups() {
        group.stop().await;
    }
}
