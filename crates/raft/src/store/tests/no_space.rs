//! Tests with a disk that has no space for a snapshot. The manager keeps appending to its log, and
//! saves the snapshot later.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_disk::memory::Memory;
use dui_disk::{Disk, SPARE_BYTES, is_full};
use dui_managers::bootstrap::Decision;
use dui_managers::ids::{ClusterId, ManagerKind};
use dui_managers::state::Command;

use super::cluster::{ALL, Cluster, until, within};
use super::large::{write, write_many};
use super::slow::NoPeers;
use super::{block_on, closed, contents, load, open, open_with};
use crate::group::Group;

const NEW: NodeId = NodeId(4);
const DISK: ManagerKind = ManagerKind { ephemeral: false };
const MIB: usize = 1 << 20;

fn has_snapshot(disk: &Memory) -> Option<()> {
    disk.names().contains(&"snapshot".into()).then_some(())
}

/// Why this manager could not save a snapshot.
fn refusal(group: &Group) -> Option<String> {
    group.store_metrics().snapshot?.err()
}

#[tokio::test]
async fn a_manager_without_space_for_a_snapshot_goes_on_and_saves_one_later() {
    let disk = Memory::default();
    let opened = open_with(&disk, 1 << 20).unwrap();
    let (me, transport) = (ALL[0], Arc::new(NoPeers));
    let group = Group::start_on(ClusterId(7), me, opened, transport, Duration::ZERO).await;
    let group = group.unwrap();
    group.begin(&[me], DISK).await.unwrap();
    let leads = || group.watch_status().status().leads.then_some(());
    until("it leads", leads).await;
    let created = Command::Decide {
        decision: Decision::Created,
        base: 0,
    };
    group.write(created).await.unwrap();

    // Shrink the disk only just before a snapshot is due. If the manager measured a small disk
    // earlier, it would save a snapshot while one still fits.
    write(&group, 16, 1_000_000).await;
    // This space is enough for the log alone, but not for the log and a snapshot.
    disk.room(Some(32 * MIB));
    write(&group, 1, 1_000_000).await;
    let why = until("an attempt", || refusal(&group)).await;
    assert!(why.contains("needs at least"), "{why}");
    assert!(why.ends_with("MiB are free; free some space"), "{why}");
    assert_eq!(has_snapshot(&disk), None);
    // The group works, and the failed attempt has left no file behind.
    write(&group, 5, 1_000_000).await;
    group.confirm().await.unwrap();
    assert_eq!(group.watch_status().status().stopped, None);
    assert!(!disk.names().contains(&"snapshot.new".into()));

    disk.room(None);
    // Switch to virtual time, so that the test does not really wait for the next attempt.
    tokio::time::pause();
    until("a snapshot", || has_snapshot(&disk)).await;
    let saved = || (group.store_metrics().snapshot == Some(Ok(()))).then_some(());
    until("the success is reported", saved).await;
    group.stop().await;
}

#[tokio::test]
async fn a_manager_without_space_for_a_received_snapshot_goes_on_and_gets_it_later() {
    let (cluster, leader) = Cluster::led().await;
    let leader = cluster.group(leader).unwrap();
    // These records change the state, so a snapshot is larger than 10 MB.
    write(&leader, 10, 1_000_000).await;
    // These records only make the log longer.
    for _ in 0..30 {
        write(&leader, 1, 1_000_000).await;
    }
    write_many(&leader).await;
    // Wait until the first log file is removed. Before that, the new manager would get records
    // instead of a snapshot. Compare only the start of the file name, because the store adds a
    // suffix to the name of a full file.
    let purged = || {
        let names = ALL.map(|id| cluster.disk(id).names()).concat();
        let is_first = |name: &String| name.starts_with("log-0000000001");
        (!names.iter().any(is_first)).then_some(())
    };
    until("the first records are removed", purged).await;

    cluster.add(NEW).await;
    let disk = cluster.disk(NEW);
    disk.room(Some(disk.used() + 8 * MIB));
    leader
        .add_learners(&BTreeMap::from([(NEW, DISK)]))
        .await
        .unwrap();
    let new = cluster.group(NEW).unwrap();
    until("the snapshot is refused", || refusal(&new)).await;
    assert_eq!(new.watch_status().status().stopped, None);
    assert!(!disk.names().contains(&"received.new".into()));

    disk.room(None);
    let expected = leader.agreed().borrow().state.view();
    let caught_up = || (new.agreed().borrow().state.view() == expected).then_some(());
    // Use a long timeout. If a snapshot cannot be saved, the leader and the new manager each pause
    // for five seconds.
    within(Duration::from_secs(20), "it has caught up", caught_up).await;
    for group in cluster.groups() {
        group.stop().await;
    }
}

#[test]
fn a_prepared_snapshot_needs_no_more_space_and_is_removed_if_nobody_uses_it() {
    let disk = Memory::default();
    let snapshots = open(&disk).unwrap().snapshots;
    snapshots.save(1, [b"old".to_vec()]).unwrap();
    snapshots.prepare(5, [b"new".to_vec()]).unwrap();
    assert_eq!(load(&snapshots).unwrap().unwrap(), b"old");
    disk.room(Some(disk.used()));
    snapshots.save(5, [b"not written".to_vec()]).unwrap();
    assert_eq!(load(&snapshots).unwrap().unwrap(), b"new");

    disk.room(None);
    snapshots.prepare(9, [b"unused".to_vec()]).unwrap();
    snapshots.drop_prepared(8);
    assert!(disk.names().contains(&"received.new".into()));
    snapshots.drop_prepared(9);
    assert_eq!(super::names(&disk), ["log-0000000001", "snapshot"]);
    snapshots.close();
    snapshots.prepare(10, [b"late".to_vec()]).unwrap_err();
    assert_eq!(super::names(&disk), ["log-0000000001", "snapshot"]);
}

#[test]
fn a_large_snapshot_leaves_the_last_space_to_the_log() {
    let disk = Memory::default();
    let snapshots = open(&disk).unwrap().snapshots;
    let room = disk.used() + 20 * MIB;
    disk.room(Some(room));
    let mut least = room;
    let pieces = (0..19).map(|_| {
        least = least.min(room - disk.used());
        vec![7; MIB]
    });
    let error = snapshots.save(1, pieces).unwrap_err();
    assert!(is_full(&error), "{error}");
    // The store checks the free space only after each 4 MiB of written data. So the snapshot may
    // use up to 4 MiB of the reserved space.
    assert!(least + 4 * MIB >= SPARE_BYTES as usize, "{least}");
    snapshots.save(1, [vec![7; MIB]]).unwrap();
}

/// A crash has left the temporary file of a snapshot. At the next start, the store
/// removes this file before it needs any space.
#[test]
fn a_large_unfinished_snapshot_on_a_full_disk_does_not_prevent_a_start() {
    let (disk, history) = closed();
    let mut unfinished = disk.create("snapshot.new").unwrap();
    unfinished.write_at(&vec![7; MIB], 0).unwrap();
    disk.room(Some(disk.used()));
    let mut log = open(&disk).unwrap().log;
    assert_eq!(&block_on(contents(&mut log)), history.now());
}
