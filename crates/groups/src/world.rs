//! World: the running managers, the network between them, and the active faults.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use dui_core::NodeId;
use dui_disk::memory::Memory;
use dui_managers::version::ClusterVersion;
use dui_sim::Dice;
use tokio::time::sleep;

use crate::process::{LeaderBug, Process};
use crate::record::Record;
use crate::send_queue::SendQueue;
use crate::theme::Theme;

/// All managers.
pub(crate) const MANAGERS: [NodeId; 5] = [NodeId(1), NodeId(2), NodeId(3), NodeId(4), NodeId(5)];

/// These managers create the group.
pub(crate) const FOUNDERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

const NARROW_BYTES: usize = 1_400;
const STARVED_MS: u64 = 210;
/// The longest delay of a late message, in ms.
const LATE_MS: u64 = 300;
/// The longest further delay of each message on a link that reorders, in ms.
const REORDERED_MS: u64 = 100;
/// The longest duration of a sync on a normal disk, in ms. A sync is often slower than the delivery
/// of a message. This helps to find the bug that a manager answers before its sync has finished. A
/// power failure can then destroy the acknowledged data, and the trial detects the loss.
const SYNC_MS: u64 = 40;
/// The longest duration of a sync on a slow disk, in ms.
const SLOW_SYNC_MS: u64 = 300;
/// How many messages per million are late, lost or duplicated while faults are active.
const LATE_PPM: u32 = 20_000;
const LOST_PPM: u32 = 5_000;
const TWICE_PPM: u32 = 10_000;

/// The active faults.
#[derive(Debug, Default)]
pub(crate) struct Trouble {
    /// Pairs of managers. Messages from the first manager of a pair do not reach the second.
    pub(crate) cut: BTreeSet<(NodeId, NodeId)>,
    /// The same for messages of more than [`NARROW_BYTES`].
    pub(crate) narrow: BTreeSet<(NodeId, NodeId)>,
    /// These managers run only once in [`STARVED_MS`], so messages to them wait.
    pub(crate) starved: BTreeSet<NodeId>,
    /// These managers say that they are starved, and their messages do not wait.
    pub(crate) complaining: BTreeSet<NodeId>,
    /// If the tasks of these managers stop, their own work is the cause.
    pub(crate) busy: BTreeSet<NodeId>,
    /// Messages to these managers take so much longer.
    pub(crate) delayed: BTreeMap<NodeId, Duration>,
    /// These managers send at most this many Mbit/s.
    pub(crate) thin: BTreeMap<NodeId, u64>,
    /// The messages of these managers overtake each other all the time.
    pub(crate) reordered: BTreeSet<NodeId>,
    /// If this is set, a message takes half of it and a sync takes a fixed time.
    pub(crate) round_trip: Option<Duration>,
    /// The disks of these managers are slow.
    pub(crate) slow: BTreeSet<NodeId>,
    /// If this is set, each sync of each manager takes so long.
    pub(crate) sync: Option<Duration>,
    /// These managers start with a longer election timeout.
    pub(crate) floors: BTreeMap<NodeId, Duration>,
    /// The disks of these managers finish no write.
    pub(crate) hung: BTreeSet<NodeId>,
    /// These managers are not started again.
    pub(crate) stopped: BTreeSet<NodeId>,
    /// The next manager that dies gets this disk in the place of its own.
    pub(crate) earlier: Option<Memory>,
}

/// Everything that the managers and clients of a trial share.
pub(crate) struct World {
    pub(crate) leader_bug: Option<LeaderBug>,
    /// A third of the trials of each theme have clients with sessions.
    pub(crate) has_holders: bool,
    /// A quarter of the upgrades hold the version. See `held_version`.
    pub(crate) holds_version: bool,
    version_holders: Mutex<BTreeSet<NodeId>>,
    pub(crate) theme: Theme,
    damaged: Mutex<Option<NodeId>>,
    binaries: Mutex<BTreeMap<NodeId, ClusterVersion>>,
    dice: Mutex<Dice>,
    links: Mutex<BTreeMap<NodeId, SendQueue>>,
    running: Mutex<BTreeMap<NodeId, Arc<Process>>>,
    trouble: Mutex<Trouble>,
    record: Mutex<Record>,
    /// Whether faults can happen now.
    is_troubled: AtomicBool,
    /// Whether the clients must stop.
    is_over: AtomicBool,
}

impl World {
    pub(crate) fn new(seed: u64, leader_bug: Option<LeaderBug>) -> Self {
        Self {
            leader_bug,
            has_holders: seed % 3 == 1,
            holds_version: seed % 20 == 7,
            version_holders: Mutex::default(),
            theme: Theme::of(seed),
            damaged: Mutex::default(),
            binaries: Mutex::default(),
            dice: Mutex::new(Dice::new(seed)),
            links: Mutex::default(),
            running: Mutex::default(),
            trouble: Mutex::default(),
            record: Mutex::new(Record::new()),
            is_troubled: AtomicBool::new(false),
            is_over: AtomicBool::new(false),
        }
    }

    // --- random numbers and time ---

    /// A random number from 0 to `bound` - 1.
    pub(crate) fn below(&self, bound: u64) -> u64 {
        lock(&self.dice).below(bound)
    }

    /// Waits for a random time, at most this number of ms.
    pub(crate) async fn wait(&self, most_ms: u64) {
        let ms = 1 + self.below(most_ms);
        sleep(Duration::from_millis(ms)).await;
    }

    // --- managers ---

    pub(crate) fn add(&self, process: Arc<Process>) {
        lock(&self.running).insert(process.id, process);
    }

    pub(crate) fn remove(&self, id: NodeId) {
        lock(&self.running).remove(&id);
    }

    pub(crate) fn process(&self, id: NodeId) -> Option<Arc<Process>> {
        lock(&self.running).get(&id).cloned()
    }

    pub(crate) fn processes(&self) -> Vec<Arc<Process>> {
        lock(&self.running).values().cloned().collect()
    }

    /// The manager whose copy was damaged last.
    pub(crate) fn damaged(&self) -> MutexGuard<'_, Option<NodeId>> {
        lock(&self.damaged)
    }

    /// The versions of the installed binaries. A manager that is not listed has the newest.
    pub(crate) fn binaries(&self) -> MutexGuard<'_, BTreeMap<NodeId, ClusterVersion>> {
        lock(&self.binaries)
    }

    pub(crate) fn version_holders(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        lock(&self.version_holders)
    }

    pub(crate) fn binary(&self, id: NodeId) -> ClusterVersion {
        self.binaries()
            .get(&id)
            .copied()
            .unwrap_or(ClusterVersion::NEWEST)
    }

    /// A random running manager.
    pub(crate) fn any(&self) -> Option<Arc<Process>> {
        let all = self.processes();
        lock(&self.dice).pick(&all).cloned()
    }

    /// A random manager that considers itself the leader. There can be several.
    pub(crate) fn leader(&self) -> Option<Arc<Process>> {
        let mut leaders = self.processes();
        leaders.retain(|process| process.leads());
        lock(&self.dice).pick(&leaders).cloned()
    }

    // --- disks and messages ---

    /// The data that a disk still has after a power failure.
    pub(crate) fn after_crash(&self, disk: &Memory) -> Memory {
        let mut dice = lock(&self.dice);
        disk.after_crash(|choices| dice.below(choices as u64) as usize)
    }

    /// A random duration for the next sync of this manager.
    pub(crate) fn sync_time(&self, id: NodeId) -> Duration {
        if self.trouble().hung.contains(&id) {
            return Duration::from_secs(3_600);
        }
        if let Some(sync) = self.trouble().sync {
            return sync;
        }
        let is_slow = lock(&self.trouble).slow.contains(&id);
        if self.trouble().round_trip.is_some() {
            return Duration::from_millis(if is_slow { SLOW_SYNC_MS } else { 1 });
        }
        let most_ms = if is_slow { SLOW_SYNC_MS } else { SYNC_MS };
        Duration::from_millis(1 + self.below(most_ms))
    }

    pub(crate) fn links(&self) -> MutexGuard<'_, BTreeMap<NodeId, SendQueue>> {
        lock(&self.links)
    }

    /// Waits until a message arrives. `usual_ms` is the longest usual delay. If
    /// the message is lost, this never returns.
    pub(crate) async fn travel(&self, from: NodeId, to: NodeId, bytes: usize, usual_ms: u64) {
        let rate = self.trouble().thin.get(&from).copied();
        let queued = self.links().entry(from).or_default().send(bytes, rate);
        let fits = bytes <= NARROW_BYTES || !self.trouble().narrow.contains(&(from, to));
        match self.delay(from, to, usual_ms).filter(|_| fits) {
            Some(delay) => sleep(queued + delay).await,
            None => std::future::pending().await,
        }
        let is_starved = self.trouble().starved.contains(&to);
        let complains = is_starved || self.trouble().complaining.contains(&to);
        self.process(to)
            .inspect(|it| it.group.set_starved(complains));
        if is_starved {
            self.wait(STARVED_MS).await;
        }
    }

    fn delay(&self, from: NodeId, to: NodeId, usual_ms: u64) -> Option<Duration> {
        let is_cut = lock(&self.trouble).cut.contains(&(from, to));
        if is_cut || self.happens(LOST_PPM) {
            return None;
        }
        let is_late = self.happens(LATE_PPM);
        let most_ms = if is_late { LATE_MS } else { usual_ms };
        let random = |most_ms| Duration::from_millis(1 + self.below(most_ms));
        let trouble = self.trouble();
        let delay = trouble
            .round_trip
            .map_or_else(|| random(most_ms), |it| it / 2);
        let further = trouble
            .reordered
            .contains(&from)
            .then(|| random(REORDERED_MS));
        let inbound = trouble.delayed.get(&to).copied();
        Some(delay + further.unwrap_or_default() + inbound.unwrap_or_default())
    }

    /// Decides whether a message arrives twice.
    pub(crate) fn repeats(&self) -> bool {
        self.happens(TWICE_PPM)
    }

    /// Decides whether a fault happens now. `ppm` is its probability in millionths.
    fn happens(&self, ppm: u32) -> bool {
        self.is_troubled() && lock(&self.dice).chance(ppm)
    }

    // --- the phases of a trial ---

    pub(crate) fn is_troubled(&self) -> bool {
        self.is_troubled.load(Ordering::Relaxed)
    }

    /// Starts the phase in which faults happen.
    pub(crate) fn begin_trouble(&self) {
        self.is_troubled.store(true, Ordering::Relaxed);
    }

    /// Ends all faults.
    pub(crate) fn end_trouble(&self) {
        self.is_troubled.store(false, Ordering::Relaxed);
        *self.trouble() = Trouble::default();
        for process in self.processes() {
            process.disk.room(self.theme.disk_bytes(process.id));
            // Cancel the planned failure of the disk. Do not repair a disk that has already failed,
            // because the process that uses this disk must die.
            if !process.disk.has_crashed() {
                process.disk.crash_after(None);
            }
        }
    }

    pub(crate) fn trouble(&self) -> MutexGuard<'_, Trouble> {
        lock(&self.trouble)
    }

    pub(crate) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }

    /// Tells the clients to stop after their current operation.
    pub(crate) fn end(&self) {
        self.is_over.store(true, Ordering::Relaxed);
    }

    pub(crate) fn record(&self) -> MutexGuard<'_, Record> {
        lock(&self.record)
    }

    pub(crate) fn tell(&self, what: &str) {
        self.record().tell(what);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("nothing panics with a lock")
}
