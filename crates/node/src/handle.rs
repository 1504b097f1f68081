//! Handle: lets a program control a running node and read the node's data.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use dui_core::{
    Acks, Counters, DiscoveryInfo, Entry, Histogram, Input, Member, NodeId, Now, Peer, SelfInfo,
    SharedChoice, SharedInfo, StateCounts, UserEvent, Why,
};
use dui_flow::budget::Budget;
use tokio::sync::{Mutex, oneshot};

use crate::discovery::{Board, ProviderState};
use crate::event_loop::core_handle::{CoreHandle, HandleError, Request};
use crate::event_loop::leave::LeaveOutcome;
use crate::event_loop::replies::ReplyTo;
use crate::health::Monitor;
use crate::history::{EventStream, History, NodeEvent};
use crate::kit::Kit;
use crate::managers::ManagersState;
use crate::query::Desk;
use crate::rpc::{RpcClient, Tunnels};
use crate::shared::{SharedWrite, WriteRequest, WriteResult};
use crate::storage::small_files::SmallFiles;
use crate::streams::Security;
use crate::timeline::TimelineEvent;
use crate::timings::Timings;

/// How many keys one call of [`Handle::count_shared`] counts.
const COUNT_STEP: usize = 4_096;

/// The state of a node, for health checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    /// Whether the node can be used. [`Handle::health`] gives the reasons.
    pub ready: bool,
    /// Whether the node is leaving or has left.
    pub leaving: bool,
}

/// A shared entry, and when it was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedEntry {
    /// The entry.
    pub entry: Entry,
    /// The time at which the entry was read, in ms. The time comes from the node's hybrid logical
    /// clock. The expiry time of the entry refers to the same clock.
    pub at_ms: u64,
}

impl SharedEntry {
    fn of(peer: &Peer, now: Now, key: &str) -> Option<Self> {
        let entry = peer.entry(now, key)?;
        let at_ms = peer.shared_ms_of(now, &entry);
        Some(Self { entry, at_ms })
    }
}

/// Some shared entries, sorted by key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedPage {
    /// The entries.
    pub entries: Vec<Entry>,
    /// The time at which the entries were read, in ms. The time comes from the node's hybrid
    /// logical clock.
    pub at_ms: u64,
    /// The entries include the changes of all events up to this sequence number. See
    /// [`Sequenced::sequence`](crate::Sequenced::sequence).
    pub sequence: u64,
}

/// Access to a running node. Clones are cheap. Dropping a handle does not stop the node.
///
/// All methods return [`HandleError::Stopped`] after the node has stopped.
#[derive(Clone, Debug)]
pub struct Handle {
    pub(crate) core: CoreHandle,
    pub(crate) history: Arc<History>,
    pub(crate) providers: Board,
    pub(crate) kit: Arc<Kit>,
    /// Ensures that only one network diagnosis runs at a time.
    pub(crate) examining: Arc<Mutex<()>>,
    pub(crate) managers: Arc<ManagersState>,
    pub(crate) monitor: Arc<Monitor>,
    /// The RPC client for calls to other nodes. The value is `None` if the node only diagnoses the
    /// network (`dui doctor`).
    pub(crate) rpc: Option<RpcClient>,
    pub(crate) tunnels: Arc<Tunnels>,
    pub(crate) service: Arc<crate::service::State>,
    pub(crate) desk: Arc<Desk>,
    pub(crate) security: Arc<Security>,
    pub(crate) budget: Budget,
    /// How long syncs of shared entries take. The value is `None` without a data directory.
    pub(crate) shared_syncs: Option<Timings>,
    pub(crate) small_files: Option<SmallFiles>,
    pub(crate) leave_timeout: Duration,
    pub(crate) is_first: bool,
}

impl Handle {
    /// Information about this node.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn this(&self) -> Result<SelfInfo, HandleError> {
        self.core.ask(|peer, _| peer.this()).await
    }

    /// All members in every state, including this node, sorted by name.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn members(&self) -> Result<Vec<Member>, HandleError> {
        self.core.ask(|peer, _| peer.members()).await
    }

    /// The number of members in each state, including this node.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn state_counts(&self) -> Result<StateCounts, HandleError> {
        self.core.ask(|peer, _| peer.state_counts()).await
    }

    /// Why a member is in its state; `None` for an unknown id.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn why(&self, id: NodeId) -> Result<Option<Why>, HandleError> {
        self.core.ask(move |peer, _| peer.why(id)).await
    }

    /// Returns the results of each discovery provider. Also returns the known peer addresses that
    /// currently have no live member.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn discovery(&self) -> Result<DiscoveryInfo, HandleError> {
        self.core.ask(|peer, _| peer.discovery()).await
    }

    /// Looks for members at these addresses now, and no longer at the earlier ones of `provider`.
    #[doc(hidden)]
    pub async fn contact(&self, provider: &'static str, addresses: Vec<SocketAddr>) {
        self.note_former(provider, addresses.clone());
        let told = self.core.ask(move |peer, now| {
            // An address that stays in the list would keep its long pause.
            for addresses in [Vec::new(), addresses] {
                peer.handle(
                    now,
                    Input::Candidates {
                        provider,
                        addresses,
                    },
                );
            }
        });
        _ = told.await;
    }

    /// The state of each enabled discovery provider. [`Handle::discovery`] returns what the
    /// providers have found.
    pub fn providers(&self) -> Vec<ProviderState> {
        self.providers.read()
    }

    /// The user events that this node still has, in the order of their timestamps.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn events(&self) -> Result<Vec<UserEvent>, HandleError> {
        self.core.ask(|peer, _| peer.events()).await
    }

    /// The last 512 changes of the members and of the leader that this node has seen since its
    /// start, and as many of instances, oldest first.
    pub fn timeline(&self) -> Vec<TimelineEvent> {
        self.history.timeline().events()
    }

    /// Adds a change of an instance at `node` to the timeline.
    #[doc(hidden)]
    pub fn note_instance(
        &self,
        kind: &'static str,
        node: (NodeId, String),
        service: Option<String>,
        detail: String,
    ) {
        self.history
            .timeline()
            .note_instance(kind, node, service, detail);
    }

    /// The node's statistics counters. They count from the start of the node.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn counters(&self) -> Result<Counters, HandleError> {
        self.core.ask(|peer, _| peer.counters()).await
    }

    /// Whether the node is ready, and whether it is leaving.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn status(&self) -> Result<Status, HandleError> {
        let ready = self.health().await?.ready;
        let leaving = self.this().await?.leaving;
        Ok(Status {
            ready: ready && !leaving,
            leaving,
        })
    }

    /// How many calls to managers this node has made.
    pub fn calls_made(&self) -> u64 {
        self.rpc.as_ref().map_or(0, RpcClient::made)
    }

    /// How long it took to make shared entries durable. Returns `None` without a data directory.
    pub fn shared_syncs(&self) -> Option<Histogram> {
        self.shared_syncs.as_ref().map(Timings::read)
    }

    /// Publishes a user event. When this function returns, the node has begun to send the event to
    /// all members. `name` must be 1 to 128 bytes long. `payload` must not exceed 8 KiB.
    ///
    /// # Errors
    /// [`HandleError::Publish`], [`HandleError::Stopped`].
    pub async fn publish(&self, name: String, payload: Vec<u8>) -> Result<UserEvent, HandleError> {
        let published = self
            .core
            .ask(move |peer, now| peer.publish(now, &name, &payload));
        Ok(published.await??)
    }

    /// The shared entry of a key; `None` if there is none.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn entry(&self, key: String) -> Result<Option<SharedEntry>, HandleError> {
        self.core
            .ask(move |peer, now| SharedEntry::of(peer, now, &key))
            .await
    }

    /// The shared entries of these keys, in the order of `keys`.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn entries(
        &self,
        keys: Vec<String>,
    ) -> Result<Vec<Option<SharedEntry>>, HandleError> {
        self.core
            .ask(move |peer, now| {
                let entry = |key: &String| SharedEntry::of(peer, now, key);
                keys.iter().map(entry).collect()
            })
            .await
    }

    /// Returns at most `limit` shared entries, sorted by key. Only keys that begin with `prefix`
    /// and are greater than `after` are included.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn page(
        &self,
        prefix: String,
        after: Option<String>,
        limit: usize,
    ) -> Result<SharedPage, HandleError> {
        let history = self.history.clone();
        self.core
            .ask(move |peer, now| SharedPage {
                entries: peer.list(now, &prefix, after.as_deref(), limit),
                at_ms: peer.shared_ms(now),
                sequence: history.newest(),
            })
            .await
    }

    /// The keys of the entries that [`Handle::page`] returns.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn shared_keys(
        &self,
        prefix: String,
        after: Option<String>,
        limit: usize,
    ) -> Result<Vec<String>, HandleError> {
        self.core
            .ask(move |peer, now| {
                let keys = peer.owned_shared_keys(now, &prefix, after.as_deref());
                keys.take(limit).collect()
            })
            .await
    }

    /// Counts the next few thousand shared entries whose keys begin with `prefix` and are greater
    /// than `after`. If more may follow, also returns the `after` for the next call.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn count_shared(
        &self,
        prefix: String,
        after: Option<String>,
    ) -> Result<(usize, Option<String>), HandleError> {
        self.core
            .ask(move |peer, now| {
                let keys = peer.owned_shared_keys(now, &prefix, after.as_deref());
                let (count, last) = (1..=COUNT_STEP).zip(keys).last().unwrap_or_default();
                (count, (count == COUNT_STEP).then_some(last))
            })
            .await
    }

    /// The state of the shared entries.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn shared(&self) -> Result<SharedInfo, HandleError> {
        self.core.ask(|peer, now| peer.shared(now)).await
    }

    /// Writes shared entries in the given order. The accepted writes become durable together.
    /// Returns a result for each write. The call returns when enough members have stored the
    /// entries, or after `timeout`. `acks` sets how many members are needed.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn write(
        &self,
        writes: Vec<SharedWrite>,
        acks: Acks,
        timeout: Duration,
    ) -> Result<Vec<WriteResult>, HandleError> {
        let (reply, answer) = ReplyTo::this_task();
        self.core
            .request(Request::Write(WriteRequest {
                writes,
                acks,
                timeout,
                reply,
            }))
            .await?;
        let (results, _) = answer.await.map_err(|_| HandleError::Stopped)?;
        Ok(results)
    }

    /// Removes a member permanently. Returns its last known state, or `None` if the member is not
    /// in the list. If the node has a data directory, the removal is durable when this function
    /// returns.
    ///
    /// `force` is needed if the member is alive. `force` is also needed if `id` is neither a listed
    /// member nor a voter.
    ///
    /// # Errors
    /// [`HandleError::Forget`], [`HandleError::NotKept`], [`HandleError::Stopped`].
    /// [`HandleError::NoManagersKey`] if this node [demands the proof](Self::demands_proof), and
    /// cannot sign.
    pub async fn forget(&self, id: NodeId, force: bool) -> Result<Option<Member>, HandleError> {
        let (reply, forgotten) = oneshot::channel();
        self.core
            .request(Request::Forget { id, force, reply })
            .await?;
        forgotten.await.map_err(|_| HandleError::Stopped)?
    }

    /// Keeps or discards this node's shared entries, depending on `choice`. This is needed after a
    /// network partition that lasted longer than the lifetime of tombstones. Returns how many
    /// entries this node has kept or discarded. [`Peer::recover_shared`] explains which `choice` to
    /// use on each side of the partition.
    ///
    /// # Errors
    /// [`HandleError::NotParted`], [`HandleError::NotKept`], [`HandleError::NotDurable`],
    /// [`HandleError::Stopped`].
    pub async fn recover_shared(&self, choice: SharedChoice) -> Result<usize, HandleError> {
        let (reply, recovered) = oneshot::channel();
        self.core
            .request(Request::RecoverShared { choice, reply })
            .await?;
        recovered.await.map_err(|_| HandleError::Stopped)?
    }

    /// Leaves the cluster. Returns when the node has left, or after
    /// [`Options::leave_timeout`](crate::Options::leave_timeout). A node leaves only once, so all
    /// callers get the same result. After leaving, the node keeps running in the state `left` until
    /// it is stopped.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn leave(&self) -> Result<LeaveOutcome, HandleError> {
        // The data of the only voter without a disk is worth more than a quick goodbye.
        let is_only_voter = self.group().is_some_and(|it| it.status.voters.len() == 1);
        let limit = match is_only_voter && self.data_dir().is_none() {
            true => self.leave_timeout - self.leave_timeout / 8,
            false => self.leave_timeout / 2,
        };
        self.managers.depart(limit).await;
        let (reply, outcome) = oneshot::channel();
        self.core.request(Request::Leave(reply)).await?;
        outcome.await.map_err(|_| HandleError::Stopped)
    }

    /// Subscribes to all events from now on. If `after` is set, the stream starts with the event
    /// after this sequence number. The node keeps only the last 16,384 events. If some of the
    /// requested events are no longer kept, the stream starts with `Reset`.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn subscribe(&self, after: Option<u64>) -> Result<EventStream, HandleError> {
        if self.core.is_stopped() {
            return Err(HandleError::Stopped);
        }
        Ok(self.history.subscribe(after))
    }

    /// Subscribes to the events from now on that `wants` selects. Other events do not wake the
    /// reader. Select [`NodeEvent::Reset`] too, or missed events go unnoticed.
    pub fn subscribe_to(&self, wants: fn(&NodeEvent) -> bool) -> EventStream {
        self.history.subscribe_to(wants)
    }

    /// Whether this node has ended its first search for peers, and has their shared entries.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn has_entries_of_peers(&self) -> Result<bool, HandleError> {
        let has = |peer: &mut Peer, now| peer.sync_entries(now) && peer.settled(now);
        self.core.ask(has).await
    }

    /// Whether no peer can be older: this node searches nowhere, and nobody knew its port.
    #[doc(hidden)]
    pub fn is_first(&self) -> bool {
        self.is_first
    }

    /// Whether this node may still lack members that its peers know.
    ///
    /// # Errors
    /// [`HandleError::Stopped`].
    pub async fn is_learning_members(&self) -> Result<bool, HandleError> {
        self.core.ask(|peer, _| peer.is_learning_members()).await
    }

    /// The budget that limits the memory for requests and answers in progress. See
    /// [`Options::request_bytes_max`](crate::Options::request_bytes_max).
    pub fn budget(&self) -> &Budget {
        &self.budget
    }

    /// The data directory. See [`Options::data_dir`](crate::Options::data_dir).
    pub fn data_dir(&self) -> Option<&Path> {
        self.kit.data_dir.as_deref()
    }

    /// `None` without a data directory.
    #[doc(hidden)]
    pub fn small_files(&self) -> Option<SmallFiles> {
        self.small_files.clone()
    }

    /// The free bytes on the disk of the data directory; `None` without a data
    /// directory.
    ///
    /// # Errors
    /// An error of the operating system, or [`io::ErrorKind::TimedOut`] if the disk does not
    /// answer.
    pub async fn free_bytes(&self) -> io::Result<Option<u64>> {
        match self.data_dir() {
            Some(dir) => self.kit.free_space.at(dir).await.map(Some),
            None => Ok(None),
        }
    }
}
