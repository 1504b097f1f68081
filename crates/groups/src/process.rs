//! Process: a simulated manager process. It runs until it is killed or its disk fails.
//!
//! It has the leader of a real node, with its queues, its lease clock and its expiry.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_disk::memory::Memory;
use dui_flow::client_shares::Consumer;
use dui_flow::priority::Priority;
use dui_kv::{Body, Change, LeaseIds, LeaseRevokeRequest, LeaseTtl, Response, Store};
use dui_leader::{Author, Error, Leader, Leadership, Policy, Writer};
use dui_managers::ids::{ClusterId, ManagerKind};
use dui_managers::rpc;
use dui_managers::status::RaftStatus;
use dui_managers::version::ClusterVersion;
use dui_raft::group::{Group, GroupError, Transport};
use dui_raft::repair::LogFault;
use dui_raft::rpc::{Call, Request};
use dui_raft::simulation::{spawn, version_of};
use dui_raft::store::{LogStore, open_on};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::life::Life;
use crate::machine::Machine;
use crate::stamps;

pub(crate) const CLUSTER: ClusterId = ClusterId(7);
pub(crate) const KIND: ManagerKind = ManagerKind { ephemeral: false };
/// The size limit for one file of a manager's log, in bytes. The limit is small, so that
/// each log has several files.
const FILE_BYTES: u64 = 32 << 10;
/// How long a client waits for an answer.
const ANSWER_MAX: Duration = Duration::from_secs(2);
/// How often a manager tells its leader whether a majority answers.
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
    leader: Arc<Leader>,
}

impl Process {
    /// Starts the manager with the data on its disk. `sync_time` returns how
    /// long the next sync takes.
    pub(crate) async fn start(
        (machine, binary, owed, floor): (Machine, ClusterVersion, i64, Duration),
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
            true => Group::start_on(CLUSTER, id, opened, transport, floor).await,
            false => Group::start_older(CLUSTER, id, opened, transport).await,
        };
        let group = group.map_err(|error| LogFault::from(&error))?;
        if let Err(error) = group.loaded().await {
            return Err(group.fault().unwrap_or_else(|| LogFault::from(&error)));
        }
        let leader = Leader::new(Policy::new(0, false, true), machine);
        group.observe(leader.clone());
        Ok(Self {
            id,
            group,
            disk,
            binary,
            owed,
            life,
            leader,
        })
    }

    // --- getters ---

    /// Whether this manager considers itself the leader, and has applied all commands of earlier
    /// leaders.
    pub(crate) fn leads(&self) -> bool {
        self.leader.is_ready()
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

    /// None of its tasks runs for so long.
    #[cfg(test)]
    pub(crate) fn freeze(&self, time: Duration) {
        self.life.host.freeze(time);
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

    /// Makes the change of an ordinary client, which gives up after a while.
    pub(crate) async fn write(&self, change: Change) -> Result<Response, Failure> {
        let writer = Writer {
            patience: Some(ANSWER_MAX * 4 / 5),
            ..writer("client", Priority::Normal)
        };
        let written = timeout(ANSWER_MAX, self.write_as(writer, change)).await;
        written.unwrap_or(Err(Failure::Unknown))
    }

    /// Makes a change, however long that takes.
    pub(crate) async fn write_as(
        &self,
        writer: Writer<'_>,
        change: Change,
    ) -> Result<Response, Failure> {
        if self.binary < ClusterVersion::ENTRIES {
            return Err(Failure::Undone);
        }
        let writing = async {
            match change {
                Change::KeepAlive(LeaseIds { ids }) => self.renew(writer.client, ids).await,
                change => {
                    let permit = |_: &Store, it: &mut Change| Ok((self.author_of(it), ()));
                    self.leader.write(writer, change, permit).await
                }
            }
        };
        match self.life.within(writing).await {
            Some(Ok(response)) => Ok(response),
            Some(Err(Error::Refused(_))) => Err(Failure::Refused),
            Some(Err(Error::Unknown(_))) | None => Err(Failure::Unknown),
            Some(Err(_)) => Err(Failure::Undone),
        }
    }

    async fn renew(&self, client: Option<Consumer>, ids: Vec<i64>) -> Result<Response, Error> {
        let ttls = self.leader.renew(client, ids.clone()).await?;
        let leases = ids
            .into_iter()
            .zip(ttls)
            .map(|(id, ttl)| LeaseTtl { id, ttl });
        Ok(Response {
            revision: self.revision(),
            body: Body::Leases(leases.collect()),
        })
    }

    fn author_of(&self, change: &Change) -> Author {
        Author {
            name: stamps::caller_of(change),
            is_user: false,
            address: None,
            node: self.id,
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
        if let Some(Request::Append(_)) = call.request() {
            self.leader.note_leader();
        }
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

    /// Tells the leader whether this manager leads, as a node does. Returns when the group stops.
    pub(crate) async fn run_shell(self: Arc<Self>, bug: Option<LeaderBug>) {
        let (mut watch, group) = (self.group.watch_status(), Arc::new(self.group.clone()));
        let ready = Arc::new(Notify::new());
        loop {
            let (status, on_ready) = (watch.status(), ready.clone());
            let leadership = status.leads.then(|| Leadership {
                term: status.term,
                group: group.clone(),
                is_doubted: status.lacks_majority(),
            });
            self.leader.see(leadership, move || on_ready.notify_one());
            tokio::select! {
                biased;
                () = ready.notified() => if let Some(bug) = bug {
                    spawn(self.clone().make(bug));
                },
                changed = timeout(LOOK_EVERY, watch.changed()) => if changed == Ok(false) {
                    return;
                },
            }
        }
    }

    async fn make(self: Arc<Self>, bug: LeaderBug) {
        match bug {
            LeaderBug::RenewsLeases => self.renew_leases().await,
            LeaderBug::EndsSessions => self.end_sessions().await,
            LeaderBug::LosesStamps => {
                for put in stamps::rewrites(&self.copy()) {
                    let _ = self.write(put).await;
                }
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

impl Drop for Process {
    /// A leader and its group own each other.
    fn drop(&mut self) {
        self.leader.see(None, || ());
    }
}

/// A client that waits for its turn as long as it takes.
pub(crate) fn writer(name: &str, priority: Priority) -> Writer<'static> {
    Writer {
        client: Some(Consumer::Named(name.into())),
        priority,
        ..Writer::default()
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
