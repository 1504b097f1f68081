//! Upkeep: the background task that the leader runs for the consistent entries.
//!
//! First the leader determines the agreed time, which is the clock for leases. To do so, the leader
//! waits until a majority confirms its leadership and all earlier commands are applied. Then the
//! leader follows the [policy](crate::policy): it expires leases, and compacts old history. When
//! there is nothing to do, it waits.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use dui_core::mutex::lock;
use dui_kv::Change;
use dui_raft::group::{Group, GroupError};
use dui_raft::space::Admission;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use crate::error::Error;
use crate::policy::Next;
use crate::round_plan::Haste;
use crate::rounds::Rounds;
use crate::state::{Leader, Term, entries_of};

/// The minimum interval between two checks for expired leases and old history. The interval applies
/// only to checks that are caused by a change of the entries. It does not delay a check that is due
/// at a fixed time.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// If no majority has answered the leader for this long, leases stop expiring. This time is longer
/// than the interval between the leader's heartbeats.
const SILENCE_MAX: Duration = Duration::from_secs(1);
/// With nothing due, the upkeep looks again after this time.
const REST_MAX: Duration = Duration::from_secs(24 * 3_600);

/// What the shell knows about a term in which this manager leads.
#[derive(Debug)]
pub struct Leadership {
    pub term: u64,
    pub group: Arc<Group>,
    /// Whether the manager misses a majority. The leader then takes no requests.
    pub is_doubted: bool,
}

impl Leader {
    /// Tells whether this manager leads. A new term starts its upkeep, which calls `on_ready` when
    /// [`Self::is_ready`] begins to hold.
    pub fn see(
        self: &Arc<Self>,
        seen: Option<Leadership>,
        on_ready: impl FnOnce() + Send + 'static,
    ) {
        let mut term = lock(&self.term);
        match (&mut *term, seen) {
            (None, None) => {}
            (Some(term), Some(seen)) if term.number == seen.term => {
                term.is_doubted = seen.is_doubted;
            }
            (_, seen) => {
                lock(&self.clock).follow(self.shell.now());
                *term = seen.map(|seen| self.start(seen, on_ready));
            }
        }
    }

    fn start(self: &Arc<Self>, seen: Leadership, on_ready: impl FnOnce() + Send + 'static) -> Term {
        let (_upkeep, ended) = oneshot::channel();
        let rounds = Rounds::new(seen.group);
        let (leader, own, term) = (self.clone(), rounds.clone(), seen.term);
        self.shell.spawn(Box::pin(async move {
            tokio::select! {
                biased;
                _ = ended => {}
                Err(reason) = leader.keep_up(&own, term, on_ready) => {
                    tracing::debug!(target: "dui", event = "entries_not_led", term, %reason);
                }
            }
        }));
        Term {
            number: term,
            rounds,
            is_ready: false,
            is_doubted: seen.is_doubted,
            _upkeep,
        }
    }

    /// Returns when this manager no longer leads.
    async fn keep_up(
        &self,
        rounds: &Arc<Rounds>,
        term: u64,
        on_ready: impl FnOnce(),
    ) -> Result<Infallible, GroupError> {
        let group = &*rounds.group;
        confirm(group).await?;
        let admission = &self.policy.admission;
        admission.begin();
        self.begin(term)?;
        on_ready();
        let mut was_lowered = false;
        // After an election timeout, an expiry would wait for the majority, ahead of all renewals.
        let silence_max = SILENCE_MAX.min(group.election_timeout());
        loop {
            self.await_majority(group, silence_max).await?;
            let (checked, now_ms) = (Instant::now(), self.now_ms());
            let next = self.policy.next(&entries_of(group), now_ms, &self.renewals);
            was_lowered = log_quota(admission, group, was_lowered);
            let next_ms = match (next, admission.due(group)) {
                (Next::Propose(change), _) | (_, Some(change)) => {
                    self.carry_out(rounds, change).await?;
                    continue;
                }
                (Next::Wait(next_ms), None) => next_ms.unwrap_or(u64::MAX),
            };
            let rest = Duration::from_millis(next_ms.saturating_sub(now_ms));
            let next = checked + rest.min(REST_MAX);
            if timeout_at(next, self.changed.notified()).await.is_ok() {
                sleep_until(next.min(checked + CHECK_EVERY)).await;
            }
        }
    }

    /// Allows writes in this term. Call this after all earlier commands are applied.
    fn begin(&self, number: u64) -> Result<(), GroupError> {
        let mut term = lock(&self.term);
        let term = term.as_mut().filter(|it| it.number == number);
        let term = term.ok_or(GroupError::NotLeader(None))?;
        lock(&self.clock).lead(self.shell.now());
        term.is_ready = true;
        Ok(())
    }

    /// Writes a change that the leader itself has decided on. If the entries have changed in
    /// the meantime, the store may refuse the change. That is not an error.
    async fn carry_out(&self, rounds: &Arc<Rounds>, change: Change) -> Result<(), GroupError> {
        let group = &*rounds.group;
        // Without a majority, the write lasts as long as the outage, and then succeeds.
        let mut writing = pin!(self.propose(rounds, change, None, Haste::Urgent));
        let written = loop {
            match timeout(SILENCE_MAX, &mut writing).await {
                Ok(written) => break written,
                Err(_) => self.await_majority(group, SILENCE_MAX).await?,
            }
        };
        match written {
            Ok(_) | Err(Error::Refused(_)) => Ok(()),
            // A manager must be upgraded first. Without the pause, the leader would retry at once.
            Err(Error::Unsupported(_)) => {
                sleep(CHECK_EVERY).await;
                Ok(())
            }
            // The error does not prove that this manager has lost its leadership. The Raft library
            // also refuses changes if no majority has answered the leader for an election timeout.
            // So do not end the task, but wait until a majority answers.
            Err(_) => self.await_majority(group, Duration::ZERO).await,
        }
    }

    /// If no majority of the voters has answered for `silence_max` or longer, waits until a majority
    /// answers. That time does not count towards the expiry of leases, because clients cannot renew
    /// them in it.
    async fn await_majority(&self, group: &Group, silence_max: Duration) -> Result<(), GroupError> {
        let status = group.watch_status().status();
        let silence = status.quorum_heard.filter(|_| status.voters.len() > 1);
        let silence = silence.unwrap_or_default();
        if silence >= silence_max {
            lock(&self.clock).pause(self.shell.now().saturating_sub(silence));
            let confirmed = confirm(group).await;
            lock(&self.clock).resume(self.shell.now());
            confirmed?;
        }
        Ok(())
    }
}

/// Logs when a disk begins or ceases to limit the quota. Returns whether a disk limits it now.
fn log_quota(admission: &Admission, group: &Group, was_lowered: bool) -> bool {
    let quota_bytes = entries_of(group).quota_bytes();
    if quota_bytes >= admission.quota_bytes() {
        if was_lowered {
            tracing::info!(target: "dui", event = "quota_restored", quota_bytes);
        }
        return false;
    }
    if !was_lowered && let Some(manager) = admission.smallest_disk(group) {
        tracing::warn!(
            target: "dui", event = "quota_lowered", quota_bytes, %manager,
            remedy = "the disk of this manager cannot hold --quota-bytes: enlarge the disk, or remove other files from it",
        );
        return true;
    }
    was_lowered
}

/// Waits until a majority has confirmed that this manager leads.
async fn confirm(group: &Group) -> Result<(), GroupError> {
    loop {
        match group.confirm().await {
            // Try again at once. No sleep is needed, because `confirm` has already waited for a
            // while.
            Err(GroupError::NoMajority) => {}
            confirmed => return confirmed,
        }
    }
}
