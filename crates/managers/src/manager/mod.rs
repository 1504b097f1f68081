//! Manager: the state machine of one node for the bootstrap, the Raft group and the
//! leader news.
//!
//! Every node has a [`Manager`], even if the node is a worker. On a manager node, this type decides
//! when to create a cluster or to join one. It takes part in the group of that cluster, and leads
//! the group if it is elected. It also handles the gossiped news about the cluster's leader.
//!
//! The manager does no I/O. The caller passes an [`Input`] together with the current [`Facts`], and
//! carries out the [`Output`]s in their order. Real nodes and the simulation in the tests both use
//! this type.

mod allegiance;
mod answer;
mod bootstrap;
mod confirm;
mod followed;
mod group;
mod io;
mod lead;
mod leave;
mod parts;
mod recover;
mod rewind;
mod route;
mod serving;
#[cfg(test)]
mod tests;
mod views;

use std::collections::VecDeque;
use std::time::Duration;

use dui_core::{
    ClusterName, Event, ForgetReason, LeaderNews, Member, MemberState, NodeId, Now, Role,
};

use crate::bootstrap::{Bootstrap, Record};
use crate::bugs::Bug;
use crate::ids::ClusterId;
use crate::join::{self, Join, is_manager_here};
use crate::leadership::Leadership;
use crate::voters::Rules;
pub use io::{
    Done, Facts, GroupFacts, Input, Lock, NewCluster, NotDone, Order, Output, Reply, Ticket,
    Written,
};
use parts::{Asked, Confirming, GroupPart, Leaving, Recovery, Reported, Rivals};
#[doc(hidden)]
pub use {followed::Followed, route::Route};

/// The properties of a node that stay the same while its process runs.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The id of the node.
    pub me: NodeId,
    /// The name of the node's cluster.
    pub cluster: ClusterName,
    /// Whether the node is a manager. A worker neither bootstraps a cluster nor joins a Raft group.
    pub manager: bool,
    /// How many managers bootstrap the cluster together.
    pub expect: Option<u32>,
    /// Whether the node is bound to loopback, where no partitions are possible.
    pub loopback: bool,
    /// Whether the node has no data directory. Its id is then new at each start.
    pub ephemeral: bool,
    /// The limits that decide how many managers vote, and when a voter is replaced.
    pub rules: Rules,
    /// Random bytes for the ids of the clusters that this node proposes.
    pub seed: [u8; 32],
}

/// What a manager is doing now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The manager belongs to no cluster, and holds no accepted proposal to create one.
    Idle,
    /// The manager has accepted a proposal to create a cluster, and waits for the
    /// decision.
    Bootstrapping,
    /// The manager belongs to a cluster, but has no vote.
    StandingBy,
    /// The manager votes, but does not lead.
    Voting,
    /// The manager leads.
    Leading,
    /// The manager was reset. It does nothing until its next start.
    GivenUp,
}

/// Everything that a node knows and does as a manager.
#[derive(Debug)]
pub struct Manager {
    setup: Setup,
    bootstrap: Bootstrap,
    join: Join,
    group: GroupPart,
    /// Set while this manager leads.
    leadership: Option<Leadership>,
    reported: Reported,
    asked: Asked,
    confirming: Confirming,
    /// The latest confirmed news that this node has used, perhaps before its restart.
    followed: Option<LeaderNews>,
    rivals: Rivals,
    leaving: Leaving,
    recovery: Recovery,
    /// How many proposals this manager has made. The id of each new proposal is derived from this
    /// count, so no two proposals have the same id.
    proposals: u64,
    /// When the next check is due, even if nothing happens.
    wake_at: Option<Duration>,
    now: Now,
    facts: Facts,
    outputs: VecDeque<Output>,
}

impl Manager {
    /// Creates a manager. `written` is the data that the manager stored on disk in an earlier run.
    /// The first input must be [`Input::Begin`].
    pub fn new(setup: Setup, written: Written) -> Self {
        let join = Join::new(join::Setup {
            me: setup.me,
            manager: setup.manager,
            expect: setup.expect,
            loopback: setup.loopback,
            ephemeral: setup.ephemeral,
        });
        Self {
            bootstrap: Bootstrap::new(setup.me, written.record),
            join,
            group: GroupPart::new(written.group),
            leadership: None,
            reported: Reported::default(),
            asked: Asked::default(),
            confirming: Confirming::default(),
            followed: None,
            rivals: Rivals::default(),
            leaving: Leaving::default(),
            recovery: Recovery::default(),
            proposals: 0,
            wake_at: None,
            now: Now {
                mono: Duration::ZERO,
                wall_ms: 0,
            },
            facts: Facts::default(),
            outputs: VecDeque::new(),
            setup,
        }
    }

    // --- getters ---

    /// When [`Input::Time`] is due.
    pub fn deadline(&self) -> Option<Duration> {
        let campaign = self.group.campaign_at();
        self.wake_at.into_iter().chain(campaign).min()
    }

    /// The next output; `None` if there is nothing to do.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// What this manager is doing now.
    pub fn stage(&self) -> Stage {
        let record = self.bootstrap.record();
        let votes = self.group.votes(self.setup.me);
        match (record.member, &record.slot) {
            _ if self.leaving.given_up => Stage::GivenUp,
            (None, None) => Stage::Idle,
            (None, Some(_)) => Stage::Bootstrapping,
            _ if self.leadership.is_some() => Stage::Leading,
            _ if votes => Stage::Voting,
            _ => Stage::StandingBy,
        }
    }

    /// The durable bootstrap state of this manager.
    pub fn record(&self) -> &Record {
        self.bootstrap.record()
    }

    /// The human-readable reason why there is no leader.
    pub fn why(&self) -> &str {
        &self.reported.why
    }

    /// Whether this manager is a voter, and its Raft status shows no working leader.
    pub fn doubts(&self) -> bool {
        self.group.doubts
    }

    /// Whether this manager votes, as far as it knows.
    pub fn votes(&self) -> bool {
        self.group.campaigns == Some(true)
    }

    /// The managers whose logs this one has compared with its own, for [`Lock::Successor`].
    #[doc(hidden)]
    pub fn compared(&self) -> &[NodeId] {
        &self.join.compared
    }

    /// Returns the ids of the managers that are relevant to this manager. An operator might have
    /// removed some of these managers with `dui forget`. The caller must put the ids of the removed
    /// managers into [`Observed::forgotten`](join::Observed::forgotten). The caller must do the
    /// same for the voters in the current leader news. The result does not include these voters.
    pub fn concerned(&self) -> Vec<NodeId> {
        let rivals = self.rivals.known.values().map(|rival| &rival.news);
        let clusters = rivals.chain(&self.followed);
        self.join
            .awaited()
            .chain(self.group.voters())
            .chain(clusters.flat_map(|news| &news.voters))
            .copied()
            .collect()
    }

    // --- events ---

    /// Handles an input. `now` is the time since this manager started. `facts` is
    /// what the manager knows at this moment.
    pub fn handle(&mut self, now: Now, facts: Facts, input: Input) {
        self.now = now;
        self.facts = facts;
        self.facts.observed.now = now.mono;
        self.note_followed();
        self.note_led();
        match input {
            Input::Begin => self.begin(),
            Input::Time => self.do_due_work(),
            Input::Group => self.follow_group(),
            Input::Agreed => self.follow_agreed(),
            Input::Missing { why, remedy } => self.handle_missing(&why, remedy),
            Input::News(news) => self.handle_news(news),
            Input::Claimed => {
                self.confirm_claims();
                self.lead();
                self.wake_in(Duration::ZERO);
            }
            Input::Missed => self.catch_up(),
            Input::Request {
                from,
                request,
                ticket,
            } => self.handle_request(from, request, ticket),
            Input::Wanted(cluster) => {
                if self.bootstrap.record().member == Some(cluster) {
                    self.start_group(cluster, None);
                }
            }
            Input::Status(id, status) => self.handle_status(id, status),
            Input::Views(cluster, views) => self.handle_views(cluster, views),
            Input::Claim(claim, message) => self.handle_claim(claim, message),
            Input::Origins(cluster, origins) => self.handle_origins(cluster, origins),
            Input::Round {
                round,
                term,
                worked,
            } => self.handle_round(round, term, worked),
            Input::Order(order, ticket) => self.take_order(order, ticket),
            Input::Depart(ticket) => self.depart(Some(ticket)),
            Input::Departed(ticket) => self.handle_departed(ticket),
            Input::Done(done) => self.handle_done(done),
        }
        self.report_lead();
        // Drop the facts, because they may take much memory. The next input brings new
        // facts.
        self.facts = Facts::default();
    }

    /// Whether [`Manager::handle_event`] does anything with this event. `manager` says
    /// whether this node is a manager. A worker ignores new members, because it neither
    /// looks for managers nor proposes views.
    pub fn handles(event: &Event, manager: bool) -> bool {
        match event {
            Event::MemberLeft(_) | Event::MemberFailed(_) | Event::MemberForgotten { .. } => true,
            Event::MemberAlive(_) | Event::MemberSuspect(_) => manager,
            _ => false,
        }
    }

    /// Handles an event about a member. Unlike `handle`, this method takes no [`Facts`]. Thousands
    /// of events can arrive at once, and collecting the facts for each event would be too slow.
    pub fn handle_event(&mut self, now: Now, event: &Event) {
        if !Self::handles(event, self.setup.manager) {
            return;
        }
        self.now = now;
        match event {
            // Anybody can announce a worker under the id of a voter, and then its end.
            Event::MemberLeft(member)
            | Event::MemberFailed(member)
            | Event::MemberForgotten { member, .. }
                if member.role == Role::Worker => {}
            Event::MemberLeft(member) => {
                self.join.handle_left(member.id);
                self.handle_gone(member);
            }
            Event::MemberFailed(member) => self.handle_gone(member),
            Event::MemberAlive(member) if member.role == Role::Manager => {
                self.join.handle_alive(member.id);
            }
            Event::MemberForgotten { member, reason } => match reason {
                ForgetReason::Superseded => self.join.handle_superseded(member.id),
                ForgetReason::Reaped => self.join.handle_reaped(member),
                ForgetReason::Operator => {}
            },
            _ => {}
        }
        let concerns_managers = match event {
            Event::MemberAlive(member)
            | Event::MemberSuspect(member)
            | Event::MemberFailed(member)
            | Event::MemberLeft(member)
            | Event::MemberForgotten { member, .. } => member.role == Role::Manager,
            _ => false,
        };
        if concerns_managers {
            self.asked.polling.note_change(now.mono);
            if !self.rivals.known.is_empty() {
                self.rivals.hurry();
                self.wake_in(Duration::ZERO);
            }
            // The news of a leader can arrive before the leader is in the member list. Join at
            // once, because a leader that is leaving waits for less than one routine check.
            let seeks = self.setup.manager && self.stage() == Stage::Idle;
            if seeks && !self.join.bugs.has(Bug::JoinsLate) {
                self.wake_in(Duration::ZERO);
            }
        }
        self.note_change();
    }

    fn begin(&mut self) {
        self.put_lost_groups_aside();
        self.resume();
        self.wake_in(Duration::ZERO);
    }

    /// Does all work that is due.
    fn do_due_work(&mut self) {
        self.wake_at = None;
        self.note_news();
        // First news that had to be confirmed brings no second event.
        if self.reported.logged.is_none()
            && let Some(news) = self.facts.observed.news.clone()
        {
            self.log_leader(&news);
        }
        self.forget_rewind();
        self.campaign();
        if self.restart_if_timeout_changed() {
            return;
        }
        self.confirm_claims();
        self.watch_rivals();
        let undecided = self.bootstrap.record().member.is_none();
        // After the bootstrap, a leader normally skips the checks of `Join`. On loopback, the
        // leader still runs these checks: if the other voters exit, it might have to recover the
        // cluster alone.
        let watches = undecided || self.leadership.is_none() || self.has_locks();
        if watches && !self.leaving.departing {
            let group = self.facts.own_group(self.group.written);
            let actions = self
                .join
                .next_actions(&self.bootstrap, group, &self.facts.observed);
            self.follow(actions);
        }
        self.lead();
        self.ask_views();
    }

    /// Checks the members and the leader news again. Called when some events about members were
    /// lost.
    fn catch_up(&mut self) {
        self.asked.polling.note_change(self.now.mono);
        self.note_change();
        self.confirm_claims();
        let Some(news) = self.facts.observed.news.clone() else {
            return;
        };
        let leader = self.facts.observed.member(news.leader);
        let gone = leader.filter(|leader| !is_manager_here(leader)).cloned();
        self.handle_news(news);
        if let Some(leader) = gone {
            self.handle_gone(&leader);
        }
    }

    // --- helpers ---

    fn push(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    fn wake_in(&mut self, wait: Duration) {
        let at = self.now.mono + wait;
        self.wake_at = Some(self.wake_at.map_or(at, |set| set.min(at)));
    }

    /// Handles a member that has failed or left. If the leader has crashed or left, the voters
    /// start an election and skip Raft's pre-vote.
    ///
    /// If the leader has failed without proof of a crash, it might be unreachable only from this
    /// node. In this case, the manager waits for Raft to start a normal election with a pre-vote.
    fn handle_gone(&mut self, member: &Member) {
        let is_only_silent = member.state == MemberState::Failed && !member.crashed;
        let campaigns = !is_only_silent && self.group.lost_leader(member.id, self.setup.me);
        if campaigns || self.has_locks() {
            self.wake_in(Duration::ZERO);
        }
    }

    /// Whether a kernel lock decides which manager of this machine bootstraps the
    /// cluster.
    fn has_locks(&self) -> bool {
        self.setup.manager && self.setup.loopback
    }

    /// The group that this manager runs, if the group belongs to `cluster`.
    fn group_of(&self, cluster: ClusterId) -> Option<&GroupFacts> {
        let group = self.facts.group.as_ref();
        group.filter(|group| group.cluster == cluster)
    }

    /// Reports why there is no leader. Each reason is reported once.
    fn explain(&mut self, why: &str) {
        if self.reported.why != why {
            self.reported.why = why.into();
            if !self.group.trouble.repeats(why) {
                tracing::info!(target: "dui", event = "no_leader_yet", reason = why);
            }
        }
    }
}
