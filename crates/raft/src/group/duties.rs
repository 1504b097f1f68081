//! Duties: the task that runs beside the Raft library for as long as a group does.

use std::sync::atomic::Ordering;
use std::time::Duration;

use dui_core::mutex::lock;
use futures_util::future::{join, join3, join4};
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{Instant, timeout};

use super::{Fitness, Group};
use crate::bugs::CopyBug;
use crate::runtime::spawn_blocking;
use crate::store::LogFault;
use crate::waiting::{LOOK_MAX, pause, until};

/// How long a leader that must go waits for its successor.
const HAND_OVER_MAX: Duration = Duration::from_secs(1);

impl Group {
    /// Why this manager cannot use its copy. The group then stops by itself.
    pub fn fault(&self) -> Option<LogFault> {
        self.condemned
            .get()
            .cloned()
            .or_else(|| self.loaded.fault())
    }

    /// Gives up this manager's copy. From now on, the group answers nobody.
    pub(super) fn condemn(&self, why: String) {
        // The first reason stands.
        let _ = self.condemned.set(LogFault::Damaged(why));
    }

    /// Whether this manager's copy is wrong, or may lack records that it once had. It then stays out
    /// of elections, and clients must not read from it.
    pub fn abstains(&self) -> bool {
        self.condemned.initialized()
            || self.store.log.is_repairing() && !CopyBug::ForgetfulVote.is_made()
    }

    /// The consistent entries. `None` while those of a large snapshot replace them.
    #[doc(hidden)]
    pub fn entries(&self) -> Option<dui_kv::Store> {
        let agreed = self.agreed.borrow();
        (!agreed.is_emptied).then(|| agreed.state.kv().clone())
    }

    /// Whether [`Self::entries`] has any to return.
    #[doc(hidden)]
    pub fn has_entries(&self) -> bool {
        !self.agreed.borrow().is_emptied
    }

    pub(super) async fn do_duties(self) {
        let mut metrics = self.raft.server_metrics();
        let duties = async {
            if self.loaded.clone().wait().await.is_ok() {
                let giving_way = join(self.give_way(), self.leave_stopping_host());
                join4(self.arrive(), self.check(), self.lead(), giving_way).await;
            }
        };
        tokio::select! {
            biased;
            _ = self.condemned.wait() => self.retire().await,
            () = async { while metrics.changed().await.is_ok() {} } => {}
            () = duties => {}
        }
    }

    /// The steps from the start until this manager is fit.
    async fn arrive(&self) {
        if self.store.log.is_repairing() {
            until(|| !self.store.log.is_repairing()).await;
            self.update_campaigning();
            tracing::info!(target: "dui", event = "copy_repaired");
        }
        self.check_at_start().await;
        lock(&self.following).is_checked = true;
    }

    /// Does a leader's duties whenever this manager leads.
    async fn lead(&self) {
        loop {
            self.until_leading(true).await;
            tokio::select! {
                biased;
                () = self.until_leading(false) => {}
                _ = join3(self.watch_lead(), self.raise_version(), self.check_periodically()) => {}
            }
            *lock(&self.holding_back) = Default::default();
        }
    }

    pub(super) async fn until_leading(&self, leads: bool) {
        let mut metrics = self.raft.server_metrics();
        while (metrics.borrow_watched().state == ServerState::Leader) != leads {
            if metrics.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// Watches this leader's majority and its disk.
    async fn watch_lead(&self) {
        let (began, peers) = (Instant::now(), &self.network.peers);
        loop {
            let status = self.watch_status().status();
            let silence = match status.can_decide(|id| id == self.me()) {
                true => Some(Duration::ZERO),
                false => status.quorum_heard,
            };
            let is_alone = silence.unwrap_or(began.elapsed()) > self.election_timeout();
            peers.is_alone.store(is_alone, Ordering::Relaxed);
            peers.retain(|id| status.voters.contains(&id) || status.learners.contains(&id));
            if let Some(heard) = silence.and_then(|it| Instant::now().checked_sub(it)) {
                self.note_led(heard, status.last + 1);
            }
            if let Fitness::DiskHangs { .. } = self.fitness()
                && !is_alone
            {
                self.step_aside("the disk of this manager hangs").await;
            }
            pause(began).await;
        }
    }

    /// Hands leadership to the fit voter with the longest log. Returns whether there is one.
    pub(super) async fn step_aside(&self, reason: &str) -> bool {
        let status = self.watch_status().status();
        let fit = self
            .reports()
            .into_iter()
            .filter(|(id, it)| it.is_fit && *id != self.me() && status.voters.contains(id));
        let successor = fit
            .max_by_key(|(id, it)| (!it.is_starved(), status.matched.get(id)))
            .map(|(id, _)| id);
        let Some(to) = successor.filter(|_| status.leads) else {
            return false;
        };
        tracing::warn!(target: "dui", event = "lead_handed_over", %to, term = status.term, reason);
        let handing = async {
            if self.hand_over(to).await.is_ok() {
                self.until_leading(false).await;
            }
        };
        // If this fails, the others hold an ordinary election.
        let _ = timeout(HAND_OVER_MAX, handing).await;
        true
    }

    /// Stops a group whose copy is wrong.
    async fn retire(&self) {
        self.update_campaigning();
        let log = self.store.log.clone();
        // Without the mark, the check at the next start finds the fault again.
        let _ = spawn_blocking(move || log.condemn()).await;
        // A condemned leader never hears of its successor: this only lets the request leave.
        let _ = timeout(
            LOOK_MAX,
            self.step_aside("the copy of this manager is wrong"),
        )
        .await;
        self.stop().await;
    }
}
