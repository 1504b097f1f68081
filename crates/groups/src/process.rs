//! Process: a simulated manager process. It runs until it is killed or its disk fails.
//!
//! While the manager leads, it also expires leases, as a real node does.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_disk::memory::Memory;
use dui_kv::{Change, LeaseIds, LeaseRevokeRequest, Response, Store};
use dui_managers::ids::{ClusterId, ManagerKind};
use dui_managers::rpc;
use dui_managers::state::Command;
use dui_managers::status::RaftStatus;
use dui_managers::version::ClusterVersion;
use dui_raft::group::{Group, GroupError, Transport};
use dui_raft::repair::LogFault;
use dui_raft::rpc::{Call, Request};
use dui_raft::simulation::{spawn, version_of};
use dui_raft::space::Admission;
use dui_raft::store::{LogStore, open_on};
use tokio::time::{sleep, timeout};

use crate::life::Life;
use crate::stamps;
use crate::theme::Theme;
use crate::time::AgreedTime;

pub(crate) const CLUSTER: ClusterId = ClusterId(7);
pub(crate) const KIND: ManagerKind = ManagerKind { ephemeral: false };
/// The size limit for one file of a manager's log, in bytes. The limit is small, so that
/// each log has several files.
const FILE_BYTES: u64 = 32 << 10;
/// How long a client waits for an answer.
const ANSWER_MAX: Duration = Duration::from_secs(2);
/// How often a leader checks whether a lease has expired.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The ways in which a write can fail.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The change was not made.
    Undone,
    /// The store refuses the change. Nothing has changed.
    Refused,
    /// It is unknown whether the change was made, or whether it will be made later.
    Unknown,
}

/// A deliberate mistake of each new leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaderBug {
    RenewsLeases,
    EndsSessions,
    LosesStamps,
}

/// A running manager.
pub(crate) struct Process {
    pub(crate) id: NodeId,
    pub(crate) group: Group,
    pub(crate) disk: Memory,
    /// The newest cluster version that its binary knows.
    pub(crate) binary: ClusterVersion,
    /// The highest revision that a client had seen when it started.
    pub(crate) owed: i64,
    life: Arc<Life>,
    time: Arc<AgreedTime>,
    /// `None` in the trials in which a full disk must make the log fail.
    admission: Option<Admission>,
}

impl Process {
    /// Starts the manager with the data on its disk. `sync_time` returns how
    /// long the next sync takes.
    pub(crate) async fn start(
        (theme, binary, owed): (Theme, ClusterVersion, i64),
        id: NodeId,
        disk: Memory,
        life: Arc<Life>,
        transport: Arc<dyn Transport>,
        sync_time: impl Fn() -> Duration + Send + 'static,
    ) -> Result<Self, LogFault> {
        let opened = open_on(Arc::new(disk.clone()), Path::new("raft"), FILE_BYTES)
            .map_err(|error| LogFault::from(&error))?;
        spawn(write(opened.log.clone(), life.clone(), sync_time));
        let group = match binary == ClusterVersion::NEWEST {
            true => Group::start_on(CLUSTER, id, opened, transport, Duration::ZERO).await,
            false => Group::start_older(CLUSTER, id, opened, transport).await,
        };
        let group = group.map_err(|error| LogFault::from(&error))?;
        if let Err(error) = group.loaded().await {
            return Err(group.fault().unwrap_or_else(|| LogFault::from(&error)));
        }
        let time = Arc::new(AgreedTime::new());
        group.observe(time.clone());
        Ok(Self {
            id,
            group,
            disk,
            binary,
            owed,
            life,
            time,
            admission: (theme == Theme::SmallDisk).then(|| Admission::new(0, false, true)),
        })
    }

    // --- getters ---

    /// Whether this manager considers itself the leader, and has applied all commands of earlier
    /// leaders.
    pub(crate) fn leads(&self) -> bool {
        self.time.leads()
    }

    pub(crate) fn status(&self) -> RaftStatus {
        self.group.watch_status().status()
    }

    /// This manager's copy of the entries. It may be stale.
    pub(crate) fn copy(&self) -> Store {
        self.group.agreed().borrow().state.kv().clone()
    }

    pub(crate) fn revision(&self) -> i64 {
        self.group.agreed().borrow().state.kv().revision()
    }

    /// Waits until the group stops by itself. Returns the reason.
    pub(crate) async fn stopped(&self) -> String {
        let mut watch = self.group.watch_status();
        while watch.changed().await {}
        watch.status().stopped.unwrap_or_default()
    }

    // --- requests ---

    /// Does a linearizable read. The returned store contains all changes that were made before this
    /// call. Returns `None` if the manager cannot confirm that its copy is up to date.
    pub(crate) async fn read(&self) -> Option<Store> {
        let confirming = self.life.within(self.group.confirm());
        let confirmed = timeout(ANSWER_MAX, confirming).await.ok()??;
        confirmed.ok().and(self.group.entries())
    }

    /// The same as [`Self::read`], on a follower too.
    pub(crate) async fn read_here(&self) -> Option<Store> {
        let catching_up = self.life.within(self.group.catch_up());
        let caught_up = timeout(ANSWER_MAX, catching_up).await.ok()??;
        caught_up.ok().and(self.group.entries())
    }

    /// Writes the change of a client, if there is space for it.
    pub(crate) async fn write(&self, change: Change) -> Result<Response, Failure> {
        let Some(admission) = &self.admission else {
            return self.propose(change).await;
        };
        let admitting = admission.admit(&self.group, &change, || self.time.now_ms());
        let Ok(Some(Ok(space))) = timeout(ANSWER_MAX, self.life.within(admitting)).await else {
            return Err(Failure::Undone);
        };
        let _space = space.ok_or(Failure::Refused)?;
        self.propose(change).await
    }

    async fn propose(&self, change: Change) -> Result<Response, Failure> {
        if self.binary < ClusterVersion::ENTRIES {
            return Err(Failure::Undone);
        }
        let command = dui_kv::Command {
            now_ms: self.time.now_ms(),
            change: Some(stamps::stamped(change, self.group.version())),
        };
        let writing = self.life.within(self.group.write(Command::Kv(command)));
        let Ok(Some(written)) = timeout(ANSWER_MAX, writing).await else {
            return Err(Failure::Unknown);
        };
        match written {
            Ok(outcome) => match outcome.kv {
                Some(Ok(response)) => Ok(response),
                _ => Err(Failure::Refused),
            },
            Err(GroupError::Unknown(_)) => Err(Failure::Unknown),
            Err(_) => Err(Failure::Undone),
        }
    }

    /// Makes these managers the only voters. If an earlier change of the voters is unfinished, this
    /// method finishes that change instead, and ignores `voters`.
    pub(crate) async fn set_voters(&self, voters: &BTreeSet<NodeId>) -> Result<(), GroupError> {
        let status = self.status();
        if status.is_changing() {
            return self.group.finish_change().await;
        }
        let is_new = |id: &&NodeId| !status.voters.contains(id) && !status.learners.contains(id);
        let new: BTreeMap<_, _> = voters.iter().filter(is_new).map(|id| (*id, KIND)).collect();
        if !new.is_empty() {
            self.group.add_learners(&new).await?;
        }
        self.group.set_voters(voters).await
    }

    /// Answers a request of another manager. Returns `None` if the process dies before it answers.
    pub(crate) async fn answer(&self, from: NodeId, request: &[u8]) -> Option<Vec<u8>> {
        // The simulated power may have failed while a snapshot was being saved. The log
        // writer does not notice such a failure, so kill the process here.
        if self.disk.has_crashed() {
            self.kill();
            return None;
        }
        let Ok(Some(call)) = Call::decode(request) else {
            panic!("a group sends nothing else");
        };
        if self.binary < ClusterVersion::ANNOUNCED {
            return self
                .life
                .within(answer_as_older(self, from, &call, request))
                .await;
        }
        self.life.within(self.group.serve(from, call)).await
    }

    // --- commands ---

    /// Kills the process by simulating a power failure.
    pub(crate) fn kill(&self) {
        self.life.end();
    }

    /// Expires leases while this manager leads. Returns when the group stops.
    pub(crate) async fn lead(self: Arc<Self>, bug: Option<LeaderBug>) {
        let mut watch = self.group.watch_status();
        let mut led = None;
        loop {
            let status = watch.status();
            let term = status.leads.then_some(status.term);
            if term != led {
                self.time.follow();
                led = None;
                if term.is_some() && self.read().await.is_some() {
                    self.time.lead();
                    self.admission.iter().for_each(Admission::begin);
                    led = term;
                    match bug {
                        Some(LeaderBug::RenewsLeases) => self.renew_leases().await,
                        Some(LeaderBug::EndsSessions) => self.end_sessions().await,
                        Some(LeaderBug::LosesStamps) => {
                            for put in stamps::rewrites(&self.copy()) {
                                let _ = self.write(put).await;
                            }
                        }
                        None => {}
                    }
                }
            }
            let due = led.and_then(|_| self.copy().due(self.time.now_ms(), None));
            let due = due.or_else(|| led.and(self.admission.as_ref())?.due(&self.group));
            if let Some(change) = due {
                // The write has a timeout, so that the loop regularly checks whether this
                // manager still leads.
                if let Ok(Err(_)) = timeout(LOOK_EVERY, self.propose(change)).await {
                    // Pause after a failed write. A refused write returns at once, and also wakes
                    // the status receiver `watch`. Without the pause, this loop would never wait,
                    // so the virtual time would never advance.
                    sleep(LOOK_EVERY).await;
                }
            }
            if let Ok(false) = timeout(LOOK_EVERY, watch.changed()).await {
                return;
            }
        }
    }

    async fn end_sessions(&self) {
        for id in Vec::from_iter(self.copy().sessions().map(|it| it.lease)) {
            let _ = self.write(Change::Revoke(LeaseRevokeRequest { id })).await;
        }
    }

    async fn renew_leases(&self) {
        let ids = self.copy().leases().collect();
        let _ = self.write(Change::KeepAlive(LeaseIds { ids })).await;
    }
}

/// Writes the changes of `log` to the disk until `log` is closed. If the disk fails, kills the
/// process.
async fn write(log: LogStore, life: Arc<Life>, sync_time: impl Fn() -> Duration) {
    loop {
        log.wait_for_changes().await;
        sleep(sync_time()).await;
        if !log.write_changes() {
            return life.end();
        }
    }
}

/// Answers as an older binary.
async fn answer_as_older(process: &Process, from: NodeId, call: &Call, bytes: &[u8]) -> Vec<u8> {
    match Request::decode(bytes) {
        Ok(Some((_, request))) if version_of(call) <= process.binary => {
            process.group.answer(from, request).await.encode()
        }
        _ => rpc::Response::refused("bad_call", "unknown").encode(),
    }
}
