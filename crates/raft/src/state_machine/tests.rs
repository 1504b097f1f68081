//! Tests that readers can keep an old state when new records are applied. Also tests that readers
//! wake up only for relevant records.

#![allow(clippy::unwrap_used)]

use std::ptr;
use std::sync::Mutex;

use dui_core::NodeId;
use dui_kv::{Change, LeaseIds, PutRequest};
use dui_managers::bootstrap::Decision;
use dui_managers::state::{Command, State, ViewMember};
use futures_util::stream;
use openraft::storage::{IOFlushed, RaftLogStorage};

use super::*;
use crate::types::RaftId;

fn log_id(index: u64) -> LogId {
    let leader = openraft::impls::leader_id_adv::LeaderId {
        term: 1,
        node_id: RaftId::from(1),
    };
    LogId::new(leader, index)
}

fn record(index: u64, command: Command) -> Entry {
    Entry {
        log_id: log_id(index),
        payload: EntryPayload::Normal(command),
    }
}

fn created() -> Command {
    Command::Decide {
        decision: Decision::Created,
        base: 0,
    }
}

fn joined(id: u64) -> Command {
    Command::View {
        joined: vec![ViewMember {
            id: NodeId(id.into()),
            name: format!("node-{id}"),
            address: "127.0.0.1:7781".into(),
            manager: false,
        }],
        gone: Vec::new(),
    }
}

#[test]
fn a_record_copies_only_the_part_that_it_changes_while_readers_hold_every_state() {
    let (sender, receiver) = watch::channel(Agreed::default());
    let mut held: Vec<Agreed> = Vec::new();
    for index in 0..90 {
        let command = match index % 3 {
            _ if index == 0 => created(),
            0 => joined(index),
            1 => Command::Elected {
                leader: NodeId(1),
                term: index,
                above: 0,
            },
            _ => Command::Demote {
                manager: NodeId(index.into()),
                demoted: true,
            },
        };
        sender.send_modify(|agreed| {
            agreed.take(record(index, command));
        });
        held.push(receiver.borrow().clone());
    }
    for (index, pair) in (1..).zip(held.windows(2)) {
        let (old, new) = (&*pair[0].state, &*pair[1].state);
        assert!(old.revision() < new.revision(), "record {index}");
        let (views, demotes) = (index % 3 == 0, index % 3 == 2);
        assert_eq!(ptr::eq(old.members(), new.members()), !views);
        assert_eq!(ptr::eq(old.demoted(), new.demoted()), !demotes);
        assert!(ptr::eq(old.origins(), new.origins()));
        // When a view is added, the earlier views are shared and not copied.
        let before = old.views().zip(new.views());
        assert!(before.into_iter().all(|(old, new)| ptr::eq(old, new)));
        assert_eq!(new.views().count(), index / 3);
    }
}

#[tokio::test]
async fn a_snapshot_that_was_built_late_does_not_replace_a_newer_one() {
    let opened = crate::store::in_memory();
    let (mut machine, _) = StateMachine::open(&opened.log, opened.snapshots.clone()).unwrap();
    machine.agreed.send_modify(|agreed| {
        agreed.take(record(1, created()));
    });
    let mut late = machine.get_snapshot_builder().await;

    let mut newer = machine.agreed.borrow().clone();
    newer.take(record(2, joined(7)));
    let newest = meta_of(&newer);
    let installed = machine.install_snapshot(&newest, Some(newer)).await;
    installed.unwrap();
    let built = late.build_snapshot().await.unwrap();
    assert_eq!(built.meta.last_log_id, Some(log_id(1)));
    let kept = machine.get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(kept.meta, newest);
    // A restart must load the newer snapshot, because the log begins after this snapshot.
    let (machine, loading) = StateMachine::open(&opened.log, opened.snapshots).unwrap();
    loading.unwrap().run(|| ());
    assert_eq!(machine.agreed.borrow().state.members().len(), 1);
}

#[tokio::test]
async fn a_started_machine_knows_its_last_record_at_once_and_applies_others_when_it_is_loaded() {
    let opened = crate::store::in_memory();
    let mut log = opened.log.clone();
    let records = [
        record(0, created()),
        record(1, joined(7)),
        record(2, joined(8)),
    ];
    let (last, next) = (records[2].log_id, record(3, joined(9)));
    let mut agreed = Agreed::default();
    agreed.take(records[0].clone());
    opened.snapshots.save(0, pieces(&agreed)).unwrap();
    log.append(records, IOFlushed::noop()).await.unwrap();
    log.save_committed(Some(last)).await.unwrap();

    let (mut machine, loading) = StateMachine::open(&log, opened.snapshots).unwrap();
    assert_eq!(machine.applied_state().await.unwrap().0, Some(last));
    let saved = machine.get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(saved.meta, meta_of(&agreed), "the log may begin behind it");
    assert!(saved.snapshot.is_none());
    let agreed = machine.agreed.clone();
    let members = || agreed.borrow().state.members().len();
    let applying = machine.apply(stream::iter([Ok((next, None))]));
    let loading = async {
        tokio::task::yield_now().await;
        assert_eq!(members(), 0);
        loading.unwrap().run(|| ());
        assert_eq!(members(), 2);
    };
    tokio::join!(applying, loading).0.unwrap();
    assert_eq!(members(), 3);
    let newest = machine.get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(newest.snapshot.unwrap().state.members().len(), 3);
}

#[tokio::test]
async fn a_state_that_cannot_be_read_is_never_applied_to_or_saved() {
    let opened = crate::store::in_memory();
    let mut agreed = Agreed::default();
    agreed.take(record(1, created()));
    let all = pieces(&agreed).chain([b"no field".to_vec()]);
    opened.snapshots.save(1, all).unwrap();
    let (mut machine, loading) = StateMachine::open(&opened.log, opened.snapshots).unwrap();
    loading.unwrap().run(|| ());
    let refused = machine.apply(stream::iter([Ok((record(2, joined(7)), None))]));
    let why = refused.await.unwrap_err().to_string();
    assert!(why.contains("snapshot is damaged"), "{why}");
    let mut builder = machine.get_snapshot_builder().await;
    builder.build_snapshot().await.unwrap_err();
}

/// The notifications that an observer has received.
#[derive(Debug, Default)]
struct Told(Mutex<Vec<(u64, bool)>>);

impl KvObserver for Told {
    fn applied(&self, agreed_ms: u64, is_visible: bool) {
        self.0.lock().unwrap().push((agreed_ms, is_visible));
    }
}

#[tokio::test]
async fn records_for_the_consistent_entries_wake_their_observer_alone() {
    let opened = crate::store::in_memory();
    let (mut machine, _) = StateMachine::open(&opened.log, opened.snapshots).unwrap();
    let mut agreed = machine.agreed.subscribe();
    let told = Arc::new(Told::default());
    machine.observer.set(told.clone()).unwrap();
    let mut apply = async |commands: Vec<Command>| {
        let batch = (1..).zip(commands);
        let batch = batch.map(|(index, command)| Ok((record(index, command), None)));
        machine.apply(stream::iter(batch)).await.unwrap();
    };
    let kv = |now_ms, change| {
        let change = Some(change);
        Command::Kv(dui_kv::Command { now_ms, change })
    };
    let put = Change::Put(PutRequest {
        key: b"a".into(),
        ..PutRequest::default()
    });
    let renew = Change::KeepAlive(LeaseIds { ids: vec![7] });

    apply(vec![created()]).await;
    assert!(agreed.has_changed().unwrap());
    agreed.mark_unchanged();
    apply(vec![kv(1, renew.clone()), kv(2, renew.clone())]).await;
    apply(vec![kv(3, put.clone()), kv(4, renew)]).await;
    assert!(!agreed.has_changed().unwrap());
    assert_eq!(agreed.borrow().state.kv().revision(), 2);
    assert_eq!(*told.0.lock().unwrap(), [(2, false), (4, true)]);

    apply(vec![kv(5, put), joined(7)]).await;
    assert!(agreed.has_changed().unwrap());
}

#[test]
fn a_program_that_replays_the_log_sees_a_new_version_as_a_command_without_an_effect() {
    let version = dui_managers::version::ClusterVersion::NEWEST;
    let command: Command = crate::types::raise_to(version);
    assert_eq!(raised_by(&command), Some(version));
    let mut state = State::default();
    state.apply(&Command::Decide {
        decision: dui_managers::bootstrap::Decision::Created,
        base: 0,
    });
    let before: Vec<_> = state.pieces().collect();
    state.apply(&command);
    assert_eq!(state.pieces().collect::<Vec<_>>(), before);
}

fn kv(change: Change) -> Command {
    let change = Some(change);
    Command::Kv(dui_kv::Command { now_ms: 0, change })
}

/// Applies one batch. Returns the indexes at which another task on this thread got its turn.
async fn turns_during(machine: &mut StateMachine, commands: Vec<Command>) -> Vec<u64> {
    let agreed = machine.agreed.clone();
    let batch = (agreed.borrow().index() + 1..).zip(commands);
    let batch = batch.map(|(index, command)| Ok((record(index, command), None)));
    let mut turns = Vec::new();
    // The only blocking thread is taken until the first turn, so no work there can end before it.
    let (go, gate) = std::sync::mpsc::channel();
    tokio::task::spawn_blocking(move || gate.recv());
    let other = std::future::poll_fn(|_| {
        turns.push(agreed.borrow().index());
        let _ = go.send(());
        std::task::Poll::Pending
    });
    tokio::select! {
        biased;
        applied = machine.apply(stream::iter(batch)) => applied.unwrap(),
        () = other => {}
    }
    turns
}

#[test]
fn other_tasks_run_during_a_long_batch_and_during_one_large_record() {
    use dui_kv::{
        DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, Operation, RequestOp, TxnRequest,
    };
    const KEYS: u64 = 5_000;
    let all = DeleteRangeRequest {
        key: vec![0],
        range_end: vec![0],
        ..DeleteRangeRequest::default()
    };
    let request = Some(Operation::Delete(all.clone()));
    let txn = TxnRequest {
        success: vec![RequestOp { request }],
        ..TxnRequest::default()
    };
    let expire = Command::Kv(dui_kv::Command {
        now_ms: 60_000,
        change: Some(Change::Expire(LeaseIds { ids: vec![7] })),
    });
    let revoke = Change::Revoke(LeaseRevokeRequest { id: 7 });
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime
        .enable_time()
        .max_blocking_threads(1)
        .build()
        .unwrap();
    for large in [
        kv(Change::Delete(all)),
        kv(Change::Txn(txn)),
        kv(revoke),
        expire,
    ] {
        let opened = crate::store::in_memory();
        let (mut machine, _) = StateMachine::open(&opened.log, opened.snapshots).unwrap();
        let mut fill = vec![
            created(),
            kv(Change::Grant(LeaseGrantRequest { ttl: 5, id: 7 })),
        ];
        fill.extend((0..KEYS).map(|number| {
            kv(Change::Put(PutRequest {
                key: number.to_string().into(),
                lease: 7,
                ..PutRequest::default()
            }))
        }));
        let turns = runtime.block_on(turns_during(&mut machine, fill));
        assert_eq!(turns, [TURN_COST as u64, 2 * TURN_COST as u64]);

        let turns = runtime.block_on(turns_during(&mut machine, vec![large, joined(7)]));
        assert_eq!(turns.first(), Some(&(KEYS + 2)));
        let state = machine.agreed.borrow().state.clone();
        assert_eq!(
            (state.kv().lease_keys(7).count(), state.members().len()),
            (0, 1)
        );
    }
}
