//! Leading: the background task that the leader runs for the consistent entries.
//!
//! First the leader determines the agreed time, which is the clock for leases. To do so, the leader
//! waits until a majority confirms its leadership and all earlier commands are applied. Then the
//! leader follows the [policy](super::policy): it expires leases, and compacts old history. When
//! there is nothing to do, it waits.

use std::sync::Arc;
use std::time::Duration;

use dui_kv::Change;
use dui_raft::group::{Group, GroupError};
use dui_raft::space::Admission;
use tokio::time::{Instant, sleep, sleep_until};

use super::policy::Next;
use super::replica::{Lead, Replica, entries_of};
use super::seen::Seen;
use crate::clock;
use crate::service::Error;

/// The minimum interval between two checks for expired leases and old history. The interval applies
/// only to checks that are caused by a change of the entries. It does not delay a check that is due
/// at a fixed time.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// If no majority has answered the leader for this long, leases stop expiring. This time is longer
/// than the interval between the leader's heartbeats.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// Updates the replica with the current cluster and leader (`seen`). If this manager has just
/// become the leader, also starts the leader's background task.
pub(crate) fn see(replica: &Arc<Replica>, seen: Seen, group: Option<Arc<Group>>) {
    replica.see(seen, |term| {
        let group = group?;
        let (replica, led) = (replica.clone(), group.clone());
        let task = tokio::spawn(async move {
            // This future is large. Box it, so that it needs no stack space in the caller.
            if let Err(reason) = Box::pin(lead(replica, led, term)).await {
                tracing::debug!(target: "dui", event = "entries_not_led", term, %reason);
            }
        });
        Some(Lead::new(term, group, task.abort_handle()))
    });
}

/// The leader's background task. The task ends when this manager no longer leads.
async fn lead(replica: Arc<Replica>, group: Arc<Group>, term: u64) -> Result<(), GroupError> {
    confirm(&group).await?;
    let admission = replica.admission();
    admission.begin();
    if !replica.begin(term) {
        return Ok(());
    }
    let mut changes = replica.changes();
    let mut was_lowered = false;
    loop {
        await_majority(&replica, &group, SILENCE_MAX).await?;
        let checked = Instant::now();
        changes.mark_unchanged();
        let now_ms = replica.now_ms();
        // Drop the snapshot from `entries_of` at once. The entries are copy-on-write, so writes are
        // slower while a snapshot exists.
        let next = replica.next(&entries_of(&group), now_ms);
        was_lowered = log_quota(admission, &group, was_lowered);
        let next_ms = match (next, admission.due(&group)) {
            (Next::Propose(change), _) | (_, Some(change)) => {
                carry_out(&replica, &group, change).await?;
                continue;
            }
            (Next::Wait(next_ms), None) => next_ms,
        };
        let wait = |ms: u64| clock::mono() + Duration::from_millis(ms.saturating_sub(now_ms));
        let next = clock::instant_of(next_ms.map(wait));
        tokio::select! {
            () = sleep_until(next) => {}
            // The channel cannot be closed here, because the replica owns its sender.
            _ = changes.changed() => sleep_until(next.min(checked + CHECK_EVERY)).await,
        }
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

/// Writes a change that the leader itself has decided on. If the entries have changed in
/// the meantime, the store may refuse the change. That is not an error.
pub(super) async fn carry_out(
    replica: &Replica,
    group: &Group,
    change: Change,
) -> Result<(), GroupError> {
    match replica.propose(group, change, None).await {
        Ok(_) | Err(Error::Refused(_)) => Ok(()),
        // A manager must be upgraded first. Without the pause, the leader would retry at once.
        Err(Error::Unsupported(_)) => {
            sleep(CHECK_EVERY).await;
            Ok(())
        }
        // The error does not prove that this manager has lost its leadership. The Raft library also
        // refuses changes if no majority has answered the leader for an election timeout. So do not
        // end the task, but wait until a majority answers.
        Err(_) => await_majority(replica, group, Duration::ZERO).await,
    }
}

/// If no majority of the voters has answered for `silence_max` or longer, waits until a majority
/// answers. Otherwise, returns at once. The time without a majority does not count towards the
/// expiry of leases, because clients cannot renew leases in this time.
async fn await_majority(
    replica: &Replica,
    group: &Group,
    silence_max: Duration,
) -> Result<(), GroupError> {
    let status = group.watch_status().status();
    let began = clock::mono();
    let silence = status.quorum_heard.filter(|_| status.voters.len() > 1);
    let silence = silence.unwrap_or_default();
    if silence >= silence_max {
        confirm(group).await?;
        replica.resume_after(silence + (clock::mono() - began));
    }
    Ok(())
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
