//! Space: the leader admits only the writes that fit into the quota and onto every voter's disk.
//!
//! A write that does not fit is refused before it reaches the log, because a refused write in the
//! log would still use the disk. `plan` decides, and [`Admission`] carries out the decisions.
//! Besides, each manager keeps its own log within the limit that `disk_budget` gives it.

mod disk_budget;
mod plan;
#[cfg(test)]
mod tests;

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dui_core::NodeId;
use dui_core::mutex::lock;
use dui_kv::{Change, Store};
use dui_managers::state::Command;
use tokio::sync::Notify;
// Use tokio's `Instant`, because it follows the virtual time in simulations.
use tokio::time::{Instant, timeout};

use crate::bugs::CopyBug;
use crate::group::{Group, GroupError};
pub use disk_budget::disk_bytes_for;
use plan::{Plan, Rules, Step};

/// How long a new leader waits for the reports of all voters before it raises the quota. A voter
/// that is down, or that runs an older version, never reports.
const REPORTS_MAX: Duration = Duration::from_secs(60);
/// How often a waiting write checks whether a snapshot has made room in the log.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Admits the writes of clients on the leader, and keeps the quota within the disks.
#[derive(Debug)]
pub struct Admission {
    rules: Rules,
    leads_since: Mutex<Instant>,
    /// Writes are admitted in order, so that small writes cannot starve a large one.
    turn: tokio::sync::Mutex<()>,
    pending_bytes: AtomicU64,
    applied: Notify,
}

/// The space for one write. Keep it until the write is applied or has failed.
#[derive(Debug)]
pub struct Admitted<'a> {
    admission: &'a Admission,
    bytes: u64,
}

impl Admission {
    /// Creates the admission of one manager.
    ///
    /// - `quota_bytes`: the quota if the disks are large enough. 0 means the default.
    /// - `is_alarm_manual`: whether the alarm stays until a client clears it.
    /// - `compacts`: whether the leader may remove history to make room.
    pub fn new(quota_bytes: u64, is_alarm_manual: bool, compacts: bool) -> Self {
        let quota_bytes = match quota_bytes {
            0 => Store::default().quota_bytes(),
            bytes => bytes,
        };
        Self {
            rules: Rules {
                quota_bytes,
                is_alarm_manual,
                compacts,
            },
            leads_since: Mutex::new(Instant::now()),
            turn: tokio::sync::Mutex::default(),
            pending_bytes: AtomicU64::new(0),
            applied: Notify::new(),
        }
    }

    /// The configured quota.
    pub fn quota_bytes(&self) -> u64 {
        self.rules.quota_bytes
    }

    /// The quota on which a large change can count.
    #[doc(hidden)]
    pub fn sure_quota_bytes(&self, group: &Group) -> u64 {
        self.plan(group, |plan| plan.sure_quota_bytes())
    }

    /// The voter with the smallest disk, if this disk cannot hold the configured quota.
    pub fn smallest_disk(&self, group: &Group) -> Option<NodeId> {
        let (limit, voter) = self.plan(group, |plan| plan.smallest_disk())?;
        (limit < self.rules.quota_bytes).then_some(voter)
    }

    /// The next change that the leader should write without a request. Call this after the entries
    /// have changed, and regularly while their quota is below the configured one.
    pub fn due(&self, group: &Group) -> Option<Change> {
        self.plan(group, |plan| plan.upkeep(0))
    }

    /// Records that this manager has become the leader.
    pub fn begin(&self) {
        *lock(&self.leads_since) = Instant::now();
    }

    /// Waits until there is room for `change`, and compacts the history if necessary. If the change
    /// does not fit, raises the alarm and returns `None`. `now_ms` returns the agreed time.
    ///
    /// # Errors
    /// [`GroupError`], but never [`GroupError::Unknown`], because `change` is not written here.
    pub async fn admit(
        &self,
        group: &Group,
        change: &Change,
        now_ms: impl Fn() -> u64,
    ) -> Result<Option<Admitted<'_>>, GroupError> {
        if CopyBug::RefusedDeletion.is_made() && self.plan(group, |plan| plan.store.is_full()) {
            return Ok(None);
        }
        let record_bytes = change.encoded_len() as u64;
        let turn = self.turn.lock().await;
        loop {
            let (step, growth_bytes, pending_bytes) = self.plan(group, |plan| {
                let growth_bytes = plan.store.growth_bytes(change);
                (plan.step(growth_bytes), growth_bytes, plan.pending_bytes)
            });
            match step {
                Step::Admit if group.room().takes_records(pending_bytes) => {
                    return Ok(Some(self.reserve(growth_bytes.max(record_bytes))));
                }
                Step::Admit | Step::Wait => {
                    let _ = timeout(LOOK_EVERY, self.applied.notified()).await;
                }
                // Box the rare futures, so that they do not enlarge the future of every write.
                Step::First(first) => Box::pin(write(group, first, now_ms())).await?,
                Step::Refuse => break,
            }
        }
        drop(turn);
        Box::pin(raise_alarm(group, now_ms())).await?;
        // An earlier attempt of this request may have been applied in the meantime. Then the client
        // must get the response to that attempt.
        let is_retry = group.agreed().borrow().state.kv().growth_bytes(change) == 0;
        Ok(is_retry.then(|| self.reserve(record_bytes)))
    }

    fn plan<T>(&self, group: &Group, decide: impl FnOnce(Plan<'_>) -> T) -> T {
        // Read this before the store. A write that is applied in between then counts twice, which
        // is safe.
        let pending_bytes = self.pending_bytes.load(Ordering::SeqCst);
        let (reports, agreed) = (group.disks(), group.agreed());
        let agreed = agreed.borrow();
        let disk_of = |voter| reports.iter().find(|(id, _)| *id == voter).map(|it| it.1);
        let disks: Vec<_> = agreed
            .voters()
            .into_iter()
            .map(|id| (id, disk_of(id)))
            .collect();
        decide(Plan {
            store: agreed.state.kv(),
            rules: self.rules,
            disks: &disks,
            awaits_reports: lock(&self.leads_since).elapsed() < REPORTS_MAX,
            pending_bytes,
        })
    }

    fn reserve(&self, bytes: u64) -> Admitted<'_> {
        self.pending_bytes.fetch_add(bytes, Ordering::SeqCst);
        Admitted {
            admission: self,
            bytes,
        }
    }
}

impl Drop for Admitted<'_> {
    fn drop(&mut self) {
        let Self { admission, bytes } = *self;
        admission.pending_bytes.fetch_sub(bytes, Ordering::SeqCst);
        admission.applied.notify_one();
    }
}

/// Sets the alarm. Fails if this manager no longer leads, because its store may then be stale.
async fn raise_alarm(group: &Group, now_ms: u64) -> Result<(), GroupError> {
    let is_raised = group.agreed().borrow().state.kv().is_full();
    match is_raised {
        true => group.confirm().await,
        false => write(group, Change::Full(true), now_ms).await,
    }
}

/// Writes a change of the leader. The store refuses a compaction that another one has overtaken,
/// which is no error.
async fn write(group: &Group, change: Change, now_ms: u64) -> Result<(), GroupError> {
    let change = Some(change);
    let command = Command::Kv(dui_kv::Command { now_ms, change });
    match group.write(command).await {
        Err(GroupError::Unknown(_)) => Err(GroupError::NotLeader(None)),
        written => written.map(drop),
    }
}
