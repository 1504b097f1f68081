//! Act: executes the actions that the manager requests for its Raft group.

use std::sync::Arc;
use std::time::Duration;

use dui_core::mutex::lock;
use dui_managers::ids::{ClusterId, ManagerKind};
use dui_managers::manager::{Done, Output};
use dui_raft::group::Group;
use dui_raft::past::Past;
use dui_raft::repair::LogFault;
use tokio::sync::oneshot;

use super::Runner;
use super::groups::Running;
use crate::consistent::follow_news;
use crate::managers::hold::Wire;
use crate::managers::lead;

impl Runner {
    /// Starts the Raft group of this cluster. `begins` is `true` if the group is new and has no
    /// data yet.
    pub(super) async fn start(
        &mut self,
        cluster: ClusterId,
        begins: bool,
        floor: Duration,
    ) -> Result<(), String> {
        self.damage.take_if(|damage| damage.cluster != cluster);
        if let Some(damage) = &self.damage {
            return Err(damage.why.clone());
        }
        if begins {
            let made = self.make_place(cluster).await;
            made.map_err(|why| self.note_fault(cluster, LogFault::Failed(why)))?;
        }
        if let Some(loopback_lock) = &mut self.loopback_lock {
            loopback_lock.show_log(cluster, self.setup.me);
        }
        let me = self.setup.me;
        let wire = Arc::new(Wire {
            calls: self.calls.clone(),
            holds_version: self.managers.holds_version(),
        });
        let created = self.groups.created.take_if(|(of, _)| *of == cluster);
        let known = self.groups.stopped.as_ref();
        let past = match known.filter(|(of, _)| *of == cluster) {
            Some((_, stopped)) => Past::Stopped(stopped.clone()),
            None if begins => Past::Unknown,
            None => Past::Written,
        };
        let group = match created {
            Some((_, opened)) => Group::start_on(cluster, me, opened, wire, floor).await,
            None => Group::start(cluster, me, self.place(cluster), past, wire, floor).await,
        };
        let group = group.map_err(|error| self.note_fault(cluster, LogFault::from(&error)))?;
        // The group is running again and can vote, so the copy of its data in `stopped` is
        // outdated. Do not drop the copy earlier: if the start fails, the next attempt needs the
        // copy.
        self.groups.stopped = None;
        self.run_group(group).await
    }

    /// Stops the Raft group, and starts it again with the same data.
    pub(super) async fn restart(&mut self, floor: Duration) -> Option<Done> {
        let cluster = self.groups.group()?.cluster();
        self.managers.drop_group();
        let started = if self.store.is_some() {
            self.groups.stop().await;
            self.start(cluster, false, floor).await
        } else {
            let Running { group, .. } = self.groups.running.take()?;
            match group.started_anew(floor).await {
                Ok(group) => self.run_group(group).await,
                Err(error) => Err(error.to_string()),
            }
        };
        Some(Done::Started(cluster, started))
    }

    /// Waits until the Raft group has loaded its state, and then registers the group as running.
    /// The group answers requests even while it is loading, because other managers might need this
    /// manager's vote.
    async fn run_group(&mut self, group: Group) -> Result<(), String> {
        *lock(&self.managers.group) = Some(group.clone().into());
        let following = follow_news(
            &self.managers.replica,
            group.cluster(),
            &self.core,
            &self.history,
        );
        let loaded = tokio::select! {
            biased;
            loaded = group.loaded() => loaded,
            never = following => match never {},
        };
        if let Err(error) = loaded {
            self.managers.drop_group();
            let fault = group.fault().unwrap_or_else(|| LogFault::from(&error));
            return Err(self.note_fault(group.cluster(), fault));
        }
        *lock(&self.managers.log_fault) = None;
        group.observe(self.managers.replica.clone());
        self.groups.run(group);
        Ok(())
    }

    /// Executes `output`, an action that the manager has requested for the running Raft group.
    pub(super) async fn act(&mut self, output: Output) {
        let Some(group) = self.groups.group().cloned() else {
            return;
        };
        let sender = self.managers.messages.clone();
        match output {
            Output::Configure(voters) => {
                let kind = ManagerKind {
                    ephemeral: self.store.is_none(),
                };
                if let Err(error) = group.begin(&voters, kind).await {
                    // It is enough to log the error. The Raft group has stopped because of the
                    // error, so the manager will notice the failure in the group's status.
                    tracing::error!(target: "dui", event = "group_not_started", reason = %error);
                }
            }
            Output::SetCampaigning(campaigns) => group.set_campaigning(campaigns),
            Output::Campaign(leader) => {
                // Ignore the result, because the Raft group reports its errors itself.
                let _ = group.leader_died(leader).await;
            }
            Output::Record(round, term, command) => {
                lead::write(group, command, (round, term), sender);
            }
            Output::Step(term, step) => lead::take(group, step, term, sender),
            Output::HandOver(successor) => {
                tokio::spawn(async move {
                    // Ignore the result. The manager sees at its next check whether the handover
                    // has worked.
                    let _ = group.hand_over(successor).await;
                });
            }
            Output::Operate(operation, ticket) => {
                if let Some(open) = self.open.remove(&ticket) {
                    lead::operate(group, operation, open);
                }
            }
            Output::BackUp(cluster, ticket) => {
                if let Some(open) = self.open.remove(&ticket) {
                    let name = self.setup.cluster.clone();
                    lead::back_up(group, name, cluster, open);
                }
            }
            Output::Depart {
                for_good,
                others,
                ticket,
            } => {
                let (notifier, prepared) = oneshot::channel();
                self.groups.prepared = Some(notifier);
                let departure = lead::Departure {
                    group,
                    calls: self.calls.clone(),
                    me: self.setup.me,
                    ephemeral: for_good,
                    others,
                    prepared,
                };
                tokio::spawn(departure.go(ticket, sender));
            }
            Output::AskForLead => {
                let calls = self.calls.clone();
                tokio::spawn(lead::ask_for_leadership(group, self.setup.me, calls));
            }
            _ => {}
        }
    }
}
