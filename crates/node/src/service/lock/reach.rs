//! Reach: waits for the front of a queue in one call, as etcd's methods `Lock` and `Campaign` do.

use std::pin::pin;
use std::time::Duration;

use dui_kv::{Change, LeaseGrantRequest, Level};
use tokio::time::timeout;

use super::queue::{Place, Turn};
use super::withdrawal::Waiter;
use crate::service::access::Service;
use crate::service::error::{Error, Limit};

/// If a client has no lease, the node creates a lease with this time to live, in seconds. Etcd uses
/// the same value.
const TTL_S: i64 = 60;
/// How often the node renews a lease that it has created for a waiting client.
const RENEW_EVERY: Duration = Duration::from_secs(20);

impl Place {
    /// If the queue has no key for `lease` yet, adds the client to the end of the queue. Then waits
    /// until the client is at the front of the queue. Returns the client's `Place`, and the
    /// revision at which the client was at the front. The revision is `None` if the client's key
    /// was deleted during the wait.
    ///
    /// If the client stops waiting, its key is [withdrawn](super::withdrawal).
    /// If the wait fails with an error, the key
    /// stays, so the client keeps its position when the request is retried.
    ///
    /// If `lease` is 0, this function creates a lease for the client. In this case an error also
    /// deletes the key, because a retry creates a new lease and a new key.
    pub(crate) async fn reach(
        service: &Service,
        name: Vec<u8>,
        lease: i64,
        value: &[u8],
    ) -> Result<(Self, Option<i64>), Error> {
        service.permit_queue(&service.copy()?, &name, Level::Write)?;
        let first = |(turn, revision)| (turn == Turn::First).then_some(revision);
        if lease != 0 {
            let place = Self::new(name, lease);
            let (key, taking) = (place.key.clone(), place.take(service, value));
            let (place, waiter) = Waiter::arrive(service, key, 1, taking).await?;
            let waited = waiter.wait_to_the_end(&place).await?;
            return Ok((place, first(waited)));
        }
        let id = service.new_lease()?;
        let mut unused = Unused(service, Some(id));
        let grant = LeaseGrantRequest { id, ttl: TTL_S };
        service.write_here(Change::Grant(grant)).await?;
        let (place, _) = Self::new(name, id).take(service, value).await?;
        let first = first(renewed(service, id, place.wait(service, 1, Duration::MAX)).await?);
        unused.1.take_if(|_| first.is_some());
        Ok((place, first))
    }
}

/// A guard that revokes a lease which the node has created for a client, unless the client hears
/// of it.
struct Unused<'a>(&'a Service, Option<i64>);

impl Drop for Unused<'_> {
    fn drop(&mut self) {
        if let Some(id) = self.1 {
            // Another node may be the leader now. After another error, the lease expires.
            let service = self.0.as_node();
            self.0.state().runtime.spawn(async move {
                while let Err(Error::Limited(Limit::Turn, _)) = service.revoke(id).await {}
            });
        }
    }
}

/// Waits until the future `waiting` completes, and renews `lease` periodically until then.
async fn renewed<T>(service: &Service, lease: i64, waiting: impl Future<Output = T>) -> T {
    let mut waiting = pin!(waiting);
    loop {
        if let Ok(waited) = timeout(RENEW_EVERY, waiting.as_mut()).await {
            return waited;
        }
        // Ignore a failed renewal. If there is no leader, `waiting` also fails, and returns
        // the error.
        let _ = Box::pin(service.as_node().renew(vec![lease])).await;
    }
}
