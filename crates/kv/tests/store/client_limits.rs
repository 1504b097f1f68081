//! Client limits: no client fills the store or takes all sessions, and large prefixes are found.

use dui_kv::client_limits::{Claimant, Exceeded, check, check_session};
use dui_kv::consul::{Request, SESSIONS_MAX, Session};
use dui_kv::usage::{bytes_of, largest_prefixes};
use dui_kv::{
    Change, Command, DeleteRangeRequest, KeySet, LeaseGrantRequest, Level, PutRequest, Rights,
    Settings, Span, Store,
};

const QUOTA: u64 = 1 << 20;

fn apply(store: &mut Store, change: Change) {
    let change = Some(change);
    store.apply(&Command { now_ms: 0, change }).unwrap();
}

fn rights(prefix: &str) -> Rights {
    let keys = KeySet::from_iter([Span::prefix(prefix.as_bytes())]);
    Rights::new(Level::Write, keys.clone(), keys)
}

/// Odd leases belong to one client, and even ones to another.
fn write(store: &mut Store, rights: &Rights, change: Change) -> Result<(), Exceeded> {
    let who = Claimant {
        rights,
        pending_bytes: (0, 0),
        compacts: true,
        is_same_owner: &|one, other| one % 2 == other % 2,
    };
    check(store, &change, &who).map(|_| apply(store, change))
}

fn put(key: &str, bytes: usize, lease: i64) -> Change {
    Change::Put(PutRequest {
        key: key.into(),
        value: vec![0; bytes],
        lease,
        ..PutRequest::default()
    })
}

fn grant(id: i64) -> Change {
    Change::Grant(LeaseGrantRequest { ttl: 60, id })
}

#[test]
fn whatever_one_client_fills_the_store_with_another_one_can_lock() {
    let fillings: [fn(i64) -> Change; 3] = [
        |number| put(&format!("a/{number}"), 900, 0),
        |number| put(&format!("a/leased/{number}"), 900, 1),
        |number| grant(2 * number + 3),
    ];
    for (first, own) in [(0, ""), (0, "a/"), (1, ""), (2, "a/")] {
        let (mut store, greedy) = (Store::default(), rights(own));
        apply(
            &mut store,
            Change::Configure(Settings {
                quota_bytes: QUOTA,
                is_alarm_manual: false,
            }),
        );
        apply(&mut store, grant(1));
        for filling in fillings.iter().cycle().skip(first).take(3) {
            let refusal = (0..).find_map(|it| write(&mut store, &greedy, filling(it)).err());
            assert!(matches!(refusal, Some(Exceeded::Store { .. })));
        }
        assert!(store.used_bytes() > QUOTA / 16 * 15 - 2_000);
        write(&mut store, &greedy, grant(2)).unwrap();
        write(&mut store, &greedy, put("a/lock", 50, 2)).unwrap();
        write(&mut store, &rights("b/"), put("b/setting", 50, 0)).unwrap();
    }
}

#[test]
fn a_token_at_its_quota_can_replace_and_delete() {
    let (mut store, token) = (Store::default(), rights("a/").with_quota(Some(2_500)));
    assert_eq!(Rights::ALL.within(&Rights::decode(&token.encode())), token);
    apply(&mut store, put("b/other", 9_000, 0));
    let mut fits = |change| write(&mut store, &token, change).is_ok();
    assert!(fits(put("a/1", 1_000, 0)) && fits(put("a/2", 1_000, 0)) && fits(put("a/2", 1_000, 0)));
    assert!(!fits(put("a/3", 1_000, 0)) && !fits(put("a/2", 2_000, 0)));
    assert!(fits(Change::Delete(DeleteRangeRequest {
        key: "a/1".into(),
        ..DeleteRangeRequest::default()
    })));
    assert!(fits(put("a/3", 1_000, 0)));
}

#[test]
fn a_client_that_leaks_sessions_leaves_a_sixteenth() {
    let (mut store, mut lease) = (Store::default(), 0);
    while check_session(&store, |_| true).is_ok() {
        lease += 1;
        let session = Some(Session {
            lease,
            ..Session::default()
        });
        apply(
            &mut store,
            Request {
                session,
                ..Request::default()
            }
            .to_change(),
        );
    }
    assert_eq!(lease as usize, SESSIONS_MAX / 16 * 15);
    assert_eq!(check_session(&store, |it| it == 1), Ok(()));
}

#[test]
fn large_prefixes_are_found_among_many_and_only_within_the_readable_keys() {
    let mut store = Store::default();
    for number in 0..20_000 {
        apply(&mut store, put(&format!("{number}/a"), 1, 0));
    }
    for (key, bytes) in [
        ("/big/a/1", 90_000),
        ("/big/b/1", 50_000),
        ("77/only/1", 70_000),
    ] {
        apply(&mut store, put(key, bytes, 0));
    }
    let names = |keys: &KeySet| {
        let all = largest_prefixes(&store, keys).into_iter();
        Vec::from_iter(all.map(|it| String::from_utf8(it.prefix).unwrap()))
    };
    let all = names(&KeySet::ALL);
    assert_eq!(all[..5], ["/big/", "/big/a/", "77/", "77/only/", "/big/b/"]);
    assert!(all.len() < 1_024);
    assert_eq!(names(rights("/big/b/").readable()), ["/big/b/"]);
    assert_eq!(bytes_of(&store, &KeySet::ALL), store.bytes());
}
