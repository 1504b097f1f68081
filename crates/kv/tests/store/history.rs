//! History: who and when, and the entries of earlier moments.

use std::collections::BTreeMap;

use dui_kv::consul::{Op, Request, Session, Verb};
use dui_kv::history::{Ask, Cause, Gap, Moment, Version};
use dui_kv::{Change, Command, CompactionRequest, Keys, PutRequest, Rights, Store};
use proptest::prelude::*;

use crate::steps::{any_key, any_step};
use crate::{answer, sent};

const NOW_MS: u64 = 1_800_000_000_000;

fn command(store: &Store, change: Change) -> Command {
    Command {
        now_ms: store.now_ms() + 400,
        change: Some(change),
    }
}

fn put(key: &str) -> Change {
    Change::Put(PutRequest {
        key: key.into(),
        ..PutRequest::default()
    })
}

fn write(store: &mut Store, change: Change) {
    store.apply(&command(store, change)).unwrap();
}

fn read(store: &Store, prefix: &str, at: Option<Moment>) -> Result<Vec<Version>, Gap> {
    let mut ask = Ask {
        key: prefix.into(),
        is_prefix: true,
        at,
        cursor: Vec::new(),
        limit: 2,
    };
    let mut all = Vec::new();
    loop {
        let page = store.history(&ask, Rights::ALL.readable(), NOW_MS);
        page.gap.map_or(Ok(()), |_| Err(page.gap()))?;
        all.extend(page.versions);
        ask.cursor = page.cursor;
        if ask.cursor.is_empty() {
            return Ok(all);
        }
    }
}

fn of_consul() -> impl Strategy<Value = Change> {
    let verb = prop::sample::select(&[
        Verb::Set,
        Verb::Set,
        Verb::Lock,
        Verb::Unlock,
        Verb::Delete,
        Verb::DeleteTree,
    ]);
    let op = (verb, any_key(), prop::sample::select(&[0, 1, u64::MAX])).prop_map(
        |(verb, key, flags)| Op {
            verb: verb.into(),
            key: key.into(),
            flags,
            session: 3,
            ..Op::default()
        },
    );
    prop::collection::vec(op, 0..3).prop_map(|ops| {
        let session = ops.is_empty().then(|| Session {
            lease: 3,
            ttl_ms: 3_000,
            ..Session::default()
        });
        Request {
            ops,
            session,
            bytes_max: None,
        }
        .to_change()
    })
}

proptest! {
    #[test]
    fn stamps_change_no_answer_and_each_revision_keeps_its_caller_and_its_flags(
        changes in prop::collection::vec(prop_oneof![any_step().prop_map(|it| it.change), of_consul()], 1..70),
        upgrade in 0_u64..20,
    ) {
        let (mut store, mut plain) = (Store::default(), Store::default());
        let (mut stamps, mut states) = (BTreeMap::new(), BTreeMap::new());
        for (number, change) in (0..).zip(changes).filter(|it| it.1.is_consul() || it.1.check().is_ok()) {
            let (before, mut logged) = (store.revision(), change.clone());
            if number >= upgrade {
                let pairs = plain.pairs(Keys::ALL).zip(plain.newest(Keys::ALL));
                let state = pairs.map(|(it, record)| (it.key, it.value, Some(it.flags), it.session | record.fields().lease != 0));
                states.insert(before, Vec::from_iter(state));
                logged = logged.stamped(number, || number.to_string());
            }
            let (ours, theirs) = (store.apply(&command(&store, logged)), plain.apply(&command(&plain, change.clone())));
            match change.is_consul() {
                true => prop_assert_eq!(ours, theirs),
                false => prop_assert_eq!(answer(ours), answer(theirs)),
            }
            let cause = match change {
                Change::Expire(_) => Cause::LeaseExpired,
                Change::Revoke(_) => Cause::LeaseRevoked,
                _ => Cause::Write,
            };
            let stamp = (number >= upgrade).then(|| (number, number.to_string(), cause));
            stamps.extend((before + 1..=store.revision()).map(|it| (it, stamp.clone())));
        }
        let copy = sent(&store, 1);
        prop_assert_eq!((&copy, copy.hash(0)), (&store, plain.hash(0)));
        for (revision, state) in states.split_off(&copy.compacted()) {
            let all = read(&copy, "", Some(Moment::Revision(revision))).unwrap().into_iter();
            prop_assert_eq!(Vec::from_iter(all.map(|it| (it.key, it.value, it.flags, it.is_held))), state);
        }
        let (listed, since) = (read(&copy, "a", None).unwrap(), copy.compacted().max(1));
        for it in &listed {
            prop_assert_eq!(&it.at_ms.map(|at| (at, it.caller.clone(), it.cause())), &stamps[&it.revision]);
        }
        let watched = plain.changes(Keys::Between(b"a", b"b"), since).unwrap().map(|it| (it.key(), it.mod_revision()));
        prop_assert!(watched.eq(listed.iter().rev().map(|it| (&*it.key, it.revision)).filter(|it| it.1 >= since)));
        let present = read(&copy, "a", Some(Moment::Revision(0))).unwrap();
        prop_assert!(present.iter().all(|it| listed.contains(it)));
    }
}

#[test]
fn a_time_is_found_only_if_the_history_is_sure_of_it() {
    let mut store = Store::default();
    write(&mut store, put("old"));
    for (key, at_ms) in [("a", 100), ("a", 200), ("b", 900), ("b", 300), ("a", 400)] {
        write(&mut store, put(key).stamped(at_ms, String::new));
    }
    let at = |store: &Store, key, ms| {
        Ok(read(store, key, Some(Moment::UnixMs(ms)))?
            .first()
            .map(|it| it.version))
    };
    assert_eq!(
        [99, 100, 399, 400].map(|ms| at(&store, "a", ms)),
        [None, Some(1), Some(2), Some(3)].map(Ok)
    );
    assert_eq!(
        [99, 100].map(|ms| at(&store, "old", ms)),
        [Err(Gap::Past), Ok(Some(1))]
    );
    assert_eq!(
        [500, NOW_MS + 1].map(|ms| at(&store, "b", ms)),
        [Gap::Clocks, Gap::Future].map(Err)
    );
    write(
        &mut store,
        Change::Compact(CompactionRequest {
            revision: 4,
            physical: false,
        }),
    );
    assert_eq!(
        [199, 200].map(|ms| at(&store, "a", ms)),
        [Err(Gap::Past), Ok(Some(2))]
    );
}

#[test]
fn a_stamp_takes_ten_bytes_and_callers_beyond_the_table_keep_their_names() {
    let (mut store, mut plain) = (Store::default(), Store::default());
    let name = |number: usize| format!("{number:04}{}", "é".repeat(number % 99));
    for number in 0..1_100 {
        write(&mut store, put("a").stamped(NOW_MS, || name(number)));
        write(&mut plain, put("a"));
        assert!(number >= 1_023 || store.bytes() - plain.bytes() <= 10 * (number as u64 + 1));
    }
    let callers = read(&sent(&store, 0), "a", None).unwrap().into_iter().rev();
    let cut = |name: String| name[..name.len().min(128)].to_owned();
    assert!(
        callers
            .map(|it| it.caller)
            .eq((0..1_100).map(name).map(cut))
    );
}
