//! Consistent: this node's own part in the consistent entries.
//!
//! Only the leader writes the entries, and every voter has a copy. Nothing here forwards a request.
//! Most programs want the [service](crate::service), which works on any node.

mod failure;
mod news;
mod reads;
mod replica;
mod seen;
mod tuning;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dui_core::NodeId;
use dui_flow::peer_port::Purpose;
use dui_kv::{Change, Header, LeaseTtl, Limits, Response, Store};
use dui_managers::ids::ClusterId;
use dui_managers::rpc::Operation;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::handle::Handle;
pub use crate::query::CLIENT_URL_QUERY;
use crate::rpc::Kind;
pub use crate::streams::Tunnel;
pub use failure::{Failure, Place};
pub(crate) use news::follow_news;
pub(crate) use replica::Replica;
pub use replica::member_id;
pub(crate) use seen::Seen;

/// After a leadership transfer, the longest time to wait for the new leader to be ready.
const HAND_OVER_MAX: Duration = Duration::from_secs(5);

/// The consistent entries, as programs on this node use them.
#[derive(Clone, Debug)]
pub struct Consistent(pub(crate) Handle);

impl Handle {
    /// The consistent entries.
    pub fn consistent(&self) -> Consistent {
        Consistent(self.clone())
    }

    /// The limits of a request for consistent entries.
    pub fn request_limits(&self) -> Limits {
        self.managers.replica.tuning.limits()
    }

    /// Sets the limits of a request for consistent entries. This node and the leader both apply
    /// their own limits, so give all nodes the same.
    pub fn set_request_limits(&self, limits: Limits) {
        self.managers.replica.tuning.set_limits(limits);
    }

    /// Sets how often an idle watch gets a progress notification, if it has asked for them. Default
    /// 10 minutes; from 100 ms to a day. It applies to streams that this node serves from its own
    /// copy, and that are opened later.
    pub fn set_watch_progress_interval(&self, every: Duration) {
        self.managers.replica.tuning.set_progress_every(every);
    }
}

impl Consistent {
    // --- on every node ---

    /// Finds the leader. If there is no leader, waits for one for at most `limit`.
    ///
    /// # Errors
    /// [`Failure::NoLeader`].
    pub async fn leader(&self, limit: Duration) -> Result<Place, Failure> {
        if let Some(place) = self.replica().place() {
            return Ok(place);
        }
        // This future is large. Box it, so that it does not enlarge the future of every
        // request.
        Box::pin(self.await_leader(limit)).await
    }

    async fn await_leader(&self, limit: Duration) -> Result<Place, Failure> {
        if let Ok(place) = timeout(limit, self.replica().leader(None)).await {
            return Ok(place);
        }
        let why = match self.0.leader().await {
            Ok(status) => status.why,
            Err(stopped) => Some(stopped.to_string()),
        };
        Err(Failure::NoLeader(why.unwrap_or_else(|| {
            "the leader does not answer yet: try again".into()
        })))
    }

    /// Waits until this node knows a leader that differs from `last`. If `last` is `None`,
    /// waits for any leader.
    pub async fn other_leader(&self, last: Option<Place>) {
        self.replica().other_leader(last).await;
    }

    /// Waits until there is no leader, as far as this node knows.
    pub async fn leaderless(&self) {
        self.replica().leaderless().await;
    }

    /// How long this node may have missed changes. On a voter, this is the time since it last
    /// followed the log, or led with a majority. On other nodes, it is the time without a leader
    /// that they can reach.
    pub fn unfollowed(&self) -> Duration {
        match self.0.managers.group() {
            Some(group) if self.replica().has_copy() => group.unfollowed(),
            _ => match self.replica().place() {
                Some(Place::There(leader)) => self.0.service.ways.lost_for(leader),
                _ => self
                    .replica()
                    .leaderless_for()
                    .max(self.0.service.ways.lost_any_for()),
            },
        }
    }

    /// The header for responses, with revision 0. Returns `None` if there is no cluster yet.
    pub async fn header(&self) -> Option<Header> {
        self.replica().header()
    }

    /// Opens a byte stream to the node `to`. On that node, [`Self::accept`] returns the stream.
    ///
    /// # Errors
    /// The reason why that node cannot be reached.
    pub async fn connect(&self, to: NodeId) -> Result<Tunnel, String> {
        let rpc = self.0.rpc.as_ref().ok_or("this node only diagnoses")?;
        rpc.tunnel(
            Kind::Tunnel,
            Purpose::Requests,
            to,
            self.0.service.ways.via(to),
        )
        .await
        .map_err(|unreached| unreached.0)
    }

    /// Waits for the next stream that another node opens to this node. Returns `None` if this node
    /// has stopped. Before the first call of this method, the node refuses such streams.
    pub async fn accept(&self) -> Option<Tunnel> {
        tokio::select! {
            tunnel = self.0.tunnels.next() => Some(tunnel),
            () = self.0.core.stopped() => None,
        }
    }

    /// How often this node has learned of another leader, the first one included.
    pub fn leader_changes(&self) -> u64 {
        self.replica().leader_changes.load(Ordering::Relaxed)
    }

    /// How many writes of this node's clients have got no answer from the managers.
    pub fn failed_writes(&self) -> u64 {
        self.replica().failed_writes.load(Ordering::Relaxed)
    }

    /// Waits until this node votes.
    pub async fn voting(&self) {
        self.replica().voting().await;
    }

    // --- on a manager that votes ---

    /// Whether [`Self::copy`] would return `Some`. This is faster than making a copy.
    pub fn has_copy(&self) -> bool {
        self.replica().has_copy()
            && self
                .0
                .managers
                .group()
                .is_some_and(|group| !group.abstains() && group.has_entries())
    }

    /// Returns this manager's own copy of the entries, which may be stale. The copy is an immutable
    /// snapshot, and is very cheap to make. Returns `None` if this node has no copy that is kept up
    /// to date.
    pub fn copy(&self) -> Option<Store> {
        self.copy_with_cluster().map(|(_, copy)| copy)
    }

    /// Returns the same copy as [`Self::copy`], together with the id of its cluster.
    pub fn copy_with_cluster(&self) -> Option<(ClusterId, Store)> {
        self.0.managers.copy()
    }

    /// Returns a receiver that is notified when the result of [`Self::copy`] changes. One
    /// notification may cover many log records. The receiver is also notified when this node loses
    /// its copy, or gets a copy again. Returns `None` if this node has no copy now.
    pub fn changes(&self) -> Option<watch::Receiver<()>> {
        self.has_copy().then(|| self.replica().changes())
    }

    /// The same as [`Self::read`], on any voter. A follower asks the leader how far the log is
    /// committed, and then reads its own copy.
    ///
    /// # Errors
    /// Those of [`Self::read`]. [`Failure::NotLeader`] means that the leader must do this read:
    /// this node has no copy, its copy lags, or the leader runs an older version.
    pub async fn read_here(&self) -> Result<Store, Failure> {
        let replica = self.replica();
        match replica.place() {
            Some(Place::There(_)) if replica.has_copy() => {
                replica.read_as_follower(|| self.0.managers.group()).await
            }
            _ => replica.read().await,
        }
    }

    /// How many calls of [`Self::read_here`] this node has answered as a follower.
    pub fn follower_reads(&self) -> u64 {
        self.replica().followed.load(Ordering::Relaxed)
    }

    // --- on the leader ---

    /// Checks a change, writes it to the managers' log, and waits until this node
    /// has applied it.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn write(&self, change: Change) -> Result<Response, Failure> {
        Ok(self.replica().write(change).await?)
    }

    /// Renews a lease. Concurrent calls share one record of the log. If there is no such
    /// lease, the result has a time to live of 0.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn keep_alive(&self, lease: i64) -> Result<LeaseTtl, Failure> {
        Ok(self.replica().keep_alive(lease).await?)
    }

    /// Reads the entries. The result contains all changes that were complete before this call.
    ///
    /// # Errors
    /// [`Failure`], but never [`Failure::Unknown`].
    pub async fn read(&self) -> Result<Store, Failure> {
        self.replica().read().await
    }

    /// Returns the agreed time in ms. The managers use this time to decide when leases expire.
    pub fn now_ms(&self) -> u64 {
        self.replica().leader.now_ms()
    }

    /// Hands leadership over to another voter, and waits until that voter leads.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn hand_over(&self, to: NodeId) -> Result<(), Failure> {
        self.0.operate(Operation::Move(to)).await?;
        let leads = self.replica().leader(Some(to));
        match timeout(HAND_OVER_MAX, leads).await {
            Ok(_) => Ok(()),
            Err(_) => Err(Failure::Unknown(format!(
                "{to} does not lead yet: \"dui leader\" shows which manager does"
            ))),
        }
    }

    fn replica(&self) -> &Arc<Replica> {
        &self.0.managers.replica
    }
}

#[cfg(test)]
mod tests;
