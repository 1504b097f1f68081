//! Server: a running node with all that it serves, and the order in which it ends.
//!
//! At shutdown, the node becomes unready and waits for the drain time. Then it leaves the cluster,
//! while open requests finish. At last it closes its ports. The disk may hang, so every wait for it
//! has a limit.

use std::net::SocketAddr;
use std::time::Duration;
use std::{fmt, io};

use dui_node::core::{Fatal, Member};
use dui_node::health::Health;
use dui_node::service::Service;
use dui_node::{Handle, LeaveOutcome, Node};
use dui_services::Services;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::catalog::Catalog;
use crate::error::Error;
use crate::events::Events;
use crate::http::Http;
use crate::reload::Reloader;
use crate::shared::Shared;

/// How much longer than its own timeout a node may take to leave. By default the whole shutdown
/// stays below 10 s, after which Docker kills a container.
const LEAVE_MARGIN: Duration = Duration::from_millis(500);
/// The longest wait for the last writes to the disk.
pub(crate) const LAST_WRITE: Duration = Duration::from_secs(1);
const ASK_EVERY: Duration = Duration::from_millis(20);

/// A running node. If it is dropped, the node stops at once, and the others call it failed.
#[must_use = "the node stops when this value is dropped"]
pub struct Server {
    pub(crate) node: Mutex<Node>,
    pub(crate) handle: Handle,
    pub(crate) catalog: Catalog,
    pub(crate) http: Http,
    pub(crate) reloader: Reloader,
    pub(crate) backups: JoinSet<()>,
    pub(crate) leave_timeout: Duration,
}

impl Server {
    /// Waits until the node is ready, knows a leader, and has the services of its peers. Without a
    /// majority of the managers it waits on, and [`Self::health`] says why.
    pub async fn ready(&self) -> Result<(), Error> {
        loop {
            self.services().ready().await.map_err(|_| Error::Stopped)?;
            if self.health().await?.ready && self.leader().await?.is_some() {
                return Ok(());
            }
            sleep(ASK_EVERY).await;
        }
    }

    /// Whether the node is ready, and what is wrong with it.
    pub async fn health(&self) -> Result<Health, Error> {
        self.handle.health().await.map_err(Error::of)
    }

    /// This node. Other nodes can [join](crate::Config::join) at its address.
    pub async fn member(&self) -> Result<Member, Error> {
        Ok(self.handle.this().await.map_err(Error::of)?.member)
    }

    /// All members in every state, sorted by name.
    pub async fn members(&self) -> Result<Vec<Member>, Error> {
        self.handle.members().await.map_err(Error::of)
    }

    /// The leader, as far as this node knows. To do something in only one place, take a lock.
    pub async fn leader(&self) -> Result<Option<Member>, Error> {
        Ok(self.handle.leader().await.map_err(Error::of)?.leader)
    }

    /// The consistent entries, with leases, watches, locks and elections.
    pub fn consistent(&self) -> Service {
        self.handle.service()
    }

    /// The shared entries.
    pub fn shared(&self) -> Shared {
        Shared(self.handle.clone())
    }

    /// The catalog of services, and the instances of this node.
    pub fn services(&self) -> &Services {
        &self.catalog.services
    }

    /// The events from now on.
    pub fn events(&self) -> Events {
        Events::of(&self.handle)
    }

    /// Sends an event to all members. `name` has 1 to 128 bytes, and `payload` at most 8 KiB.
    pub async fn publish(&self, name: &str, payload: impl Into<Vec<u8>>) -> Result<(), Error> {
        let published = self.handle.publish(name.into(), payload.into());
        published.await.map(drop).map_err(Error::of)
    }

    /// The token of an invitation for [`Config::join_token`](crate::Config::join_token) or `dui join`.
    /// Any number of hosts can join with it for `ttl`. Only a manager makes one.
    #[cfg(feature = "http")]
    pub async fn invite(&self, role: crate::Role, ttl: Duration) -> Result<String, Error> {
        let mut new = dui_client::NewInvitation::default();
        (new.role, new.ttl) = (
            Some(role.as_str().into()),
            Some(format!("{}ms", ttl.as_millis())),
        );
        let made = self.http.app.invite(new).await.map_err(Error::Refused)?;
        Ok(made.token.unwrap_or_default())
    }

    /// Where the client port listens.
    #[cfg(feature = "http")]
    pub fn client_address(&self) -> SocketAddr {
        self.http.addresses.borrow().0
    }

    /// Where the health port listens.
    #[cfg(feature = "http")]
    pub fn health_address(&self) -> SocketAddr {
        self.http.addresses.borrow().1
    }

    /// Where the node answers DNS, if it has a [port](crate::Config::dns_port) for that.
    pub fn dns_address(&self) -> Option<SocketAddr> {
        self.catalog.dns_address
    }

    /// Reads the files of keys, tokens and TLS now, and returns when they are in use. The node also
    /// looks at them every second.
    ///
    /// # Errors
    /// [`Error::Config`], with a line for each file that cannot be used. The node keeps what it had
    /// from such a file, and reports the condition `file_not_in_use`.
    pub async fn reload(&self) -> Result<(), Error> {
        self.reloader.reload().await.map_err(Error::Config)
    }

    /// Waits until the node stops by itself, or must stop: its cluster has forgotten or expelled
    /// it. Safe to cancel.
    pub async fn stopped(&self) -> Error {
        let fatal = tokio::select! {
            fatal = async { self.node.lock().await.stopped().await } => fatal,
            reason = self.http.expelled() => return Error::Config(reason),
        };
        match fatal {
            Some(Fatal::Forgotten { .. }) if self.http.is_enrolled => {
                let reason = "this node was forgotten or expelled: to join again, it needs an empty data directory and a line of \"dui invite\"";
                tracing::error!(target: "dui", event = "expelled", reason);
                Error::Config(reason.into())
            }
            fatal => fatal.map_or(Error::Stopped, |it| Error::Config(it.to_string())),
        }
    }

    /// Releases the locks and leases of this program, leaves the cluster, closes all ports, and unlocks
    /// the data directory. It waits only a second for the last writes, so a disk that hangs can keep
    /// the directory locked.
    ///
    /// # Errors
    /// [`Error::Unconfirmed`] if no other member has confirmed in time, [`Error::Stopped`] if the
    /// node had stopped before. In each case, the node no longer runs.
    pub async fn shutdown(mut self) -> Result<(), Error> {
        self.http.drain().await;
        self.backups.abort_all();
        let store = self.consistent();
        let last = async { tokio::join!(self.services().save_whole(), store.revoke_kept_leases()) };
        _ = timeout(LAST_WRITE, last).await;
        let both = async { tokio::join!(leave(&self.handle), self.http.finish_requests()).0 };
        let left = timeout(self.leave_timeout + LEAVE_MARGIN, both).await;
        let stop = async {
            self.node.into_inner().stop().await;
            self.catalog.closed().await;
        };
        _ = timeout(LAST_WRITE, stop).await;
        self.http.close().await;
        left.unwrap_or_else(|_| {
            let reason =
                "the node could not leave in time: check the load and the disk of this host";
            tracing::error!(target: "dui", event = "leave_failed", reason);
            Err(Error::Unconfirmed(reason.into()))
        })
    }

    #[doc(hidden)]
    pub fn node(&self) -> &Handle {
        &self.handle
    }

    #[doc(hidden)]
    pub fn reloader(&mut self) -> &mut Reloader {
        &mut self.reloader
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server").finish_non_exhaustive()
    }
}

async fn leave(node: &Handle) -> Result<(), Error> {
    // Whoever has made the node leave before has got the outcome.
    let was_leaving = node.status().await.is_ok_and(|status| status.leaving);
    match node.leave().await {
        Ok(LeaveOutcome { acked: 0, wanted }) if wanted > 0 && !was_leaving => {
            tracing::warn!(target: "dui", event = "leave_incomplete", wanted);
            let why = "no member has confirmed that this node leaves, so they will call it failed";
            Err(Error::Unconfirmed(why.into()))
        }
        Ok(_) => Ok(()),
        Err(error) => {
            tracing::error!(target: "dui", event = "leave_failed", reason = %error);
            Err(Error::of(error))
        }
    }
}

/// The tokio runtime of `dui run`, for a program that has none of its own.
///
/// It has one thread, because a node is mostly idle and each thread needs memory. It looks for I/O
/// after every 8 tasks, so that a crowd of tasks does not delay the probes of other nodes.
pub fn runtime() -> io::Result<Runtime> {
    Builder::new_current_thread()
        .event_interval(8)
        .max_io_events_per_tick(256)
        .enable_all()
        .build()
}
