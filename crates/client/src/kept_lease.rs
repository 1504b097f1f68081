//! Kept lease: a lease that is renewed as long as the caller needs it, and is then revoked.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::client::Client;
use crate::clock;
use crate::error::Error;
use crate::keepers::{Command, Keeper, Target};
use crate::lease::Lease;
use crate::problem::Code;
use crate::release;
use crate::schedule::{Certainty, NOTICE, RENEWALS};
use crate::tie::Tie;

/// A lease that is renewed in the background. Dropping this value revokes the lease, also at the end
/// of `main`.
#[derive(Debug)]
#[must_use = "the lease is revoked when this value is dropped"]
pub struct KeptLease {
    pub(crate) id: String,
    pub(crate) ttl: Duration,
    certainty: watch::Receiver<Certainty>,
    stage: watch::Sender<Stage>,
    client: Client,
    keeper: Arc<Keeper>,
    /// Taken when the revocation begins.
    tie: Mutex<Option<Tie>>,
}

/// What the program itself has done with a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Kept,
    /// It has asked its work to stop.
    Ending,
    Released,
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
        self.keep_lease_for(ttl, false).await
    }

    /// The lease of a function's work is tied by default.
    pub(crate) async fn keep_lease_for(
        &self,
        ttl: Duration,
        is_work: bool,
    ) -> Result<KeptLease, Error> {
        let _turn = self.keepers.takes.acquire().await;
        let sent = clock::now();
        let lease = self.grant_lease(ttl).await?;
        let mut kept = self.keep(lease, sent).await?;
        if self.ties.unwrap_or(is_work) {
            kept.tie = Some(Tie::begin(self, &kept.id).await).into();
        }
        Ok(kept)
    }

    /// Renews a lease from now on. The client has asked for it at the time `sent`.
    pub(crate) async fn keep(
        &self,
        Lease { id, ttl_ms }: Lease,
        mut sent: Duration,
    ) -> Result<KeptLease, Error> {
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
            stage: watch::Sender::new(Stage::Kept),
            client: self.clone(),
            keeper,
            tie: Mutex::default(),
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
        tokio::select! {
            () = self.nearly_over(self.ttl / NOTICE) => {}
            () = self.reached(Stage::Ending) => {}
        }
    }

    /// Whether a node would revoke the lease at once if this process ended now: see
    /// [`Client::with_tied_leases`].
    pub fn is_tied(&self) -> bool {
        self.tie().as_ref().is_some_and(Tie::is_armed)
    }

    /// Revokes the lease, which deletes its entries. If no node answers, this tries for up to 9 s,
    /// also if the future is dropped.
    ///
    /// # Errors
    /// [`Code::UnknownLease`] if the lease had already expired or was revoked.
    pub async fn release(self) -> Result<(), Error> {
        self.end().await
    }

    /// Releases a lease to which others may still refer.
    pub(crate) async fn end(&self) -> Result<(), Error> {
        match self.revoke() {
            // Joining fails only if the runtime has stopped. The task has then made its last attempt.
            Some(revoking) => revoking.await.unwrap_or(Ok(())),
            None => Ok(()),
        }
    }

    /// How long the lease is still guaranteed to be valid. If the result is zero, the
    /// lease may have expired.
    pub(crate) fn certain_for(&self) -> Duration {
        match *self.stage.borrow() {
            Stage::Released => Duration::ZERO,
            _ => end(&self.certainty.borrow()).saturating_sub(clock::now()),
        }
    }

    pub(crate) fn is_ending(&self) -> bool {
        *self.stage.borrow() >= Stage::Ending || self.certain_for() <= self.ttl / NOTICE
    }

    pub(crate) fn ask_to_stop(&self) {
        self.stage.send_modify(|it| *it = Stage::Ending.max(*it));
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
        let hold = Command::Hold(self.id.clone(), key.into(), token);
        self.keeper.send(hold);
    }

    /// Waits until the lease might expire within the time `left`: see [`Self::certain_for`].
    pub(crate) async fn nearly_over(&self, left: Duration) {
        tokio::select! {
            () = self.nearly_lapsed(left) => {}
            () = self.reached(Stage::Released) => {}
        }
    }

    async fn reached(&self, stage: Stage) {
        let _ = self.stage.subscribe().wait_for(|it| *it >= stage).await;
    }

    async fn nearly_lapsed(&self, left: Duration) {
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

    fn revoke(&self) -> Option<JoinHandle<Result<(), Error>>> {
        let certain = self.certain_for();
        if self.stage.send_replace(Stage::Released) == Stage::Released {
            return None;
        }
        self.tie().take();
        self.keeper.send(Command::Forget(self.id.clone()));
        let (client, keeper) = (self.client.clone(), self.keeper.clone());
        Some(release::start(
            client,
            keeper,
            Target::Lease(self.id.clone()),
            certain,
        ))
    }

    fn tie(&self) -> MutexGuard<'_, Option<Tie>> {
        self.tie.lock().unwrap_or_else(PoisonError::into_inner)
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
