//! Group: runs one manager as a member of its cluster's Raft group.
//!
//! The Raft library makes the decisions. This module provides the library with timeouts, storage
//! and a network. It also passes the requests of other managers to the library.
//!
//! A leader sends heartbeats every 300 ms, which causes little traffic. If a follower gets no
//! heartbeat for 700 ms, it waits another 600 to 700 ms. Then the follower asks the other voters
//! whether they would vote for it. The follower starts an election only if a majority agrees
//! (pre-vote, Raft dissertation, section 9.6). If the leader's *process* died, the election starts
//! sooner. The membership protocol detects the crash within milliseconds. Then
//! [`Group::leader_died`] starts an election at once, as if the leader had handed over leadership.
//! On a slow disk, the election timeouts are longer, but the heartbeat interval does not change:
//! see `election_timeout`.

mod answer;
mod checks;
mod compaction;
mod config;
mod duties;
mod fitness;
mod following;
mod fragments;
mod giving_way;
mod handicap;
mod holding_back;
mod network;
mod pace;
mod parts;
mod peers;
mod pipeline;
mod probes;
mod reads;
mod remote;
mod reports;
mod room;
#[cfg(feature = "simulation")]
mod simulated;
mod snapshot;
mod status;
mod stops;
mod transfer;
mod version;
mod window;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{self, Arc, OnceLock};
use std::time::Duration;

use dui_core::NodeId;
use dui_core::mutex::lock;
use dui_disk::{Directory, Missing};
use dui_managers::election_timeout::ElectionTimeout;
pub use dui_managers::election_timeout::{Elections, Lead, TimeoutFloor};
use dui_managers::ids::{ClusterId, ManagerKind};
use dui_managers::state::{Command, Outcome, State};
use dui_managers::status::{FullCopy, LogEnd, StoreMetrics};
use dui_managers::version::ClusterVersion;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, InitializeError, LinearizableReadError, RaftError};
use openraft::raft::TransferLeaderRequest;
use openraft::storage::{RaftLogReader, RaftLogStorage};
use openraft::type_config::TypeConfigExt;
use openraft::{ChangeMembers, LogIdOptionExt, Precondition};
use tokio::sync::{Mutex, SetOnce, watch};

use crate::bugs::Bug;
use crate::past::{Past, StoppedGroup};
pub use crate::rpc::call::{DiskUse, Report};
use crate::rpc::call::{Question, Reply};
use crate::runtime::{on_own_thread, spawn_blocking};
use crate::state_machine::{Agreed, Arrived, KvObserver, Loaded, Raft, StateMachine};
use crate::store::{self, LogFault, Opened, StoreError};
pub use crate::transport::{Lane, ResponseFuture, Transport, Unreached};
use crate::types::{RaftId, Types, raised_by};
use config::config;
pub use fitness::Fitness;
use following::Following;
use fragments::Fragments;
use parts::Parts;
use remote::Network;
use room::Room;
pub use status::StatusWatch;
#[doc(hidden)]
pub use writes::Checked;

/// Why an operation of a group failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum GroupError {
    /// The stored data of the group cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Another manager is the leader, or there is no leader.
    #[error("this manager does not lead")]
    NotLeader(Option<NodeId>),
    /// Another change of the voters is under way. Nothing was changed.
    #[error("another change of the managers is under way: try again in a moment")]
    Busy,
    /// The leader could not reach a majority in time to confirm a read. Nothing was changed.
    #[error(
        "no majority of the managers answers the last leader: start the others again, or repair \
         the network between them"
    )]
    NoMajority,
    /// The outcome of a write is unknown. This manager appended the record to its log, but then
    /// lost leadership, or its Raft instance stopped. The other managers might have committed the
    /// record, or might commit it later. So a retry can apply the record twice.
    #[error(
        "it is unknown whether this was done: {0} while it was being agreed on. Check the result \
         before you try again"
    )]
    Unknown(String),
    /// The Raft library has stopped, most likely because the disk failed.
    #[error("the managers' log is stopped: {0}")]
    Stopped(String),
    /// A manager could not read the command. Nothing was changed.
    #[error(
        "{feature} need cluster version {needed}, but manager {manager} runs an older dui, holds \
         the version or does not answer: upgrade and start it, without --hold-version"
    )]
    Unsupported {
        /// What the command belongs to.
        feature: &'static str,
        /// The first version that has this feature.
        needed: ClusterVersion,
        /// The name or the id of one such manager.
        manager: String,
    },
}

impl GroupError {
    fn stopped(why: impl ToString) -> Self {
        Self::Stopped(why.to_string())
    }
}

/// This manager's instance of a Raft group. Clones are cheap.
#[derive(Clone)]
pub struct Group {
    raft: Raft,
    agreed: watch::Receiver<Agreed>,
    loaded: Loaded,
    observer: Arc<OnceLock<Arc<dyn KvObserver>>>,
    store: Opened,
    network: Network,
    /// Snapshots that are arriving.
    parts: Parts,
    fragments: Fragments,
    arrived: Arrived,
    /// Locked while a part of a snapshot is stored, and during the installation.
    installing: Arc<Mutex<Option<parts::Installed>>>,
    following: Arc<sync::Mutex<Following>>,
    /// See [`Self::holding_back`].
    holding_back: Arc<sync::Mutex<holding_back::HoldingBack>>,
    /// Set when this manager's copy has turned out to be wrong.
    condemned: Arc<SetOnce<LogFault>>,
    /// See [`Self::set_campaigning`].
    campaigns: Arc<sync::Mutex<bool>>,
    handicap: Arc<sync::Mutex<handicap::Handicap>>,
}

impl Group {
    /// Starts the Raft node `me` in the group of `cluster`. The data is stored in `dir`, or
    /// only in memory if `dir` is `None`. No election timeout is shorter than `floor`.
    ///
    /// When this function returns, the manager already votes and accepts records. But it
    /// may still be loading its state, so call [`Self::loaded`] before you use the state.
    ///
    /// # Errors
    /// [`GroupError`].
    pub async fn start(
        cluster: ClusterId,
        me: NodeId,
        dir: Option<Directory>,
        past: Past,
        transport: Arc<dyn Transport>,
        floor: Duration,
    ) -> Result<Self, GroupError> {
        let opened = match dir {
            Some(dir) => spawn_blocking(|| past.open(dir))
                .await
                .map_err(GroupError::stopped)??,
            None => store::in_memory(),
        };
        Self::start_on(cluster, me, opened, transport, floor).await
    }

    /// The same as [`Self::start`], with a store that is already open.
    ///
    /// # Errors
    /// [`GroupError`].
    pub async fn start_on(
        cluster: ClusterId,
        me: NodeId,
        store: Opened,
        transport: Arc<dyn Transport>,
        floor: Duration,
    ) -> Result<Self, GroupError> {
        let group = Self::start_raft(cluster, me, store, transport, floor).await?;
        Types::spawn(Box::pin(group.clone().do_duties()));
        Ok(group)
    }

    async fn start_raft(
        cluster: ClusterId,
        me: NodeId,
        store: Opened,
        transport: Arc<dyn Transport>,
        floor: Duration,
    ) -> Result<Self, GroupError> {
        let Opened { log, snapshots } = store.clone();
        let opening = spawn_blocking(move || StateMachine::open(&log, snapshots));
        let (machine, loading) = opening.await.map_err(GroupError::stopped)??;
        let (agreed, loaded) = (machine.agreed.subscribe(), machine.loaded.clone());
        let (observer, arrived) = (machine.observer.clone(), machine.arrived.clone());
        let sync = store.log.metrics().fsync_time_last;
        let network = Network {
            cluster,
            transport,
            election_timeout: ElectionTimeout::of(sync).at_least(floor),
            reported: Arc::default(),
            sendings: Arc::default(),
            me,
            agreed: agreed.clone(),
            peers: Arc::default(),
            checks: machine.checks.clone(),
            log: store.log.clone(),
        };
        let (config, log) = (config(network.election_timeout), store.log.for_raft());
        let building = Raft::build(RaftId(me), config.into(), network.clone(), log, machine);
        let raft = building.await.map_err(GroupError::stopped)?;
        let group = Self {
            raft,
            agreed,
            loaded,
            observer,
            store,
            network,
            parts: Parts::default(),
            fragments: Fragments::default(),
            arrived,
            installing: Arc::default(),
            following: Arc::new(Following::new().into()),
            holding_back: Arc::default(),
            condemned: Arc::default(),
            campaigns: Arc::new(true.into()),
            handicap: Arc::default(),
        };
        // Load the state only after `Raft::build`. During `build`, openraft asks for the current
        // snapshot. The result must be the snapshot that is stored on disk. If the state were
        // already loaded, the result would be the newest state instead.
        if let Some(loading) = loading {
            // Elections stay off until the state is loaded. Without its state, this manager could
            // not answer clients as a leader. The manager also does not know yet whether it was
            // removed from the group.
            let group = group.clone();
            let read = move || loading.run(|| group.update_campaigning());
            tokio::spawn(on_own_thread(read));
        } else {
            group.update_campaigning();
        }
        group.raft.run();
        tokio::spawn(compaction::run(
            group.raft.clone(),
            group.store.clone(),
            group.agreed(),
            group.network.peers.clone(),
        ));
        Ok(group)
    }

    /// Waits until the state is in memory. The loaded state includes every record that this manager
    /// knew to be committed when it last stopped.
    ///
    /// # Errors
    /// [`GroupError::Stopped`], if the state cannot be read. After this error, the group is
    /// stopped.
    pub async fn loaded(&self) -> Result<(), GroupError> {
        let loaded = self.loaded.clone().wait().await;
        if loaded.is_err() {
            self.stop().await;
        }
        loaded.map_err(GroupError::stopped)
    }

    /// Restarts a group that keeps its data only in memory. The group keeps its log and its
    /// snapshot. `floor` is the minimum election timeout. If the group stores its data on disk, use
    /// [`Self::stopped`] and [`Self::start`] instead. `start` also measures the speed of the disk
    /// again.
    ///
    /// # Errors
    /// [`GroupError`]. After an error, the group is stopped.
    pub async fn started_anew(self, floor: Duration) -> Result<Self, GroupError> {
        let me = self.raft.node_id().0;
        // `shutdown` fails if openraft has panicked. Ignore this error, because the panic
        // was already reported.
        let _ = self.raft.shutdown().await;
        let (cluster, transport) = (self.network.cluster, self.network.transport);
        Self::start_on(cluster, me, self.store, transport, floor).await
    }

    /// Writes the first Raft configuration, with these voters. Each of these voters writes
    /// the same configuration, so it does not matter which voter is first. Does nothing if
    /// the group is already initialized.
    ///
    /// # Errors
    /// [`GroupError::Stopped`].
    pub async fn begin(&self, voters: &[NodeId], kind: ManagerKind) -> Result<(), GroupError> {
        let voters = voters.iter().map(|id| (RaftId(*id), kind));
        let voters: BTreeMap<RaftId, ManagerKind> = voters.collect();
        match self.raft.initialize(voters).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(error) => Err(GroupError::stopped(error)),
        }
    }

    // --- getters ---

    /// Checks that the files of the group still exist. Other errors of the disk are
    /// ignored.
    ///
    /// # Errors
    /// If a file is missing. In that case, later writes cannot be durable.
    pub fn check_files(&self) -> std::io::Result<()> {
        match self.store.log.check() {
            Err(error) if Missing::of(&error).is_some_and(|missing| missing.here) => Err(error),
            // Ignore all other errors here, because the next write reports them.
            _ => Ok(()),
        }
    }

    /// Returns handles to the group's in-memory log and state. They are needed to restart the group
    /// after it has stopped.
    pub fn stopped(&self) -> StoppedGroup {
        StoppedGroup {
            log: self.store.log.clone(),
            agreed: self.agreed.clone(),
        }
    }

    fn me(&self) -> NodeId {
        self.network.me
    }

    /// The cluster of this group.
    pub fn cluster(&self) -> ClusterId {
        self.network.cluster
    }

    /// Returns a watch channel with the current replicated state. A change that affects only the
    /// consistent entries causes no notification.
    pub fn agreed(&self) -> watch::Receiver<Agreed> {
        self.agreed.clone()
    }

    pub(crate) fn room(&self) -> Room<'_> {
        Room::of(&self.raft, &self.store, &self.agreed)
    }

    /// The metrics of the group's store.
    pub fn store_metrics(&self) -> StoreMetrics {
        StoreMetrics {
            snapshot: self.store.snapshots.attempts().last(),
            ..self.store.log.metrics()
        }
    }

    /// The state of the group's elections. `outpaced` is set if the disk has become too slow for
    /// the election timeout, so that elections cannot succeed. Restarting the group fixes this,
    /// because the timeout is then recalculated from the speed of the disk.
    pub fn elections(&self) -> Elections {
        let store = self.store.log.metrics();
        let ms = |timeout: ElectionTimeout| Duration::from_millis(timeout.min_ms());
        let own = self.network.election_timeout;
        Elections {
            timeout: ms(own),
            reported: self.network.reported(),
            outpaced: own.is_outgrown(store.fsync_time_last),
            needed: ms(ElectionTimeout::of(store.fsync_time_max)),
        }
    }

    /// Whether the election timeout was raised because of slow disks.
    pub fn is_stretched(&self) -> bool {
        self.network.election_timeout.is_stretched()
    }

    /// The longest election timeout. After the last message from the leader, a follower assumes for
    /// this long that the leader is alive.
    pub fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.network.election_timeout.max_ms())
    }

    /// The end of this manager's log.
    pub fn log_end(&self) -> LogEnd {
        let last = self.raft.data_metrics().borrow_watched().last_log;
        last.map_or(LogEnd::default(), |last| LogEnd {
            term: last.leader_id.term,
            index: last.index,
        })
    }

    /// Returns a handle for reading the current Raft status and for waiting until the status
    /// changes.
    pub fn watch_status(&self) -> StatusWatch {
        StatusWatch::new(&self.raft)
    }

    // --- commands ---

    /// Writes a record, and returns when this manager has applied the record.
    ///
    /// # Errors
    /// [`GroupError`]. After [`GroupError::Unknown`], the record might have been written. After any
    /// other error, nothing was written.
    pub async fn write(&self, command: Command) -> Result<Outcome, GroupError> {
        self.trusted()?;
        if raised_by(&command).is_some() {
            // No manager has such an id. In the log, the command would pass for a new version.
            self.confirm().await?;
            let revision = self.agreed.borrow().state.revision();
            return Ok(Outcome { revision, kv: None });
        }
        self.admit(&command).await?;
        self.await_majority().await;
        let written = self.raft.client_write(command).await;
        Ok(written.map_err(write_error)?.data)
    }

    /// Calls `observer` now, and after each change of the consistent entries.
    pub fn observe(&self, observer: Arc<dyn KvObserver>) {
        let agreed_ms = self.agreed.borrow().state.kv().now_ms();
        let observer = self.observer.get_or_init(|| observer);
        observer.applied(agreed_ms, true);
    }

    /// Finishes an incomplete change of the voters. Afterwards, only the new voters vote. A change
    /// can take two log records. If the leader fails after it has written only the first record,
    /// the change stays unfinished. In this state, each decision needs a majority of the old voters
    /// and a majority of the new voters.
    ///
    /// # Errors
    /// [`GroupError`].
    pub async fn finish_change(&self) -> Result<(), GroupError> {
        let nobody_new = ChangeMembers::AddVoterIds(BTreeSet::new());
        self.change(nobody_new, false).await
    }

    /// Adds these managers as learners. A learner receives all records, so that it can
    /// become a voter later.
    ///
    /// # Errors
    /// [`GroupError`].
    pub async fn add_learners(
        &self,
        learners: &BTreeMap<NodeId, ManagerKind>,
    ) -> Result<(), GroupError> {
        let nodes = learners.iter().map(|(id, kind)| (RaftId(*id), *kind));
        let nodes: BTreeMap<RaftId, ManagerKind> = nodes.collect();
        self.change(ChangeMembers::AddNodes(nodes), true).await
    }

    /// Makes these managers the only voters. This takes one record if all old and new majorities
    /// overlap, and otherwise two (joint consensus). The removed voters no longer receive records.
    ///
    /// # Errors
    /// [`GroupError`].
    pub async fn set_voters(&self, voters: &BTreeSet<NodeId>) -> Result<(), GroupError> {
        let voters: BTreeSet<RaftId> = voters.iter().copied().map(RaftId).collect();
        self.change(voters.into(), false).await
    }

    /// Removes these learners, so that they receive no more records. The set must not
    /// contain a voter.
    ///
    /// # Errors
    /// [`GroupError`].
    pub async fn remove_learners(&self, learners: &BTreeSet<NodeId>) -> Result<(), GroupError> {
        let ids: BTreeSet<RaftId> = learners.iter().copied().map(RaftId).collect();
        self.change(ChangeMembers::RemoveNodes(ids), true).await
    }

    /// Starts to transfer the leadership to the manager `to`. [`Self::watch_status`] shows
    /// when the transfer is complete.
    ///
    /// # Errors
    /// [`GroupError::Stopped`].
    pub async fn hand_over(&self, to: NodeId) -> Result<(), GroupError> {
        if self.raft.node_id().0 == to {
            // The handover target is this manager itself, so there is nothing to do. If openraft
            // transferred leadership to itself, it would accept no writes until the next election.
            return Ok(());
        }
        let handed = self.raft.trigger().transfer_leader(RaftId(to)).await;
        handed.map_err(GroupError::stopped)
    }

    /// Starts an election at once, even if the leader's lease has not expired. Call this when there
    /// is evidence that the leader's process died. If the leader is in fact alive, the call is
    /// harmless: another manager becomes the leader, and no data is lost.
    ///
    /// # Errors
    /// [`GroupError::Stopped`].
    pub async fn leader_died(&self, leader: NodeId) -> Result<(), GroupError> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        if metrics.current_leader != Some(RaftId(leader)) || self.abstains() {
            return Ok(());
        }
        let me = *self.raft.node_id();
        let request = TransferLeaderRequest::new(metrics.vote, me, None);
        let handed = self.raft.handle_transfer_leader(request).await;
        handed.map(drop).map_err(GroupError::stopped)
    }

    /// Sets whether this manager starts an election when it has no contact with a leader. For
    /// example, a manager must not start elections if it is leaving, or if it was removed from the
    /// group.
    pub fn set_campaigning(&self, campaigns: bool) {
        *lock(&self.campaigns) = campaigns;
        self.update_campaigning();
    }

    fn update_campaigning(&self) {
        let campaigns = lock(&self.campaigns);
        self.raft
            .runtime_config()
            .elect(*campaigns && !self.abstains() && !self.network.peers.is_silent());
    }

    /// Sends clients to another leader if this manager's copy is wrong.
    fn trusted(&self) -> Result<(), GroupError> {
        match self.condemned.get() {
            Some(_) => Err(GroupError::NotLeader(None)),
            None => Ok(()),
        }
    }

    async fn ask(&self, to: NodeId, question: Question) -> Option<Reply> {
        question
            .ask(&*self.network.transport, self.cluster(), to)
            .await
    }

    /// Waits until a majority has confirmed that this manager is the leader. Also waits until this
    /// manager has applied all earlier records. A read after this call is not stale.
    ///
    /// # Errors
    /// [`GroupError`].
    pub async fn confirm(&self) -> Result<(), GroupError> {
        if Bug::SkippedReadIndex.is_made() && self.watch_status().status().leads {
            // A caller that repeats a refused write counts on this wait. Virtual time would stand still.
            tokio::time::sleep(Duration::from_millis(1)).await;
            return Ok(());
        }
        let policy = openraft::ReadPolicy::ReadIndex;
        match self.raft.ensure_linearizable(policy).await {
            Ok(_) => self.trusted(),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Err(GroupError::NotLeader(forward.leader_id.map(|id| id.0)))
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                Err(GroupError::NoMajority)
            }
            Err(RaftError::Fatal(fatal)) => Err(GroupError::stopped(fatal)),
        }
    }

    /// Returns all data of this manager: the applied state, plus all log records that are not
    /// applied yet. This also works after [`Self::stop`].
    ///
    /// The unapplied records are included, because the leader might already have committed them and
    /// answered the client. A follower learns about a commit only later. After a failure, this
    /// manager might be the only surviving manager that has these records.
    ///
    /// # Errors
    /// [`GroupError::Stopped`]: the log cannot be read.
    pub async fn full_copy(&self) -> Result<FullCopy, GroupError> {
        self.loaded().await?;
        let unreadable = GroupError::stopped;
        let mut log = self.store.log.clone();
        let mut agreed = self.agreed();
        let whole = agreed
            .wait_for(|it| !it.is_emptied)
            .await
            .map(|it| it.clone());
        let mut agreed = whole.map_err(|_| GroupError::stopped("it was installing a snapshot"))?;
        let reported = log.read_committed().await.map_err(unreadable)?;
        let known = reported.max(agreed.applied);
        let next = agreed.applied.next_index();
        let behind = log.try_get_log_entries(next..).await.map_err(unreadable)?;
        let mut unknown = 0;
        for (index, entry) in (next..).zip(behind) {
            if entry.log_id.index != index {
                let hole = format!("record {index} is missing in the managers' log");
                return Err(GroupError::Stopped(hole));
            }
            unknown += u64::from(Some(entry.log_id) > known);
            agreed.take(entry);
        }
        let state = State::clone(&agreed.state);
        Ok(FullCopy { state, unknown })
    }

    /// Stops this manager's Raft instance and closes its files.
    pub async fn stop(&self) {
        // `shutdown` fails if openraft has panicked. Ignore this error, because the panic
        // was already reported.
        let _ = self.raft.shutdown().await;
        let Opened { log, snapshots } = self.store.clone();
        let close = move || {
            snapshots.close();
            log.close();
        };
        let _ = spawn_blocking(close).await;
    }

    /// Changes the voters or the learners. If `retain` is set, a removed voter becomes a
    /// learner.
    ///
    /// After a leader has removed itself, it remains the leader for 150 ms. During this time,
    /// openraft would accept another change. But other code in openraft assumes that a removed
    /// leader never changes the membership. So this method refuses such a change.
    async fn change(
        &self,
        change: ChangeMembers<RaftId, ManagerKind>,
        retain: bool,
    ) -> Result<(), GroupError> {
        let reading = self
            .raft
            .with_raft_state(|state| state.membership_state.effective().clone());
        let present = reading.await.map_err(GroupError::stopped)?;
        if present.membership().get_node(self.raft.node_id()).is_none() {
            return Err(GroupError::NotLeader(None));
        }
        // A concurrent membership change could remove this manager before openraft receives the
        // requested change. So apply the requested change only if the membership has not changed
        // after the check above.
        let unchanged = Precondition::LastMembershipLogId {
            last_membership_log_id: *present.log_id(),
        };
        let changing = self.raft.change_membership_if(change, retain, [unchanged]);
        let changed = changing.await;
        changed.map_err(|error| self.change_error(error)).map(drop)
    }

    /// Converts the error of a membership change. A change of the voters can take two
    /// records. If this manager loses leadership between them, the second record is
    /// refused, but the first record stays in the log. Then the outcome is unknown.
    fn change_error(&self, error: RaftError<Types, ClientWriteError<Types>>) -> GroupError {
        match write_error(error) {
            GroupError::NotLeader(_) if self.watch_status().status().is_changing() => {
                GroupError::Unknown("another manager became the leader".into())
            }
            other => other,
        }
    }
}

impl std::fmt::Debug for Group {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Group")
            .field("cluster", &self.cluster())
            .finish_non_exhaustive()
    }
}

fn write_error(error: RaftError<Types, ClientWriteError<Types>>) -> GroupError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
            GroupError::NotLeader(forward.leader_id.map(|id| id.0))
        }
        RaftError::APIError(ClientWriteError::ChangeMembershipError(_)) => GroupError::Busy,
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(forward)) => {
            let leader = forward.leader_id.map(|id| id.0);
            let leader = leader.map_or_else(|| "another manager".into(), |id| id.to_string());
            GroupError::Unknown(format!("{leader} became the leader"))
        }
        // Only a membership change has a precondition. Such a change can consist of two records. If
        // the precondition fails for the second record, the first record is already committed. So
        // the outcome is unknown.
        RaftError::APIError(ClientWriteError::PreconditionFailed(failed)) => {
            GroupError::Unknown(format!("the managers were changed otherwise ({failed})"))
        }
        // The outcome is unknown. The record might already have been in the log when openraft
        // stopped, and the error gives no information about that.
        RaftError::Fatal(fatal) => GroupError::Unknown(format!("the log stopped ({fatal})")),
    }
}
