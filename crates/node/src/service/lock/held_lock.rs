//! Held lock: a lock or a leadership that a program holds.

use std::time::Duration;

use dui_kv::{Compare, FilterType, Operation, WatchCreateRequest};
use tokio::time::sleep;

use super::queue::{Place, one};
use super::rounds::{Round, Wanted};
use crate::service::access::Service;
use crate::service::entries::put;
use crate::service::error::Error;
use crate::service::keeper::{Lease, RETRY_AFTER};

/// How long one request waits for the lock.
const ROUND_MS: u64 = 20_000;
/// The first request is short, so that a stray key is reported soon.
const FIRST_ROUND_MS: u64 = 1_000;

/// A held lock, or the leadership of an election. The node renews its lease. Dropping it releases
/// the lock in the background.
#[derive(Debug)]
#[must_use = "dropping a lock releases it"]
pub struct Lock {
    pub(super) lease: Lease,
    place: Place,
}

impl Service {
    /// Waits for the lock `name`. If this program dies, the lock is free after `ttl`. Dropping the
    /// future leaves the queue. `dui lock` and clients of etcd wait in the same queue. Once the wait
    /// has begun, it outlasts any time without a leader.
    pub async fn lock(&self, name: impl Into<Vec<u8>>, ttl: Duration) -> Result<Lock, Error> {
        self.elect(name, Vec::new(), ttl).await
    }

    /// Waits until this program leads the election `name`, and announces `value`, such as its
    /// address. In all else, it is the same as [`Self::lock`].
    pub async fn elect(
        &self,
        name: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
        ttl: Duration,
    ) -> Result<Lock, Error> {
        let mut lease = self.lease(ttl).await?;
        let mut wanted = Wanted {
            name: name.into(),
            lease: lease.id(),
            value: value.into(),
            slots: 1,
            wait_ms: FIRST_ROUND_MS,
        };
        let standing = loop {
            match self.hold_on(&lease, &mut wanted).await {
                Err(Error::LockLost) if lease.has_lapsed() => {}
                held => break held?,
            }
            lease = loop {
                match self.lease(ttl).await {
                    Err(error) if error.may_pass() => sleep(RETRY_AFTER).await,
                    lease => break lease?,
                }
            };
            wanted.lease = lease.id();
        };
        let place = Place {
            name: wanted.name,
            key: standing.key,
            revision: standing.revision,
            lease: lease.id(),
        };
        let (service, watched) = (self.clone(), place.clone());
        lease.lose_after(async move {
            while deleted(&service, &watched).await.is_err() {
                sleep(RETRY_AFTER).await;
            }
        });
        Ok(Lock { lease, place })
    }

    /// Waits until `lease` holds the lock, with enough time left to begin the work.
    async fn hold_on(&self, lease: &Lease, wanted: &mut Wanted) -> Result<Round, Error> {
        let mut reported = None;
        loop {
            let round = tokio::select! {
                biased;
                () = lease.lost() => return Err(Error::LockLost),
                round = self.round(wanted.clone()) => round,
            };
            wanted.wait_ms = ROUND_MS;
            match round {
                Ok(round) if round.is_held && !lease.is_ending() => return Ok(round),
                Ok(round) if round.is_held => sleep(RETRY_AFTER).await,
                Ok(Round { stray, .. }) => {
                    if let Some(key) = stray.as_ref().filter(|_| stray != reported) {
                        tracing::warn!(
                            target: "dui", event = "lock_blocked", key = %String::from_utf8_lossy(key),
                            remedy = "each key under NAME/ holds the lock NAME: move this key elsewhere, or give the lock another name",
                        );
                    }
                    reported = stray;
                }
                // The place in the queue lasts as long as the lease.
                Err(error) if error.may_pass() => sleep(RETRY_AFTER).await,
                Err(Error::Refused(dui_kv::Error::LeaseNotFound)) => return Err(Error::LockLost),
                Err(error) => return Err(error),
            }
        }
    }
}

impl Lock {
    /// The fencing token. Each later holder has a higher one, so a resource can refuse a holder
    /// that was paused and has not noticed its loss.
    pub fn token(&self) -> i64 {
        self.place.revision
    }

    /// The key that exists while the lock is held.
    pub fn key(&self) -> &[u8] {
        &self.place.key
    }

    /// A condition for a transaction. It holds only while this lock is held.
    pub fn condition(&self) -> Compare {
        self.place.condition()
    }

    /// Whether the key was deleted, or the lease may expire at any moment. A lost lock stays lost.
    pub fn is_lost(&self) -> bool {
        self.lease.is_lost()
    }

    /// Waits until [`Self::is_lost`] holds. Safe to cancel.
    pub async fn lost(&self) {
        self.lease.lost().await;
    }

    /// Waits until it is time to stop the work: the lock is lost, or could expire within a third of
    /// its time to live. Safe to cancel.
    pub async fn ending(&self) {
        self.lease.ending().await;
    }

    /// Writes an entry only if the lock is still held. Returns the revision of the write.
    pub async fn put(
        &self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
    ) -> Result<i64, Error> {
        let put = Operation::Put(put(key, value, 0));
        self.lease.service.fenced(&self.place, put).await
    }

    /// Announces another value. Returns the revision of the write.
    pub async fn proclaim(&self, value: impl Into<Vec<u8>>) -> Result<i64, Error> {
        self.lease
            .service
            .proclaim(&self.place, &value.into())
            .await
    }

    /// Releases the lock, and waits until the next client can have it.
    pub async fn release(self) -> Result<(), Error> {
        self.lease.revoke().await
    }
}

/// Waits until the key of `place` is deleted.
async fn deleted(service: &Service, place: &Place) -> Result<(), Error> {
    let (found, revision) = service.range(one(&place.key)).await?;
    if found
        .kvs
        .iter()
        .any(|it| it.fields().create_revision == place.revision)
    {
        let request = WatchCreateRequest {
            key: place.key.clone(),
            start_revision: revision + 1,
            filters: vec![FilterType::NoPut.into()],
            ..WatchCreateRequest::default()
        };
        service.watch_range(request).await?.next().await?;
    }
    Ok(())
}
