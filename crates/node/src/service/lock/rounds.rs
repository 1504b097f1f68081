//! Rounds: long polling for locks. A dui client waits for a lock with a series of requests
//! (*rounds*). The client keeps its position in the queue between these requests.
//!
//! A connection can break, and both sides might not notice it. So the client does not rely on one
//! long call. It sends one request after another, to any node. Each request waits only for a few
//! seconds. The client stays in the queue until its lease expires, or until it leaves the queue.
//! Etcd's method `Lock` is different: a client waits in a single call, and is removed from the
//! queue when this call ends.

use std::time::Duration;

use dui_kv::Record;
use prost::Message;

use super::order::Order;
use super::queue::{Place, Turn, is_stray};
use super::withdrawal::Waiter;
use crate::service::access::Service;
use crate::service::error::Error;
use crate::service::forward::method::Method;
use crate::service::route::{Call, Effect, Needs, Plan};

/// A client's request to wait for a lock or an election.
#[derive(Clone, PartialEq, Message)]
pub struct Wanted {
    /// The name of the lock or election.
    #[prost(bytes = "vec", tag = "1")]
    pub name: Vec<u8>,
    /// The client's lease. The client's key in the queue is deleted together with this lease.
    #[prost(int64, tag = "2")]
    pub lease: i64,
    /// The value that the client announces to all other clients.
    #[prost(bytes = "vec", tag = "3")]
    pub value: Vec<u8>,
    /// The number of clients that may have the lock at the same time. 0 means 1.
    #[prost(uint32, tag = "4")]
    pub slots: u32,
    /// The maximum time to wait. If it is 0, the node answers at once whether the client
    /// holds the lock.
    #[prost(uint64, tag = "5")]
    pub wait_ms: u64,
}

/// The response to `Wanted`: the client's state in the queue.
#[derive(Clone, PartialEq, Message)]
pub struct Standing {
    /// The client's key in the queue.
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    /// The revision at which the key was created.
    #[prost(int64, tag = "2")]
    pub revision: i64,
    /// Whether the client has the lock now.
    #[prost(bool, tag = "3")]
    pub is_held: bool,
    /// The value that the first client in the queue announces. Empty if the requesting
    /// client holds the lock.
    #[prost(bytes = "vec", tag = "4")]
    pub first: Vec<u8>,
}

/// A [`Standing`], with a field that older releases neither send nor read.
#[derive(Clone, PartialEq, Message)]
pub struct Round {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    #[prost(int64, tag = "2")]
    pub revision: i64,
    #[prost(bool, tag = "3")]
    pub is_held: bool,
    #[prost(bytes = "vec", tag = "4")]
    pub first: Vec<u8>,
    /// A [stray](is_stray) key that holds the lock or one of its slots.
    #[prost(bytes = "vec", optional, tag = "5")]
    pub stray: Option<Vec<u8>>,
}

impl Service {
    /// Adds the client to the queue if it is not there yet. Then waits until the client holds
    /// the lock, but at most for `wait_ms`.
    pub async fn wait(&self, wanted: Wanted) -> Result<Standing, Error> {
        let round = self.round(wanted).await?;
        Ok(Standing {
            key: round.key,
            revision: round.revision,
            is_held: round.is_held,
            first: round.first,
        })
    }

    #[doc(hidden)]
    pub async fn round(&self, wanted: Wanted) -> Result<Round, Error> {
        self.call(wanted).await
    }
}

// A repeated request finds the key of the first one, and adds no second key.
impl Call for Wanted {
    type Output = Round;

    fn plan(&self) -> Plan {
        Plan::new(Method::Wait, Needs::Leader, Effect::Idempotent)
    }

    fn subject(&self) -> (Method, &[u8]) {
        (Method::Wait, &self.name)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<Round, Error> {
        let slots = self.slots.max(1) as usize;
        let place = Place::new(self.name, self.lease);
        let (key, keeping) = (place.key.clone(), place.keep(service, &self.value));
        let (place, waiter) = Waiter::arrive(service, key, slots, keeping).await?;
        let time = Duration::from_millis(self.wait_ms);
        let order = service.state().orders.share(&place.name);
        let (turn, _) = waiter.wait(&place, slots, time).await?;
        let holders: Vec<Record> = match turn {
            Turn::Lost => return Err(dui_kv::Error::LeaseNotFound.into()),
            Turn::First => Vec::new(),
            Turn::Behind(_) => {
                let holders = |order: &Order, _: &_| order.all().take(slots).cloned().collect();
                order.read(service, holders).await?
            }
        };
        let (strays, clients): (Vec<_>, Vec<_>) = holders
            .iter()
            .map(Record::fields)
            .partition(|it| is_stray(&place.name, it.key, it.lease));
        Ok(Round {
            key: place.key.clone(),
            revision: place.revision,
            is_held: turn == Turn::First,
            first: clients.first().map_or_else(Vec::new, |it| it.value.into()),
            stray: strays.first().map(|it| it.key.into()),
        })
    }
}
