//! Peers: what this manager has learned from the responses of the others.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use dui_core::NodeId;
use dui_core::mutex::lock;
use dui_managers::version::ClusterVersion;
use tokio::time::Instant;

use super::window::Window;
use crate::bugs::CopyBug;
use crate::rpc::call::{Note, Reply, Report};
use crate::types::Vote;

#[derive(Debug, Default)]
pub(super) struct Peers {
    all: Mutex<BTreeMap<NodeId, Peer>>,
    /// Whether this manager leads, and no majority answers it.
    pub(super) is_alone: AtomicBool,
    /// For how many reasons this leader sends no heartbeats and no records. See `giving_way`.
    pub(super) silences: AtomicU8,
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
    /// `None` unless its latest response has shown that it takes several requests at once.
    window: Option<Window>,
    /// When it last said that it waits for its disk.
    syncing: Option<Instant>,
    /// When it last confirmed bytes of a transfer.
    confirmed: Option<Instant>,
}

impl Peers {
    fn with<T>(&self, id: NodeId, work: impl FnOnce(&mut Peer) -> T) -> T {
        work(lock(&self.all).entry(id).or_default())
    }

    pub(super) fn newest(&self, id: NodeId) -> Option<ClusterVersion> {
        self.with(id, |peer| peer.newest)
    }

    /// The latest reports, if they are younger than this.
    pub(super) fn reports(&self, age_max: Duration) -> Vec<(NodeId, Report)> {
        let all = lock(&self.all);
        let recent = all.iter().filter_map(|(id, peer)| {
            let (at, report) = peer.report?;
            (at.elapsed() < age_max).then_some((*id, report))
        });
        recent.collect()
    }

    pub(super) fn note_for(&self, id: NodeId, vote: Vote, follows: bool) -> Note {
        let acknowledged = self
            .with(id, |peer| peer.acknowledged)
            .filter(|(to, _)| *to == vote);
        Note {
            acknowledged: acknowledged.map(|(_, index)| index),
            is_alone: self.is_alone.load(Ordering::Relaxed),
            follows,
        }
    }

    pub(super) fn syncing(&self, id: NodeId) -> Option<Instant> {
        self.with(id, |peer| peer.syncing)
    }

    pub(super) fn is_silent(&self) -> bool {
        self.silences.load(Ordering::Relaxed) > 0
    }

    /// The last sign that it gets what this manager sends.
    pub(super) fn advanced(&self, id: NodeId) -> Option<Instant> {
        self.with(id, |peer| peer.confirmed.max(peer.syncing))
    }

    pub(super) fn handle_confirmed(&self, id: NodeId, at: Instant) {
        self.with(id, |peer| peer.confirmed = Some(at));
    }

    pub(super) fn window(&self, id: NodeId) -> Option<Window> {
        self.with(id, |peer| peer.window)
    }

    pub(super) fn update_window(&self, id: NodeId, update: impl FnOnce(&mut Window)) {
        self.with(id, |peer| peer.window.as_mut().map(update));
    }

    pub(super) fn handle_response(&self, id: NodeId, reply: &Reply) {
        let report = reply.report;
        self.with(id, |peer| {
            peer.window = reply.held_us.map(|_| peer.window.unwrap_or_default());
            let is_syncing = reply.is_syncing && !CopyBug::IgnoredSync.is_made();
            peer.syncing = is_syncing.then(Instant::now).or(peer.syncing);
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
