//! Leases: grants, renews, revokes and lists leases.

use std::time::Duration;

use dui_flow::rounds::STEP_ITEMS;
use dui_kv::{Body, Change, Header, LeaseGrantRequest, LeaseIds, LeaseRevokeRequest, LeaseTtl};
use futures_util::future::join_all;
use prost::Message;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::access::Service;
use super::decode::malformed;
use super::error::Error;
use super::forward::method::Method;
use super::gathering::{Caller, Renewal};
use super::route::{Call, Effect, Needs, Plan};
use crate::consistent::Place;

/// The largest number of leases that one call renews.
pub const RENEWALS_MAX: usize = 16_384;
/// The shortest time between two calls with gathered renewals. The leader needs longer to answer, so
/// a caller that renews one lease after the other is not delayed.
const GATHER: Duration = Duration::from_millis(20);

/// The result of renewals.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct Renewed {
    /// The cluster, the node that has answered, and the revision of its store.
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    /// For each lease in turn, its time to live in seconds. 0 if it does not exist.
    #[prost(int64, repeated, tag = "2")]
    pub ttls: Vec<i64>,
}

/// The request for the state of a lease: etcd's `LeaseTimeToLiveRequest`.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct LeaseQuery {
    /// The id of the lease.
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// Whether the answer lists the keys of the lease.
    #[prost(bool, tag = "2")]
    pub keys: bool,
    /// Not in etcd. If this is above 0, the answer has at most this many keys, and has `key_count`
    /// and `left_ms`. A leader of an older release ignores it.
    #[prost(uint32, tag = "1000")]
    pub keys_max: u32,
}

/// The state of a lease: etcd's `LeaseTimeToLiveResponse`.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct LeaseState {
    /// The cluster, the node that has answered, and the revision of its store.
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    /// The id of the lease.
    #[prost(int64, tag = "2")]
    pub id: i64,
    /// The remaining time, in seconds. -1 if the lease does not exist.
    #[prost(int64, tag = "3")]
    pub ttl: i64,
    /// The time to live after a renewal, in seconds.
    #[prost(int64, tag = "4")]
    pub granted_ttl: i64,
    /// The keys of the lease, if they were requested.
    #[prost(bytes = "vec", repeated, tag = "5")]
    pub keys: Vec<Vec<u8>>,
    /// The number of keys of the lease. Only from [`Service::lease_details`].
    #[prost(uint64, tag = "1000")]
    pub key_count: u64,
    /// The remaining time, in ms. Only from [`Service::lease_details`].
    #[prost(uint64, tag = "1001")]
    pub left_ms: u64,
}

/// All leases: etcd's `LeaseLeasesResponse`.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct LeaseList {
    /// The cluster, the node that has answered, and the revision of its store.
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    /// The leases.
    #[prost(message, repeated, tag = "2")]
    pub leases: Vec<LeaseId>,
}

/// Names a lease: etcd's `LeaseStatus` and `LeaseKeepAliveRequest`.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct LeaseId {
    /// The id of the lease.
    #[prost(int64, tag = "1")]
    pub id: i64,
}

impl From<i64> for LeaseId {
    fn from(id: i64) -> Self {
        Self { id }
    }
}

#[derive(Clone, Message)]
pub(super) struct AllLeases {}

impl Service {
    /// Creates a lease that the caller must renew; [`Self::lease`] renews by itself. `ttl` is
    /// rounded up to whole seconds, and to at least 2 s.
    pub async fn grant(&self, ttl: Duration) -> Result<LeaseTtl, Error> {
        let ttl = ttl
            .as_millis()
            .div_ceil(1_000)
            .try_into()
            .unwrap_or(i64::MAX);
        match self
            .change(Change::Grant(LeaseGrantRequest { ttl, id: 0 }))
            .await?
            .body
        {
            Body::Lease(lease) => Ok(lease),
            _ => Err(malformed()),
        }
    }

    /// Renews up to [`RENEWALS_MAX`] leases. Concurrent calls on all nodes share a log record.
    pub async fn renew(&self, ids: Vec<i64>) -> Result<Renewed, Error> {
        if ids.len() > RENEWALS_MAX {
            return Err(dui_kv::Error::TooLarge.into());
        }
        if let [id] = ids[..]
            && self.replica().place() != Some(Place::Here)
            && !self.is_forwarded
        {
            let (caller, (reply, renewed)) =
                ((self.credentials(), self.timeout), oneshot::channel());
            if self.state().gatherings.add(&caller, (id, reply)) {
                self.state()
                    .runtime
                    .spawn(self.clone().send_gathered(caller));
            }
            let renewed = tokio::select! {
                renewed = renewed => renewed,
                () = self.node().core.stopped() => return Err(Error::Stopped),
            };
            if let Ok(renewed) = renewed {
                return renewed.map(|(header, ttl)| Renewed {
                    header,
                    ttls: vec![ttl],
                });
            }
        }
        self.call(LeaseIds { ids }).await
    }

    async fn send_gathered(self, caller: Caller) {
        while let Some(renewals) = self.state().gatherings.take(&caller, RENEWALS_MAX) {
            tokio::spawn(self.clone().renew_together(renewals));
            sleep(GATHER).await;
        }
    }

    async fn renew_together(self, renewals: Vec<Renewal>) {
        let (ids, mut replies): (_, Vec<_>) = renewals.into_iter().unzip();
        let renewed = tokio::select! {
            renewed = self.call(LeaseIds { ids }) => renewed,
            _ = join_all(replies.iter_mut().map(oneshot::Sender::closed)) => return,
        };
        // One forbidden lease fails the whole call. Without a reply, each caller asks for itself.
        if matches!(renewed, Err(Error::Denied(_))) && replies.len() > 1 {
            return;
        }
        for (at, reply) in replies.into_iter().enumerate() {
            let own = |all: &Renewed| Ok((all.header, *all.ttls.get(at).ok_or_else(malformed)?));
            // This fails only if the caller has stopped waiting.
            let _ = reply.send(renewed.as_ref().map_err(Error::clone).and_then(own));
        }
    }

    /// Ends a lease, and deletes its keys. Returns the revision afterwards.
    pub async fn revoke(&self, id: i64) -> Result<i64, Error> {
        Ok(self
            .change(Change::Revoke(LeaseRevokeRequest { id }))
            .await?
            .revision)
    }

    /// The remaining time of a lease, and its keys if `keys` is set.
    pub async fn time_to_live(&self, id: i64, keys: bool) -> Result<LeaseState, Error> {
        let keys_max = 0;
        self.call(LeaseQuery { id, keys, keys_max }).await
    }

    /// Like [`Self::time_to_live`], with the first `keys_max` keys (at least 1), and the number of
    /// all keys.
    pub async fn lease_details(&self, id: i64, keys_max: u32) -> Result<LeaseState, Error> {
        let (keys, keys_max) = (true, keys_max.max(1));
        let mut lease = self.call(LeaseQuery { id, keys, keys_max }).await?;
        // A leader of an older release sends all keys, and only whole seconds.
        let seconds = u64::try_from(lease.ttl).unwrap_or_default();
        lease.left_ms = lease.left_ms.max(seconds.saturating_mul(1_000));
        lease.key_count = lease.key_count.max(lease.keys.len() as u64);
        lease.keys.truncate(keys_max as usize);
        Ok(lease)
    }

    /// All leases. A caller that may not read all keys gets only those with keys that it may read.
    pub async fn leases(&self) -> Result<LeaseList, Error> {
        self.call(AllLeases {}).await
    }
}

impl Call for LeaseIds {
    type Output = Renewed;

    fn plan(&self) -> Plan {
        Plan::new(Method::Renew, Needs::Leader, Effect::Idempotent)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<Renewed, Error> {
        // At a revision that is read after the renewal, a lease might no longer exist.
        let header = Some(service.header(service.copy()?.revision())?);
        let permit = |ids: &[i64]| {
            let (store, renewal) = (service.copy()?, Change::KeepAlive(Self { ids: ids.into() }));
            service.permit(&store, |rights| store.permits(rights, &renewal))
        };
        let (mut steps, caller) = (self.ids.chunks(STEP_ITEMS), Some(service.caller()));
        permit(steps.next().unwrap_or_default())?;
        for ids in steps {
            let budget = &service.node().budget;
            budget.pace_renewals(caller.as_ref(), STEP_ITEMS).await;
            permit(ids)?;
        }
        let ttls = service.replica().leader.renew(caller, self.ids).await?;
        Ok(Renewed { header, ttls })
    }
}

impl Call for LeaseQuery {
    type Output = LeaseState;

    fn plan(&self) -> Plan {
        Plan::new(Method::TimeToLive, Needs::Leader, Effect::Reads)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<LeaseState, Error> {
        let (store, id) = (service.consistent.read().await?, self.id);
        service.permit(&store, |it| {
            !self.keys || store.is_lease_within(id, it.readable())
        })?;
        let header = Some(service.header(store.revision())?);
        let now_ms = service.consistent.now_ms();
        let lease = store.lease_until_removed(id, now_ms);
        let (keys_max, key_count, left_ms) = match store.lease_ends_ms(id) {
            Some(ends_ms) if self.keys && self.keys_max > 0 => (
                self.keys_max as usize,
                store.lease_key_count(id) as u64,
                ends_ms.saturating_sub(now_ms),
            ),
            _ => (usize::MAX, 0, 0),
        };
        let keys = match self.keys && lease.is_some() {
            true => {
                let keys = move || {
                    let keys = store.lease_keys(id).take(keys_max);
                    keys.map(<[u8]>::to_vec).collect()
                };
                service.pass(keys).await
            }
            false => Vec::new(),
        };
        let (ttl, granted_ttl) = lease.map_or((-1, 0), |lease| (lease.left, lease.ttl));
        Ok(LeaseState {
            header,
            id,
            ttl,
            granted_ttl,
            keys,
            key_count,
            left_ms,
        })
    }
}

impl Call for AllLeases {
    type Output = LeaseList;

    fn plan(&self) -> Plan {
        Plan::new(Method::Leases, Needs::Leader, Effect::Reads)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<LeaseList, Error> {
        let store = service.consistent.read().await?;
        let header = Some(service.header(store.revision())?);
        let keys = service.judge(store.auth())?.rights.readable().clone();
        let leases = move || {
            // A lease without keys may be anybody's, and whoever knows its id can put a key on it.
            let is_own = |id| {
                store.lease_key_count(id) + store.held_count(id) > 0
                    && store.is_lease_within(id, &keys)
            };
            let shown = store.leases().filter(|id| keys.is_all() || is_own(*id));
            shown.map(|id| LeaseId { id }).collect()
        };
        let leases = service.pass(leases).await;
        Ok(LeaseList { header, leases })
    }
}
