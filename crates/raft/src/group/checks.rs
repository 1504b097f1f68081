//! Checks: the managers compare their copies of the state.
//!
//! Each manager hashes its state as it is after a blank record, and asks the voters for their hash
//! at the same record. A leader writes a blank record when it is elected, when a manager starts,
//! when it sends a snapshot, and periodically. Older managers know blank records, and pass over them.
//!
//! A manager gives up its copy only if a majority of the voters agrees on another hash.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_core::mutex::lock;
use dui_managers::state::State;
use dui_managers::version::ClusterVersion;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, timeout};

use super::{Fitness, Group};
use crate::bugs::CopyBug;
use crate::checkpoints::Checkpoint;
use crate::rpc::call::Question;
use crate::runtime::spawn_blocking;
use crate::types::{LogId, RaftId};
use crate::waiting::{pause, until};

/// The shortest time between two periodic checks.
const EVERY: Duration = Duration::from_secs(60);

/// A large state is checked less often: on average, a manager hashes at most this much a second.
const BYTES_PER_S: u64 = 4 << 20;

/// The longest pause before the check at the start is repeated.
const AGAIN_MAX: Duration = Duration::from_secs(15);

/// After this many unanswered questions, a comparison goes on without that voter.
const SILENCES_MAX: u32 = 3;

/// The hash that a majority of each set of voters has.
fn majority<'a>(
    configs: &[BTreeSet<RaftId>],
    hashes: &'a BTreeMap<NodeId, Vec<u8>>,
) -> Option<&'a Vec<u8>> {
    hashes.values().find(|hash| {
        let has_it = |id: &&RaftId| hashes.get(&id.0) == Some(hash);
        configs
            .iter()
            .all(|voters| voters.iter().filter(has_it).count() > voters.len() / 2)
    })
}

impl Group {
    /// The voters whose copies differ from this manager's, while no majority says which is right.
    pub fn disputed_by(&self) -> Vec<NodeId> {
        self.network.checks.differing()
    }

    /// Commits a blank record. Returns its id if this manager has led all the while.
    pub(super) async fn write_barrier(&self) -> Option<LogId> {
        let id = self.raft.write_blank().await.ok()?.log_id;
        let (vote, _) = self.store.log.position();
        (vote?.leader_id == id.leader_id).then_some(id)
    }

    /// Only a leader runs this.
    pub(super) async fn check_periodically(&self) {
        loop {
            let wanted =
                timeout(self.check_interval(), self.network.checks.wanted.notified()).await;
            if wanted.is_ok() || !self.others().is_empty() {
                self.write_barrier().await;
            }
        }
    }

    fn check_interval(&self) -> Duration {
        let bytes = self.agreed.borrow().state.kv().bytes();
        EVERY.max(Duration::from_secs(bytes / BYTES_PER_S))
    }

    /// Returns when this manager has found its copy sound at a record that is later than its start.
    pub(super) async fn check_at_start(&self) {
        let (checks, began) = (&self.network.checks, Instant::now());
        loop {
            until(|| self.fitness() == Fitness::Loading).await;
            let barrier = match self.raft.current_leader().await {
                // The election has written one.
                Some(leader) if leader.0 == self.me() => {
                    self.confirm().await.ok().map(|()| checks.begun())
                }
                Some(leader) => {
                    match timeout(self.patience() * 2, self.ask(leader.0, Question::Barrier))
                        .await
                        .ok()
                        .flatten()
                    {
                        // An older leader compares nothing.
                        Some(reply) if reply.report.is_none() => return,
                        reply => reply.and_then(|it| it.barrier()).map(|id| id.index),
                    }
                }
                None => None,
            };
            if let Some(index) = barrier {
                until(|| self.records() > index).await;
                // If the record came within a snapshot, there is nothing to compare at it.
                if checks.begun() >= index {
                    until(|| checks.digest().compared >= index).await;
                    // Each attempt makes all managers hash, so the pauses grow.
                    let is_sound = until(|| checks.digest().sound >= index);
                    if timeout(began.elapsed().min(AGAIN_MAX), is_sound)
                        .await
                        .is_ok()
                    {
                        return;
                    }
                    if self.raft.is_leader() {
                        checks.request();
                    }
                }
            }
            pause(began).await;
        }
    }

    /// Compares the state after each blank record.
    pub(super) async fn check(&self) {
        let checks = &self.network.checks;
        loop {
            let unhashed = lock(&checks.progress).unhashed.take();
            match unhashed {
                Some(checkpoint) => drop(self.compare(checkpoint).await),
                None => checks.begun.notified().await,
            }
        }
    }

    /// Returns `None` if the comparison is cut short.
    async fn compare(&self, checkpoint: Checkpoint) -> Option<()> {
        let Checkpoint {
            index,
            state,
            membership,
        } = checkpoint;
        let (me, version, checks) = (self.me(), state.version(), &self.network.checks);
        let own = match membership.nodes().count() {
            0 | 1 => Vec::new(),
            _ => self.hash(state).await?,
        };
        {
            let digest = &mut lock(&checks.progress).digest;
            (digest.index, digest.hash) = (index, own.clone());
        }

        let configs = membership.get_joint_config();
        let mut hashes = BTreeMap::from([(me, own.clone())]);
        let others = membership.voter_ids().filter(|id| id.0 != me);
        let mut answers: FuturesUnordered<_> = others.map(|id| self.hash_of(id.0, index)).collect();
        while majority(configs, &hashes).is_none()
            && let Some(answer) = answers.next().await
        {
            let Some((id, hash)) = answer else {
                continue;
            };
            let differing = &mut lock(&checks.progress).differing;
            differing.retain(|other| *other != id);
            differing.extend((hash != own).then_some(id));
            hashes.insert(id, hash);
        }

        let mut progress = lock(&checks.progress);
        match majority(configs, &hashes) {
            Some(hash) if *hash != own && !CopyBug::IgnoredHash.is_made() => self.condemn(format!(
                "after record {index}, this manager's copy differs from that of a majority"
            )),
            Some(_) => (progress.digest.sound, progress.differing) = (index, Vec::new()),
            None if progress.digest.begun > index => return None,
            // Older managers have no hash. It must do that none contradicts.
            None if version < ClusterVersion::ANNOUNCED && progress.differing.is_empty() => {
                progress.digest.sound = index
            }
            None => {}
        }
        progress.digest.compared = index;
        Some(())
    }

    /// Hashes the bytes of a snapshot, so these may change only with the cluster version.
    async fn hash(&self, state: Arc<State>) -> Option<Vec<u8>> {
        let snapshots = self.store.snapshots.clone();
        let hashing = spawn_blocking(move || {
            let mut hasher = blake3::Hasher::new();
            for piece in state.pieces() {
                if snapshots.is_closing() {
                    return None;
                }
                hasher.update(&piece);
            }
            Some(hasher.finalize().as_bytes().to_vec())
        });
        hashing.await.ok()?
    }

    /// Waits for the hash of another manager at this record.
    async fn hash_of(&self, id: NodeId, index: u64) -> Option<(NodeId, Vec<u8>)> {
        let (began, mut silences) = (Instant::now(), 0);
        let limit = self.check_interval() / 10;
        while silences < SILENCES_MAX
            && began.elapsed() < limit
            && self.network.checks.begun() == index
        {
            match self.ask(id, Question::Digest).await {
                None => silences += 1,
                Some(reply) => {
                    let digest = reply.digest?;
                    if digest.index >= index {
                        return (digest.index == index).then_some((id, digest.hash));
                    }
                }
            }
            pause(began).await;
        }
        None
    }
}
