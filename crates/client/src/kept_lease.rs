//! Kept lease: a lease that is renewed as long as the caller needs it, and is then revoked.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::client::Client;
use crate::clock;
use crate::error::Error;
use crate::keepers::{Command, Keeper};
use crate::lease::Lease;
use crate::problem::Code;
use crate::release;
use crate::schedule::{Certainty, NOTICE, RENEWALS};

/// A lease that is renewed in the background. Dropping this value revokes the lease, also at the end
/// of `main`.
#[derive(Debug)]
#[must_use = "the lease is revoked when this value is dropped"]
pub struct KeptLease {
    pub(crate) id: String,
    pub(crate) ttl: Duration,
    certainty: watch::Receiver<Certainty>,
    /// `None` once the revocation has begun.
    keeper: Option<(Client, Arc<Keeper>)>,
}

// Programs may rely on these. No panic can leave a lease half changed.
impl UnwindSafe for KeptLease {}
impl RefUnwindSafe for KeptLease {}

impl Client {
    /// As [`Client::grant_lease`], but renews the lease for as long as the result lives.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn keep_lease(&self, ttl: Duration) -> Result<KeptLease, Error> {
        let _turn = self.keepers.takes.acquire().await;
        let mut sent = clock::now();
        let Lease { id, ttl_ms } = self.grant_lease(ttl).await?;
        let (ttl, granted) = (Duration::from_millis(ttl_ms), clock::now());
        if granted > sent + ttl / RENEWALS {
            // After a slow grant, the lease could count as lost before its first renewal.
            match self.keep_alive(&id).await {
                Ok(_) => sent = granted,
                Err(error) if error.is(Code::UnknownLease) => return Err(error),
                Err(_) => {}
            }
        }
        let (until, is_gone) = (sent + ttl, false);
        let (sender, certainty) = watch::channel(Certainty { until, is_gone });
        let keeper = self.keeper();
        keeper.send(Command::Keep(id.clone(), ttl, sender));
        Ok(KeptLease {
            id,
            ttl,
            certainty,
            keeper: Some((self.clone(), keeper)),
        })
    }
}

impl KeptLease {
    /// The id, for [`ConsistentOptions::lease`](crate::ConsistentOptions::lease).
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Waits until the lease may have ended: it is revoked, or no renewal has succeeded in time.
    pub async fn lost(&self) {
        self.nearly_over(Duration::ZERO).await;
    }

    /// Waits until it is time to stop the work that needs the lease: it is lost, or only a third of
    /// its time to live is certain.
    pub async fn ending(&self) {
        self.nearly_over(self.ttl / NOTICE).await;
    }

    /// Revokes the lease, which deletes its entries. If no node answers, this tries for up to 9 s,
    /// also if the future is dropped.
    ///
    /// # Errors
    /// [`Code::UnknownLease`] if the lease had already expired or was revoked.
    pub async fn release(mut self) -> Result<(), Error> {
        match self.revoke() {
            // Joining fails only if the runtime has stopped. The task has then made its last attempt.
            Some(revoking) => revoking.await.unwrap_or(Ok(())),
            None => Ok(()),
        }
    }

    /// How long the lease is still guaranteed to be valid. If the result is zero, the
    /// lease may have expired.
    pub(crate) fn certain_for(&self) -> Duration {
        end(&self.certainty.borrow()).saturating_sub(clock::now())
    }

    /// Whether no renewal is overdue, so that a holder can begin its work.
    pub(crate) fn is_fresh(&self) -> bool {
        self.certain_for() > self.ttl / 2
    }

    /// Whether the lease may have expired for lack of renewals.
    pub(crate) fn has_lapsed(&self) -> bool {
        self.certainty.borrow().until <= clock::now()
    }

    pub(crate) fn is_gone(&self) -> bool {
        self.certainty.borrow().is_gone
    }

    /// From now on, the lease also counts as lost if this key is deleted.
    pub(crate) fn hold(&self, key: &str, token: u64) {
        if let Some((_, keeper)) = &self.keeper {
            keeper.send(Command::Hold(self.id.clone(), key.into(), token));
        }
    }

    /// Waits until the lease might expire within the time `left`: see [`Self::certain_for`].
    pub(crate) async fn nearly_over(&self, left: Duration) {
        let mut certainty = self.certainty.clone();
        loop {
            let end = end(&certainty.borrow_and_update()).saturating_sub(left);
            if end <= clock::now() {
                return;
            }
            tokio::select! {
                () = clock::sleep_until(end) => {}
                renewed = certainty.changed() => if renewed.is_err() {
                    // The keeper has stopped, so `end` cannot change any more.
                    return clock::sleep_until(end).await;
                },
            }
        }
    }

    fn revoke(&mut self) -> Option<JoinHandle<Result<(), Error>>> {
        let (client, keeper) = self.keeper.take()?;
        keeper.send(Command::Forget(self.id.clone()));
        Some(release::start(
            client,
            keeper,
            self.id.clone(),
            self.certain_for(),
        ))
    }
}

impl Drop for KeptLease {
    fn drop(&mut self) {
        self.revoke();
    }
}

fn end(certainty: &Certainty) -> Duration {
    match certainty.is_gone {
        true => Duration::ZERO,
        false => certainty.until,
    }
}
