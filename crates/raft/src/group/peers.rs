//! Peers: what this manager has learned from the responses of the others.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use dui_core::NodeId;
use dui_managers::version::ClusterVersion;
use tokio::time::Instant;

use super::{DiskUse, Fitness, Group};
use crate::bugs::CopyBug;
use crate::lock::lock;
use crate::rpc::call::{Note, Report};
use crate::types::Vote;

/// An older report says nothing about the present.
const FRESH: Duration = Duration::from_secs(3);
/// A disk counts for longer, so that the entries do not outgrow it while its manager restarts.
const DISK_FRESH: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Peers {
    all: Mutex<BTreeMap<NodeId, Peer>>,
    /// Whether this manager leads, and no majority answers it.
    pub(super) is_alone: AtomicBool,
    /// A follower that lacks a record below this index gets a snapshot. See `compaction`.
    pub(super) first_sent: AtomicU64,
}

#[derive(Debug, Default)]
struct Peer {
    report: Option<(Instant, Report)>,
    /// The newest cluster version that its binary knows.
    newest: Option<ClusterVersion>,
    /// The highest index that it has acknowledged, and under which leadership of this manager.
    acknowledged: Option<(Vote, u64)>,
}

impl Peers {
    fn with<T>(&self, id: NodeId, work: impl FnOnce(&mut Peer) -> T) -> T {
        work(lock(&self.all).entry(id).or_default())
    }

    pub(super) fn newest(&self, id: NodeId) -> Option<ClusterVersion> {
        self.with(id, |peer| peer.newest)
    }

    pub(super) fn note_for(&self, id: NodeId, vote: Vote) -> Note {
        let acknowledged = self
            .with(id, |peer| peer.acknowledged)
            .filter(|(to, _)| *to == vote);
        Note {
            acknowledged: acknowledged.map(|(_, index)| index),
            is_alone: self.is_alone.load(Ordering::Relaxed),
        }
    }

    pub(super) fn handle_response(&self, id: NodeId, report: Option<Report>) {
        self.with(id, |peer| {
            peer.report = report.map(|report| (Instant::now(), report));
            // A manager that stops announcing its version has returned to an older binary.
            let probed = peer.newest.filter(|it| *it < ClusterVersion::ANNOUNCED);
            peer.newest = report.map(|it| ClusterVersion(it.newest)).or(probed);
        });
    }

    pub(super) fn handle_probe(&self, id: NodeId, newest: ClusterVersion) {
        self.with(id, |peer| peer.newest = Some(newest));
    }

    pub(super) fn handle_acknowledged(&self, id: NodeId, vote: Vote, index: u64) {
        self.with(id, |peer| {
            if peer.acknowledged < Some((vote, index)) {
                peer.acknowledged = Some((vote, index));
            }
        });
    }

    pub(super) fn retain(&self, is_member: impl Fn(NodeId) -> bool) {
        lock(&self.all).retain(|id, _| is_member(*id));
    }
}

impl Group {
    /// The report of this manager, and the recent ones of others. Only a leader hears from all.
    pub fn reports(&self) -> Vec<(NodeId, Report)> {
        let own = (self.me(), self.report());
        let all = lock(&self.network.peers.all);
        let others = all.iter().filter_map(|(id, peer)| {
            let (at, report) = peer.report?;
            (at.elapsed() < FRESH).then_some((*id, report))
        });
        [own].into_iter().chain(others).collect()
    }

    /// The disk of this manager, and those that others have reported within the last minute.
    pub fn disks(&self) -> Vec<(NodeId, DiskUse)> {
        let own = (self.me(), DiskUse::of(&self.store));
        let all = lock(&self.network.peers.all);
        let others = all.iter().filter_map(|(id, peer)| {
            let (at, report) = peer.report?;
            let counts = at.elapsed() < DISK_FRESH && !CopyBug::IgnoredDisks.is_made();
            counts.then_some((*id, report.disk?))
        });
        [own].into_iter().chain(others).collect()
    }

    pub(super) fn report(&self) -> Report {
        let fitness = self.fitness();
        Report {
            newest: ClusterVersion::NEWEST.0,
            is_fit: fitness == Fitness::Fit,
            disk_hangs: matches!(fitness, Fitness::DiskHangs { .. }),
            disk: Some(DiskUse::of(&self.store)),
        }
    }
}
