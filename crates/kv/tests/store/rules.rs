//! Rules: tests of the quota, leases, automatic compaction, hashes, and clusters that are
//! restored from a copy of the store.

use std::collections::BTreeSet;
use std::time::Duration;

use dui_kv::{
    AlarmAction, AlarmMember, AlarmRequest, AlarmType, Body, Change, Command, CompactionRequest,
    Compare, DeleteRangeRequest, Error, Keep, Keys, LeaseGrantRequest, LeaseIds, LeaseLeft,
    LeaseRevokeRequest, LeaseTtl, Loading, Operation, PutRequest, RangeRequest, RequestOp,
    Response, Settings, SortTarget, Store, TxnRequest, WatchCreateRequest, Watches,
};

const MINUTE_MS: u64 = 60_000;

fn try_apply(store: &mut Store, now_ms: u64, change: Change) -> Result<Response, Error> {
    let change = Some(change);
    store.apply(&Command { now_ms, change })
}

fn apply(store: &mut Store, now_ms: u64, change: Change) -> Response {
    try_apply(store, now_ms, change).unwrap()
}

fn put(key: &str, value: &str, lease: i64) -> Change {
    Change::Put(PutRequest {
        key: key.into(),
        value: value.into(),
        lease,
        ..PutRequest::default()
    })
}

fn delete(key: &str) -> Change {
    Change::Delete(DeleteRangeRequest {
        key: key.into(),
        ..DeleteRangeRequest::default()
    })
}

fn compact(revision: i64) -> Change {
    let physical = false;
    Change::Compact(CompactionRequest { revision, physical })
}

/// Applies all commands that a leader must propose at this time.
fn lead(store: &mut Store, now_ms: u64, keep: Option<&Keep>) {
    while let Some(change) = store.due(now_ms, keep) {
        apply(store, now_ms, change);
    }
}

#[test]
fn a_full_store_admits_deletions_and_compactions_and_recovers_by_itself() {
    for is_alarm_manual in [false, true] {
        let mut store = Store::default();
        let settings = Settings {
            quota_bytes: 53_248,
            is_alarm_manual,
        };
        apply(&mut store, 1, Change::Configure(settings));
        let large = "x".repeat(4_096);
        let mut writes = 0;
        while try_apply(&mut store, 1, put("large", &large, 0)) != Err(Error::NoSpace) {
            writes += 1;
        }
        assert!(store.is_full() && writes == 12 && store.bytes() <= 53_248);
        let small = try_apply(&mut store, 1, put("small", "", 0));
        assert_eq!(small, Err(Error::NoSpace));
        let txn = |operation| {
            let request = Some(operation);
            Change::Txn(TxnRequest {
                success: vec![RequestOp { request }],
                ..TxnRequest::default()
            })
        };
        let write = txn(Operation::Put(PutRequest::default()));
        assert_eq!(try_apply(&mut store, 1, write), Err(Error::NoSpace));
        apply(
            &mut store,
            1,
            txn(Operation::Delete(DeleteRangeRequest::default())),
        );
        apply(&mut store, 1, delete("large"));
        let revision = store.revision();
        apply(&mut store, 1, compact(revision));
        lead(&mut store, 1, None);
        assert_eq!(store.is_full(), is_alarm_manual);
        // The quota alarm is reported as an alarm of the current leader. The leader can change
        // between two requests. So clearing the alarm for member 7 must work, although it was
        // reported for member 8.
        let shown: Vec<u64> = is_alarm_manual.then_some(8).into_iter().collect();
        assert_eq!(members(store.alarms(8)), shown);
        let ended = alarm(&mut store, AlarmAction::Deactivate, 7);
        assert_eq!(ended.len(), shown.len());
        apply(&mut store, 1, put("small", "", 0));
    }
}

/// Sets or clears the alarm of a member. Returns the members in the response.
fn alarm(store: &mut Store, action: AlarmAction, member_id: u64) -> Vec<u64> {
    let request = AlarmRequest {
        action: action.into(),
        member_id,
        alarm: AlarmType::NoSpace.into(),
    };
    match apply(store, 1, Change::Alarm(request)).body {
        Body::Alarms(alarms) => members(alarms),
        other => panic!("{other:?} has no alarms"),
    }
}

fn members(alarms: BTreeSet<AlarmMember>) -> Vec<u64> {
    alarms.into_iter().map(|alarm| alarm.member_id).collect()
}

#[test]
fn an_alarm_that_a_client_has_set_stays_until_a_client_ends_it() {
    let mut store = Store::default();
    for member in [7, 0, 7] {
        let set = alarm(&mut store, AlarmAction::Activate, member);
        assert_eq!(set, [member]);
    }
    let refused = try_apply(&mut store, 1, put("a", "", 0));
    assert_eq!(refused, Err(Error::NoSpace));
    assert_eq!(members(store.alarms(8)), [0, 7]);

    let mut loading = Loading::default();
    for part in store.snapshot() {
        loading.read(&part).unwrap();
    }
    assert_eq!(loading.finish().unwrap(), store);

    assert_eq!(alarm(&mut store, AlarmAction::Deactivate, 7), [7]);
    assert!(alarm(&mut store, AlarmAction::Deactivate, 7).is_empty());
    assert!(store.is_full());
    alarm(&mut store, AlarmAction::Deactivate, 0);
    apply(&mut store, 1, put("a", "", 0));
}

#[test]
fn alarms_cannot_fill_the_memory() {
    let mut store = Store::default();
    for member in 0..1_000 {
        alarm(&mut store, AlarmAction::Activate, member);
    }
    let request = AlarmRequest {
        action: AlarmAction::Activate.into(),
        member_id: 1_000,
        alarm: AlarmType::NoSpace.into(),
    };
    let refused = try_apply(&mut store, 1, Change::Alarm(request));
    assert_eq!(refused, Err(Error::NoSpace));
}

#[test]
fn leases_without_keys_cannot_fill_the_memory() {
    let mut store = Store::default();
    let settings = Settings {
        quota_bytes: 6_400,
        is_alarm_manual: false,
    };
    apply(&mut store, 1, Change::Configure(settings));
    let grant = |id| Change::Grant(LeaseGrantRequest { ttl: 60, id });
    for id in 1..=100 {
        apply(&mut store, 1, grant(id));
    }
    assert_eq!(try_apply(&mut store, 1, grant(101)), Err(Error::NoSpace));
    assert!(store.is_full());
    for id in 1..=10 {
        let revoke = LeaseRevokeRequest { id };
        apply(&mut store, 1, Change::Revoke(revoke));
    }
    apply(&mut store, 1, grant(101));
}

#[test]
fn a_lease_ends_at_its_time_and_takes_its_keys_in_one_revision() {
    let mut store = Store::default();
    let grant = |id, ttl| Change::Grant(LeaseGrantRequest { ttl, id });
    let granted = apply(&mut store, 1_000, grant(7, 10));
    assert_eq!(granted.body, Body::Lease(LeaseTtl { id: 7, ttl: 10 }));
    apply(&mut store, 1_000, grant(8, 60));
    for key in ["b", "a", "c"] {
        apply(&mut store, 1_000, put(key, "", 7));
    }
    // The last write to a key decides its lease. So "c" moves from lease 7 to lease 8. "d"
    // has no lease.
    apply(&mut store, 1_000, put("c", "", 8));
    apply(&mut store, 1_000, put("d", "", 0));
    assert!(store.lease_keys(7).eq([b"a", b"b"]));
    assert!(store.leases().eq([7, 8]));
    let left = |left| Some(LeaseLeft { left, ttl: 10 });
    assert_eq!(store.lease(7, 1_001), left(9));
    assert_eq!(
        (store.next_due_ms(None), store.due(10_999, None)),
        (Some(11_000), None)
    );

    // A client renews the lease after the leader has decided to expire it, but before the
    // `Expire` command is applied. The lease must survive.
    let expire = store.due(11_000, None).unwrap();
    assert_eq!(expire, Change::Expire(LeaseIds { ids: vec![7] }));
    let renew = Change::KeepAlive(LeaseIds { ids: vec![7, 9] });
    let renewed = [LeaseTtl { id: 7, ttl: 10 }, LeaseTtl { id: 9, ttl: 0 }];
    let kept = apply(&mut store, 10_999, renew.clone());
    assert_eq!(kept.body, Body::Leases(renewed.into()));
    let revision = store.revision();
    apply(&mut store, 11_000, expire);
    assert_eq!(
        (store.revision(), store.lease(7, 11_000)),
        (revision, left(9))
    );

    // The next renewal arrives after the expiry time, as it could with slow disks. The
    // lease was not removed yet and still has its keys, so the renewal succeeds.
    assert_eq!(store.lease(7, 20_999), None);
    let late = apply(&mut store, 20_999, renew);
    assert_eq!(late.body, Body::Leases(renewed.into()));
    assert_eq!(store.lease(7, 21_000), left(9));
    assert_eq!(
        store.granted_ms(7),
        Some(1_000),
        "renewals do not change it"
    );
    lead(&mut store, 30_999, None);
    assert_eq!(store.revision(), revision + 1);
    let deleted = store.changes(Keys::ALL, revision + 1).unwrap();
    assert!(deleted.map(|change| change.key()).eq([b"a", b"b"]));
    assert!(store.leases().eq([8]));

    let refused = |change| try_apply(&mut store.clone(), 21_000, change).unwrap_err();
    assert_eq!(refused(grant(8, 5)), Error::LeaseExists);
    assert_eq!(refused(grant(9, 9_000_000_001)), Error::LeaseTtlTooLarge);
    assert_eq!(refused(put("a", "", 7)), Error::LeaseNotFound);
    // A lease must last longer than an election. So the requested time to live of 0 s is
    // raised to 2 s.
    let short = apply(&mut store, 21_000, grant(9, 0));
    assert_eq!(short.body, Body::Lease(LeaseTtl { id: 9, ttl: 2 }));
}

#[test]
fn an_hour_of_history_is_kept_unless_it_takes_too_much_of_the_quota() {
    let keep = Keep {
        revisions: 5_000,
        ..Keep::default()
    };
    let mut store = Store::default();
    let mut after = Vec::new();
    for minute in 1..=100 {
        let now_ms = minute * MINUTE_MS;
        for _ in 0..100 {
            apply(&mut store, now_ms, put("a", "", 0));
        }
        lead(&mut store, now_ms, Some(&keep));
        after.push(store.revision());
    }
    // After 100 minutes, the revisions of the first 40 minutes are older than an hour. Some of
    // these revisions can remain, because a compaction must remove at least a thousand revisions.
    let kept = after[39] - store.compacted();
    assert!((0..1_500).contains(&kept), "{kept}");
    assert!(store.revision() - store.compacted() >= keep.revisions);
    // Even without further writes, another compaction becomes due when enough revisions are
    // older than an hour.
    let next_ms = store.next_due_ms(Some(&keep)).unwrap();
    assert_eq!(store.due(next_ms - 1, Some(&keep)), None);
    assert!(store.due(next_ms, Some(&keep)).is_some());

    let settings = Settings {
        quota_bytes: 1_000_000,
        is_alarm_manual: false,
    };
    let now_ms = 100 * MINUTE_MS;
    apply(&mut store, now_ms, Change::Configure(settings));
    for _ in 0..5_000 {
        apply(&mut store, now_ms, put("a", "", 0));
        lead(&mut store, now_ms, Some(&keep));
    }
    assert!(store.bytes() < 300_000 && !store.is_full());
    let never = Keep {
        age: Duration::from_secs(86_400),
        ..keep
    };
    assert_eq!(store.due(now_ms, Some(&never)), None);
}

#[test]
fn a_burst_of_writes_is_compacted_although_no_later_write_comes() {
    let keep = Keep {
        revisions: 100,
        ..Keep::default()
    };
    let mut store = Store::default();
    for _ in 0..2_000 {
        apply(&mut store, MINUTE_MS, put("a", "", 0));
    }
    let due_ms = 61 * MINUTE_MS;
    assert_eq!(store.next_due_ms(Some(&keep)), Some(due_ms));
    assert_eq!(store.due(due_ms - 1, Some(&keep)), None);
    lead(&mut store, due_ms, Some(&keep));
    assert_eq!(store.compacted(), store.revision() - keep.revisions);
    assert_eq!(store.next_due_ms(Some(&keep)), None);
}

#[test]
fn a_transaction_is_refused_if_its_ranges_have_too_many_keys_together() {
    let mut store = Store::default();
    for number in 0..2_000 {
        apply(&mut store, 1, put(&format!("k{number}"), "", 0));
    }
    let all = RangeRequest {
        key: b"k".into(),
        range_end: b"l".into(),
        ..RangeRequest::default()
    };
    let txn = |operations: Vec<Operation>| TxnRequest {
        success: operations
            .into_iter()
            .map(Some)
            .map(|request| RequestOp { request })
            .collect(),
        ..TxnRequest::default()
    };
    let reads = |range: &RangeRequest| vec![Operation::Range(range.clone()); 127];
    let with_put = |reads| txn([reads, vec![Operation::Put(PutRequest::default())]].concat());
    let refused = Err(Error::TooManyKeys);
    assert_eq!(store.visits(&txn(reads(&all))), Ok(127 * 2_000));
    assert_eq!(store.visits(&with_put(reads(&all))), refused);
    let nested = vec![Operation::Txn(txn(reads(&all)))];
    assert_eq!(store.visits(&with_put(nested)), refused);

    // A `limit` reduces the number of visited keys only if the read can stop at the limit.
    // It does not help for a read that sorts by value, has a filter, or reads a past
    // revision.
    let first = RangeRequest { limit: 1, ..all };
    assert_eq!(store.visits(&with_put(reads(&first))), Ok(127));
    let (mut sorted, mut filtered, mut past) = (first.clone(), first.clone(), first);
    sorted.set_sort_target(SortTarget::Value);
    filtered.min_mod_revision = 5_000;
    past.revision = 2;
    for range in [sorted, filtered, past] {
        assert_eq!(store.visits(&with_put(reads(&range))), refused);
    }

    let each_key = Compare {
        key: b"k".into(),
        range_end: b"l".into(),
        ..Compare::default()
    };
    let compares = TxnRequest {
        compare: vec![each_key; 128],
        ..with_put(Vec::new())
    };
    assert_eq!(store.visits(&compares), refused);
}

#[test]
fn a_hundred_thousand_leases_end_in_small_steps_and_one_of_a_century_stays() {
    const CENTURY_S: i64 = 100 * 365 * 86_400;
    let mut store = Store::default();
    for id in 1..=100_001 {
        let ttl = if id == 1 { CENTURY_S } else { 60 };
        apply(&mut store, 0, Change::Grant(LeaseGrantRequest { ttl, id }));
    }
    while let Some(change) = store.due(MINUTE_MS, None) {
        assert!(matches!(&change, Change::Expire(LeaseIds { ids }) if ids.len() <= 1_000));
        apply(&mut store, MINUTE_MS, change);
    }
    assert_eq!(store.leases().collect::<Vec<_>>(), [1]);
    assert_eq!(store.lease(1, MINUTE_MS).unwrap().left, CENTURY_S - 60);
}

/// The expected hashes were computed by a separate program. That program also reproduces
/// the hashes in etcd's own tests.
#[test]
fn the_hash_is_that_of_etcd() {
    let mut store = Store::default();
    for change in [
        put("a", "1", 0),
        put("b", "2", 0),
        put("a", "3", 0),
        delete("b"),
        put("c", "", 0),
    ] {
        apply(&mut store, 1, change);
    }
    let hash = |store: &Store, revision| store.hash(revision).unwrap().hash;
    assert_eq!(
        (hash(&store, 0), hash(&store, 4)),
        (1_947_802_976, 2_069_675_932)
    );
    for (revision, expected) in [(4, 323_977_103), (5, 244_968_164)] {
        apply(&mut store, 1, compact(revision));
        assert_eq!(hash(&store, 0), expected);
        lead(&mut store, 1, None);
        assert_eq!(hash(&store, 6), expected);
    }
    assert_eq!(store.hash(4), Err(Error::Compacted));
}

#[test]
fn a_cluster_that_goes_on_from_a_copy_repeats_no_revision() {
    let mut store = Store::default();
    apply(&mut store, 1, put("a", "x", 0));
    let mut watches = Watches::new(1, &store);
    let request = WatchCreateRequest::default();
    let id = watches.add(request, &store).unwrap();

    let mut store = store.continued(5);
    let revision = store.revision();
    assert!(revision > 1 << 40);
    assert_eq!(
        store.clone().continued(i64::MAX / 2).revision(),
        i64::MAX / 2
    );
    let read = RangeRequest {
        key: b"a".into(),
        ..RangeRequest::default()
    };
    let Body::Range(range) = store.range(&read).unwrap().body else {
        panic!("a range was asked for");
    };
    assert_eq!(range.kvs[0].fields().value, b"x");
    // The store is restored from a copy, which might lack changes that clients have already seen.
    // So the existing watch must fail.
    assert_eq!(watches.update(&store), [id]);
    assert_eq!(watches.read(id, &store), Err(Error::Compacted));
    apply(&mut store, 1, put("a", "y", 0));
    assert_eq!(store.revision(), revision + 1);
}

#[test]
fn a_cluster_that_goes_on_from_a_copy_gives_each_lease_its_whole_time_again() {
    let mut store = Store::default();
    for (id, ttl) in [(7, 10), (8, 60)] {
        let grant = LeaseGrantRequest { ttl, id };
        apply(&mut store, 1_000, Change::Grant(grant));
    }
    apply(&mut store, 10_500, put("a", "", 7));
    let left = |store: &Store| store.lease(7, 10_501).unwrap().left;
    assert_eq!(left(&store), 0);
    let mut store = store.continued(5);
    assert_eq!(left(&store), 9);
    assert_eq!(store.next_due_ms(None), Some(20_500));
    lead(&mut store, 20_500, None);
    assert!(store.leases().eq([8]) && store.newest(Keys::ALL).next().is_none());
}

#[test]
fn a_transaction_that_only_reads_needs_no_record() {
    let mut store = Store::default();
    apply(&mut store, 1, put("a", "x", 0));
    let txn = |operation| TxnRequest {
        success: vec![RequestOp {
            request: Some(operation),
        }],
        ..TxnRequest::default()
    };
    let read = store.read_txn(&txn(Operation::Range(RangeRequest::default())));
    assert_eq!(read.unwrap().unwrap().revision, 2);
    let write = txn(Operation::Put(PutRequest::default()));
    assert_eq!(store.read_txn(&write), None);
}
