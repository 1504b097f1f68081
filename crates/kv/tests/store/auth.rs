//! Auth: users, roles, and the check of a request against rights.

use dui_kv::{
    AUTH_BYTES_MAX, Auth, AuthChange, AuthError, Change, Command, CompactionRequest, Compare,
    DeleteRangeRequest, Grant, KeySet, Keys, LeaseGrantRequest, LeaseIds, LeaseRevokeRequest,
    Level, Membership, Operation, Permission, PermissionType, PutRequest, ROOT, RangeRequest,
    RequestId, RequestOp, Rights, Role, Span, Store, TxnRequest, User,
};
use proptest::prelude::*;

use crate::sent;

fn apply(store: &mut Store, change: Change) {
    let change = Some(change);
    store.apply(&Command { now_ms: 0, change }).unwrap();
}

fn user(name: &str) -> AuthChange {
    AuthChange::AddUser(User::new(name.into(), Some(b"hash".into())))
}

fn membership(user: &str, role: &str) -> Membership {
    let (user, role) = (user.into(), role.into());
    Membership { user, role }
}

fn grant(kind: PermissionType, key: &[u8], end: &[u8]) -> Grant {
    Grant {
        role: "shop".into(),
        permission: Some(Permission::new(kind, key.into(), end.into())),
    }
}

/// Root, and Ann, who may use the keys from `a` up to `c`.
fn enabled() -> Store {
    let mut store = Store::default();
    for change in [
        user(ROOT),
        AuthChange::GrantRole(membership(ROOT, ROOT)),
        user("ann"),
        AuthChange::AddRole("shop".into()),
        AuthChange::GrantRole(membership("ann", "shop")),
        AuthChange::GrantPermission(grant(PermissionType::ReadWrite, b"a", b"c")),
        AuthChange::Enable(true),
        AuthChange::Secret(vec![9; 32]),
    ] {
        apply(&mut store, change.to_change());
    }
    store
}

fn put(key: &str, lease: i64, prev_kv: bool) -> PutRequest {
    PutRequest {
        key: key.into(),
        lease,
        prev_kv,
        ..PutRequest::default()
    }
}

fn prefixes(all: &[&str]) -> KeySet {
    all.iter().map(|it| Span::prefix(it.as_bytes())).collect()
}

#[test]
fn users_survive_a_snapshot_and_do_not_move_the_revision() {
    let store = enabled();
    assert_eq!((store.revision(), store.auth().revision()), (1, 7));
    let copy = sent(&store, 0);
    assert_eq!(copy, store);
    let token = store.auth().login("ann").unwrap();
    assert_eq!(copy.auth().logged_in(&token), store.auth().rights_of("ann"));
    assert!(copy.auth().logged_in(&token).is_some());
}

#[test]
fn a_user_or_role_that_takes_no_bytes_survives_a_snapshot() {
    for auth in [
        Auth::of(false, 1, vec![User::default()], Vec::new()),
        Auth::of(false, 1, Vec::new(), vec![Role::default()]),
    ] {
        let store = Store::default().with_auth(auth);
        assert_eq!(sent(&store, 0), store);
    }
}

#[test]
fn no_client_can_send_the_record_that_changes_users() {
    let change = AuthChange::Enable(false).to_change();
    assert_eq!(change.check(), Err(dui_kv::Error::EmptyKey));
    assert!(!enabled().permits(&Level::Write.into(), &change));
}

#[test]
fn a_token_ends_with_its_password_its_user_or_its_secret_and_not_with_a_role() {
    let auth = enabled().auth().clone();
    let token = auth.login("ann").unwrap();
    let after = |changes: &[AuthChange]| {
        let changed = |auth: Auth, change| auth.changed(change).unwrap();
        let auth = changes.iter().fold(Auth::clone(&auth), changed);
        let rights = auth.logged_in(&token).map(|(_, rights)| rights.clone());
        rights.map(|it| it.allow(Level::Write, Keys::One(b"a")))
    };
    assert_eq!(after(&[]), Some(true));
    let read_only = grant(PermissionType::Read, b"a", b"c");
    assert_eq!(
        after(&[AuthChange::GrantPermission(read_only)]),
        Some(false)
    );
    assert_eq!(after(&[AuthChange::DeleteRole("shop".into())]), Some(false));
    assert_eq!(after(&[AuthChange::Secret(vec![1; 32])]), Some(true));
    let other = User::new("ann".into(), Some(b"other".into()));
    assert_eq!(after(&[AuthChange::SetPassword(other)]), None);
    assert_eq!(after(&[AuthChange::DeleteUser("ann".into())]), None);
    let again = [false, true].map(AuthChange::Enable);
    assert_eq!(
        after(&[&again[..], &[AuthChange::Secret(vec![1; 32])]].concat()),
        None
    );
    assert!(auth.without_secret().logged_in(&token).is_none());

    let as_root = token.replace("616e6e", "726f6f74");
    for forged in [&as_root, &token[..token.len() - 1], "login.", "login..é"] {
        assert!(auth.logged_in(forged).is_none(), "{forged}");
    }
}

#[test]
fn the_last_administrator_stays_while_users_are_enabled() {
    let auth = enabled().auth().clone();
    let disabled = auth.changed(&AuthChange::Enable(false)).unwrap();
    for change in [
        AuthChange::DeleteUser(ROOT.into()),
        AuthChange::RevokeRole(membership(ROOT, ROOT)),
    ] {
        assert_eq!(auth.changed(&change), Err(AuthError::Invalid));
        let rootless = disabled.changed(&change).unwrap();
        assert!(rootless.changed(&AuthChange::Enable(true)).is_err());
    }
}

#[test]
fn users_and_roles_have_a_limit_and_can_always_shrink() {
    let auth = enabled().auth().clone();
    let large = |bytes| grant(PermissionType::Read, &vec![b'z'; bytes], b"");
    let too_large = AuthChange::GrantPermission(large(AUTH_BYTES_MAX));
    assert_eq!(auth.changed(&too_large), Err(AuthError::TooLarge));
    assert_eq!(
        auth.changed(&user(&"n".repeat(513))),
        Err(AuthError::TooLarge)
    );
    let grown = auth
        .changed(&AuthChange::GrantPermission(large(1_000)))
        .unwrap();
    let shrunk = grown.changed(&AuthChange::RevokePermission(large(1_000)));
    assert_eq!(shrunk.unwrap().bytes(), auth.bytes());
}

#[test]
fn every_part_of_a_transaction_counts_at_any_depth() {
    let rights = Rights::new(
        Level::Write,
        prefixes(&["r", "both"]),
        prefixes(&["w", "both"]),
    );
    let range = |key: &str| RangeRequest {
        key: key.into(),
        ..RangeRequest::default()
    };
    let delete = |key: &str, prev_kv| DeleteRangeRequest {
        key: key.into(),
        range_end: Vec::new(),
        prev_kv,
    };
    let compare = |key: &str| TxnRequest {
        compare: vec![Compare {
            key: key.into(),
            ..Compare::default()
        }],
        ..TxnRequest::default()
    };
    let cases = [
        (Operation::Range(range("r")), true),
        (Operation::Range(range("w")), false),
        (Operation::Put(put("w", 0, false)), true),
        (Operation::Put(put("r", 0, false)), false),
        (Operation::Put(put("w", 0, true)), false),
        (Operation::Put(put("both", 0, true)), true),
        (Operation::Delete(delete("w", false)), true),
        (Operation::Delete(delete("w", true)), false),
        (Operation::Delete(delete("r", false)), false),
        (Operation::Txn(compare("r")), true),
        (Operation::Txn(compare("w")), false),
    ];
    for (mut operation, is_allowed) in cases {
        for depth in 0..4 {
            let mut txn = TxnRequest::default();
            let request = Some(operation);
            [&mut txn.success, &mut txn.failure][depth % 2].push(RequestOp { request });
            let once = Change::Txn(txn.clone()).once(RequestId::default());
            assert_eq!(
                Store::default().permits(&rights, &once),
                is_allowed,
                "{txn:?}"
            );
            operation = Operation::Txn(txn);
        }
    }
}

#[test]
fn a_lease_belongs_to_whoever_may_write_all_its_keys() {
    let mut store = Store::default();
    for (id, keys) in [(1, ["a1", "a2", "c1"]), (2, ["a3", "b1", "c2"])] {
        apply(&mut store, Change::Grant(LeaseGrantRequest { ttl: 9, id }));
        for key in keys {
            apply(&mut store, Change::Put(put(key, id, false)));
        }
    }
    let rights = Rights::new(Level::Write, KeySet::ALL, prefixes(&["a", "c"]));
    for (id, is_own) in [(1, true), (2, false)] {
        for change in [
            Change::Revoke(LeaseRevokeRequest { id }),
            Change::KeepAlive(LeaseIds { ids: vec![1, id] }),
            Change::Put(put("a", id, false)),
        ] {
            assert_eq!(store.permits(&rights, &change), is_own, "{change:?}");
            assert!(!store.permits(&Level::Read.into(), &change));
        }
    }
    let compaction = Change::Compact(CompactionRequest::default());
    assert!(!store.permits(&rights, &compaction));
    assert!(store.permits(&Level::Write.into(), &compaction));
}

fn any_key() -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(prop::sample::select(&[0, 1, 255][..]), 1..3)
}

/// The fields `key` and `range_end`.
fn any_range() -> impl Strategy<Value = (Vec<u8>, Vec<u8>)> {
    (any_key(), prop_oneof![Just(Vec::new()), any_key()])
}

/// Enough keys to tell any two sets of such ranges apart.
fn probes() -> Vec<Vec<u8>> {
    let bytes = [0, 1, 2, 255];
    let longer = |key: &Vec<u8>| bytes.map(|byte| [key, &[byte][..]].concat());
    let one: Vec<_> = longer(&Vec::new()).into();
    let two: Vec<_> = one.iter().flat_map(longer).collect();
    let three: Vec<_> = two.iter().flat_map(longer).collect();
    let four = three.iter().flat_map(longer).collect();
    [one, two, three, four].concat()
}

proptest! {
    #[test]
    fn a_key_set_covers_a_range_if_it_has_each_of_its_keys(
        ours in prop::collection::vec(any_range(), 0..5),
        theirs in prop::collection::vec(any_range(), 0..5),
        (key, end) in any_range(),
    ) {
        type Ranges = [(Vec<u8>, Vec<u8>)];
        let set = |all: &Ranges| all.iter().map(|(key, end)| Keys::new(key, end).into()).collect();
        let has = |all: &Ranges, it: &[u8]| all.iter().any(|(key, end)| Keys::new(key, end).contain(it));
        let (one, other): (KeySet, KeySet) = (set(&ours), set(&theirs));
        let asked = Keys::new(&key, &end);
        let keys: Vec<_> = probes().into_iter().filter(|it| asked.contain(it)).collect();
        if !keys.is_empty() {
            let in_ours = keys.iter().all(|it| has(&ours, it));
            prop_assert_eq!(one.covers(asked), in_ours);
            let in_both = in_ours && keys.iter().all(|it| has(&theirs, it));
            prop_assert_eq!(one.within(&other).covers(asked), in_both);
        }
        let rights = Rights::new(Level::Write, one, other);
        prop_assert_eq!(Rights::decode(&rights.encode()), rights);
    }
}
