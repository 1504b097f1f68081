//! Keeper: renews a lease as long as the caller needs it, and then revokes it.
//!
//! After a renewal, the lease is valid at least for its time to live. The client measures this time
//! from the moment when it *sent* the renewal. This gives the earliest time at which the lease can
//! expire. The client knows that time even if the nodes stop answering.
//!
//! A slow renewal stays open beside the next one, because its answer still counts.

use std::time::Duration;

use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

use crate::client::Client;
use crate::clock;
use crate::error::Error;
use crate::lease::Lease;
use crate::problem::Code;
use crate::retry::Nodes;

/// The number of renewals per TTL (time to live) of the lease.
const RENEWALS: u32 = 4;
/// If a node is silent for the TTL divided by this, the next node is asked too.
const TRIES: u32 = 6;
/// The maximum number of rounds through all nodes during one TTL. Without this limit, the client
/// would retry in a tight loop if nodes refused renewals immediately.
const TRIES_MAX: u32 = 20;

/// A lease that is renewed in the background. Dropping this value revokes the lease.
#[derive(Debug)]
#[must_use = "the lease is revoked when this value is dropped"]
pub struct KeptLease {
    pub(crate) id: String,
    /// The lease is guaranteed to be valid until this time, as measured by [`clock::now`].
    ends: watch::Receiver<Duration>,
    ttl: Duration,
    keeping: JoinHandle<Result<(), Error>>,
}

impl Client {
    /// As [`Client::grant_lease`], but renews the lease for as long as the result lives.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn keep_lease(&self, ttl: Duration) -> Result<KeptLease, Error> {
        let asked = clock::now();
        let Lease { id, ttl_ms } = self.grant_lease(ttl).await?;
        let ttl = Duration::from_millis(ttl_ms);
        let (ends, receiver) = watch::channel(asked + ttl);
        let keeping = tokio::spawn(keep(self.clone(), id.clone(), ttl, ends));
        Ok(KeptLease {
            id,
            ends: receiver,
            ttl,
            keeping,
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

    /// How long the lease is still guaranteed to be valid. If the result is zero, the
    /// lease may have expired.
    pub(crate) fn certain_for(&self) -> Duration {
        self.ends.borrow().saturating_sub(clock::now())
    }

    /// Whether no renewal is overdue, so that a holder can begin its work.
    pub(crate) fn is_fresh(&self) -> bool {
        self.certain_for() > self.ttl / 2
    }

    /// Waits until the lease might expire within the time `left`: see [`Self::certain_for`].
    pub(crate) async fn nearly_over(&self, left: Duration) {
        let mut ends = self.ends.clone();
        loop {
            let end = ends.borrow_and_update().saturating_sub(left);
            if end <= clock::now() {
                return;
            }
            tokio::select! {
                () = clock::sleep_until(end) => {}
                renewed = ends.changed() => if renewed.is_err() {
                    // The renewal task has stopped, so `end` cannot change any more.
                    return clock::sleep_until(end).await;
                },
            }
        }
    }

    /// Revokes the lease, which deletes its entries.
    ///
    /// # Errors
    /// [`Code::UnknownLease`] if the lease had already expired or was revoked.
    pub async fn release(self) -> Result<(), Error> {
        drop(self.ends);
        // Joining the task fails only if the runtime is shutting down. Ignore that
        // error, because the lease then expires by itself.
        self.keeping.await.unwrap_or(Ok(()))
    }
}

async fn keep(
    client: Client,
    id: String,
    ttl: Duration,
    ends: watch::Sender<Duration>,
) -> Result<(), Error> {
    tokio::select! {
        why = over(&client, &id, ttl, &ends) => {
            ends.send_replace(Duration::ZERO);
            Err(why)
        }
        () = ends.closed() => client.revoke_lease(&id).await.map(|_| ()),
    }
}

/// Renews a lease periodically, until a node reports that the lease no longer exists. Returns the
/// error from that node.
async fn over(client: &Client, id: &str, ttl: Duration, ends: &watch::Sender<Duration>) -> Error {
    // A slow answer has used up a part of the interval already.
    let mut due = *ends.borrow() - ttl + ttl / RENEWALS;
    let (mut open, mut failures) = (JoinSet::new(), 0);
    // When and where the latest renewal was sent, unless it has succeeded.
    let mut latest: Option<(Duration, &str)> = None;
    loop {
        let (asked, renewed) = tokio::select! {
            biased;
            Some(Ok(answer)) = open.join_next() => answer,
            () = clock::sleep_until(due) => {
                if let Some((_, address)) = latest {
                    client.nodes.turn_from(address);
                }
                let (asked, address) = (clock::now(), client.nodes.current());
                let (mut node, id) = (client.clone(), id.to_owned());
                node.nodes = Nodes::one(address).into();
                open.spawn(async move { (asked, node.renew(&id, ttl).await) });
                (latest, due) = (Some((asked, address)), asked + ttl / TRIES);
                continue;
            }
        };
        let is_latest = latest.is_some_and(|it| it.0 == asked);
        match renewed {
            Ok(_) => {
                ends.send_modify(|end| *end = (asked + ttl).max(*end));
                if is_latest {
                    (latest, due, failures) = (None, asked + ttl / RENEWALS, 0);
                }
            }
            Err(error) if error.is(Code::UnknownLease) => return error,
            Err(_) if is_latest => {
                failures = (failures + 1) % client.nodes.count();
                due = if failures == 0 {
                    asked + ttl / TRIES_MAX
                } else {
                    asked
                };
            }
            Err(_) => {}
        }
    }
}
