//! Cluster: runs the managers of one group in one process. Each manager has its own disk, so that
//! tests can check how disks affect a group.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use dui_core::NodeId;
use dui_disk::memory::Memory;
use dui_managers::bootstrap::Decision;
use dui_managers::ids::{ClusterId, ManagerKind};
use dui_managers::state::Command;
use dui_managers::version::ClusterVersion;

use super::super::{FILE_BYTES_MIN, open_on};
use crate::group::{Fitness, Group, GroupError, Lane, ResponseFuture, Transport, Unreached};
use crate::rpc::Call;

const CLUSTER: ClusterId = ClusterId(7);
const WRITTEN_WITHIN: Duration = Duration::from_secs(20);
pub(super) const ALL: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// Managers in one process, each with a disk.
#[derive(Clone, Default)]
pub(super) struct Cluster {
    groups: Arc<Mutex<BTreeMap<NodeId, Group>>>,
    disks: Arc<Mutex<BTreeMap<NodeId, Memory>>>,
    /// These managers are cut off from all other managers.
    cut: Arc<Mutex<BTreeSet<NodeId>>>,
    /// The manager to disconnect during a change of the voters. Its requests are dropped if the
    /// receiver already has the first record of the change. It gets no answer to its records, so it
    /// cannot commit the first one and write the second.
    cut_once_changing: Arc<Mutex<Option<NodeId>>>,
    /// How long a request takes. Heartbeats and votes do not have this delay.
    log_call_takes: Arc<Mutex<Duration>>,
    /// The size of the largest request that reached a manager.
    largest: Arc<AtomicUsize>,
}

/// How one manager reaches the others.
struct TestTransport(NodeId, Cluster);

impl Transport for TestTransport {
    fn call(&self, to: NodeId, lane: Lane, call: Vec<u8>, limit: Duration) -> ResponseFuture {
        let TestTransport(from, cluster) = self;
        let (from, group) = (*from, cluster.group(to));
        let group = group.filter(|_| !cluster.is_cut(from) && !cluster.is_cut(to));
        let half_changed = *cluster.cut_once_changing.lock().unwrap() == Some(from);
        let group =
            group.filter(|group| !half_changed || !group.watch_status().status().is_changing());
        if group.is_some() {
            // The size of a fragment depends on the timing, so count its whole call.
            let fragment = Call::decode(&call).unwrap().unwrap().fragment;
            let bytes = fragment.map_or(call.len(), |it| it.length as usize);
            cluster.largest.fetch_max(bytes, Ordering::Relaxed);
        }
        let takes = *cluster.log_call_takes.lock().unwrap();
        let answering = async move {
            if lane != Lane::Heartbeat {
                tokio::time::sleep(takes).await;
            }
            let Ok(Some(call)) = Call::decode(&call) else {
                panic!("a group sends nothing else");
            };
            let answer = group?.serve(from, call).await;
            (!half_changed || lane == Lane::Heartbeat).then_some(answer)
        };
        // A request is executed even if its caller no longer waits. A real connection behaves in
        // the same way.
        let answering = tokio::spawn(answering);
        Box::pin(async move {
            let answered = tokio::time::timeout(limit, answering).await;
            let answer = answered.ok().and_then(Result::unwrap);
            answer.ok_or_else(|| Unreached("it does not answer".into()))
        })
    }
}

impl Cluster {
    pub(super) fn new() -> Self {
        let disks = ALL.map(|id| (id, Memory::default()));
        Self {
            disks: Arc::new(Mutex::new(disks.into())),
            ..Self::default()
        }
    }

    /// Starts the managers, waits for a leader, and creates the cluster.
    pub(super) async fn led() -> (Self, NodeId) {
        let cluster = Self::new();
        for id in ALL {
            cluster.start(id).await;
        }
        cluster.begin().await;
        let created = Command::Decide {
            decision: Decision::Created,
            base: 0,
        };
        cluster.write(created).await;
        let leader = cluster.settled().await;
        (cluster, leader)
    }

    /// Waits until the managers have written the records that follow a start, and all of them have
    /// synced the whole log. Returns the leader.
    pub(super) async fn settled(&self) -> NodeId {
        let groups = self.groups();
        until("equal logs", || {
            let is_ready =
                |it: &Group| it.fitness() == Fitness::Fit && it.version() == ClusterVersion::NEWEST;
            groups.iter().all(is_ready).then_some(())?;
            let mut statuses = groups.iter().map(|it| it.watch_status().status());
            let lead = statuses.find(|it| it.leads)?;
            let is_synced = lead.matched.values().all(|index| *index == lead.last);
            lead.leader
                .filter(|_| is_synced && lead.applied == lead.last)
        })
        .await
    }

    /// Writes a record as soon as a leader accepts it, and returns that leader. A new
    /// leader refuses records until a majority has answered it.
    pub(super) async fn write(&self, record: Command) -> NodeId {
        let began = Instant::now();
        loop {
            let leader = self.leader().await;
            match self.group(leader).unwrap().write(record.clone()).await {
                Ok(_) => return leader,
                Err(GroupError::NotLeader(_)) if began.elapsed() < WRITTEN_WITHIN => {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                Err(error) => panic!("{error}"),
            }
        }
    }

    pub(super) async fn begin(&self) {
        for group in self.groups() {
            let kind = ManagerKind { ephemeral: false };
            group.begin(&ALL, kind).await.unwrap();
        }
    }

    pub(super) fn group(&self, id: NodeId) -> Option<Group> {
        self.groups.lock().unwrap().get(&id).cloned()
    }

    pub(super) fn groups(&self) -> Vec<Group> {
        self.groups.lock().unwrap().values().cloned().collect()
    }

    pub(super) fn disk(&self, id: NodeId) -> Memory {
        self.disks.lock().unwrap()[&id].clone()
    }

    fn is_cut(&self, id: NodeId) -> bool {
        self.cut.lock().unwrap().contains(&id)
    }

    pub(super) fn cut(&self, id: NodeId) {
        self.cut.lock().unwrap().insert(id);
    }

    pub(super) fn cut_once_changing(&self, id: NodeId) {
        *self.cut_once_changing.lock().unwrap() = Some(id);
    }

    /// Adds a manager with an empty disk.
    pub(super) async fn add(&self, id: NodeId) {
        self.disks.lock().unwrap().insert(id, Memory::default());
        self.start(id).await;
    }

    pub(super) fn largest_request(&self) -> usize {
        self.largest.load(Ordering::Relaxed)
    }

    pub(super) fn slow_log_calls(&self, takes: Duration) {
        *self.log_call_takes.lock().unwrap() = takes;
    }

    pub(super) fn heal(&self) {
        self.cut.lock().unwrap().clear();
    }

    pub(super) async fn start(&self, id: NodeId) {
        self.start_with(id, Duration::ZERO).await;
    }

    /// Starts a manager with an election timeout of at least `floor`.
    pub(super) async fn start_with(&self, id: NodeId, floor: Duration) {
        let disk = Arc::new(self.disk(id));
        let opening =
            tokio::task::spawn_blocking(|| open_on(disk, Path::new("raft"), FILE_BYTES_MIN));
        let opened = opening.await.unwrap().unwrap();
        let transport = Arc::new(TestTransport(id, self.clone()));
        let group = Group::start_on(CLUSTER, id, opened, transport, floor).await;
        let group = group.unwrap();
        self.groups.lock().unwrap().insert(id, group.clone());
        group.loaded().await.unwrap();
    }

    pub(super) async fn stop(&self, id: NodeId) {
        let group = self.groups.lock().unwrap().remove(&id);
        group.unwrap().stop().await;
    }

    /// Simulates a crash of a manager. Only the data that the manager has written to its disk
    /// remains.
    pub(super) async fn kill(&self, id: NodeId) {
        let left = self.disk(id).after_crash(|choices| choices - 1);
        self.disks.lock().unwrap().insert(id, left);
        self.stop(id).await;
    }

    /// Waits until all managers agree on the leader, and returns this leader.
    pub(super) async fn leader(&self) -> NodeId {
        let groups = self.groups();
        let leaders = || {
            groups
                .iter()
                .map(|group| group.watch_status().status().leader)
        };
        until("a leader", || {
            let first = leaders().next().flatten();
            first.filter(|_| leaders().all(|leader| leader == first))
        })
        .await
    }
}

pub(super) async fn until<T>(what: &str, there: impl FnMut() -> Option<T>) -> T {
    within(Duration::from_secs(12), what, there).await
}

pub(super) async fn within<T>(
    limit: Duration,
    what: &str,
    mut there: impl FnMut() -> Option<T>,
) -> T {
    let began = Instant::now();
    loop {
        if let Some(there) = there() {
            return there;
        }
        assert!(began.elapsed() < limit, "never: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Runs `what` concurrently for each id in `ids`, and waits for all results.
pub(super) async fn each<F>(ids: &[NodeId], what: impl Fn(NodeId) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let tasks: Vec<_> = ids.iter().map(|id| tokio::spawn(what(*id))).collect();
    for task in tasks {
        task.await.unwrap();
    }
}
