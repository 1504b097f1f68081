//! Monitor: the state of the health model that all handles of a node share.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::SystemTime;

use dui_core::mutex::lock;
use dui_core::{LeaderNews, Mono};
use dui_flow::peer_port::PeerPort;
use tokio::sync::watch;

use super::condition::{Condition, Health, Severity};
use super::facts::Facts;
use super::failures::Failures;
use super::memory::{Change, Memory};
use super::patrol::Patrol;
use crate::clock;
use crate::entries::Progress;
use crate::service::top::pressure::Pressure;

/// See the [module](self). No lock is held during I/O.
#[derive(Debug)]
pub(crate) struct Monitor {
    /// Whether this manager started with the log of an earlier run.
    pub(super) had_log: bool,
    pub(super) shared_writer: Progress,
    pub(super) peer_port: Arc<PeerPort>,
    /// The conditions at the last periodic judgement.
    pub(super) latest: watch::Sender<Vec<Condition>>,
    memory: Mutex<Memory>,
    notes: Mutex<Notes>,
}

/// Facts that cannot be read at any moment. Other tasks leave them here.
#[derive(Debug, Default)]
pub(super) struct Notes {
    pub(super) draining: bool,
    pub(super) certificate_expiry: Option<SystemTime>,
    /// The same for a certificate of the cluster's own authority.
    pub(super) issued_expiry: Option<SystemTime>,
    pub(super) failures: Failures,
    pub(super) last_backup: Option<SystemTime>,
    pub(super) patrol: Patrol,
    pub(super) lagging: Vec<String>,
    pub(super) replaced: Vec<String>,
    pub(super) pressure: Pressure,
    pub(super) zone: Option<(Severity, String)>,
    pub(super) free_bytes: Option<u64>,
    /// Since when the disk has not told its free space.
    pub(super) disk_silent_since: Option<Mono>,
    /// When the leader was last asked whether it leads.
    pub(super) leader_asked: Option<Mono>,
    /// Leader news that the named leader has contradicted, and its reason.
    pub(super) denial: Option<(LeaderNews, String)>,
}

impl Monitor {
    /// `expects` says whether the node runs with `--expect`.
    pub(crate) fn new(
        had_log: bool,
        expects: bool,
        shared_writer: Progress,
        peer_port: Arc<PeerPort>,
    ) -> Self {
        Self {
            had_log,
            shared_writer,
            peer_port,
            memory: Mutex::new(Memory::new(clock::mono(), !had_log && !expects)),
            latest: watch::Sender::default(),
            notes: Mutex::default(),
        }
    }

    /// The reason, if the leader in `news` has said that it does not lead.
    pub(crate) fn denial(&self, news: &LeaderNews) -> Option<String> {
        let notes = self.notes();
        let (denied, why) = notes.denial.as_ref()?;
        (denied == news).then(|| why.clone())
    }

    pub(super) fn notes(&self) -> MutexGuard<'_, Notes> {
        lock(&self.notes)
    }

    /// Judges these facts, and logs the conditions that have begun or ended.
    pub(super) fn assess(&self, facts: &Facts) -> Health {
        let mut memory = lock(&self.memory);
        let (health, changes) = memory.assess(clock::mono(), facts);
        changes.into_iter().for_each(log);
        health
    }
}

fn log(change: Change) {
    match change {
        Change::Began(it) if it.severity == Severity::Info => tracing::info!(
            target: "dui", event = "condition_began", condition = it.name,
            severity = it.severity.as_str(), unready = it.unready, reason = it.cause,
            remedy = it.remedy,
        ),
        Change::Began(it) => tracing::warn!(
            target: "dui", event = "condition_began", condition = it.name,
            severity = it.severity.as_str(), unready = it.unready, reason = it.cause,
            remedy = it.remedy,
        ),
        Change::Ended(condition, lasted) => tracing::info!(
            target: "dui", event = "condition_ended", condition, for_ms = lasted.as_millis() as u64,
        ),
    }
}
