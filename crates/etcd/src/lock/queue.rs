//! Queue: the clients that want the same lock or leadership, in the order of
//! their arrival.
//!
//! Each client has a key `NAME/LEASE`, which is deleted when the lease expires or is
//! revoked. The client with the oldest key has the lock. Every other client waits until the
//! key before its own key is deleted. So one deletion wakes only one client.
//!
//! Etcd's clients can do the same without this API (`clientv3/concurrency`). They use the
//! same keys. So such a client and a client of this API never hold the same lock at the
//! same time.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use dui_kv::{
    Body, Change, Compare, CompareResult, CompareTarget, DeleteRangeRequest, FilterType, Keys,
    LeaseGrantRequest, LeaseRevokeRequest, Operand, Operation, PutRequest, RangeRequest, Record,
    RequestOp, Response, Store, TxnRequest, WatchCreateRequest,
};
use prost::Message;
use tokio::time::{Instant, timeout};
use tonic::Status;

use super::order::{Order, places};
use crate::error::status;
use crate::lease::new_id;
use crate::service::{Etcd, TIME_MAX};

const TXN: &str = "/etcdserverpb.KV/Txn";
const REVOKE: &str = "/etcdserverpb.Lease/LeaseRevoke";

/// If a client has no lease, it gets a lease with this time to live. Etcd has the same value.
const TTL_S: i64 = 60;
/// How often this lease is renewed while the client waits.
const RENEW_EVERY: Duration = Duration::from_secs(20);

/// A client watches at most this many places before its own place. If the lock has more
/// slots than this, the client watches the whole queue.
const WATCHED_MAX: usize = 8;

/// A client's place in a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    /// The name of the lock or election.
    pub(crate) name: Vec<u8>,
    /// The key of the place. It exists as long as the client has the place.
    pub(crate) key: Vec<u8>,
    /// The revision that created the key. 0 if the key does not exist yet.
    pub(crate) revision: i64,
    pub(crate) lease: i64,
}

/// Whether it is the client's turn.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Turn {
    /// The place does not exist any more. Most likely its lease has expired.
    Lost,
    /// The client has the lock, or is the leader.
    First,
    /// The client must wait until one of these places is free. The list has one place for
    /// each slot of the lock. These places come directly before the client's own place.
    Behind(Vec<Record>),
}

impl Place {
    /// Takes the last place in the queue, unless this lease already has a place. Then waits
    /// until this place is the first one. Returns the place, and the revision at which it
    /// was the first one. This revision is `None` if the client has lost the place.
    ///
    /// If the client stops waiting, it loses the place. After an error, it
    /// keeps the place, because the request is then sent to the next leader. A
    /// client without a lease gets a new lease from the next leader, and so
    /// also a new place.
    pub(crate) async fn reach(
        etcd: &Etcd,
        name: Vec<u8>,
        lease: i64,
        value: &[u8],
    ) -> Result<(Self, Option<i64>), Status> {
        if lease != 0 {
            let (place, taken) = Self::take(etcd, name, lease, value).await?;
            let mut leaving = Leaving::new(etcd, TXN, place.withdrawal(taken));
            let first = place.first(etcd).await;
            leaving.stay();
            return Ok((place, first?));
        }
        let id = new_id()?;
        let mut leaving = Leaving::new(etcd, REVOKE, LeaseRevokeRequest { id });
        let grant = LeaseGrantRequest { id, ttl: TTL_S };
        etcd.write(Change::Grant(grant)).await?;
        let (place, _) = Self::take(etcd, name, id, value).await?;
        let first = renewed(etcd, id, place.first(etcd)).await?;
        if first.is_some() {
            leaving.stay();
        }
        Ok((place, first))
    }

    /// Returns the place of this lease. If the lease has no place, takes the
    /// last place in the queue.
    ///
    /// An existing place keeps its value. This request may be an old duplicate that arrives
    /// late, and the client may have announced another value since then.
    pub(super) async fn keep(
        etcd: &Etcd,
        name: Vec<u8>,
        lease: i64,
        value: &[u8],
    ) -> Result<Self, Status> {
        let place = Self::new(name, lease);
        let store = etcd.consistent().read().await.map_err(status)?;
        let held = place.held(&store).map(created);
        drop(store);
        if let Some(revision) = held {
            return Ok(Self { revision, ..place });
        }
        let (place, _) = Self::take(etcd, place.name, lease, value).await?;
        Ok(place)
    }

    /// Takes a place. Also returns the revision that has written its key.
    async fn take(
        etcd: &Etcd,
        name: Vec<u8>,
        lease: i64,
        value: &[u8],
    ) -> Result<(Self, i64), Status> {
        let mut place = Self::new(name, lease);
        let taken = etcd.write(Change::Txn(place.taking(value))).await?;
        let revision = taken.revision;
        place.revision = match held_already(taken) {
            Some(held) => held.fields().create_revision,
            None => revision,
        };
        Ok((place, revision))
    }

    /// Changes the value of the key. Returns the revision of this change.
    /// Returns `None` if the client has lost the place.
    pub(crate) async fn announce(&self, etcd: &Etcd, value: &[u8]) -> Result<Option<i64>, Status> {
        let announcement = Change::Txn(self.while_held(self.put(value)));
        let response = etcd.write(announcement).await?;
        let is_held = matches!(
            response.body,
            Body::Txn {
                succeeded: true,
                ..
            }
        );
        Ok(is_held.then_some(response.revision))
    }

    /// Gives up the place, if the client still has it. Returns the revision after that.
    pub(crate) async fn leave(&self, etcd: &Etcd) -> Result<i64, Status> {
        let deletion = Change::Txn(self.while_held(self.deletion()));
        Ok(etcd.write(deletion).await?.revision)
    }

    async fn first(&self, etcd: &Etcd) -> Result<Option<i64>, Status> {
        let (turn, revision) = self.wait(etcd, 1, Duration::MAX).await?;
        Ok((turn == Turn::First).then_some(revision))
    }

    /// Waits until this place has one of the slots, or is lost. Returns the revision at
    /// which this was the case. If the timeout `time` expires first, the result is
    /// [`Turn::Behind`].
    pub(super) async fn wait(
        &self,
        etcd: &Etcd,
        slots: usize,
        time: Duration,
    ) -> Result<(Turn, i64), Status> {
        let began = Instant::now();
        let order = etcd.orders().share(&self.name);
        loop {
            // Another node may have become the leader, so this node's own copy can be stale.
            etcd.consistent().read().await.map_err(status)?;
            let (turn, revision) = order.read(etcd.consistent(), |order, store| {
                (self.turn(order, store, slots), store.revision())
            })?;
            let Turn::Behind(others) = &turn else {
                return Ok((turn, revision));
            };
            let awaited: Vec<_> = match others.len() {
                // No slot is free while all of these places exist. So watch only these
                // places and this client's own place. Then only a few clients wake up when
                // a client leaves the queue.
                ..=WATCHED_MAX => {
                    let others = others.iter().map(|other| one(other.key()));
                    others.chain([self.range()]).collect()
                }
                _ => vec![places(&self.name)],
            };
            let left = time.saturating_sub(began.elapsed());
            let deleted = until_changed(etcd, awaited, Some(FilterType::NoPut.into()), revision);
            match timeout(left, deleted).await {
                Ok(deleted) => deleted?,
                Err(_) => return Ok((turn, revision)),
            }
        }
    }

    fn new(name: Vec<u8>, lease: i64) -> Self {
        Self {
            key: [&name[..], end_of_key(lease).as_bytes()].concat(),
            name,
            revision: 0,
            lease,
        }
    }

    /// Finds out whether it is the client's turn. `slots` must be at least 1.
    fn turn(&self, order: &Order, store: &Store, slots: usize) -> Turn {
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

    /// The key of this lease, if it exists.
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

    fn deletion(&self) -> Operation {
        Operation::Delete(DeleteRangeRequest {
            key: self.key.clone(),
            ..DeleteRangeRequest::default()
        })
    }

    /// A transaction that takes the place. It writes the key even if the lease
    /// already has the place. After that, an earlier call of the same client
    /// can no longer give up the place.
    fn taking(&self, value: &[u8]) -> TxnRequest {
        let held = Operation::Range(self.range());
        TxnRequest {
            failure: vec![operation(held), operation(self.put(value))],
            ..self.while_held(self.put(value))
        }
    }

    /// A transaction that gives up the place. It does nothing if a later call
    /// of the same client has taken the place again. `taken` is the revision
    /// that [`Self::take`] returned.
    fn withdrawal(&self, taken: i64) -> TxnRequest {
        let (target, operand) = (CompareTarget::Mod, Operand::ModRevision(taken));
        self.only_if(target, operand, self.deletion())
    }

    /// A transaction that carries out an operation only if the client has the place.
    fn while_held(&self, then: Operation) -> TxnRequest {
        let operand = Operand::CreateRevision(self.revision);
        self.only_if(CompareTarget::Create, operand, then)
    }

    fn only_if(&self, target: CompareTarget, operand: Operand, then: Operation) -> TxnRequest {
        let condition = Compare {
            result: CompareResult::Equal.into(),
            target: target.into(),
            key: self.key.clone(),
            operand: Some(operand),
            ..Compare::default()
        };
        TxnRequest {
            compare: vec![condition],
            success: vec![operation(then)],
            failure: Vec::new(),
        }
    }
}

/// A guard that gives up a client's place when it is dropped. This happens when the client
/// disconnects, and such a client must not get the lock.
struct Leaving<'a> {
    etcd: &'a Etcd,
    /// The method and the request that give up the place.
    by: Option<(&'static str, Bytes)>,
}

impl<'a> Leaving<'a> {
    fn new(etcd: &'a Etcd, method: &'static str, request: impl Message) -> Self {
        let by = Some((method, request.encode_to_vec().into()));
        Self { etcd, by }
    }

    /// Disarms the guard, so the client keeps its place.
    fn stay(&mut self) {
        self.by = None;
    }
}

impl Drop for Leaving<'_> {
    fn drop(&mut self) {
        if let Some((method, request)) = self.by.take() {
            let etcd = self.etcd.clone();
            // Another node may be the leader now.
            self.etcd.tunnels().spawn(async move {
                // If there is no leader, the place is deleted when its lease expires.
                let _ = etcd.unary(method, request).await;
            });
        }
    }
}

/// Waits for a result, and keeps renewing a lease until then.
async fn renewed<T>(etcd: &Etcd, lease: i64, waiting: impl Future<Output = T>) -> T {
    let mut waiting = pin!(waiting);
    loop {
        if let Ok(waited) = timeout(RENEW_EVERY, waiting.as_mut()).await {
            return waited;
        }
        // Ignore an error here. If there is no leader, the wait also fails.
        let _ = timeout(TIME_MAX, etcd.consistent().keep_alive(lease)).await;
    }
}

/// The suffix of a place's key. It contains the lease id.
pub(super) fn end_of_key(lease: i64) -> String {
    let sign = if lease < 0 { "-" } else { "" };
    format!("/{sign}{:x}", lease.unsigned_abs())
}

/// The key that represents `lease` in the queue of the lock or election `name`.
pub fn lock_key(name: &str, lease: i64) -> String {
    format!("{name}{}", end_of_key(lease))
}

/// A request that reads one key.
pub(super) fn one(key: &[u8]) -> RangeRequest {
    RangeRequest {
        key: key.into(),
        ..RangeRequest::default()
    }
}

/// The revision that created a key.
fn created(key: &Record) -> i64 {
    key.fields().create_revision
}

fn first_key(response: Response) -> Option<Record> {
    match response.body {
        Body::Range(range) => range.kvs.into_iter().next(),
        _ => None,
    }
}

/// The key of the place that the lease already has. `None` if it had no place.
fn held_already(taken: Response) -> Option<Record> {
    match taken.body {
        Body::Txn { responses, .. } => responses.into_iter().find_map(first_key),
        _ => None,
    }
}

fn operation(operation: Operation) -> RequestOp {
    RequestOp {
        request: Some(operation),
    }
}

/// Waits until a key in these ranges changes after this revision. `filter` selects a kind
/// of change to ignore. The function may also return without such a change.
pub(super) async fn until_changed(
    etcd: &Etcd,
    ranges: Vec<RangeRequest>,
    filter: Option<i32>,
    revision: i64,
) -> Result<(), Status> {
    let feed = etcd.feeds().open(etcd.consumer())?;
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
    feed.next().await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::collections::BTreeSet;

    use dui_kv::Command;

    use super::*;

    /// Creates the leases 1 to 20. Each of them takes a place, in this order.
    fn queue(store: &mut Store) -> Vec<Place> {
        let places = (1..=20).map(|lease| {
            apply(
                store,
                Change::Grant(LeaseGrantRequest { id: lease, ttl: 9 }),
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

    /// The client with this place gives it up.
    fn leave(place: &Place) -> Change {
        Change::Txn(place.while_held(place.deletion()))
    }

    fn turn(place: &Place, store: &Store, slots: usize) -> Turn {
        place.turn(&Order::of(store, &place.name), store, slots)
    }

    /// The index in `places` of the place that `place` waits for.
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
        // The last client only watches the places directly before its own. So
        // few clients wake when one leaves.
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
        // The request that gives up the earlier place must not delete the new place.
        apply(&mut store, leave(&places[0]));
        assert_eq!(waits_for(&again, &places, &store), Some(19));
    }

    #[test]
    fn a_call_that_ends_leaves_the_place_to_the_next_one_of_its_client() {
        let mut store = Store::default();
        let places = queue(&mut store);
        let place = &places[7];
        let again = Place::new(b"lock".into(), place.lease);
        let taken = apply(&mut store, Change::Txn(again.taking(b"")));
        let revision = taken.revision;
        let held = held_already(taken).unwrap();
        assert_eq!(held.fields().create_revision, place.revision);

        let earlier = place.withdrawal(place.revision);
        apply(&mut store, Change::Txn(earlier));
        assert_eq!(waits_for(place, &places, &store), Some(6));
        let later = place.withdrawal(revision);
        apply(&mut store, Change::Txn(later));
        assert_eq!(turn(place, &store, 1), Turn::Lost);
    }
}
