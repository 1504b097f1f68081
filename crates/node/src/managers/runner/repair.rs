//! Repair: notes why the Raft group does not run, and gets a new copy if this one is damaged. See
//! [`dui_raft::repair`] for the protocol.

use std::sync::Arc;
use std::time::Duration;

use dui_core::mutex::lock;
use dui_managers::ids::ClusterId;
use dui_managers::manager::Stage;
use dui_managers::status::FullCopy;
use dui_raft::repair::{self, Barrier, LogFault};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;

use super::Runner;
use super::damage::Damage;

/// How often a damaged manager looks for a leader.
const LOOK: Duration = Duration::from_millis(100);

/// The pause after an attempt that has failed. It doubles up to the second value, because each
/// attempt can make all managers hash their state.
const AGAIN: Duration = Duration::from_millis(500);
const AGAIN_MAX: Duration = Duration::from_secs(15);

impl Runner {
    /// Notes why the group has stopped or has not started. Returns the reason.
    pub(super) fn note_fault(&mut self, cluster: ClusterId, fault: LogFault) -> String {
        let why = fault.to_string();
        if let LogFault::Damaged(_) = fault {
            tracing::error!(
                target: "dui", event = "copy_damaged", reason = why,
                remedy = "look at this host's disk and memory. A healthy majority sends a new copy \
                          by itself. If there is none, see \"dui recover --quorum\"",
            );
            self.manager.handle_damaged(cluster);
            self.ask_for_barrier(cluster, why.clone(), Duration::ZERO);
        }
        *lock(&self.managers.log_fault) = Some(fault);
        why
    }

    /// Stops the group, and notes its fault if it has one.
    pub(super) async fn stop_group(&mut self) {
        let group = self.groups.group().cloned();
        let stopped = self.groups.status().and_then(|status| status.stopped);
        self.managers.drop_group();
        self.groups.stop().await;
        let Some(group) = group else {
            return;
        };
        let failed = group.store_metrics().failed.or(stopped);
        if let Some(fault) = group.fault().or(failed.map(LogFault::Failed)) {
            self.note_fault(group.cluster(), fault);
        }
    }

    fn ask_for_barrier(&mut self, cluster: ClusterId, why: String, mut pause: Duration) {
        let (me, core, calls) = (self.setup.me, self.core.clone(), self.calls.clone());
        let mut asking = JoinSet::new();
        asking.spawn(async move {
            loop {
                sleep(pause).await;
                let leader = core.ask(|peer, _| peer.leader_news().map(|news| news.leader));
                pause = match leader.await.ok().flatten().filter(|id| *id != me) {
                    None => LOOK,
                    Some(leader) => match Barrier::ask(&calls, cluster, leader).await {
                        Some(barrier) => return barrier,
                        None => (pause * 2).clamp(AGAIN, AGAIN_MAX),
                    },
                };
            }
        });
        self.damage = Some(Damage {
            cluster,
            why,
            asking,
        });
    }

    /// Puts the damaged copy aside, and lets the manager start the group on an empty store.
    pub(super) async fn replace_copy(&mut self, barrier: Barrier) {
        let Some(Damage { cluster, why, .. }) = self.damage.take() else {
            return;
        };
        if self.manager.stage() == Stage::GivenUp {
            return;
        }
        let (place, old) = (self.place(cluster), self.groups.take_stopped());
        let replacing = spawn_blocking(move || {
            drop(old);
            barrier.replace(place).map_err(|error| error.to_string())
        });
        match replacing.await.unwrap_or_else(|gone| Err(gone.to_string())) {
            Ok(opened) => {
                self.groups.created = Some((cluster, opened));
                self.manager.handle_replaced(cluster);
            }
            Err(failed) => {
                let failed = format!("{why}, and cannot be replaced: {failed}");
                *lock(&self.managers.log_fault) = Some(LogFault::Failed(failed));
                self.ask_for_barrier(cluster, why, AGAIN_MAX);
            }
        }
    }

    /// All data of the group. Of a damaged copy, the part that can still be read.
    pub(super) async fn read_all(&self) -> Result<FullCopy, String> {
        let Some(place) = self
            .damage
            .as_ref()
            .and_then(|damage| self.place(damage.cluster))
        else {
            return self.groups.read_all().await;
        };
        let dir = place.path().to_owned();
        let read = spawn_blocking(move || repair::salvage(Arc::new(place), &dir)).await;
        read.map_err(|gone| gone.to_string())?
            .map_err(|error| format!("{error}: recover on another manager, or restore a backup"))
    }
}
