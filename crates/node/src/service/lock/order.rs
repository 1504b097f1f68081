//! Order: the queue of a lock or an election, sorted by creation revision. Each client in
//! the queue has one key, which is called its *place*.
//!
//! The store sorts keys by name, not by creation revision. So the store must visit all keys of a
//! queue to find the predecessor of one key. After a leader change, this search is needed for every
//! waiting client. With 10,000 clients, the searches would take many seconds. To avoid that, all
//! requests for one queue share one sorted list. Each request updates this list with only the
//! changes since the previous request.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use dui_core::mutex::lock;
use dui_flow::passes::VISITS_HERE_MAX;
use dui_kv::{Keys, RangeRequest, Record, Store, prefix_range};
use dui_managers::ids::ClusterId;

/// A request that reads the keys of all clients in one queue.
pub(crate) fn places(name: &[u8]) -> RangeRequest {
    let (key, range_end) = prefix_range(&[name, b"/"].concat());
    RangeRequest {
        key,
        range_end,
        ..RangeRequest::default()
    }
}

/// The keys of a queue at one revision, sorted by creation revision.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Order {
    revision: i64,
    /// The records of the queue, sorted by creation revision and then by key. The key
    /// breaks ties, because one transaction can create several keys.
    places: BTreeMap<(i64, Vec<u8>), Record>,
}

impl Order {
    /// Reads the keys of the queue `name` from `store`, and sorts them.
    pub(crate) fn of(store: &Store, name: &[u8]) -> Self {
        let range = places(name);
        let found = store.newest(Keys::new(&range.key, &range.range_end));
        Self::sorted(found, store.revision())
    }

    /// Sorts the keys that a queue has at `revision`.
    pub(super) fn sorted<'a>(found: impl Iterator<Item = &'a Record>, revision: i64) -> Self {
        Self {
            revision,
            places: found
                .filter(|it| is_place(it))
                .map(|place| (rank(place), place.clone()))
                .collect(),
        }
    }

    /// All keys of the queue, the oldest first.
    pub(crate) fn all(&self) -> impl ExactSizeIterator<Item = &Record> {
        self.places.values()
    }

    /// The keys of the queue that were created before `revision`, the newest first.
    pub(super) fn before(&self, revision: i64) -> impl Iterator<Item = &Record> {
        let earlier = self.places.range(..(revision, Vec::new()));
        earlier.rev().map(|(_, place)| place)
    }

    /// Updates this order with the new changes in `store`. Returns `None` if some of the needed
    /// changes are compacted, if they exceed `most`, or if it is faster to sort all keys again.
    pub(super) fn follow(&mut self, store: &Store, name: &[u8], most: usize) -> Option<()> {
        let range = places(name);
        let keys = Keys::new(&range.key, &range.range_end);
        let changes = store.changes(keys, self.revision + 1).ok()?;
        if store.revision() < self.revision || changes.size_hint().1? > most.min(self.places.len())
        {
            return None;
        }
        for change in changes {
            match change.is_deletion() {
                true => self.apply(change, Some(store.before(change)?)),
                false => self.apply(change, None),
            }
        }
        self.revision = store.revision();
        Some(())
    }

    /// Applies one change to the queue. If `change` is a deletion, `before` is the deleted version
    /// of the key. The creation revision of `before` gives the key's position in the queue. If
    /// `before` is `None`, this function scans the whole queue for the key.
    pub(crate) fn apply(&mut self, change: &Record, before: Option<&Record>) {
        match (change.is_deletion(), before) {
            _ if !is_place(change) => {}
            (false, _) => drop(self.places.insert(rank(change), change.clone())),
            (true, Some(deleted)) => drop(self.places.remove(&rank(deleted))),
            (true, None) => self.places.retain(|(_, key), _| key != change.key()),
        }
    }
}

impl Drop for Order {
    fn drop(&mut self) {
        if self.places.len() > VISITS_HERE_MAX
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let places = std::mem::take(&mut self.places);
            runtime.spawn_blocking(move || drop(places));
        }
    }
}

/// The record of the job `jobs/nightly` lasts for weeks, and must not hold the lock `jobs`. The key
/// of a client ends with its lease.
fn is_place(record: &Record) -> bool {
    !record.key().ends_with(b".runs")
}

fn rank(place: &Record) -> (i64, Vec<u8>) {
    let fields = place.fields();
    (fields.create_revision, fields.key.into())
}

/// Maps the name of a queue to its `Order`. The map contains only queues with requests in progress.
#[derive(Debug, Default)]
pub(crate) struct Orders(Mutex<BTreeMap<Vec<u8>, Shared>>);

#[derive(Debug, Default)]
struct Shared {
    requests: usize,
    used: Arc<tokio::sync::Mutex<Used>>,
}

#[derive(Debug, Default)]
pub(super) struct Used {
    pub(super) cluster: Option<ClusterId>,
    pub(super) order: Order,
}

impl Used {
    pub(super) fn update(&mut self, cluster: ClusterId, store: &Store, name: &[u8]) {
        let is_same = self.cluster.replace(cluster) == Some(cluster);
        if !is_same || self.order.follow(store, name, usize::MAX).is_none() {
            self.order = Order::of(store, name);
        }
    }
}

impl Orders {
    /// Returns a handle to the shared order of a queue. The order stays in memory at least
    /// until this handle is dropped.
    pub(crate) fn share<'a>(&'a self, name: &'a [u8]) -> SharedOrder<'a> {
        let mut orders = self.lock();
        let shared = orders.entry(name.into()).or_default();
        shared.requests += 1;
        SharedOrder {
            orders: self,
            name,
            used: shared.used.clone(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Vec<u8>, Shared>> {
        lock(&self.0)
    }
}

/// A handle through which one request reads the shared order of a queue.
#[derive(Debug)]
pub(crate) struct SharedOrder<'a> {
    orders: &'a Orders,
    pub(super) used: Arc<tokio::sync::Mutex<Used>>,
    pub(super) name: &'a [u8],
}

impl Drop for SharedOrder<'_> {
    fn drop(&mut self) {
        let mut orders = self.orders.lock();
        if let Some(shared) = orders.get_mut(self.name) {
            shared.requests -= 1;
            if shared.requests == 0 {
                orders.remove(self.name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_kv::{Change, Command, CompactionRequest, DeleteRangeRequest, PutRequest};

    use super::*;

    fn apply(store: &mut Store, change: Change) {
        let change = Some(change);
        store.apply(&Command { now_ms: 1, change }).unwrap();
    }

    fn put(store: &mut Store, key: &str) {
        let put = PutRequest {
            key: key.into(),
            ..PutRequest::default()
        };
        apply(store, Change::Put(put));
    }

    fn delete(store: &mut Store, key: &str) {
        let delete = DeleteRangeRequest {
            key: key.into(),
            ..DeleteRangeRequest::default()
        };
        apply(store, Change::Delete(delete));
    }

    /// Creates a store with the keys `q/9` to `q/0`, written in this order.
    fn queue() -> Store {
        let mut store = Store::default();
        for number in (0..10).rev() {
            put(&mut store, &format!("q/{number}"));
        }
        store
    }

    #[test]
    fn an_order_follows_a_few_changes_without_sorting_again() {
        let mut store = queue();
        let mut order = Order::of(&store, b"q");
        for key in ["q/5", "q/new", "q/brief", "other"] {
            put(&mut store, key);
        }
        for key in ["q/9", "q/3", "q/brief"] {
            delete(&mut store, key);
        }
        put(&mut store, "q/9");
        assert_eq!(order.follow(&store, b"q", usize::MAX), Some(()));
        assert_eq!(order, Order::of(&store, b"q"));
        let ends = order.all().map(|place| place.key()[2]);
        assert_eq!(ends.collect::<Vec<_>>(), b"87654210n9");
    }

    #[test]
    fn an_order_does_not_visit_more_changes_than_it_has_places() {
        let mut store = queue();
        for number in 0..100 {
            put(&mut store, &format!("other/{number}"));
        }
        let mut order = Order::of(&store, b"q");
        let all_others = DeleteRangeRequest {
            key: places(b"other").key,
            range_end: places(b"other").range_end,
            ..DeleteRangeRequest::default()
        };
        apply(&mut store, Change::Delete(all_others));
        assert_eq!(order.follow(&store, b"q", usize::MAX), None);
    }

    #[test]
    fn an_order_is_right_after_a_compaction_at_any_revision() {
        for kept in 0..4 {
            let (mut store, mut used) = (queue(), Used::default());
            used.update(ClusterId(1), &store, b"q");
            for key in ["q/9", "q/3", "q/4"] {
                delete(&mut store, key);
            }
            let compaction = CompactionRequest {
                revision: store.revision() - kept,
                ..CompactionRequest::default()
            };
            apply(&mut store, Change::Compact(compaction));
            used.update(ClusterId(1), &store, b"q");
            assert_eq!(used.order, Order::of(&store, b"q"), "{kept}");
        }
    }

    #[test]
    fn another_cluster_has_another_order_at_the_same_revision() {
        let (mut one, mut other, mut used) = (queue(), queue(), Used::default());
        put(&mut one, "q/one");
        put(&mut other, "q/other");
        used.update(ClusterId(1), &one, b"q");
        used.update(ClusterId(2), &other, b"q");
        assert_eq!(used.order, Order::of(&other, b"q"));
    }

    #[test]
    fn an_order_is_freed_with_its_last_request() {
        let orders = Orders::default();
        let (first, second) = (orders.share(b"q"), orders.share(b"q"));
        drop(first);
        assert_eq!(orders.lock().len(), 1);
        drop(second);
        assert!(orders.lock().is_empty());
    }
}
