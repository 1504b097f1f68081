//! Sessions: Consul's keys and locks beside a plain model, among etcd's writes, snapshots and restores.

use std::collections::BTreeMap;

use dui_kv::consul::{Fault, Op, Outcome, Pair, Request, SESSIONS_MAX, Session, Verb};
use dui_kv::{
    Change, Command, CompactionRequest, DeleteRangeRequest, Keys, LeaseIds, LeaseRevokeRequest,
    PutRequest, Settings, Span, Store,
};
use proptest::prelude::*;
use prost::bytes::Bytes;

use crate::sent;

const LIFE_MS: u64 = 8_000;
const DELAY_MS: u64 = 1_500;

#[derive(Clone, Debug)]
enum Step {
    Txn(Vec<Op>),
    Begin(i64),
    Renew(i64),
    Destroy(i64),
    Expire(i64),
    Put(Bytes),
    Delete(Bytes),
    Compact,
    Snapshot(usize),
    Restore,
}

#[derive(Clone, Default)]
struct Model {
    now_ms: u64,
    /// The revision of the next change.
    next: u64,
    pairs: BTreeMap<Bytes, Pair>,
    ends_ms: BTreeMap<i64, u64>,
    delays_ms: BTreeMap<Bytes, u64>,
}

impl Model {
    fn pair(&mut self, key: &Bytes) -> &mut Pair {
        self.pairs.entry(key.clone()).or_insert(Pair {
            key: key.clone(),
            create_index: self.next,
            modify_index: self.next,
            ..Pair::default()
        })
    }

    fn run(&mut self, op: &Op) -> bool {
        let old = self.pairs.get(&op.key).cloned();
        let is_free = self
            .delays_ms
            .get(&op.key)
            .is_none_or(|it| *it <= self.now_ms);
        let (session, lock_index) = match (op.verb(), &old) {
            (Verb::Get, _) => return old.is_some(),
            (Verb::GetOrEmpty | Verb::GetTree, _)
            | (Verb::CheckNotExists | Verb::Delete | Verb::DeleteCas, None) => return true,
            (Verb::CheckIndex, Some(it)) => return it.modify_index == op.index,
            (Verb::CheckSession, Some(it)) => return it.session == op.session,
            (Verb::Cas | Verb::DeleteCas, Some(it)) if it.modify_index != op.index => return false,
            (Verb::Cas, None) if op.index != 0 => return false,
            (Verb::Delete | Verb::DeleteCas, _) => return self.pairs.remove(&op.key).is_some(),
            (Verb::DeleteTree, _) => {
                self.pairs.retain(|key, _| !key.starts_with(&op.key));
                return true;
            }
            (Verb::Set | Verb::Cas, _) => (old.as_ref().map_or(0, |it| it.session), 0),
            (Verb::Lock, _) if !is_free || !self.ends_ms.contains_key(&op.session) => return false,
            (Verb::Lock, None) => (op.session, 1),
            (Verb::Lock, Some(it)) if it.session == 0 => (op.session, it.lock_index + 1),
            (Verb::Lock, Some(it)) if it.session == op.session => (op.session, it.lock_index),
            (Verb::Unlock, Some(it)) if it.session == op.session => (0, it.lock_index),
            _ => return false,
        };
        let (next, new) = (self.next, self.pair(&op.key));
        (new.value, new.flags, new.session, new.lock_index) =
            (op.value.clone(), op.flags, session, lock_index);
        if old.as_ref() != Some(new) {
            new.modify_index = next;
        }
        true
    }

    fn end(&mut self, lease: i64) {
        self.ends_ms.remove(&lease);
        self.pairs.retain(|key, it| {
            if it.session != lease {
                return true;
            }
            self.delays_ms.insert(key.clone(), self.now_ms + DELAY_MS);
            (it.session, it.modify_index) = (0, self.next);
            !deletes(lease)
        });
    }
}

fn deletes(lease: i64) -> bool {
    lease == 1
}

fn begin(lease: i64) -> Change {
    let session = Session {
        lease,
        deletes: deletes(lease),
        ttl_ms: LIFE_MS / 2,
        lock_delay_ns: DELAY_MS * 1_000_000,
        ..Session::default()
    };
    Request {
        ops: Vec::new(),
        session: Some(session),
        bytes_max: None,
    }
    .to_change()
}

fn apply(store: &mut Store, now_ms: u64, change: Change) -> Option<Outcome> {
    Outcome::of(
        store
            .apply(&Command {
                now_ms,
                change: Some(change),
            })
            .ok()?,
    )
}

fn play(store: &mut Store, model: &mut Model, step: Step) {
    let (now_ms, next) = (model.now_ms, model.next);
    let change = match step {
        Step::Txn(mut ops) => {
            for op in ops.iter_mut().filter(|it| it.index > 1) {
                op.index = model.pairs.get(&op.key).map_or(next, |it| it.modify_index);
            }
            let mut draft = model.clone();
            let succeeds = ops.iter().all(|it| draft.run(it));
            if succeeds {
                *model = draft;
            }
            let outcome = apply(
                store,
                now_ms,
                Request {
                    ops,
                    session: None,
                    bytes_max: None,
                }
                .to_change(),
            );
            return assert_eq!(outcome.unwrap().failed.is_empty(), succeeds);
        }
        Step::Begin(id) => {
            model.ends_ms.entry(id).or_insert(now_ms + LIFE_MS);
            begin(id)
        }
        Step::Renew(id) => {
            model
                .ends_ms
                .entry(id)
                .and_modify(|it| *it = now_ms + LIFE_MS);
            Change::KeepAlive(LeaseIds { ids: vec![id] })
        }
        Step::Destroy(id) => {
            model.end(id);
            Change::Revoke(LeaseRevokeRequest { id })
        }
        Step::Expire(id) => {
            if model.ends_ms.get(&id).is_some_and(|it| *it <= now_ms) {
                model.end(id);
            }
            Change::Expire(LeaseIds { ids: vec![id] })
        }
        Step::Put(key) => {
            let pair = model.pair(&key);
            (pair.value, pair.modify_index) = (Bytes::new(), next);
            Change::Put(PutRequest {
                key: key.into(),
                ..PutRequest::default()
            })
        }
        Step::Delete(key) => {
            model.pairs.remove(&key);
            Change::Delete(DeleteRangeRequest {
                key: key.into(),
                ..DeleteRangeRequest::default()
            })
        }
        Step::Compact => {
            let revision = store.revision();
            apply(
                store,
                now_ms,
                Change::Compact(CompactionRequest {
                    revision,
                    physical: true,
                }),
            );
            Change::Sweep(100)
        }
        Step::Snapshot(lost) => {
            let copy = sent(store, lost);
            return assert_eq!(std::mem::replace(store, copy), *store);
        }
        Step::Restore => {
            *store = sent(store, 0).continued_at(store.revision() + 1_000);
            return model
                .ends_ms
                .values_mut()
                .for_each(|it| *it = store.now_ms() + LIFE_MS);
        }
    };
    apply(store, now_ms, change);
}

fn any_step() -> impl Strategy<Value = Step> {
    let (key, id) = (
        || prop::sample::select(vec!["a", "ab", "b"]).prop_map(Bytes::from),
        || 1_i64..4,
    );
    let verb = prop_oneof![2 => 0..=Verb::DeleteTree as i32, 1 => Just(Verb::Lock as i32)];
    let op = (verb, key(), key(), 0_u64..2, 0_u64..4, id()).prop_map(
        |(verb, key, value, flags, index, session)| Op {
            verb,
            key,
            value,
            flags,
            index,
            session,
        },
    );
    prop_oneof![
        16 => prop::collection::vec(op, 1..4).prop_map(Step::Txn),
        4 => id().prop_map(Step::Begin),
        1 => id().prop_map(Step::Renew),
        1 => id().prop_map(Step::Destroy),
        2 => id().prop_map(Step::Expire),
        1 => key().prop_map(Step::Put),
        1 => key().prop_map(Step::Delete),
        1 => Just(Step::Compact),
        2 => (0_usize..4).prop_map(Step::Snapshot),
        1 => Just(Step::Restore),
    ]
}

proptest! {
    #[test]
    fn a_key_has_the_holder_of_the_model_and_its_index_rises_with_each_change(
        steps in prop::collection::vec((0_u64..600, any_step()), 1..150),
    ) {
        let (mut store, mut model, tree) = (Store::default(), Model::default(), Span::prefix(b"a"));
        for (later_ms, step) in steps {
            let before = store.clone();
            (model.now_ms, model.next) = (model.now_ms + later_ms, store.revision() as u64 + 1);
            let compacts = matches!(step, Step::Compact);
            play(&mut store, &mut model, step);
            if compacts && store.revision() == before.revision() {
                prop_assert_eq!(store.index_of(tree.keys()), before.index_of(tree.keys()));
            }
            prop_assert_eq!(Vec::from_iter(store.pairs(Keys::ALL)), Vec::from_iter(model.pairs.values().cloned()));
            prop_assert!(store.sessions().map(|it| &it.lease).eq(model.ends_ms.keys()));
            prop_assert_eq!(store.held_keys().count(), model.pairs.values().filter(|it| it.session != 0).count());
            for keys in [tree.keys(), Keys::One(b"b")] {
                let has_changed = store.pairs(keys).ne(before.pairs(keys));
                prop_assert!(store.index_of(keys) >= before.index_of(keys) + u64::from(has_changed));
            }
        }
    }
}

#[test]
fn sessions_have_a_limit_and_all_of_them_survive_a_snapshot() {
    let mut store = Store::default();
    for lease in 1..=SESSIONS_MAX as i64 {
        assert_eq!(apply(&mut store, 0, begin(lease)).unwrap().session, lease);
    }
    assert_eq!(
        apply(&mut store, 0, begin(i64::MAX)).unwrap().failed[0].fault(),
        Fault::TooMany
    );
    assert!(sent(&store, 5) == store);
}

#[test]
fn a_full_store_lets_a_holder_keep_and_release_its_lock() {
    let mut store = Store::default();
    let ask = |store: &mut Store, verb: Verb| {
        let ops = vec![Op {
            verb: verb.into(),
            key: "a".into(),
            session: 1,
            ..Op::default()
        }];
        apply(
            store,
            0,
            Request {
                ops,
                ..Request::default()
            }
            .to_change(),
        )
        .is_some_and(|it| it.failed.is_empty())
    };
    apply(&mut store, 0, begin(1));
    assert!(ask(&mut store, Verb::Lock));
    apply(
        &mut store,
        0,
        Change::Configure(Settings {
            quota_bytes: 1,
            ..Settings::default()
        }),
    );
    assert_eq!(
        [Verb::Set, Verb::Lock, Verb::Unlock, Verb::Lock].map(|it| ask(&mut store, it)),
        [false, true, true, false]
    );
}
