//! Queue: the clients that want the same lock or leadership, in the order of
//! their arrival.
//!
//! Each client in the queue has a key `NAME/LEASE`, which is called its *place*. This key
//! is deleted when the lease expires or is revoked. The client with the oldest key holds
//! the lock. Every other client waits until the key of its predecessor is deleted. So one
//! deletion wakes only one client.
//!
//! Etcd's client library (`clientv3/concurrency`) implements the same queue on the client side,
//! with the same keys. So a user of that library and a client of the lock API never hold the same
//! lock at the same time.

use std::time::Duration;

use dui_flow::priority::Priority;
use dui_kv::{
    Body, Change, Compare, CompareResult, CompareTarget, DeleteRangeRequest, FilterType, Keys,
    Level, Operand, Operation, PutRequest, RangeRequest, Record, RequestOp, Response, Store,
    TxnRequest, WatchCreateRequest,
};
use prost::Message;
use tokio::time::{Instant, timeout};

use super::order::{Order, places};
use crate::service::access::Service;
use crate::service::error::Error;

/// A lock has one *slot* for each client that can hold it at the same time. A waiting client
/// watches one key of a predecessor for each slot. If the lock has more than this many slots, the
/// client watches the whole queue instead.
const WATCHED_MAX: usize = 8;

/// A client's entry in the queue of a lock or an election: etcd's `LeaderKey`.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct Place {
    /// The name of the lock or election.
    #[prost(bytes = "vec", tag = "1")]
    pub name: Vec<u8>,
    /// The client's key. It exists as long as the client is in the queue.
    #[prost(bytes = "vec", tag = "2")]
    pub key: Vec<u8>,
    /// The revision at which the key was created. 0 if the key does not exist yet.
    #[prost(int64, tag = "3")]
    pub revision: i64,
    /// The client's lease.
    #[prost(int64, tag = "4")]
    pub lease: i64,
}

/// What a request knows of the key of its place.
#[derive(Clone, Copy)]
pub(super) struct Taken {
    /// The `mod_revision`. A later campaign changes it, at whichever leader.
    pub(super) written: i64,
    /// The leader's term, if this request has created the key.
    pub(super) created_in: Option<u64>,
}

/// Whether it is the client's turn.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Turn {
    /// The client's key no longer exists. Most likely the client's lease has expired.
    Lost,
    /// The client has the lock, or is the leader.
    First,
    /// The client must wait until one of these keys is deleted. They are the keys directly
    /// before the client's own key in the queue. The list has one key for each slot of the
    /// lock.
    Behind(Vec<Record>),
}

impl Service {
    /// Changes the value of a client's key, and returns the revision of the write.
    pub async fn proclaim(&self, place: &Place, value: &[u8]) -> Result<i64, Error> {
        self.fenced(place, place.put(value)).await
    }

    /// Removes a client from its queue, if it is still there. Returns the revision afterwards.
    pub async fn resign(&self, place: &Place) -> Result<i64, Error> {
        let urgent = self.clone().with_priority(Priority::Urgent);
        Ok(urgent
            .txn(place.while_held(place.deletion()))
            .await?
            .revision)
    }

    /// Refuses a caller that may not use the queue `name` at this level. Whoever waits also reads.
    pub(super) fn permit_queue(
        &self,
        store: &Store,
        name: &[u8],
        level: Level,
    ) -> Result<(), Error> {
        let RangeRequest { key, range_end, .. } = places(name);
        let keys = Keys::new(&key, &range_end);
        let permitted = self.permit(store, |it| {
            it.allow(Level::Read, keys) && it.allow(level, keys)
        });
        permitted.map(drop)
    }

    /// Runs `operation` only if the client is still in its queue.
    pub(super) async fn fenced(&self, place: &Place, operation: Operation) -> Result<i64, Error> {
        let outcome = self.txn(place.while_held(operation)).await?;
        outcome
            .succeeded
            .then_some(outcome.revision)
            .ok_or(Error::LockLost)
    }
}

impl Place {
    /// Finds this place in its queue, or adds it at the end.
    ///
    /// An existing entry keeps its value, because this request might be a delayed duplicate. The
    /// client might have announced a newer value in the meantime.
    pub(super) async fn keep(
        self,
        service: &Service,
        value: &[u8],
    ) -> Result<(Self, Taken), Error> {
        let store = service.consistent.read().await?;
        service.permit_queue(&store, &self.name, Level::Write)?;
        let held = self.held(&store).map(|it| (created(it), it.mod_revision()));
        drop(store);
        let Some((revision, written)) = held else {
            return self.take(service, value).await;
        };
        let taken = Taken {
            written,
            created_in: None,
        };
        Ok((Self { revision, ..self }, taken))
    }

    /// Writes the client's key, which adds the client to the queue if it is not there yet.
    pub(super) async fn take(
        self,
        service: &Service,
        value: &[u8],
    ) -> Result<(Self, Taken), Error> {
        let term = service.header(0)?.raft_term;
        let response = service.write_here(Change::Txn(self.taking(value))).await?;
        let written = response.revision;
        let revision = held_already(response).map_or(written, |held| created(&held));
        let taken = Taken {
            written,
            created_in: (revision == written).then_some(term),
        };
        Ok((Self { revision, ..self }, taken))
    }

    /// Waits until the client holds one of the lock's slots, or until its key is deleted.
    /// Returns the client's state, and the revision at which this state was read. If the
    /// timeout `time` expires first, the state is [`Turn::Behind`].
    pub(super) async fn wait(
        &self,
        service: &Service,
        slots: usize,
        time: Duration,
    ) -> Result<(Turn, i64), Error> {
        let began = Instant::now();
        let order = service.state().orders.share(&self.name);
        loop {
            // Another node may have become the leader, so this node's copy of the store can be
            // stale. `read()` makes sure that the copy is up to date.
            let store = service.consistent.read().await?;
            service.permit_queue(&store, &self.name, Level::Write)?;
            drop(store);
            let (turn, revision) = order
                .read(service, |order, store| {
                    (self.turn(order, store, slots), store.revision())
                })
                .await?;
            let Turn::Behind(others) = &turn else {
                return Ok((turn, revision));
            };
            let awaited: Vec<_> = match others.len() {
                // The client must wait until one of the keys in `others` is deleted. Watch only
                // these keys and the client's own key, so that few clients wake up when a client
                // leaves the queue.
                ..=WATCHED_MAX => {
                    let others = others.iter().map(|other| one(other.key()));
                    others.chain([self.range()]).collect()
                }
                _ => vec![places(&self.name)],
            };
            let left = time.saturating_sub(began.elapsed());
            let (filter, right) = (
                Some(FilterType::NoPut.into()),
                (&self.name[..], Level::Write),
            );
            match timeout(
                left,
                until_changed(service, right, awaited, filter, revision),
            )
            .await
            {
                Ok(deleted) => deleted?,
                Err(_) => return Ok((turn, revision)),
            }
        }
    }

    pub(super) fn new(name: Vec<u8>, lease: i64) -> Self {
        Self {
            key: [&name[..], end_of_key(lease).as_bytes()].concat(),
            name,
            revision: 0,
            lease,
        }
    }

    /// Finds out whether it is the client's turn. `slots` must be at least 1.
    pub(super) fn turn(&self, order: &Order, store: &Store, slots: usize) -> Turn {
        if self
            .held(store)
            .is_none_or(|own| created(own) != self.revision)
        {
            return Turn::Lost;
        }
        let earlier: Vec<_> = order.before(self.revision).take(slots).cloned().collect();
        match earlier.len() < slots {
            true => Turn::First,
            false => Turn::Behind(earlier),
        }
    }

    /// Returns the record of the client's key, if this key exists in `store`.
    fn held<'a>(&'a self, store: &'a Store) -> Option<&'a Record> {
        store.newest(Keys::One(&self.key)).next()
    }

    fn range(&self) -> RangeRequest {
        one(&self.key)
    }

    fn put(&self, value: &[u8]) -> Operation {
        Operation::Put(PutRequest {
            key: self.key.clone(),
            value: value.into(),
            lease: self.lease,
            ..PutRequest::default()
        })
    }

    pub(super) fn deletion(&self) -> Operation {
        Operation::Delete(DeleteRangeRequest {
            key: self.key.clone(),
            ..DeleteRangeRequest::default()
        })
    }

    /// Creates a transaction that adds the client to the queue. The transaction writes the key even
    /// if the key already exists. This write changes the key's `mod_revision`. A withdrawal deletes
    /// the key only if `mod_revision` is unchanged. So if an earlier call of the same client is
    /// cancelled, the key stays.
    fn taking(&self, value: &[u8]) -> TxnRequest {
        let held = Operation::Range(self.range());
        TxnRequest {
            failure: vec![operation(held), operation(self.put(value))],
            ..self.while_held(self.put(value))
        }
    }

    /// Creates a transaction that runs the operation `then` only if the client's key still
    /// has the creation revision `self.revision`.
    fn while_held(&self, then: Operation) -> TxnRequest {
        TxnRequest {
            compare: vec![self.condition()],
            success: vec![operation(then)],
            failure: Vec::new(),
        }
    }

    pub(super) fn condition(&self) -> Compare {
        let created = Operand::CreateRevision(self.revision);
        equals(&self.key, CompareTarget::Create, created)
    }
}

pub(super) fn equals(key: &[u8], target: CompareTarget, operand: Operand) -> Compare {
    Compare {
        result: CompareResult::Equal.into(),
        target: target.into(),
        key: key.into(),
        operand: Some(operand),
        ..Compare::default()
    }
}

/// The key of the place that `txn` creates if it is missing, as etcd's client library does.
pub(in crate::service) fn place_taken_by(txn: &TxnRequest) -> Option<Vec<u8>> {
    let Some(Operation::Put(put)) = &txn.success.first()?.request else {
        return None;
    };
    let is_place = put.lease != 0
        && txn.compare.iter().any(|it| it.key == put.key)
        && put.key.ends_with(end_of_key(put.lease).as_bytes());
    is_place.then(|| put.key.clone())
}

/// Returns the suffix of a client's key in a queue: a slash and the lease id in hexadecimal.
pub(super) fn end_of_key(lease: i64) -> String {
    let sign = if lease < 0 { "-" } else { "" };
    format!("/{sign}{:x}", lease.unsigned_abs())
}

/// The key that represents `lease` in the queue of the lock or election `name`.
pub fn lock_key(name: &str, lease: i64) -> String {
    format!("{name}{}", end_of_key(lease))
}

/// Whether `key` is in the queue `name`, but is not the place of one of its clients. Such a key still
/// holds the lock in its turn, because etcd's clients count each key with the prefix.
pub fn is_stray(name: &[u8], key: &[u8], lease: i64) -> bool {
    let end = key.strip_prefix(name).filter(|end| end.starts_with(b"/"));
    end.is_some_and(|end| end != end_of_key(lease).as_bytes())
}

/// A request that reads one key.
pub(super) fn one(key: &[u8]) -> RangeRequest {
    RangeRequest {
        key: key.into(),
        ..RangeRequest::default()
    }
}

/// The revision at which a key was created.
fn created(key: &Record) -> i64 {
    key.fields().create_revision
}

fn first_key(response: Response) -> Option<Record> {
    match response.body {
        Body::Range(range) => range.kvs.into_iter().next(),
        _ => None,
    }
}

/// `taken` is the response to the transaction that `Place::taking` creates. Returns the
/// client's key as it was before the transaction, or `None` if the client was not in the
/// queue.
fn held_already(taken: Response) -> Option<Record> {
    match taken.body {
        Body::Txn { responses, .. } => responses.into_iter().find_map(first_key),
        _ => None,
    }
}

pub(super) fn operation(operation: Operation) -> RequestOp {
    RequestOp {
        request: Some(operation),
    }
}

/// Waits until a key in `ranges` changes after `revision`. `filter` selects a kind of change to
/// ignore. The function can also return early, so the caller must check the keys again. It fails
/// when the caller loses this level for the queue `name`.
pub(super) async fn until_changed(
    service: &Service,
    (name, level): (&[u8], Level),
    ranges: Vec<RangeRequest>,
    filter: Option<i32>,
    revision: i64,
) -> Result<(), Error> {
    let mut reviews = service.state().feeds.reviews();
    let feed = service.state().feeds.open(service.client.as_ref())?;
    for RangeRequest { key, range_end, .. } in ranges {
        let request = WatchCreateRequest {
            key,
            range_end,
            start_revision: revision + 1,
            filters: filter.into_iter().collect(),
            ..WatchCreateRequest::default()
        };
        if !feed.watch(request)? {
            return Ok(());
        }
    }
    let mut has_changed = false;
    loop {
        service.permit_queue(&service.copy()?, name, level)?;
        if has_changed {
            return Ok(());
        }
        tokio::select! {
            changes = feed.next() => has_changed = changes.map(|_| true)?,
            Ok(()) = reviews.changed() => {}
            // The client keeps its place, and its request is repeated at the next leader.
            () = service.leader_lost() => return Err(Error::unled()),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::collections::BTreeSet;

    use dui_kv::Command;

    use super::*;

    /// Creates the leases 1 to 20, and adds one client for each lease to the queue, in this order.
    fn queue(store: &mut Store) -> Vec<Place> {
        let places = (1..=20).map(|lease| {
            apply(
                store,
                Change::Grant(dui_kv::LeaseGrantRequest { id: lease, ttl: 9 }),
            );
            let mut place = Place::new(b"lock".into(), lease);
            let txn = place.while_held(place.put(b""));
            place.revision = apply(store, Change::Txn(txn)).revision;
            place
        });
        places.collect()
    }

    fn apply(store: &mut Store, change: Change) -> Response {
        let change = Some(change);
        store.apply(&Command { now_ms: 1, change }).unwrap()
    }

    /// Creates the change that removes this client from the queue.
    fn leave(place: &Place) -> Change {
        Change::Txn(place.while_held(place.deletion()))
    }

    fn turn(place: &Place, store: &Store, slots: usize) -> Turn {
        place.turn(&Order::of(store, &place.name), store, slots)
    }

    /// Returns the index in `places` of the client that `place` waits for.
    fn waits_for(place: &Place, places: &[Place], store: &Store) -> Option<usize> {
        match turn(place, store, 1) {
            Turn::Behind(other) => places.iter().position(|it| it.key == other[0].key()),
            _ => None,
        }
    }

    #[test]
    fn keys_are_those_of_etcds_clients() {
        let place = Place::new(b"a/b".into(), 0x1f_00ab);
        assert_eq!(place.key, b"a/b/1f00ab");
        assert_eq!(Place::new(b"a".into(), -16).key, b"a/-10");
        assert_eq!(places(b"a").key, b"a/");
        assert_eq!(places(b"a").range_end, b"a0");
    }

    #[test]
    fn each_client_waits_for_the_one_before_it() {
        let mut store = Store::default();
        let places = queue(&mut store);
        assert_eq!(turn(&places[0], &store, 1), Turn::First);
        for (number, place) in places.iter().enumerate().skip(1) {
            assert_eq!(waits_for(place, &places, &store), Some(number - 1));
        }
        apply(&mut store, leave(&places[7]));
        assert_eq!(waits_for(&places[8], &places, &store), Some(6));
        assert_eq!(turn(&places[7], &store, 1), Turn::Lost);
        apply(&mut store, leave(&places[0]));
        assert_eq!(turn(&places[1], &store, 1), Turn::First);
    }

    #[test]
    fn as_many_clients_are_first_as_there_are_slots() {
        let mut store = Store::default();
        let places = queue(&mut store);
        let first = |store: &Store| {
            let is_first = |place: &&Place| turn(place, store, 3) == Turn::First;
            places
                .iter()
                .filter(is_first)
                .map(|place| place.lease)
                .collect::<Vec<_>>()
        };
        assert_eq!(first(&store), [1, 2, 3]);
        apply(&mut store, leave(&places[1]));
        assert_eq!(first(&store), [1, 3, 4]);
        // The last client watches only the three keys directly before its own key. So only
        // a few clients wake up when a client leaves the queue.
        let Turn::Behind(others) = turn(&places[19], &store, 3) else {
            panic!("it has to wait");
        };
        let leases = others.iter().map(|other| other.fields().lease);
        assert_eq!(
            leases.collect::<BTreeSet<_>>(),
            BTreeSet::from([17, 18, 19])
        );
    }

    #[test]
    fn a_client_that_comes_again_has_a_new_place() {
        let mut store = Store::default();
        let places = queue(&mut store);
        let mut again = places[0].clone();
        apply(&mut store, leave(&again));
        again.revision = 0;
        let txn = again.while_held(again.put(b""));
        again.revision = apply(&mut store, Change::Txn(txn)).revision;
        assert_eq!(waits_for(&again, &places, &store), Some(19));
        assert_eq!(turn(&places[0], &store, 1), Turn::Lost);
        // The client's old and new queue entries have the same key. A late request to delete the
        // old entry must not delete the new entry.
        apply(&mut store, leave(&places[0]));
        assert_eq!(waits_for(&again, &places, &store), Some(19));
    }

    #[test]
    fn a_second_call_keeps_the_place_and_writes_its_key_again() {
        let mut store = Store::default();
        let places = queue(&mut store);
        let place = &places[7];
        let again = Place::new(b"lock".into(), place.lease);
        let taken = apply(&mut store, Change::Txn(again.taking(b"")));
        let revision = taken.revision;
        let held = held_already(taken).unwrap();
        assert_eq!(held.fields().create_revision, place.revision);
        // A withdrawal of the earlier call sees that.
        assert!(revision > place.revision);
        assert_eq!(place.held(&store).unwrap().mod_revision(), revision);
        assert_eq!(waits_for(place, &places, &store), Some(6));
    }
}
