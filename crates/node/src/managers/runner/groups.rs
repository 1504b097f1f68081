//! Groups: the Raft group that this manager runs, and the data of the previous group.

use dui_managers::ids::ClusterId;
use dui_managers::manager::GroupFacts;
use dui_managers::state::State;
use dui_managers::status::{FullCopy, RaftStatus};
use dui_raft::group::{Group, StatusWatch};
use dui_raft::past::StoppedGroup;
use dui_raft::state_machine::Agreed;
use dui_raft::store::Opened;
use tokio::sync::{oneshot, watch};

/// The Raft group that this manager runs, and the data of the previous group.
#[derive(Default)]
pub(super) struct Groups {
    pub(super) running: Option<Running>,
    /// The most recently stopped Raft group. Its log can still be read.
    last: Option<Group>,
    /// The data of a stopped Raft group. The group needs this data for its next start. With this
    /// data, the group remembers its votes even if its files have been deleted.
    pub(super) stopped: Option<(ClusterId, StoppedGroup)>,
    /// The in-memory store of a Raft group that was created but has not started yet. It is used
    /// only if there is no data directory.
    pub(super) created: Option<(ClusterId, Opened)>,
    /// The replicated state from a backup that is being restored. The state is kept here until the
    /// new Raft group is created, or until the manager refuses the backup. In both cases, another
    /// thread frees the state, because freeing a large state is slow.
    pub(super) restoring: Option<State>,
    /// Used while this manager is the leader and is leaving. The channel notifies the task that
    /// hands over this manager's duties. The notification is sent when another manager has replaced
    /// this manager as a voter.
    pub(super) prepared: Option<oneshot::Sender<()>>,
}

/// A running Raft group.
pub(super) struct Running {
    pub(super) group: Group,
    watch: StatusWatch,
    agreed: watch::Receiver<Agreed>,
    /// Whether the Raft library has stopped. After that, the library reports no more changes.
    ended: bool,
}

impl Groups {
    pub(super) fn runs(&self) -> bool {
        self.running.is_some()
    }

    pub(super) fn group(&self) -> Option<&Group> {
        self.running.as_ref().map(|running| &running.group)
    }

    /// The running Raft group, if it belongs to this cluster.
    pub(super) fn of(&self, cluster: ClusterId) -> Option<Group> {
        let group = self.group().filter(|group| group.cluster() == cluster);
        group.cloned()
    }

    /// The current status of the Raft group; `None` if no group is running.
    pub(super) fn status(&self) -> Option<RaftStatus> {
        let running = self.running.as_ref()?;
        let mut status = running.group.watch_status().status();
        if let Some(fault) = running
            .group
            .fault()
            .filter(|_| running.ended || status.stopped.is_some())
        {
            status.stopped = Some(fault.to_string());
        } else if running.ended {
            status
                .stopped
                .get_or_insert_with(|| "the managers' log has ended".into());
        }
        Some(status)
    }

    pub(super) fn facts(&self) -> Option<GroupFacts> {
        let (status, running) = (self.status()?, self.running.as_ref()?);
        let group = &running.group;
        let agreed = running.agreed.borrow();
        Some(GroupFacts {
            cluster: group.cluster(),
            raft: status,
            state: agreed.state.clone(),
            news: agreed.news(group.cluster()),
            log: group.log_end(),
            elections: group.elections(),
            store: group.store_metrics(),
        })
    }

    /// Waits for the next change. Returns `true` if the replicated state has changed, and `false`
    /// if the Raft status has changed.
    pub(super) async fn changed(&mut self) -> bool {
        let running = self.running.as_mut();
        let Some(running) = running.filter(|running| !running.ended) else {
            return std::future::pending().await;
        };
        tokio::select! {
            goes_on = running.watch.changed() => {
                running.ended = !goes_on;
                false
            }
            agreed = running.agreed.changed() => {
                running.ended = agreed.is_err();
                agreed.is_ok()
            }
        }
    }

    /// Returns a full copy of the data of the running Raft group. If no group is running, copies
    /// the data of the most recently stopped group.
    pub(super) async fn read_all(&self) -> Result<FullCopy, String> {
        let Some(group) = self.group().or(self.last.as_ref()) else {
            return Err("this manager runs no group".into());
        };
        group.full_copy().await.map_err(|error| error.to_string())
    }

    /// Stops the Raft group, if it is running.
    pub(super) async fn stop(&mut self) {
        if let Some(Running { group, .. }) = self.running.take() {
            self.stopped = Some((group.cluster(), group.stopped()));
            group.stop().await;
            self.last = Some(group);
        }
    }

    /// Gives up what is left of a stopped group: its state, and its open files.
    pub(super) fn take_stopped(&mut self) -> impl Send + use<> {
        (self.last.take(), self.stopped.take())
    }

    pub(super) fn run(&mut self, group: Group) {
        (self.last, self.stopped) = (None, None);
        self.running = Some(Running {
            watch: group.watch_status(),
            agreed: group.agreed(),
            group,
            ended: false,
        });
    }
}
