//! Keeper: a lease that renews itself, and tells its owner before it can expire.
//!
//! The leader starts the time to live when it gets a renewal. The owner counts from the earlier
//! moment at which it sent the renewal, and gives up a tenth sooner. So the owner knows first.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use dui_kv::Change;
use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep_until, timeout};

use super::access::Service;
use super::entries::put;
use super::error::Error;
use crate::clock;

/// The pause after a failed request of a background task.
pub(super) const RETRY_AFTER: Duration = Duration::from_millis(100);
/// Timers stand still while the machine sleeps. So a wait reads the clock at least this often.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// A lease that the node renews. Dropping it revokes the lease in the background.
#[derive(Debug)]
#[must_use = "dropping a lease revokes it"]
pub struct Lease {
    pub(super) service: Service,
    id: i64,
    pub(super) ttl: Duration,
    /// Until when the lease cannot expire, on the monotonic clock. Once it has passed, it stays.
    /// Zero if the lease or its lock has ended before that time.
    safe_until: watch::Sender<Duration>,
    /// Whether the program has asked its work to stop.
    is_asked: watch::Sender<bool>,
    tasks: JoinSet<()>,
    is_revoked: AtomicBool,
}

impl Service {
    /// Creates a lease as [`Self::grant`] does, and renews it four times in each `ttl`.
    pub async fn lease(&self, ttl: Duration) -> Result<Lease, Error> {
        // The time of the lease counts from the request, so wait out an election first.
        self.consistent.leader(self.timeout).await?;
        let mut sent = clock::mono();
        let granted = self.grant(ttl).await?;
        let (id, ttl) = (granted.id, Duration::from_secs(granted.ttl.unsigned_abs()));
        if clock::mono() > sent + ttl / 3 {
            // After a slow grant, the lease could count as lost before its first renewal.
            sent = clock::mono();
            if !self.renew(vec![id]).await?.ttls.iter().any(|ttl| *ttl > 0) {
                return Err(dui_kv::Error::LeaseNotFound.into());
            }
        }
        let safe_until = watch::Sender::new(sent + safe(ttl));
        let renewing = renew(self.clone(), id, ttl, sent, safe_until.clone());
        let mut lease = Lease {
            service: self.clone(),
            id,
            ttl,
            safe_until,
            tasks: JoinSet::new(),
            is_asked: watch::Sender::default(),
            is_revoked: false.into(),
        };
        lease.lose_after(renewing);
        let (service, safe_until) = (self.clone(), lease.safe_until.clone());
        let mut closing = self.state().closing.subscribe();
        let closed = async move {
            if closing.wait_for(|is_closing| *is_closing).await.is_ok() {
                safe_until.send_replace(Duration::ZERO);
                let _ = service.revoke(id).await;
            }
        };
        lease.tasks.spawn_on(closed, &self.state().runtime);
        Ok(lease)
    }

    /// Revokes each [`Lease`] of this node, also those that were dropped a moment ago.
    #[doc(hidden)]
    pub async fn revoke_kept_leases(&self) {
        self.state().closing.send_replace(true);
        self.state().closing.closed().await;
    }
}

impl Lease {
    /// The id of the lease.
    pub fn id(&self) -> i64 {
        self.id
    }

    /// Whether the lease has ended, or may expire at any moment. A lost lease stays lost.
    pub fn is_lost(&self) -> bool {
        *self.safe_until.borrow() <= clock::mono()
    }

    /// Waits until [`Self::is_lost`] holds. Safe to cancel.
    pub async fn lost(&self) {
        self.nearly_lost(Duration::ZERO).await;
    }

    /// Waits until it is time to stop the work: the lease is lost, or could expire within a third of
    /// its time to live. Safe to cancel.
    pub async fn ending(&self) {
        let mut is_asked = self.is_asked.subscribe();
        tokio::select! {
            () = self.nearly_lost(self.notice()) => {}
            _ = is_asked.wait_for(|it| *it) => {}
        }
    }

    pub(super) fn ask_to_stop(&self) {
        self.is_asked.send_replace(true);
    }

    /// Gives up a lease to which others may still refer. If that fails, the lease expires.
    pub(super) async fn end(&self) {
        self.safe_until.send_replace(Duration::ZERO);
        let _ = self.revoke_now().await;
    }

    pub(super) fn is_ending(&self) -> bool {
        *self.is_asked.borrow() || *self.safe_until.borrow() <= clock::mono() + self.notice()
    }

    /// Whether the lease is lost only because no renewal has succeeded in time.
    pub(super) fn has_lapsed(&self) -> bool {
        self.is_lost() && !self.safe_until.borrow().is_zero()
    }

    /// How long [`Self::ending`] comes before [`Self::lost`].
    fn notice(&self) -> Duration {
        self.ttl / 3 - (self.ttl - safe(self.ttl))
    }

    async fn nearly_lost(&self, margin: Duration) {
        let mut changes = self.safe_until.subscribe();
        loop {
            let until = *changes.borrow_and_update();
            let left = until.saturating_sub(clock::mono() + margin);
            if left.is_zero() {
                return;
            }
            let _ = timeout(left.min(LOOK_EVERY), changes.changed()).await;
        }
    }

    /// Writes an entry that is deleted when the lease ends. Returns the revision of the write.
    pub async fn put(
        &self,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
    ) -> Result<i64, Error> {
        let change = Change::Put(put(key, value, self.id));
        Ok(self.service.change(change).await?.revision)
    }

    /// Ends the lease, unless it has ended already, and waits until its keys are deleted.
    pub async fn revoke(self) -> Result<(), Error> {
        self.revoke_now().await
    }

    async fn revoke_now(&self) -> Result<(), Error> {
        match self.service.revoke(self.id).await {
            Ok(_) | Err(Error::Refused(dui_kv::Error::LeaseNotFound)) => {
                self.is_revoked.store(true, Relaxed)
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Runs `task` in the background. When it ends, or the node stops, the lease is lost.
    pub(super) fn lose_after(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let (safe_until, core) = (self.safe_until.clone(), self.service.node().core.clone());
        let task = async move {
            tokio::select! {
                () = task => {}
                () = core.stopped() => {}
            }
            safe_until.send_modify(|until| {
                if *until > clock::mono() {
                    *until = Duration::ZERO;
                }
            });
        };
        self.tasks.spawn_on(task, &self.service.state().runtime);
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if !self.is_revoked.load(Relaxed) {
            let (service, id) = (self.service.clone(), self.id);
            let awaited = service.state().closing.subscribe();
            self.service.state().runtime.spawn(async move {
                // If this fails, the lease expires.
                let _ = service.revoke(id).await;
                drop(awaited);
            });
        }
    }
}

fn safe(ttl: Duration) -> Duration {
    ttl - ttl / 10
}

/// Renews a lease until it is lost. A slow renewal stays open beside the next one.
async fn renew(
    service: Service,
    id: i64,
    ttl: Duration,
    granted: Duration,
    safe_until: watch::Sender<Duration>,
) {
    let (service, mut open) = (&service, FuturesUnordered::new());
    let mut due = granted + ttl / 4;
    while *safe_until.borrow() > clock::mono() {
        let (sent, answer) = tokio::select! {
            Some(answered) = open.next() => answered,
            () = sleep_until(clock::instant_of(Some(due))) => {
                let sent = clock::mono();
                open.push(async move { (sent, service.renew(vec![id]).await) });
                due = sent + ttl / 4;
                continue;
            }
        };
        match answer {
            Ok(answer) if answer.ttls.iter().any(|ttl| *ttl > 0) => {
                safe_until.send_modify(|until| {
                    if *until > clock::mono() {
                        *until = (sent + safe(ttl)).max(*until);
                    }
                })
            }
            Ok(_) => return,
            Err(_) => due = due.min(clock::mono() + RETRY_AFTER),
        }
    }
}
