//! Origins: how a manager gives up its cluster or its proposal. A manager does this when an
//! operator requests it, or when a recovery has replaced its cluster with a new cluster. The old
//! cluster is then an *origin* of the new cluster.

use std::time::Duration;

use dui_core::NodeId;

use crate::bootstrap::Proposal;
use crate::bugs::Bug;
use crate::fork::Fork;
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
                self.leaving.is_replaced = true;
                tracing::warn!(
                    target: "dui", event = "cluster_recovered_elsewhere", own = %own, other = %other,
                    reason = "an operator has created a new cluster from another manager's copy: \
                              this manager's data of the old cluster is of no use any more",
                    remedy = "the node starts again, moves its old data aside, and joins as a new node. A program that embeds it must do that itself",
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
        let proof = self
            .rivals
            .known
            .get(&other)
            .and_then(|it| it.proof.as_ref());
        if let Some((_, standing)) = proof.filter(|(_, it)| it.revision.is_some()) {
            return self.handle_origins(other, Some(standing.origins.clone()));
        }
        let now = self.now.mono;
        let asked = self.recovery.origins_asked;
        if asked.is_some_and(|(id, at)| id == other && now < at + RETRY) {
            return;
        }
        self.recovery.origins_asked = Some((other, now));
        let voters = self.voters_of(other).iter().take(VOTERS_MAX);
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
        if !self.is_replaced(other, Fork::from(own, &origins, other)) {
            return;
        }
        if self.setup.ephemeral {
            self.start_over();
            self.join(other);
        } else {
            self.mark_reset(Reset::Elsewhere { own, other });
        }
    }

    /// Whether this manager may give up its cluster for the successor `other`, without an operator.
    /// A restore never justifies the loss of a log or a vote: it may be a drill.
    fn is_replaced(&self, other: ClusterId, fork: Option<Fork>) -> bool {
        let is_restored = fork.is_some_and(|fork| fork.is_restored);
        let is_careless = self.join.bugs.has(Bug::ResetsForAnyCopy);
        let is_recovered = |revision| {
            is_careless || !is_restored && fork.is_some_and(|fork| fork.revision >= revision)
        };
        let Some(group) = &self.facts.group else {
            // A sound log that does not run at the moment may have more than the successor.
            let lacks_log = self.group.written.is_none() || self.damaged().is_some();
            let is_left_over = self.group.written.is_none() && self.has_home_disbanded();
            let may = self.setup.ephemeral || is_left_over || lacks_log && is_recovered(0);
            return may && self.may_leave_for(other);
        };
        let (observed, theirs) = (&self.facts.observed, self.voters_of(other));
        let alive = |id: &&NodeId| observed.is_here(**id) && !theirs.contains(id);
        let voters = &group.raft.voters;
        if voters.iter().filter(alive).count() > voters.len() / 2 {
            return false;
        }
        // In memory, the successor has the longest log that was left, or an operator has chosen it.
        if self.setup.ephemeral && !is_restored {
            return true;
        }
        is_recovered(group.state.kv().revision().unsigned_abs())
            && (is_careless || !self.is_beside(other))
    }

    fn voters_of(&self, other: ClusterId) -> &[NodeId] {
        let rival = self.rivals.known.get(&other).map(|rival| &rival.news);
        let held = self.facts.observed.news.as_ref();
        let news = rival.or(held.filter(|news| news.cluster_id == other.0));
        news.map_or(&[], |news| &news.voters)
    }
}
