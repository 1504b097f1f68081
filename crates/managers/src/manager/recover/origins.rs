//! Origins: how a manager gives up its cluster or its proposal. A manager does this when an
//! operator requests it, or when a recovery has replaced its cluster with a new cluster. The old
//! cluster is then an *origin* of the new cluster.

use std::time::Duration;

use crate::bootstrap::Proposal;
use crate::ids::ClusterId;
use crate::manager::parts::{RETRY, Reset, Step};
use crate::manager::{Manager, NotDone, Output, Reply};
use crate::rpc::VOTERS_MAX;

impl Manager {
    // --- a reset ---

    pub(super) fn may_reset(&self) -> Result<(), NotDone> {
        if !self.setup.manager {
            let why = "this node is a worker, which promises nothing: there is nothing to reset";
            return Err(NotDone::new("not_a_manager", why));
        }
        if self.setup.ephemeral {
            let why = "this node has no data directory: it runs as a new node after each start";
            return Err(NotDone::new("no_data_dir", why));
        }
        Ok(())
    }

    /// Begins to reset this node: marks the data directory, so that the node gets a new id at its
    /// next start. After the reset, the node must be restarted.
    pub(super) fn mark_reset(&mut self, reset: Reset) {
        self.recovery.step = Some(Step::Mark(reset));
        self.push(Output::MarkReset);
    }

    pub(super) fn handle_marked(&mut self, reset: Reset, marked: Result<(), String>) {
        let marked = marked.map_err(|error| {
            let why = format!(
                "the reset cannot be written to the data directory: {error}; free some space"
            );
            NotDone::new("not_done", why)
        });
        if marked.is_ok() {
            self.leaving.given_up = true;
            self.leaving.departing = true;
            self.bootstrap.abort();
            tracing::warn!(
                target: "dui", event = "reset", remedy = "restart this node: it then runs as a new node",
            );
            self.explain("this manager was reset: after a restart, it runs as a new manager");
        }
        match reset {
            Reset::Operator(ticket) => {
                if marked.is_ok() {
                    self.depart(None);
                }
                self.push(Output::Reply(ticket, Reply::Reset(marked)));
            }
            Reset::Elsewhere { own, other } if marked.is_ok() => {
                self.drop_group();
                tracing::warn!(
                    target: "dui", event = "cluster_recovered_elsewhere", own = %own, other = %other,
                    reason = "an operator has created a new cluster from another manager's copy: \
                              this manager's data of the old cluster is of no use any more",
                    remedy = "start this node again: it moves its old data aside and joins as a new node",
                );
            }
            Reset::Elsewhere { .. } => {}
        }
    }

    // --- a proposal ---

    /// Gives up the proposal that this manager has accepted or made.
    pub(super) fn abandon(&mut self) -> Result<Option<ClusterId>, NotDone> {
        if !self.setup.manager {
            let why =
                "this node is a worker, which does not bootstrap: run the command on a manager";
            return Err(NotDone::new("not_a_manager", why));
        }
        if !self.bootstrap.is_undecided() {
            let what = match self.bootstrap.record().member {
                Some(cluster) => format!("belongs to the formed cluster {cluster}"),
                None => "holds no proposal".into(),
            };
            let why = format!("this manager {what}: there is nothing to abandon");
            return Err(NotDone::new("not_founding", why));
        }
        let held = self.bootstrap.record().slot.as_ref().map(Proposal::id);
        if held.is_some() && self.facts.group.is_none() {
            let why = format!(
                "this manager has no part in the decision: {}",
                self.reported.why
            );
            return Err(NotDone::new("not_done", why));
        }
        self.bootstrap.abort();
        self.join.handle_abandoned();
        self.recovery.abandons = held;
        if held.is_some() {
            // Only the leader of the proposal's Raft group can abandon the proposal. But
            // only this manager has received the operator's command. So this manager asks
            // to become the leader.
            self.push(Output::AskForLead);
        }
        self.wake_in(Duration::ZERO);
        Ok(held)
    }

    // --- another cluster ---

    /// Asks the voters of the cluster `other` whether `other` has replaced this manager's cluster.
    /// This manager might have missed the recovery that created `other`.
    pub(in crate::manager) fn ask_origins(&mut self, other: ClusterId) {
        let now = self.now.mono;
        let asked = self.recovery.origins_asked;
        if asked.is_some_and(|(id, at)| id == other && now < at + RETRY) {
            return;
        }
        self.recovery.origins_asked = Some((other, now));
        let news = self.facts.observed.news.iter();
        let voters = news.flat_map(|news| &news.voters).take(VOTERS_MAX);
        let voters = voters.copied().collect();
        self.push(Output::AskOrigins(other, voters));
    }

    pub(in crate::manager) fn handle_origins(
        &mut self,
        other: ClusterId,
        origins: Option<Vec<ClusterId>>,
    ) {
        let (Some(own), Some(origins)) = (self.bootstrap.record().member, origins) else {
            return;
        };
        if own == other || !origins.contains(&own) || self.leaving.given_up {
            return;
        }
        let observed = &self.facts.observed;
        let theirs = observed.news.as_ref().map(|news| &news.voters);
        let alive = |id: &&dui_core::NodeId| {
            observed.is_here(**id) && !theirs.is_some_and(|theirs| theirs.contains(id))
        };
        let works = self.facts.group.as_ref().is_some_and(|group| {
            let voters = &group.raft.voters;
            voters.iter().filter(alive).count() > voters.len() / 2
        });
        if works {
            return;
        }
        if self.setup.ephemeral {
            self.start_over();
            self.join(other);
        } else {
            self.mark_reset(Reset::Elsewhere { own, other });
        }
    }
}
