//! Group: starts and stops this manager's Raft group, and reacts to changes of its
//! status.
//!
//! A group stops by itself when its disk fails, and is started again later. This
//! manager stops the group when files of the group are missing. It restarts the
//! group when elections need a different timeout.

use std::time::Duration;

use dui_core::NodeId;

use super::parts::RETRY;
use super::{Manager, Output};
use crate::election_timeout::{Elections, Lead};
use crate::ids::ClusterId;
use crate::join::is_manager_here;
use crate::leadership::Leadership;
use crate::status::{RaftStatus, StoreMetrics};

/// Time between two checks while there is no leader.
const LEADERLESS_CHECK: Duration = Duration::from_secs(1);
/// How often the manager checks whether it can lower the election timeout. These checks run only if
/// the timeout is at least twice as long as necessary for this manager's disk.
const STRETCHED_CHECK: Duration = Duration::from_secs(60);
/// The pause before a Raft group is started again after one of its files was missing.
const FILES_AGAIN: Duration = Duration::from_secs(1);

impl Manager {
    // --- starting the group ---

    /// Starts a group. `voters` is set only if the group is new.
    pub(super) fn start_group(&mut self, cluster: ClusterId, voters: Option<Vec<NodeId>>) {
        if self.group.runs.is_some() || self.leaving.given_up {
            return;
        }
        if let Some(wait) = self.group.waits(self.now.mono) {
            return self.wake_in(wait);
        }
        if self.group.unusable.contains(&cluster) {
            return self.explain(
                "the managers' log of this node has stopped, and was in memory alone: start the \
                 node again, as a new one",
            );
        }
        self.group.runs = Some(cluster);
        self.group.voters = voters;
        self.push(Output::Start {
            cluster,
            begins: self.group.written != Some(cluster),
            floor: self.group.floor.floor(),
        });
    }

    /// Handles the result of an attempt to start the group. If the start failed, `started`
    /// contains the error message.
    pub(super) fn handle_started(&mut self, cluster: ClusterId, started: Result<(), String>) {
        let known = self.group.written == Some(cluster);
        if let Err(why) = started {
            if self.group.trouble.is_new(&why) {
                tracing::error!(target: "dui", event = "group_not_started", reason = %why);
            }
            self.explain(&why);
            if known && self.setup.ephemeral {
                self.group.mark_unusable();
            }
            self.forget_group();
            self.group.not_before = self.now.mono + RETRY;
            return self.wake_in(RETRY);
        }
        if !known {
            // Set `written` only now, after the log was created. If `written` contains a
            // group, the node expects the log of this group to exist at its next start.
            self.group.written = Some(cluster);
            self.write();
        }
        if let Some(voters) = self.group.voters.take() {
            self.push(Output::Configure(voters));
        }
        let trouble = &mut self.group.trouble;
        trouble.begins(self.now.mono);
        if let Some(group) = &self.facts.group {
            trouble.report_stretched(group.elections, &group.store);
        }
        self.follow_group();
    }

    // --- stopping the group ---

    /// Stops the group, if this manager runs one.
    pub(super) fn drop_group(&mut self) {
        if self.group.runs.is_some() {
            self.push(Output::Stop);
        }
        self.forget_group();
    }

    fn forget_group(&mut self) {
        self.leadership = None;
        self.facts.group = None;
        let group = &mut self.group;
        (group.runs, group.voters, group.last_status) = (None, None, None);
        (group.lost, group.campaigns, group.doubts) = (None, None, false);
    }

    /// Drops a group that can no longer run. Schedules a new start of the group after the
    /// delay `again`.
    fn give_up_group(&mut self, again: Duration) {
        if self.setup.ephemeral {
            self.group.mark_unusable();
        }
        self.group.not_before = self.now.mono + again;
        self.drop_group();
        self.wake_in(again);
    }

    /// Reports that a file of the group is missing, and stops the group. The group is started again
    /// soon, and then rewrites its files from memory. If the process exits before that, the missing
    /// data is lost.
    pub(super) fn handle_missing(&mut self, why: &str, remedy: &str) {
        if self.group.runs.is_some() {
            self.group.trouble.report_missing(why, remedy);
            self.give_up_group(FILES_AGAIN);
        }
    }

    /// Logs a message if `store` shows that the group works again after a failure. Also logs a
    /// message when snapshots start to fail, and when they work again. The caller must have checked
    /// that the files of the group exist.
    pub fn handle_disk(&mut self, now: Duration, store: &StoreMetrics) {
        self.group.trouble.report_snapshot(store);
        if let Some(cluster_id) = self.group.runs
            && self.group.trouble.ends(now, store)
        {
            tracing::info!(target: "dui", event = "group_resumed", %cluster_id);
        }
    }

    // --- the state of the group ---

    /// Whether the Raft status has changed so much that the caller must pass
    /// [`Input::Group`](super::Input::Group) to this manager.
    pub fn must_handle(&self, raft: &RaftStatus) -> bool {
        !raft.is_like(&self.group.last_status)
    }

    /// Updates this manager after a change of the Raft status. Called when the leader, the
    /// term, the voters or the learners have changed, or when the group has stopped.
    pub(super) fn follow_group(&mut self) {
        let Some(group) = &self.facts.group else {
            return;
        };
        let raft = group.raft.clone();
        self.group.last_status = Some(raft.clone());
        if let Some(why) = &raft.stopped {
            self.group.trouble.report_stopped(why, &group.store);
            return self.give_up_group(RETRY);
        }
        if self.restart_if_timeout_changed() {
            return;
        }
        self.doubt();
        self.set_campaigning();
        let lost = &mut self.group.lost;
        lost.take_if(|(gone, _)| raft.leader != Some(*gone));
        self.lead_or_not(&raft);
        self.lead();
    }

    fn lead_or_not(&mut self, raft: &RaftStatus) {
        let term = self.leadership.as_ref().map(Leadership::term);
        if !raft.leads {
            self.leadership = None;
        } else if term != Some(raft.term) {
            self.leadership = Some(Leadership::begin(raft.term, self.now.mono));
            // A new leader does not know the status of the other managers yet. So it polls
            // them at the fastest rate.
            self.asked.polling.note_change(self.now.mono);
        }
    }

    /// Schedules a check after a change of the member list. A leader has to put the change
    /// into the next view. If there is no leader, enough voters may now be alive to elect
    /// one.
    pub(super) fn note_change(&mut self) {
        if let Some(leadership) = &mut self.leadership {
            let wait = leadership.note_change(self.now.mono);
            self.wake_in(wait);
        } else if self.group.lacks_leader() {
            self.wake_in(LEADERLESS_CHECK);
        }
    }

    /// Updates `doubts`: whether this manager is a voter, and its Raft status shows no working
    /// leader.
    pub(super) fn doubt(&mut self) {
        if let Some(group) = &self.facts.group {
            self.group.doubts = self.join.doubts(&group.raft);
        }
    }

    // --- elections ---

    /// Sets whether this manager starts an election when it has no contact with a leader. A removed
    /// voter must not start elections, even if its log does not contain the removal yet.
    pub(super) fn set_campaigning(&mut self) {
        let Some(group) = &self.facts.group else {
            return;
        };
        let (cluster, revision) = (group.cluster, group.state.revision());
        let may = self.join.may_campaign(cluster, &group.raft, revision);
        let campaigns = may && !self.leaving.departing;
        if self.group.campaigns != Some(campaigns) {
            self.group.campaigns = Some(campaigns);
            self.push(Output::SetCampaigning(campaigns));
        }
    }

    /// Starts an election if the leader is dead. The voters start their elections one after the
    /// other, so this manager first waits for its turn.
    pub(super) fn campaign(&mut self) {
        let Some(group) = &self.facts.group else {
            return;
        };
        let (now, me, observed) = (self.now.mono, self.setup.me, &self.facts.observed);
        // The log of a former voter can end before its removal. An election would only raise its
        // term above that of the news, and it would then know no leader.
        let may = !self.is_dismissed(&self.facts);
        if let Some(leader) = self.group.campaign(now, me, &group.raft, observed)
            && may
        {
            self.push(Output::Campaign(leader));
        }
    }

    /// Restarts the group if it needs a different election timeout. Returns `true` if the group is
    /// restarted. The timeout is raised if a majority of the voters is alive but all elections
    /// fail. The timeout is lowered when the disk is fast again.
    pub(super) fn restart_if_timeout_changed(&mut self) -> bool {
        let Some(group) = &self.facts.group else {
            return false;
        };
        let (raft, elections) = (&group.raft, group.elections);
        let votes = raft.voters.len() > 1 && raft.voters.contains(&self.setup.me);
        let mut lead = Lead::Other;
        if votes && !raft.leads && !self.leaving.departing && !self.is_dismissed(&self.facts) {
            let members = self.facts.observed.members.iter();
            let here = members.filter(|member| is_manager_here(member));
            let led = here.clone().any(|member| Some(member.id) == raft.leader);
            let able = here.filter(|member| raft.voters.contains(&member.id));
            lead = match led {
                true => Lead::Another,
                false if able.count() > raft.voters.len() / 2 => Lead::Wanted,
                false => Lead::Other,
            };
        }
        if !self.group.floor.update(self.now.mono, lead, elections) {
            match lead {
                Lead::Wanted => self.wake_in(LEADERLESS_CHECK),
                Lead::Another if elections.are_stretched() => self.wake_in(STRETCHED_CHECK),
                _ => {}
            }
            return false;
        }
        self.report_timeout(lead, elections);
        self.leadership = None;
        (self.group.last_status, self.group.campaigns) = (None, None);
        self.group.doubts = false;
        self.push(Output::Restart(self.group.floor.floor()));
        true
    }

    /// Logs why the group restarts.
    fn report_timeout(&self, lead: Lead, elections: Elections) {
        let election_timeout_ms = elections.timeout.as_millis() as u64;
        if lead == Lead::Another {
            tracing::info!(
                target: "dui", event = "elections_wait_less", election_timeout_ms,
                needed_ms = elections.needed.as_millis() as u64,
                reason = "the disk of this manager has been fast for five minutes",
            );
        } else {
            tracing::info!(
                target: "dui", event = "elections_wait_longer", election_timeout_ms,
                told_ms = elections.reported.as_millis() as u64,
                floor_ms = self.group.floor.floor().as_millis() as u64,
                reason = "no leader is elected although a majority of the voters is alive: a disk \
                          may be slow",
            );
        }
    }
}
