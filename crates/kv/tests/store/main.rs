//! Tests of the store. They apply random commands to the store and to a simple model, and
//! compare the results.

#![allow(clippy::unwrap_used)]

mod adoption;
mod auth;
mod client_limits;
mod encoding;
mod history;
mod model;
mod once;
mod roster;
mod rules;
mod sessions;
mod steps;
mod watches;

use dui_kv::{
    Change, Command, CompactionRequest, Error, Keys, Loading, PutRequest, RangeRequest, Record,
    Response, Store,
};
use proptest::prelude::*;

use crate::model::{Answer, Model, pair};
use crate::steps::{Step, any_range, any_step};

/// Applies a step to the store and to the model, and compares the results.
/// Skips a step that a leader would refuse.
fn apply(store: &mut Store, model: &mut Model, step: &Step) {
    if step.change.check().is_err() {
        return;
    }
    let now_ms = store.now_ms() + step.later_ms;
    let command = Command {
        now_ms,
        change: Some(step.change.clone()),
    };
    let result = answer(store.apply(&command));
    assert_eq!(result, model.apply(now_ms, &step.change), "{step:?}");
    assert_eq!(store.revision(), model.revision(), "{step:?}");
}

fn answer(result: Result<Response, Error>) -> Result<(i64, Answer), Error> {
    result.map(|response| (response.revision, Answer::of(&response.body)))
}

fn all_at(revision: i64) -> RangeRequest {
    RangeRequest {
        key: vec![0],
        range_end: vec![0],
        revision,
        ..RangeRequest::default()
    }
}

/// Compares the store with the model. For every readable revision, compares the state at
/// that revision and the changes since that revision.
fn compare(store: &Store, model: &Model) {
    let first = store.compacted().max(1);
    assert_eq!(first, model.compacted.max(1));
    for revision in first..=store.revision() {
        let range = answer(store.range(&all_at(revision)));
        assert_eq!(range, model.range(&all_at(revision)), "at {revision}");
        let changes: Vec<_> = store.changes(Keys::ALL, revision).unwrap().collect();
        let expected = model.changes.iter();
        let expected = expected.filter(|change| change.revision >= revision);
        assert!(
            changes
                .iter()
                .map(|change| pair(change))
                .eq(expected.map(|change| change.pair()))
        );
    }
    let early = store.range(&all_at(first - 1));
    assert_eq!(early.is_err(), first > 1, "revision 0 is the newest");
    assert_eq!(
        store.range(&all_at(store.revision() + 1)),
        Err(Error::FutureRevision)
    );
}

/// Copies a store through a snapshot, and returns the copy. The transfer is interrupted
/// once, after the first `lost` parts, and is then resumed.
fn sent(store: &Store, lost: usize) -> Store {
    let mut loading = Loading::default();
    for part in store.snapshot().take(lost) {
        loading.read(&part).unwrap();
    }
    for part in store.snapshot_from(loading.place()) {
        loading.read(&part).unwrap();
        assert!(loading.read(&part).is_err(), "it comes twice");
    }
    loading.finish().unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]
    #[test]
    fn whatever_clients_do_the_store_is_as_simple_as_its_model(
        steps in prop::collection::vec((any_step(), any_range()), 1..60),
    ) {
        let (mut store, mut model) = (Store::default(), Model::default());
        let mut copies = Vec::new();
        for (number, (step, range)) in steps.iter().enumerate() {
            apply(&mut store, &mut model, step);
            prop_assert_eq!(answer(store.range(range)), model.range(range), "{:?}", range);
            if number % 20 == 0 {
                copies.push((store.clone(), model.clone()));
            }
        }
        compare(&store, &model);
        for (store, model) in &copies {
            compare(store, model);
        }
        let copy = sent(&store, steps.len() % 3);
        prop_assert_eq!(&copy, &store);
        prop_assert_eq!(copy.hash(0), store.hash(0));
    }

    #[test]
    fn compacted_versions_leave_the_memory(
        steps in prop::collection::vec(any_step(), 1..60),
        slice in 1_u64..9,
    ) {
        let (mut store, mut model) = (Store::default(), Model::default());
        for step in &steps {
            apply(&mut store, &mut model, step);
        }
        let step = |change| Step { later_ms: 0, change };
        let last = PutRequest { key: b"last".into(), ..PutRequest::default() };
        apply(&mut store, &mut model, &step(Change::Put(last)));
        let revision = store.revision();
        let compact = CompactionRequest { revision, physical: true };
        apply(&mut store, &mut model, &step(Change::Compact(compact)));
        let hash = store.hash(0);
        while !store.is_swept() {
            apply(&mut store, &mut model, &step(Change::Sweep(slice)));
            prop_assert_eq!(store.hash(0), hash, "a manager may be ahead of another");
        }
        compare(&store, &model);
        let Ok(Response { body: dui_kv::Body::Range(all), .. }) = store.range(&all_at(0)) else {
            panic!("the newest revision can be read");
        };
        let mut by_age = all.kvs.clone();
        by_age.sort_by_cached_key(|record| record.as_stored().0);
        prop_assert!(store.versions().iter_from(0).eq(&by_age));
        prop_assert!(store.versions().iter_from(1).eq(&by_age[1..]));
        // A record is one byte longer than `record.message()`. The store also counts 64 bytes of
        // overhead for each record.
        let size = |record: &Record| record.message().len() as u64 + 1 + 64;
        prop_assert_eq!(store.bytes(), all.kvs.iter().map(size).sum::<u64>());
    }
}

#[test]
fn a_large_store_is_sent_in_many_parts_from_any_place() {
    let mut store = Store::default();
    for number in 0..3_000 {
        let put = PutRequest {
            key: format!("key-{}", number % 2_000).into_bytes(),
            value: vec![7; 1_000],
            ..PutRequest::default()
        };
        let change = Some(Change::Put(put));
        store.apply(&Command { now_ms: 1, change }).unwrap();
    }
    let parts = store.snapshot().count();
    assert!((10..20).contains(&parts), "{parts} parts of 256 KiB");
    for lost in 0..=parts {
        assert!(sent(&store, lost) == store, "lost after {lost}");
    }
    let mut loading = Loading::default();
    for part in store.snapshot().skip(1) {
        assert!(loading.read(&part).is_err());
    }
    assert!(loading.finish().is_err());
}
