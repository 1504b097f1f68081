//! Recover: an operator's recovery commands for a manager, and backups of the replicated state.
//!
//! This module sends each command to the manager's task (the runner), and waits for the result. The
//! runner carries out one command at a time. A backup can be gigabytes in size, so callers encode
//! and decode it on other threads.

use std::mem;
use std::time::Duration;

use dui_core::{Entry, Member, MemberState, Role};
use dui_disk::{Directory, Disk};
use dui_kv::Store;
use dui_managers::backup::Backup;
use dui_managers::ids::ClusterId;
use dui_managers::manager::{NewCluster, NotDone, Order, Reply};
use dui_managers::rpc::{Request, Response};
use dui_raft::space::disk_bytes_for;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::state::{LeaderState, ManagerRequest};
use crate::handle::Handle;

/// How long `recover_quorum` retries while the managers may still be electing a leader.
const ELECTION_MAX: Duration = Duration::from_secs(4);
/// The longest time to wait for the result of an operator's command, after the manager has
/// accepted the command.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// How long a restore waits until a node that has just started knows its peers.
const SEARCH_MAX: Duration = Duration::from_secs(4);
/// The interval at which an operator's command is retried, or is polled for completion.
const LOOK: Duration = Duration::from_millis(50);

/// A new cluster that one manager has created from the state of another cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// The id of the new cluster.
    pub cluster: ClusterId,
    /// The id of the old cluster, from which the new cluster has taken its state.
    pub origin: ClusterId,
    /// The last revision of the old cluster.
    pub revision_before: u64,
    /// The revision at which this manager became the leader of the new cluster. This
    /// revision is the first fencing token.
    pub revision: u64,
    /// How many records of the manager's log were possibly uncommitted. The new cluster contains
    /// these records.
    pub records_unknown: u64,
}

#[doc(hidden)]
impl Handle {
    /// Keeps this manager from founding a cluster, for this reason. It still joins or restores one.
    pub fn bar_founding(&self, why: Option<String>) {
        *dui_core::mutex::lock(&self.managers.bar) = why;
    }

    /// Waits until this manager has given up its cluster for a recovered one. Its next start joins that.
    pub async fn needs_restart(&self) {
        _ = self
            .managers
            .needs_restart
            .subscribe()
            .wait_for(|it| *it)
            .await;
    }

    /// Whether the cluster of this node has begun without data, as far as the node knows.
    pub async fn has_begun_empty(&self) -> bool {
        let news = self.leader().await.ok().and_then(|it| it.news);
        news.is_some_and(|it| !ClusterId(it.cluster_id).is_successor())
    }
}

impl Handle {
    /// Creates a new cluster from this manager's data, after most voters of the old cluster were
    /// lost permanently. No other manager takes part. If a majority of the voters is alive, this
    /// function returns an error. `force` skips this check.
    ///
    /// # Errors
    /// [`NotDone`]. If the error code is `no_answer` or `outcome_unknown`, the result is unknown.
    /// With any other code, nothing was changed.
    pub async fn recover_quorum(&self, force: bool) -> Result<Recovered, NotDone> {
        let began = Instant::now();
        loop {
            match self.order(Order::Quorum { force }, new_cluster).await? {
                Err(busy) if busy.code == "busy" && began.elapsed() < ELECTION_MAX => {
                    sleep(LOOK).await;
                }
                new_cluster => return self.leads(new_cluster?).await,
            }
        }
    }

    /// Checks the preconditions of [`Self::restore`]: this manager must not run a Raft group, and
    /// must not have an undecided bootstrap proposal.
    ///
    /// Call this before you decode a backup. If the manager already has a cluster's state in
    /// memory, decoding a second state could exhaust the memory.
    ///
    /// # Errors
    /// [`NotDone`].
    pub async fn may_restore(&self) -> Result<(), NotDone> {
        let may = |reply| match reply {
            Reply::MayRestore(may) => Some(may),
            _ => None,
        };
        self.order(Order::MayRestore, may).await?
    }

    /// Creates a new cluster from a backup. No other manager takes part. This manager must not
    /// belong to a cluster.
    ///
    /// # Errors
    /// The same as for [`Self::recover_quorum`], and `bad_backup` if the cluster name in
    /// the backup differs from this node's cluster name, or if its consistent entries do not fit
    /// into this node's quota or disk. To restore under another name, set [`Backup::name`].
    pub async fn restore(&self, backup: Backup) -> Result<Recovered, NotDone> {
        self.restore_with(backup, Vec::new()).await
    }

    /// The same, with the shared entries of the file.
    #[doc(hidden)]
    pub async fn restore_with(
        &self,
        backup: Backup,
        shared: Vec<Entry>,
    ) -> Result<Recovered, NotDone> {
        self.may_restore().await?;
        let store = backup.state.kv();
        // A restore compacts the history.
        self.require_room(store.used_bytes() - store.history_bytes(), &shared)
            .await?;
        let mut shared = self.check_shared(shared).await?;
        // They come first, because a restore cannot be repeated once the cluster exists. But they
        // must not get into a cluster that is going to refuse this backup.
        let is_ours = self.this().await.is_ok_and(|it| it.cluster == backup.name);
        if is_ours && !shared.is_empty() && self.is_only_manager().await {
            self.merge_shared(mem::take(&mut shared)).await?;
        }
        let order = Order::Restore(Box::new(backup));
        let new_cluster = self.order(order, new_cluster).await??;
        self.merge_shared(shared)
            .await
            .map_err(|NotDone { code, why }| {
                let why = format!(
                    "{why}. The cluster is created without some of them: restore again with empty \
                     data directories"
                );
                NotDone { code, why }
            })?;
        self.leads(new_cluster).await
    }

    /// Resets this node. At its next start, the node gets a new id and discards the promises that
    /// it made to other managers during the bootstrap. The manager also hands over leadership and
    /// gives up its vote.
    ///
    /// # Errors
    /// [`NotDone`]. Nothing was changed.
    pub async fn reset(&self) -> Result<(), NotDone> {
        let done = |reply| match reply {
            Reply::Reset(done) => Some(done),
            _ => None,
        };
        self.order(Order::Reset, done).await?
    }

    /// Abandons the bootstrap proposal that this manager has accepted. This is not possible if the
    /// managers have already decided on the proposal.
    ///
    /// # Errors
    /// [`NotDone`]: `not_founding` if there is no proposal, `no_quorum` if too few of the proposed
    /// voters answer.
    pub async fn abandon_bootstrap(&self) -> Result<(), NotDone> {
        let held = |reply| match reply {
            Reply::Abandons(held) => Some(held),
            _ => None,
        };
        let held = self.order(Order::Abandon, held).await??;
        let undecided = |reply| match reply {
            Reply::Undecided(undecided, cluster) => Some((undecided, cluster)),
            _ => None,
        };
        let began = Instant::now();
        loop {
            match self.order(Order::IsUndecided(held), undecided).await? {
                (true, _) => {}
                (false, Some(cluster)) if held == Some(cluster) => {
                    let why = format!(
                        "all managers that hold the proposal had accepted it, and cluster \
                         {cluster} was created: there is nothing to abandon"
                    );
                    return Err(NotDone::new("not_founding", why));
                }
                (false, _) => return Ok(()),
            }
            if began.elapsed() >= WAIT_MAX {
                return Err(NotDone::new(
                    "no_quorum",
                    "most of the managers that hold this proposal do not answer, so it cannot be \
                     decided: start them again. If their disks are destroyed for good, run \"dui \
                     recover --reset\" here and start this node again",
                ));
            }
            sleep(LOOK).await;
        }
    }

    /// Returns a backup of the managers' replicated state. Only the leader can make a backup. A
    /// majority of the voters confirms first that the leader's state is up to date.
    ///
    /// # Errors
    /// [`NotDone`].
    pub async fn backup(&self) -> Result<Backup, NotDone> {
        let Some(group) = self.managers.group() else {
            let why = "this node does not lead: \"dui leader\" shows the leader";
            return Err(NotDone::new("not_leader", why));
        };
        let own = self.this().await.map_err(|_| stopped())?.member.id;
        let request = ManagerRequest::Rpc(own, Request::Backup(group.cluster()));
        match self.managers.request(request).await {
            Some(Reply::Backup(backup)) => Ok(Backup {
                state: backup.state.without_secrets(),
                ..*backup
            }),
            Some(Reply::Response(Response::Refused { code, why })) => Err(NotDone { code, why }),
            _ => Err(stopped()),
        }
    }

    /// Whether this node has looked for its peers, and none of them can lead.
    async fn is_only_manager(&self) -> bool {
        let runs = |it: &&Member| {
            it.role == Role::Manager
                && matches!(it.state, MemberState::Alive | MemberState::Suspect)
        };
        let began = Instant::now();
        while !(self.has_entries_of_peers().await.is_ok_and(|has| has)
            && self.is_learning_members().await.is_ok_and(|learns| !learns))
        {
            if began.elapsed() > SEARCH_MAX {
                return false;
            }
            sleep(LOOK).await;
        }
        self.members()
            .await
            .is_ok_and(|all| all.iter().filter(runs).count() == 1)
    }

    /// Refuses consistent entries of this size, beside these shared ones, if the new cluster would
    /// be full from its start.
    async fn require_room(&self, bytes: u64, shared: &[Entry]) -> Result<(), NotDone> {
        let refused = |limit: String| {
            let why = format!(
                "nothing is restored, because the consistent entries of this file have {}, and \
                 {limit}",
                size(bytes)
            );
            Err(NotDone::new("bad_backup", why))
        };
        let quota_bytes = match self.kit.options.quota_bytes {
            0 => Store::default().quota_bytes(),
            bytes => bytes,
        };
        if bytes > quota_bytes {
            return refused(format!(
                "the quota of this manager is {}: start every manager with a higher --quota-bytes",
                size(quota_bytes)
            ));
        }
        let shared_bytes: u64 = shared.iter().map(|it| it.as_bytes().len() as u64).sum();
        // A compaction of the shared entries also keeps an old copy, a new one and a log.
        let needed = disk_bytes_for(bytes + shared_bytes);
        let dir = self.kit.data_dir.clone();
        // If the disk does not tell its size, the restore may well succeed. So it is tried.
        let free = spawn_blocking(move || Directory::new(&dir?).free_bytes().ok()).await;
        match free {
            Ok(Some(free)) if free < needed && shared.is_empty() => refused(format!(
                "need {} for their log and snapshots, but the disk of --data-dir has {} free: \
                 enlarge it, or remove other files from it",
                size(needed),
                size(free)
            )),
            Ok(Some(free)) if free < needed => refused(format!(
                "its shared entries {}. Together they need {}, but the disk of --data-dir has {} \
                 free: enlarge it, or leave the shared entries out with --no-shared",
                size(shared_bytes),
                size(needed),
                size(free)
            )),
            _ => Ok(()),
        }
    }

    /// Waits until this manager leads the new cluster.
    async fn leads(&self, new_cluster: NewCluster) -> Result<Recovered, NotDone> {
        let NewCluster {
            cluster,
            origin,
            revision_before,
            unknown,
        } = new_cluster;
        let own = self.this().await.ok().map(|this| this.member.id);
        let began = Instant::now();
        while began.elapsed() < WAIT_MAX {
            let leader = self.leader().await;
            let leader = leader.map_err(|gone| NotDone::new("stopped", gone.to_string()))?;
            let news = leader.news.filter(|news| {
                leader.state == LeaderState::Led
                    && news.cluster_id == cluster.0
                    && Some(news.leader) == own
            });
            if let Some(news) = news {
                return Ok(Recovered {
                    cluster,
                    origin,
                    revision_before,
                    revision: news.elected_at,
                    records_unknown: unknown,
                });
            }
            sleep(LOOK).await;
        }
        Err(NotDone::new(
            "no_answer",
            format!(
                "cluster {cluster} is created, but this manager does not lead it yet: see \"dui \
                 leader\" and the log of this manager"
            ),
        ))
    }

    async fn order<T>(
        &self,
        order: Order,
        reported: impl FnOnce(Reply) -> Option<T>,
    ) -> Result<T, NotDone> {
        let reply = self.managers.request(ManagerRequest::Order(order)).await;
        reply.and_then(reported).ok_or_else(stopped)
    }
}

fn size(bytes: u64) -> String {
    let mib = bytes as f64 / f64::from(1 << 20);
    format!("{mib:.1} MiB ({bytes} bytes)")
}

pub(super) fn stopped() -> NotDone {
    NotDone::new("stopped", "the node has stopped")
}

fn new_cluster(reply: Reply) -> Option<Result<NewCluster, NotDone>> {
    match reply {
        Reply::NewCluster(new_cluster) => Some(new_cluster),
        _ => None,
    }
}
