//! Shown: lists the clients in the queues of locks and elections, both the holders and the
//! waiting clients.
//!
//! Each client in a queue has a key `NAME/LEASE` that is attached to the lease `LEASE`. So this
//! module finds all queues by listing the keys of all leases. This also finds the keys that etcd's
//! client library has written for its own locks.

use std::collections::BTreeSet;
use std::time::Duration;

use dui_kv::{KeySet, Keys, Level, Record, Store};
use prost::Message;
use tokio::time::{Instant, timeout};

use super::order::{Order, places};
use super::queue::{end_of_key, one, until_changed};
use crate::service::access::Service;
use crate::service::error::Error;
use crate::service::forward::method::Method;
use crate::service::route::{Call, Effect, Needs, Plan};

/// The largest number of clients that are shown for one queue.
const SHOWN_MAX: usize = 200;

/// The request to show one queue.
#[derive(Clone, PartialEq, Message)]
pub struct Looked {
    /// The name of the lock or election.
    #[prost(bytes = "vec", tag = "1")]
    pub name: Vec<u8>,
    /// The `mod_revision` that the client last saw for the first key in the queue. 0 means that the
    /// queue was empty.
    #[prost(int64, tag = "2")]
    pub known: i64,
    /// The longest time to wait for a change of the first key in the queue.
    #[prost(uint64, tag = "3")]
    pub wait_ms: u64,
}

/// Several queues.
#[derive(Clone, PartialEq, Message)]
pub struct Queues {
    /// The queues, sorted by name.
    #[prost(message, repeated, tag = "1")]
    pub queues: Vec<Queue>,
}

/// The clients that want the same lock or leadership.
#[derive(Clone, PartialEq, Message)]
pub struct Queue {
    /// The name of the lock or election.
    #[prost(bytes = "vec", tag = "1")]
    pub name: Vec<u8>,
    /// The clients at the front of the queue (at most `SHOWN_MAX`), in the order of their arrival.
    #[prost(message, repeated, tag = "2")]
    pub places: Vec<Shown>,
    /// The total number of clients in the queue.
    #[prost(uint64, tag = "3")]
    pub count: u64,
}

/// One client in a queue.
#[derive(Clone, PartialEq, Message)]
pub struct Shown {
    /// The client's key in the queue.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The revision at which the key was created.
    #[prost(int64, tag = "2")]
    pub create_revision: i64,
    /// The revision at which the key was last changed.
    #[prost(int64, tag = "3")]
    pub mod_revision: i64,
    /// The client's lease. The client's key is deleted together with this lease.
    #[prost(int64, tag = "4")]
    pub lease: i64,
    /// The value that the client announces.
    #[prost(bytes = "vec", tag = "5")]
    pub value: Vec<u8>,
    /// The time since the client's lease was granted, in ms.
    #[prost(uint64, tag = "6")]
    pub age_ms: u64,
}

#[derive(Clone, Message)]
pub(crate) struct AllQueues {}

impl Service {
    /// Lists the queues of all locks and elections that the caller may read.
    pub async fn queues(&self) -> Result<Queues, Error> {
        self.call(AllQueues {}).await
    }

    /// Waits until the first key of a queue differs from the key that the client last saw. Then
    /// returns the queue. The wait lasts at most `wait_ms`.
    pub async fn look(&self, looked: Looked) -> Result<Queue, Error> {
        self.call(looked).await
    }
}

impl Call for AllQueues {
    type Output = Queues;

    fn plan(&self) -> Plan {
        Plan::new(Method::List, Needs::Leader, Effect::Reads)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<Queues, Error> {
        let store = service.consistent.read().await?;
        let now_ms = service.consistent.now_ms();
        let keys = service.judge(store.auth())?.rights.readable().clone();
        let queues = service.pass(move || all(&store, &keys, now_ms)).await;
        Ok(Queues { queues })
    }
}

impl Call for Looked {
    type Output = Queue;

    fn plan(&self) -> Plan {
        Plan::new(Method::Look, Needs::Leader, Effect::Reads)
    }

    fn subject(&self) -> (Method, &[u8]) {
        (Method::Look, &self.name)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<Queue, Error> {
        let time = Duration::from_millis(self.wait_ms);
        let began = Instant::now();
        let order = service.state().orders.share(&self.name);
        loop {
            service.permit_queue(&service.consistent.read().await?, &self.name, Level::Read)?;
            let now_ms = service.consistent.now_ms();
            let left = time.saturating_sub(began.elapsed());
            let (queue, awaited, revision) = order
                .read(service, |order, store| {
                    let first = order.all().next();
                    let is_due =
                        left.is_zero() || first.map_or(0, Record::mod_revision) != self.known;
                    let queue = is_due.then(|| queue(order, store, &self.name, now_ms));
                    // Watch only the first key in the queue, because a new client cannot get in front
                    // of this key. If the queue is empty, watch its whole key range.
                    let awaited =
                        first.map_or_else(|| places(&self.name), |first| one(first.key()));
                    (queue, awaited, store.revision())
                })
                .await?;
            if let Some(queue) = queue {
                return Ok(queue);
            }
            let changed = until_changed(
                service,
                (&self.name, Level::Read),
                vec![awaited],
                None,
                revision,
            );
            if let Ok(changed) = timeout(left, changed).await {
                changed?;
            }
        }
    }
}

fn all(store: &Store, readable: &KeySet, now_ms: u64) -> Vec<Queue> {
    let mut names = BTreeSet::new();
    for lease in store.leases() {
        let end = end_of_key(lease);
        let keys = store.lease_keys(lease);
        names.extend(keys.filter_map(|key| key.strip_suffix(end.as_bytes())));
    }
    names.retain(|name| {
        let range = places(name);
        readable.covers(Keys::new(&range.key, &range.range_end))
    });
    let queue = |name| queue(&Order::of(store, name), store, name, now_ms);
    let mut all: Vec<_> = names.iter().copied().map(queue).collect();
    let held = store
        .held_keys()
        .filter(|it| !names.contains(it) && readable.covers(Keys::One(it)));
    all.extend(held.filter_map(|key| of_session(store, key, now_ms)));
    all.sort_by(|one, other| one.name.cmp(&other.name));
    all
}

/// A key that a session of Consul holds. Its other clients wait without a queue.
fn of_session(store: &Store, key: &[u8], now_ms: u64) -> Option<Queue> {
    let (session, acquired) = store.holder(key)?;
    let name = if session.name.is_empty() {
        "a session of Consul"
    } else {
        &session.name
    };
    let holder = Shown {
        key: key.into(),
        create_revision: acquired,
        mod_revision: acquired,
        lease: session.lease,
        // The first byte marks a lock, as opposed to an election.
        value: format!("\0{} at {}", name.replace('\0', " "), session.node).into(),
        age_ms: now_ms.saturating_sub(store.granted_ms(session.lease)?),
    };
    Some(Queue {
        name: key.into(),
        places: vec![holder],
        count: 1,
    })
}

fn queue(order: &Order, store: &Store, name: &[u8], now_ms: u64) -> Queue {
    let first = order.all().take(SHOWN_MAX);
    Queue {
        name: name.into(),
        places: first.map(|place| shown(place, store, now_ms)).collect(),
        count: order.all().len() as u64,
    }
}

fn shown(place: &Record, store: &Store, now_ms: u64) -> Shown {
    let fields = place.fields();
    let granted_ms = store.granted_ms(fields.lease).unwrap_or(now_ms);
    Shown {
        key: fields.key.into(),
        create_revision: fields.create_revision,
        mod_revision: fields.mod_revision,
        lease: fields.lease,
        value: fields.value.into(),
        age_ms: now_ms.saturating_sub(granted_ms),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_kv::{Change, Command, LeaseGrantRequest, PutRequest};

    use super::*;

    #[test]
    fn places_are_told_from_other_keys_by_their_leases() {
        let mut store = Store::default();
        let mut apply = |now_ms, change| {
            let change = Some(change);
            store.apply(&Command { now_ms, change }).unwrap();
        };
        for (now_ms, id) in [(1_000, 0x2a), (3_000, -1)] {
            apply(now_ms, Change::Grant(LeaseGrantRequest { id, ttl: 9 }));
        }
        for (key, lease) in [
            ("a/b/-1", -1),
            ("a/b/2a", 0x2a),
            ("c/2a", -1),
            ("d/2a", 0),
            ("e", 0x2a),
        ] {
            apply(
                3_000,
                Change::Put(PutRequest {
                    key: key.into(),
                    lease,
                    ..PutRequest::default()
                }),
            );
        }
        let queues = all(&store, &KeySet::ALL, 4_000);
        assert_eq!(queues.len(), 1);
        assert_eq!((&queues[0].name[..], queues[0].count), (&b"a/b"[..], 2));
        let places = queues[0].places.iter();
        let places: Vec<_> = places.map(|place| (place.lease, place.age_ms)).collect();
        assert_eq!(places, [(-1, 1_000), (0x2a, 3_000)]);
    }
}
