//! Adoption: entries of another store keep their numbers, and every copy of the store stays equal.

use std::collections::{BTreeMap, BTreeSet};

use dui_kv::{
    AdoptedLease, Adoption, Change, Command, CompactionRequest, Compare, DeleteRangeRequest, Entry,
    Error, KeyValue, Keys, LeaseIds, Limits, Loading, Operand, Operation, PutRequest, RequestOp,
    Store, TxnRequest,
};
use proptest::prelude::*;

fn entry(key: u8, revision: i64, version: i64, lease: i64) -> Entry {
    Entry::from(KeyValue {
        key: &[key],
        create_revision: 1.max(revision - 1),
        mod_revision: revision,
        version,
        value: b"adopted",
        lease,
    })
}

fn adoption(above: i64, entries: Vec<Entry>) -> Adoption {
    let mut adoption = Adoption::default();
    (adoption.above, adoption.entries) = (above, entries);
    adoption
}

fn put(key: u8) -> PutRequest {
    PutRequest {
        key: vec![key],
        ..PutRequest::default()
    }
}

fn from(key: u8) -> DeleteRangeRequest {
    DeleteRangeRequest {
        key: vec![key],
        range_end: vec![0],
        prev_kv: false,
    }
}

fn apply(store: &mut Store, now_ms: u64, change: Change) -> Result<i64, Error> {
    let change = Some(change);
    Ok(store.apply(&Command { now_ms, change })?.revision)
}

fn entries(store: &Store) -> Vec<Entry> {
    let all = store.newest(Keys::ALL);
    all.map(|record| record.fields().into()).collect()
}

fn reloaded(store: &Store) -> Store {
    let mut loading = Loading::default();
    store
        .snapshot()
        .for_each(|part| loading.read(&part).unwrap());
    loading.finish().unwrap()
}

#[test]
fn an_adopted_entry_keeps_its_numbers_and_its_past_is_compacted() {
    let mut store = Store::default();
    let held = entry(b'a', 1_900, 3, 0);
    apply(
        &mut store,
        0,
        adoption(1_907, vec![held.clone()]).into_change(),
    )
    .unwrap();
    assert_eq!(entries(&store), [held]);
    assert_eq!(
        store.changes(Keys::ALL, 1_908).err(),
        Some(Error::Compacted)
    );
    let revision = apply(&mut store, 0, Change::Put(put(b'a'))).unwrap();
    let next = &entries(&store)[0];
    assert_eq!((next.create_revision, next.version), (1_899, 4));
    assert!(revision > 1_907);
}

#[test]
fn only_the_first_of_many_adoptions_ends_the_watches_of_other_keys() {
    let mut store = Store::default();
    apply(&mut store, 0, adoption(9_000, Vec::new()).into_change()).unwrap();
    let revision = apply(&mut store, 0, Change::Put(put(b'z'))).unwrap();
    for version in [1, 2, 0] {
        let entries = vec![entry(b'a', 100 + version, version, 0)];
        apply(&mut store, 0, adoption(0, entries).into_change()).unwrap();
    }
    assert_eq!(store.changes(Keys::ALL, revision).unwrap().count(), 1);
    assert_eq!(store.key_count(), 1);
}

#[test]
fn an_adopted_lease_ends_after_its_remaining_time_and_takes_its_keys() {
    let mut store = Store::default();
    let mut leased = adoption(0, vec![entry(b'a', 5, 1, 7)]);
    let refused = apply(&mut store, 0, leased.clone().into_change());
    assert_eq!((refused, store.revision()), (Err(Error::LeaseNotFound), 1));
    let mut lease = AdoptedLease::default();
    (lease.id, lease.ttl, lease.left) = (7, 60, 9);
    leased.leases.push(lease);
    apply(&mut store, 1_000, leased.clone().into_change()).unwrap();
    leased.leases[0].left = 2;
    apply(&mut store, 1_000, leased.into_change()).unwrap();
    let state = store.lease(7, 1_000).unwrap();
    assert_eq!((state.left, state.ttl), (9, 60));
    assert_eq!(store.lease_until_removed(7, 10_000).unwrap().left, 0);
    apply(
        &mut store,
        10_000,
        Change::Expire(LeaseIds { ids: vec![7] }),
    )
    .unwrap();
    assert_eq!(entries(&store), []);
}

#[test]
fn nothing_is_adopted_if_a_condition_fails_or_the_numbers_are_impossible() {
    let mut store = Store::default();
    let mut guarded = adoption(50, vec![entry(b'a', 5, 1, 0)]);
    guarded.txn.compare.push(Compare {
        key: b"note".into(),
        operand: Some(Operand::Version(1)),
        ..Compare::default()
    });
    assert_eq!(apply(&mut store, 0, guarded.clone().into_change()), Ok(1));
    assert_eq!(entries(&store), []);
    assert_eq!(
        guarded.into_change().check(),
        Err(Error::EmptyKey),
        "it is not for clients"
    );
    for bad in [
        adoption(i64::MAX, Vec::new()),
        adoption(0, vec![entry(b'a', i64::MAX, 1, 0)]),
        adoption(0, vec![entry(b'a', 0, 1, 0)]),
        adoption(0, vec![entry(b'a', 5, -1, 0)]),
    ] {
        assert_eq!(bad.check(Limits::default()), Err(Error::FutureRevision));
    }
}

/// Also a key that one transaction deletes and writes, as etcd allows with an open range.
fn change() -> impl Strategy<Value = Change> {
    let key = || 1_u8..6;
    let adopted =
        (key(), 1_i64..80, 0_i64..3).prop_map(|(key, at, version)| entry(key, at, version, 0));
    let twice = |key, deletes_first: bool| {
        let mut both = [Operation::Put(put(key)), Operation::Delete(from(key))];
        both.rotate_left(deletes_first.into());
        Change::Txn(TxnRequest {
            success: both.map(|it| RequestOp { request: Some(it) }).into(),
            ..TxnRequest::default()
        })
    };
    let compact = |back| CompactionRequest {
        revision: back,
        physical: false,
    };
    prop_oneof![
        4 => key().prop_map(|key| Change::Put(put(key))),
        1 => key().prop_map(|key| Change::Delete(from(key))),
        2 => (key(), any::<bool>()).prop_map(move |(key, first)| twice(key, first)),
        2 => (0_i64..3).prop_map(move |back| Change::Compact(compact(back))),
        2 => (1_u64..4).prop_map(Change::Sweep),
        2 => (0_i64..40, prop::collection::vec(adopted, 0..3))
            .prop_map(|(above, entries)| adoption(above, entries).into_change()),
    ]
}

proptest! {
    #[test]
    fn a_snapshot_between_adoptions_and_writes_gives_the_same_store(
        changes in prop::collection::vec(change(), 1..40),
    ) {
        let mut store = Store::default();
        for mut change in changes {
            let before = (store.revision(), entries(&store));
            let keeps = matches!(change, Change::Compact(_) | Change::Sweep(_));
            if let Change::Compact(compact) = &mut change {
                compact.revision = store.revision() - compact.revision;
            }
            let _ = apply(&mut store, 0, change);
            prop_assert!(store.revision() >= before.0 && (!keeps || entries(&store) == before.1));
            prop_assert_eq!(&reloaded(&store), &store);
            let versions = store.versions();
            let places: Vec<_> = versions.iter_from(0).map(|it| it.as_stored().0).collect();
            prop_assert_eq!(places.iter().collect::<BTreeSet<_>>().len(), places.len());
        }
        let by_key: BTreeMap<_, _> = entries(&store).into_iter().map(|it| (it.key.clone(), it)).collect();
        let imported = Store::of(store.revision(), by_key, &[]).unwrap();
        prop_assert_eq!(entries(&imported), entries(&store));
        prop_assert_eq!(reloaded(&imported), imported);
    }
}
