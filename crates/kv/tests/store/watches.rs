//! Watches: tests that compare the events of watches with a list of all changes.

use dui_kv::{
    Change, Command, Error, Event, FilterType, PutRequest, Store, WatchCreateRequest, Watches,
};
use proptest::prelude::*;

use crate::apply;
use crate::model::{Changed, Model, contains, pair};
use crate::steps::{any_step, any_watch};

struct Client {
    id: u64,
    request: WatchCreateRequest,
    /// The first revision that the client wants.
    from: i64,
    /// Whether the client reads after each update. If not, it reads only at the end of the test.
    is_fast: bool,
    got: Vec<Event>,
}

impl Client {
    /// Reads all available events.
    fn read(&mut self, watches: &mut Watches, store: &Store) -> Result<(), Error> {
        while watches.is_behind(self.id) {
            if let Some(events) = watches.read(self.id, store)? {
                let last = events.events.last().unwrap();
                assert!(last.change.mod_revision() <= events.revision);
                self.got.extend(events.events);
            }
        }
        Ok(())
    }

    fn wants(&self, changed: &Changed) -> bool {
        let kind = match changed.new {
            Some(_) => FilterType::NoPut,
            None => FilterType::NoDelete,
        };
        changed.revision >= self.from
            && contains(&self.request.key, &self.request.range_end, &changed.key)
            && !self.request.filters().any(|unwanted| unwanted == kind)
    }

    fn check(&self, model: &Model) {
        let expected = model.changes.iter().filter(|changed| self.wants(changed));
        let expected: Vec<&Changed> = expected.collect();
        let got: Vec<_> = self.got.iter().map(|event| pair(&event.change)).collect();
        let changes: Vec<_> = expected.iter().map(|changed| changed.pair()).collect();
        assert_eq!(got, changes, "{:?}", self.request);
        for (event, changed) in self.got.iter().zip(expected) {
            let old = changed.old.clone().filter(|_| self.request.prev_kv);
            let old = old.map(|old| (changed.key.clone(), old));
            let before = event.before.as_ref().map(pair);
            // If the previous version was compacted, the event does not have to contain it.
            let is_gone = before.is_none() && model.compacted > 0;
            assert!(before == old || is_gone, "{before:?}, not {old:?}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]
    #[test]
    fn each_client_learns_each_change_once_and_in_order(
        steps in prop::collection::vec((any_step(), any_watch(), 0_u8..8), 1..60),
        seed in any::<u64>(),
    ) {
        let (mut store, mut model) = (Store::default(), Model::default());
        let mut watches = Watches::new(seed, &store);
        let mut clients: Vec<Client> = Vec::new();
        for (step, request, dice) in steps {
            apply(&mut store, &mut model, &step);
            if dice < 2 {
                let start = request.start_revision;
                let from = if start == 0 { store.revision() + 1 } else { start };
                match watches.add(request.clone(), &store) {
                    Ok(id) => clients.push(Client {
                        id,
                        request,
                        from,
                        is_fast: dice == 0,
                        got: Vec::new(),
                    }),
                    Err(error) => {
                        prop_assert_eq!(error, Error::Compacted);
                        prop_assert!(from < store.compacted());
                    }
                }
            }
            // Sometimes skip `update`, because a real manager can apply several commands before it
            // updates its watches. Always call `update` while compacted changes are still in
            // memory. A real leader also updates its watches before it frees these changes with
            // `Sweep`.
            if dice < 6 || !store.is_swept() {
                let woken = watches.update(&store);
                prop_assert!(woken.iter().all(|id| watches.is_behind(*id)));
                for client in clients.iter_mut().filter(|client| client.is_fast) {
                    client.read(&mut watches, &store).unwrap();
                }
            }
        }
        watches.update(&store);
        for client in &mut clients {
            match client.read(&mut watches, &store) {
                Ok(()) => client.check(&model),
                Err(error) => {
                    prop_assert_eq!(error, Error::Compacted);
                    prop_assert!(!client.is_fast && store.compacted() > 0);
                }
            }
            watches.remove(client.id);
        }
        prop_assert!(watches.update(&store).is_empty());
    }
}

fn write(store: &mut Store, key: &str, times: usize) {
    let put = PutRequest {
        key: key.into(),
        ..PutRequest::default()
    };
    let change = Some(Change::Put(put));
    let command = Command { now_ms: 1, change };
    for _ in 0..times {
        store.apply(&command).unwrap();
    }
}

fn watch(key: &str, start_revision: i64) -> WatchCreateRequest {
    WatchCreateRequest {
        key: key.into(),
        start_revision,
        ..WatchCreateRequest::default()
    }
}

/// The revisions of all events that a watch can read now.
fn revisions(watches: &mut Watches, id: u64, store: &Store) -> Vec<i64> {
    let mut revisions = Vec::new();
    while watches.is_behind(id) {
        let events = watches.read(id, store).unwrap();
        let events = events.into_iter().flat_map(|events| events.events);
        revisions.extend(events.map(|event| event.change.mod_revision()));
    }
    revisions
}

#[test]
fn a_change_that_a_filter_drops_wakes_no_watch() {
    let mut store = Store::default();
    let mut watches = Watches::new(1, &store);
    let mut add = |unwanted: FilterType| {
        let request = WatchCreateRequest {
            filters: vec![unwanted.into(); 1_000],
            ..watch("a", 0)
        };
        watches.add(request, &store).unwrap()
    };
    let (without_puts, with_puts) = (add(FilterType::NoPut), add(FilterType::NoDelete));
    write(&mut store, "a", 1);
    assert_eq!(watches.update(&store), [with_puts]);
    assert!(watches.is_current(without_puts));
}

#[test]
fn a_long_history_is_read_in_parts() {
    let mut store = Store::default();
    write(&mut store, "other", 10_000);
    write(&mut store, "key", 10_000);
    let mut watches = Watches::new(1, &store);
    let id = watches.add(watch("key", 1), &store).unwrap();
    assert_eq!(watches.read(id, &store), Ok(None), "no change of this key");
    assert!(watches.is_behind(id) && !watches.is_current(id));
    let read = revisions(&mut watches, id, &store);
    assert!(read.into_iter().eq(10_002..=20_001));
    assert!(watches.is_current(id));
}

#[test]
fn after_very_many_changes_each_watch_looks_for_its_own() {
    let mut store = Store::default();
    let mut watches = Watches::new(1, &store);
    let later = watches.add(watch("key", 5_000), &store).unwrap();
    let much_later = watches.add(watch("key", 50_000), &store).unwrap();
    write(&mut store, "key", 10_000);
    assert_eq!(watches.update(&store), [later]);
    let read = revisions(&mut watches, later, &store);
    assert!(read.into_iter().eq(5_000..=10_001));
    assert!(watches.is_current(later) && !watches.is_current(much_later));
}
