//! Holding: tells a program which of its leases and locks it still has.
//!
//! A lock ends with its key, and anybody who may write that key can delete it while the lease lives
//! on. So a renewal names the key, and the leader looks for it. A watch brings the same news at once.

use std::collections::{BTreeMap, BTreeSet};

use dui_kv::{AuthError, Change, FilterType, Keys, LeaseIds, Store, WatchCreateRequest};
use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use prost::Message;

use crate::service::access::Service;
use crate::service::decode::malformed;
use crate::service::error::Error;
use crate::service::forward::older::Items;
use crate::service::leases::Renewed;
use crate::service::route::{Call, Plan};

/// The most holdings in one call to the leader, which looks for their keys in one step.
const CALL_MAX: usize = 256;
/// How many calls of one request are under way at a time.
const CALLS_AT_ONCE: usize = 8;
/// Stands for the time to live of a lease whose lock has lost its key.
const KEY_DELETED: i64 = -1;
/// The same for a lease that the caller may not renew.
const FORBIDDEN: i64 = -2;

/// A lease, and the lock that a program holds on it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Holding {
    #[prost(int64, tag = "1")]
    pub lease: i64,
    /// Empty if the lease has no lock.
    #[prost(bytes = "vec", tag = "2")]
    pub key: Vec<u8>,
    /// The revision that has created the key. A key that is created again is another place.
    #[prost(int64, tag = "3")]
    pub token: i64,
}

/// Why a holding was not renewed, or has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    LeaseEnded,
    KeyDeleted,
    /// The lease has a key that the caller may not write.
    Forbidden,
}

/// A lease, and what has happened to it.
pub type Failed = (i64, Failure);

/// [`LeaseIds`], with a field that a leader of an older release ignores.
#[derive(Clone, Message)]
pub(crate) struct CheckedRenewal {
    #[prost(int64, repeated, tag = "1")]
    ids: Vec<i64>,
    /// One for each id, or none.
    #[prost(message, repeated, tag = "1000")]
    holdings: Vec<Holding>,
}

/// The failures of a renewal, and a revision up to which it has seen each deletion.
type Outcome = (Vec<Failed>, i64);

#[doc(hidden)]
impl Service {
    /// Renews the leases, and returns those holdings that have failed.
    pub async fn renew_holdings(&self, holdings: &[Holding]) -> Result<Vec<Failed>, Error> {
        Ok(self.renew_in_calls(holdings).await?.0)
    }

    /// Renews the leases once, and reports each failure. Then reports each key that is deleted. The
    /// stream ends as that of [`Self::watches`] does, and if one of its watches ends.
    pub async fn watch_holdings(&self, holdings: Vec<Holding>) -> Result<Items<Failed>, Error> {
        let (failed, revision) = self.renew_in_calls(&holdings).await?;
        let has_failed: BTreeMap<_, _> = failed.iter().copied().collect();
        let leases: BTreeMap<_, _> = holdings
            .into_iter()
            .filter(|it| !it.key.is_empty() && !has_failed.contains_key(&it.lease))
            .map(|it| (it.key, it.lease))
            .collect();
        let keys: Vec<_> = leases.keys().cloned().collect();
        let requests = stream::iter(keys).then(move |key| async move {
            // Thousands of new watches must not keep the thread from its other work.
            tokio::task::consume_budget().await;
            let request = WatchCreateRequest {
                key,
                start_revision: revision.saturating_add(1),
                filters: vec![FilterType::NoPut.into()],
                ..WatchCreateRequest::default()
            };
            Ok(request.into())
        });
        let deletions = self.watches(requests.boxed()).await?.map(move |reply| {
            let watched = reply?.typed()?;
            if watched.canceled {
                return Err(Error::Overloaded);
            }
            let deleted = watched.events.first();
            let lease = deleted.and_then(|it| leases.get(it.change.key()));
            Ok(lease.map(|lease| (*lease, Failure::KeyDeleted)))
        });
        let deletions = deletions.filter_map(|it| std::future::ready(it.transpose()));
        Ok(stream::iter(failed).map(Ok).chain(deletions).boxed())
    }

    async fn renew_in_calls(&self, holdings: &[Holding]) -> Result<Outcome, Error> {
        let calls: Vec<_> = holdings
            .chunks(CALL_MAX)
            .map(|some| self.renew_permitted(some))
            .collect();
        let outcomes = stream::iter(calls).buffered(CALLS_AT_ONCE);
        let outcomes: Vec<_> = outcomes.try_collect().await?;
        Ok(outcomes.into_iter().reduce(joined).unwrap_or_default())
    }

    /// At an older leader, one forbidden lease fails a whole call. Halving finds it, so that the
    /// others are renewed.
    fn renew_permitted<'a>(&'a self, some: &'a [Holding]) -> BoxFuture<'a, Result<Outcome, Error>> {
        Box::pin(async move {
            let renewal = CheckedRenewal {
                ids: some.iter().map(|it| it.lease).collect(),
                holdings: some.to_vec(),
            };
            match (self.call(renewal).await, some) {
                (Ok(renewed), _) if renewed.ttls.len() == some.len() => Ok(outcome(some, renewed)),
                (Ok(_), _) => Err(malformed()),
                (Err(Error::Denied(AuthError::Forbidden)), [one]) => {
                    Ok((vec![(one.lease, Failure::Forbidden)], i64::MAX))
                }
                (Err(Error::Denied(AuthError::Forbidden)), _) => {
                    let (front, back) = some.split_at(some.len() / 2);
                    let front = self.renew_permitted(front).await?;
                    Ok(joined(front, self.renew_permitted(back).await?))
                }
                (Err(error), _) => Err(error),
            }
        })
    }
}

fn outcome(holdings: &[Holding], renewed: Renewed) -> Outcome {
    let failure = |(holding, ttl): (&Holding, i64)| match ttl {
        0 => Some((holding.lease, Failure::LeaseEnded)),
        KEY_DELETED => Some((holding.lease, Failure::KeyDeleted)),
        FORBIDDEN => Some((holding.lease, Failure::Forbidden)),
        _ => None,
    };
    let failed = holdings.iter().zip(renewed.ttls).filter_map(failure);
    let revision = renewed.header.unwrap_or_default().revision;
    (failed.collect(), revision)
}

fn joined((mut failed, revision): Outcome, other: Outcome) -> Outcome {
    failed.extend(other.0);
    (failed, revision.min(other.1))
}

impl Holding {
    /// Only a key of this lease counts, so the answer tells nothing about the keys of others.
    fn is_deleted(&self, store: &Store) -> bool {
        let mut found = store.newest(Keys::One(&self.key)).map(|it| it.fields());
        !self.key.is_empty()
            && store.revision() >= self.token
            && !found.any(|it| it.create_revision == self.token && it.lease == self.lease)
    }
}

impl Call for CheckedRenewal {
    type Output = Renewed;

    fn plan(&self) -> Plan {
        LeaseIds::default().plan()
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<Renewed, Error> {
        let Self { ids, holdings } = self;
        let are_alike = holdings.iter().map(|it| &it.lease).eq(&ids);
        if holdings.len() > CALL_MAX || !holdings.is_empty() && !are_alike {
            return Err(malformed());
        }
        if holdings.is_empty() {
            return LeaseIds { ids }.run(service).await;
        }
        let (budget, caller) = (&service.node().budget, service.caller());
        budget.pace_renewals(Some(&caller), ids.len()).await;
        let ids = permitted(service, ids)?;
        let mut renewed = LeaseIds { ids: ids.clone() }.run(service).await?;
        let ttls: BTreeMap<_, _> = ids.into_iter().zip(renewed.ttls).collect();
        // The renewal has been applied, so this copy has all that was written before the call.
        let store = service.copy()?;
        let judged = holdings.iter().map(|it| match ttls.get(&it.lease) {
            None => FORBIDDEN,
            Some(1..) if it.is_deleted(&store) => KEY_DELETED,
            Some(ttl) => *ttl,
        });
        renewed.ttls = judged.collect();
        Ok(renewed)
    }
}

/// Those leases that the caller may renew, each once.
fn permitted(service: &Service, ids: Vec<i64>) -> Result<Vec<i64>, Error> {
    let store = service.copy()?;
    let rights = service.permit(&store, |_| true)?.rights;
    let renewal = |id: &i64| Change::KeepAlive(LeaseIds { ids: vec![*id] });
    let ids = BTreeSet::from_iter(ids).into_iter();
    Ok(ids
        .filter(|id| store.permits(&rights, &renewal(id)))
        .collect())
}
