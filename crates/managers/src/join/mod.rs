//! Join: decides which cluster a manager joins, and when the manager leaves a dead cluster.
//!
//! [`bootstrap`](crate::bootstrap) defines which managers may create a cluster. This module decides
//! when a manager tries to create a cluster, and which managers it asks for their status. A cluster
//! is *dead* when all of its voters are gone permanently. An unreachable voter does not count as
//! gone, because it might still be alive. Nodes keep gossiping about a cluster even after it is
//! dead. So a manager never joins a cluster because of gossip alone: a member of that cluster must
//! answer first.
//!
//! In each *check*, the caller passes the current time and the member list. The check returns the
//! [`JoinAction`]s that the caller must carry out, in order.

mod copies;
mod last_copy;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dui_core::{LeaderNews, Member, MemberState, NodeId, Role};

use crate::bootstrap::{Bootstrap, Message, Proposal};
use crate::bugs::{Bug, Bugs};
use crate::ids::{ClusterId, ManagerKind};
use crate::readiness::{Advice, Readiness};
use crate::rpc::ManagerStatus;
use crate::status::{LogEnd, RaftStatus};
use copies::Copies;

/// Time between two checks while a manager bootstraps a cluster.
pub const BOOTSTRAP_TICK: Duration = Duration::from_millis(100);
/// Time between two queries about an accepted proposal. With these queries, a manager
/// asks the other managers whether the proposal is decided.
const QUERY_EVERY: Duration = Duration::from_secs(1);
/// Time between two checks while a manager waits for other managers to start or to exit.
const CHECK_AGAIN: Duration = Duration::from_secs(1);
/// How long a newly started manager on loopback needs to discover all live members.
const SETTLED: Duration = Duration::from_secs(1);
/// The timeout of a manager's first proposal. If another manager has not accepted the
/// proposal within this time, the proposer makes a new proposal.
const PROPOSAL_MIN: Duration = Duration::from_secs(2);
/// The longest timeout of a proposal. The timeout doubles each time that a proposal times
/// out, because a disk may be slow.
const PROPOSAL_MAX: Duration = Duration::from_secs(64);
/// How long a learner waits for a new leader after all known voters are gone. After this time, the
/// learner leaves its cluster. The learner must wait because it might have become a voter without
/// knowing it. In that case, another new voter has this change in its log, and wins an election
/// before the wait ends.
const ELECTED: Duration = Duration::from_secs(5);
/// The maximum number of ids in each of the sets `departed`, `superseded` and `unseen`.
const REMEMBERED_MAX: usize = 1_024;

/// The properties of a node that stay the same while its process runs.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    /// The id of the node.
    pub me: NodeId,
    /// Whether the node is a manager. A worker neither bootstraps a cluster nor joins a Raft group.
    pub manager: bool,
    /// How many managers bootstrap the cluster together.
    pub expect: Option<u32>,
    /// Whether the node is bound to loopback, where no partitions are possible.
    pub loopback: bool,
    /// Whether the node has no data directory. Its id is then new at each start.
    pub ephemeral: bool,
}

/// What a manager knows about the other nodes.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    /// The time since this manager started.
    pub now: Duration,
    /// All members of the cluster, including members that have failed or left.
    pub members: Vec<Member>,
    /// The managers that an operator has removed permanently. The caller looks up only the
    /// ids that are relevant to this manager, so the set can be incomplete.
    pub forgotten: BTreeSet<NodeId>,
    /// The newest news of a leader.
    pub news: Option<LeaderNews>,
    /// `true` until a manager confirms `news`. Unconfirmed news can come from any node, and can be
    /// wrong.
    pub unconfirmed: bool,
    /// Unconfirmed leader news that this node has received in addition to `news`. The list omits
    /// news whose revision is too high for a real cluster. An item can be about a dead cluster.
    pub claims: Vec<LeaderNews>,
}

impl Observed {
    /// The highest revision that any known cluster may have reached.
    pub fn highest_revision(&self) -> u64 {
        let all = self.news.iter().chain(&self.claims);
        all.map(|news| news.revision).max().unwrap_or(0)
    }

    /// The newest news of a leader, if a manager has confirmed it.
    pub fn confirmed(&self) -> Option<&LeaderNews> {
        self.news.as_ref().filter(|_| !self.unconfirmed)
    }

    /// The ids of the managers that are alive, in ascending order.
    pub fn managers(&self) -> impl Iterator<Item = NodeId> {
        let here = self.members.iter().filter(|member| is_manager_here(member));
        let mut here: Vec<NodeId> = here.map(|member| member.id).collect();
        here.sort_unstable();
        here.into_iter()
    }

    /// Whether this id belongs to a manager that is alive.
    pub fn is_here(&self, id: NodeId) -> bool {
        let mut members = self.members.iter();
        members.any(|member| member.id == id && is_manager_here(member))
    }

    /// The member with this id, even if it has failed or left.
    pub(crate) fn member(&self, id: NodeId) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id)
    }

    /// The same, but only with the role of a manager. Anybody can announce a worker with any id.
    fn manager(&self, id: NodeId) -> Option<&Member> {
        self.member(id).filter(|it| it.role == Role::Manager)
    }
}

/// Whether this member is a manager that is alive.
pub fn is_manager_here(member: &Member) -> bool {
    member.role == Role::Manager
        && matches!(member.state, MemberState::Alive | MemberState::Suspect)
}

/// This manager's local data about the Raft group of its cluster.
#[derive(Clone, Copy, Debug, Default)]
pub struct OwnGroup<'a> {
    /// The state of the group that this manager runs, according to its own log.
    pub runs: Option<&'a RaftStatus>,
    /// The id of the Raft group for which this manager has stored data.
    pub written: Option<ClusterId>,
    /// The end of this manager's log.
    pub log: LogEnd,
    /// The leader news according to the records that this manager has applied.
    pub applied: Option<&'a LeaderNews>,
}

/// What the caller has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinAction {
    /// Check again after this time, even if nothing happens.
    WakeIn(Duration),
    /// Report this reason to the user. It explains why there is no leader.
    Explain(String),
    /// Start the Raft group of this manager's cluster, or of the proposal that this manager has
    /// accepted.
    Resume,
    /// Ask the other managers of this manager's proposal whether the proposal is decided.
    AskHolders,
    /// Ask these managers for their status.
    Ask(Vec<NodeId>),
    /// Propose that these managers bootstrap a cluster.
    Propose(BTreeSet<NodeId>),
    /// Give up this manager's own proposal.
    Abort,
    /// Try to take a kernel lock. If this manager gets the lock, create a cluster alone.
    BootstrapIfFirst,
    /// Join this cluster.
    Join(ClusterId),
    /// This manager's cluster is dead. Leave the cluster, and clear the bootstrap record.
    StartOver,
    /// This manager's cluster can never have a majority again. Create a new cluster alone, from
    /// this manager's copy of the agreed state. First take a kernel lock, so that no other manager
    /// does the same.
    ContinueAlone,
    /// Ask the voters of the given cluster whether it has replaced this manager's cluster in a
    /// recovery.
    AskOrigins(ClusterId),
    /// Report that this manager has received news of another cluster.
    Strangers {
        /// This manager's cluster.
        own: ClusterId,
        /// The other cluster.
        other: ClusterId,
    },
    /// Warn that the number of live managers is at least twice the value of `--expect`.
    Crowd,
}

/// Decides which cluster this manager belongs to.
#[derive(Debug)]
pub struct Join {
    setup: Setup,
    readiness: Option<Readiness>,
    /// The status of each manager that was asked. The value is `None` until the manager
    /// answers.
    answers: BTreeMap<NodeId, Option<ManagerStatus>>,
    /// The latest leader news about this manager's own cluster.
    own_news: Option<LeaderNews>,
    /// `departed` has the ids of members that have left. `superseded` has the ids of
    /// members whose address another node has taken over.
    departed: BTreeSet<NodeId>,
    superseded: BTreeSet<NodeId>,
    /// The ids of managers that failed without proof of a crash, and were then removed from the
    /// member list. Their processes might only be suspended, and might run again later.
    unseen: BTreeSet<NodeId>,
    /// The time of the next query. The query asks the other managers whether the proposal is
    /// decided.
    ask_at: Duration,
    /// When this manager made its current proposal, and which managers this proposal lists.
    proposed: Option<(Duration, BTreeSet<NodeId>)>,
    /// The time within which the other managers must accept the next proposal.
    proposal_timeout: Duration,
    crowd_reported: bool,
    /// The time at which this manager noticed that all voters of its cluster are gone.
    voterless_since: Option<Duration>,
    /// The log positions that the remaining managers have reported after the cluster lost
    /// its majority.
    copies: Copies,
    /// The managers whose logs were compared before the latest [`JoinAction::ContinueAlone`].
    pub(crate) compared: Vec<NodeId>,
    /// The news of another cluster that runs. A manager does not adopt such news.
    pub(crate) rival: Option<LeaderNews>,
    /// Why this manager takes part in no new proposal.
    pub(crate) bar: Option<String>,
    pub(crate) bugs: Bugs,
}

impl Join {
    /// The state of a node that has just started.
    pub fn new(setup: Setup) -> Self {
        let Setup { me, ephemeral, .. } = setup;
        // A worker does not bootstrap.
        let expect = setup.expect.filter(|_| setup.manager);
        let kind = ManagerKind { ephemeral };
        Self {
            setup: Setup { expect, ..setup },
            readiness: expect.map(|expect| Readiness::new(me, expect, kind)),
            answers: BTreeMap::new(),
            own_news: None,
            departed: BTreeSet::new(),
            superseded: BTreeSet::new(),
            unseen: BTreeSet::new(),
            ask_at: Duration::ZERO,
            proposed: None,
            proposal_timeout: PROPOSAL_MIN,
            crowd_reported: false,
            voterless_since: None,
            copies: Copies::default(),
            compared: Vec::new(),
            rival: None,
            bar: None,
            bugs: Bugs::default(),
        }
    }

    // --- getters ---

    /// The latest leader news about this manager's own cluster.
    #[cfg(test)]
    pub(crate) fn own_news(&self) -> Option<&LeaderNews> {
        self.own_news.as_ref()
    }

    /// The ids of the managers that this manager might be waiting for. The wait for a manager ends
    /// when an operator removes that manager with `dui forget`.
    pub fn awaited(&self) -> impl Iterator<Item = &NodeId> {
        let voters = self.own_news.iter().flat_map(|news| &news.voters);
        voters.chain(&self.unseen)
    }

    /// Returns the status that this manager sends when another manager requests it.
    pub fn status(
        &self,
        bootstrap: &Bootstrap,
        group: OwnGroup<'_>,
        observed: &Observed,
        departing: bool,
    ) -> ManagerStatus {
        ManagerStatus {
            expect: self.expect().unwrap_or(0),
            fresh: bootstrap.is_fresh() && !departing,
            // A leaving manager must not become a voter, so it reports no cluster.
            member: bootstrap.record().member.filter(|_| !departing),
            ephemeral: self.setup.ephemeral,
            // Report only the 64 managers with the lowest ids. Higher ids do not matter, because
            // the managers with the lowest ids bootstrap the cluster.
            sees: observed.managers().take(64).collect(),
            log: group.runs.map(|_| group.log),
        }
    }

    /// Whether all voters in `news` are gone permanently. A voter is gone if an operator has
    /// removed it, or if another node has taken over its address. A voter without a data directory
    /// is also gone when its process exits, because its id is then lost. The state *failed* proves
    /// an exit only on loopback, where no partitions are possible.
    pub fn is_over(&self, news: &LeaderNews, observed: &Observed) -> bool {
        let gone = |id| self.is_gone(id, news.ephemeral, observed);
        news.voters.iter().copied().all(gone)
    }

    pub(crate) fn is_gone(&self, id: NodeId, ephemeral: bool, observed: &Observed) -> bool {
        let removed = observed.forgotten.contains(&id) || self.superseded.contains(&id);
        let failed = observed.manager(id).map(|member| member.state) == Some(MemberState::Failed);
        removed || (ephemeral && (self.has_ended(id, observed) || (failed && self.setup.loopback)))
    }

    /// Whether there is proof that the process of the manager `id` has exited. A missing answer is
    /// not proof, because the process might be suspended or cut off.
    pub fn has_ended(&self, id: NodeId, observed: &Observed) -> bool {
        if observed.forgotten.contains(&id) || self.superseded.contains(&id) {
            return true;
        }
        let Some(member) = observed.manager(id) else {
            let settled = self.setup.loopback && observed.now >= SETTLED;
            return !self.unseen.contains(&id) && (self.departed.contains(&id) || settled);
        };
        member.state == MemberState::Left || (member.state == MemberState::Failed && member.crashed)
    }

    /// Returns the highest known revision of all dead clusters other than `own`, or 0 if
    /// there is no such cluster. New fencing tokens must be higher than this revision.
    pub fn revision_of_the_dead(&self, own: ClusterId, observed: &Observed) -> u64 {
        let news = observed.news.iter().chain(&observed.claims);
        let dead = news.filter(|news| news.cluster_id != own.0 && self.is_over(news, observed));
        dead.map(|news| news.revision).max().unwrap_or(0)
    }

    /// Whether this manager is a voter, and its Raft status shows no working leader. There is no
    /// working leader if the status has no leader, or if this manager leads but cannot reach a
    /// majority.
    pub fn doubts(&self, raft: &RaftStatus) -> bool {
        let me = self.setup.me;
        let news = self.own_news.as_ref();
        let votes = raft.voters.contains(&me) && news.is_none_or(|news| news.voters.contains(&me));
        votes && (raft.leader.is_none() || raft.lacks_majority())
    }

    /// Whether this manager is allowed to start an election when it has no contact with a leader.
    /// Only a current voter is allowed to do so. This manager might have been removed from the
    /// voters without knowing it. So if the leader news is newer than this manager's own
    /// `revision`, the news must also list this manager as a voter.
    pub fn may_campaign(&self, cluster: ClusterId, raft: &RaftStatus, revision: u64) -> bool {
        let me = self.setup.me;
        let news = self.own_news.as_ref();
        let news = news.filter(|news| news.cluster_id == cluster.0);
        let reported =
            news.is_none_or(|news| revision >= news.revision || news.voters.contains(&me));
        raft.voters.contains(&me) && reported
    }

    /// Decides how to handle a message about a proposal. `kind` says whether the sender has a data
    /// directory. Returns `None` if the message must be ignored. Otherwise, returns whether this
    /// manager can accept the proposal. The result is `true` only if the proposer is alive and the
    /// proposal matches this manager's settings. If the result is `false`, this manager answers a
    /// query with a veto.
    ///
    /// Managers with and without a data directory do not bootstrap together, because a power loss
    /// could split such a cluster. The managers with a data directory would return to their cluster
    /// with their old ids. The other managers would have new ids, and would create a second
    /// cluster.
    pub fn judge(
        &self,
        proposal: &Proposal,
        message: Message,
        kind: Option<ManagerKind>,
        observed: &Observed,
    ) -> Option<bool> {
        let proposer = proposal.proposer();
        let state = observed.member(proposer).map(|member| member.state);
        let alive = state == Some(MemberState::Alive);
        let count = u32::try_from(proposal.voters().len()).ok();
        let alike = kind.is_none_or(|kind| kind.ephemeral == self.setup.ephemeral);
        let expected = self.expect() == count && alike;
        let counts = self.setup.manager && (expected || message != Message::Propose);
        counts.then_some((alive || proposer == self.setup.me) && expected)
    }

    // --- events ---

    /// Returns the actions that are due.
    pub fn next_actions(
        &mut self,
        bootstrap: &Bootstrap,
        group: OwnGroup<'_>,
        observed: &Observed,
    ) -> Vec<JoinAction> {
        self.note(bootstrap, observed.confirmed());
        if !self.setup.manager {
            return Vec::new();
        }
        let record = bootstrap.record();
        match (record.member, &record.slot) {
            (Some(own), _) => self.stand_by(own, group, observed),
            (None, Some(_)) => self.wait_for_decision(group, observed),
            (None, None) => self.seek(observed),
        }
    }

    /// Handles news of a leader.
    pub fn handle_news(
        &mut self,
        bootstrap: &Bootstrap,
        news: &LeaderNews,
        group: OwnGroup<'_>,
        observed: &Observed,
    ) -> Vec<JoinAction> {
        self.note(bootstrap, Some(news).filter(|_| !observed.unconfirmed));
        if !self.setup.manager {
            return Vec::new();
        }
        let record = bootstrap.record();
        match (record.member, &record.slot) {
            (Some(own), _) if own.0 == news.cluster_id => Vec::new(),
            (Some(own), _) => self.handle_other_cluster(own, news, group, observed),
            // This manager holds a proposal. It cannot join another cluster before this
            // proposal is decided.
            (None, Some(_)) => Vec::new(),
            (None, None) if self.is_over(news, observed) => {
                vec![JoinAction::WakeIn(Duration::ZERO)]
            }
            (None, None) => self.approach(news, observed),
        }
    }

    /// Handles the status that the manager `id` has sent. `status` is `None` if that manager did
    /// not answer. If the status reports a cluster, this manager joins that cluster. Exception:
    /// this manager already has a cluster or a proposal.
    pub fn handle_status(
        &mut self,
        bootstrap: &Bootstrap,
        id: NodeId,
        status: Option<ManagerStatus>,
        observed: &Observed,
    ) -> Vec<JoinAction> {
        let check_if =
            |new: bool| Vec::from_iter(new.then_some(JoinAction::WakeIn(Duration::ZERO)));
        if let Some(own) = bootstrap.record().member {
            return check_if(self.copies.handle(own, id, status));
        }
        if !bootstrap.is_fresh() || !self.setup.manager {
            return Vec::new();
        }
        if let Some(cluster) = status.as_ref().and_then(|status| status.member) {
            let news = observed.news.as_ref();
            let news = news.filter(|news| news.cluster_id == cluster.0);
            if !news.is_some_and(|news| self.is_over(news, observed)) {
                return vec![JoinAction::Join(cluster)];
            }
            // The cluster of the other manager is dead, but that manager has not noticed
            // this yet. Discard its answer, and ask it again later.
            self.answers.insert(id, None);
            return Vec::new();
        }
        let answered = status.is_some();
        self.answers.insert(id, status);
        check_if(answered)
    }

    /// Remembers that this member has left.
    pub fn handle_left(&mut self, id: NodeId) {
        remember(&mut self.departed, id);
    }

    /// Remembers that another node has taken over the address of this member, which is thus gone.
    pub fn handle_superseded(&mut self, id: NodeId) {
        remember(&mut self.superseded, id);
    }

    /// Takes back [`Self::handle_superseded`].
    pub(crate) fn handle_alive(&mut self, id: NodeId) {
        self.superseded.remove(&id);
    }

    /// Handles the removal of a member from the member list. If the member is a manager that failed
    /// without proof of a crash, this function remembers that the manager might come back. Workers
    /// are not remembered, because they have no Raft log.
    pub fn handle_reaped(&mut self, member: &Member) {
        let silent = member.state == MemberState::Failed && !member.crashed;
        if silent && member.role == Role::Manager {
            remember(&mut self.unseen, member.id);
        } else {
            // If this member was removed before and then came back, `unseen` can still contain its
            // id.
            self.unseen.remove(&member.id);
        }
    }

    /// Stops the timeout of this manager's proposal. Called when the Raft group of the
    /// proposal has started, because this group now decides on the proposal.
    pub fn handle_started(&mut self, now: Duration) {
        self.proposed = None;
        self.proposal_timeout = PROPOSAL_MIN;
        self.ask_at = now + QUERY_EVERY;
    }

    /// Forgets this manager's proposal. Called when an operator has abandoned the proposal.
    pub fn handle_abandoned(&mut self) {
        self.proposed = None;
    }

    /// Stores `news` if it is about this manager's own cluster. The caller must pass only
    /// news that a manager has confirmed.
    pub fn note(&mut self, bootstrap: &Bootstrap, news: Option<&LeaderNews>) {
        let own = bootstrap.record().member;
        if let Some(news) = news.filter(|news| own == Some(ClusterId(news.cluster_id))) {
            self.own_news = Some(news.clone());
        }
    }

    // --- helpers ---

    fn expect(&self) -> Option<u32> {
        self.setup.expect.filter(|_| self.bar.is_none())
    }

    /// The next actions of a manager that holds a proposal.
    fn wait_for_decision(&mut self, group: OwnGroup<'_>, observed: &Observed) -> Vec<JoinAction> {
        if group.runs.is_none() {
            return vec![JoinAction::Resume];
        }
        let mut actions = Vec::new();
        if self.ask_at <= observed.now {
            self.ask_at = observed.now + QUERY_EVERY;
            actions.push(JoinAction::AskHolders);
        }
        let why = "its proposal to bootstrap a cluster is being decided";
        actions.extend([
            JoinAction::Explain(why.into()),
            JoinAction::WakeIn(BOOTSTRAP_TICK),
        ]);
        actions
    }

    /// The next actions of a manager that belongs to no cluster and holds no
    /// proposal.
    fn seek(&mut self, observed: &Observed) -> Vec<JoinAction> {
        if let Some(news) = &observed.news
            && !self.is_over(news, observed)
        {
            return self.approach(news, observed);
        }
        if self.readiness.is_some() {
            let mut actions = self.propose_if_ready(observed);
            actions.push(JoinAction::WakeIn(BOOTSTRAP_TICK));
            return actions;
        }
        if self.setup.loopback {
            return vec![JoinAction::BootstrapIfFirst];
        }
        let why = "no cluster of managers is formed: start every manager with --expect N, the \
                   number of managers that create the cluster (3 is usual, 1 for a single one)";
        vec![JoinAction::Explain(why.into())]
    }

    /// Proposes a cluster if all expected managers are alive. Only managers with
    /// `--expect` do this.
    fn propose_if_ready(&mut self, observed: &Observed) -> Vec<JoinAction> {
        let Some(readiness) = &mut self.readiness else {
            return Vec::new();
        };
        let asked = readiness.to_ask(&observed.managers().collect());
        self.answers.retain(|id, _| asked.contains(id));
        for id in &asked {
            self.answers.entry(*id).or_insert(None);
        }
        let mut actions = vec![JoinAction::Ask(asked)];
        let advice = readiness.advise(observed.now, &self.answers);
        if readiness.is_crowded(&self.answers) && !self.crowd_reported {
            self.crowd_reported = true;
            actions.push(JoinAction::Crowd);
        }
        if let Some((at, voters)) = &self.proposed {
            // Abort the proposal if it has timed out, or if one of its managers is no
            // longer alive. Such a manager cannot accept the proposal, and may never come
            // back.
            let lost = voters.iter().any(|id| !observed.is_here(*id));
            let late = observed.now.saturating_sub(*at) >= self.proposal_timeout;
            if !lost && !late {
                return actions;
            }
            if late {
                self.proposal_timeout = PROPOSAL_MAX.min(self.proposal_timeout * 2);
            }
            self.proposed = None;
            actions.push(JoinAction::Abort);
        }
        let advice = match (advice, &self.bar) {
            (Advice::Wait(_) | Advice::Propose(_), Some(why)) => Advice::Wait(why.clone()),
            (advice, _) => advice,
        };
        actions.push(match advice {
            Advice::Wait(why) => JoinAction::Explain(why),
            Advice::Join(cluster) => JoinAction::Join(cluster),
            Advice::Propose(voters) => {
                self.proposed = Some((observed.now, voters.clone()));
                JoinAction::Propose(voters)
            }
        });
        actions
    }

    /// Handles news of a cluster while this manager belongs to no cluster. A manager that knows of
    /// a cluster does not create another one. But the cluster in `news` might be dead. So this
    /// manager first asks the voters that `news` lists. It joins only if one of these voters
    /// confirms its membership in the cluster.
    fn approach(&self, news: &LeaderNews, observed: &Observed) -> Vec<JoinAction> {
        let others = news.voters.iter().copied();
        let others = others.filter(|id| *id != self.setup.me);
        let here: Vec<NodeId> = others.clone().filter(|id| observed.is_here(*id)).collect();
        let next = if here.is_empty() {
            let cluster = ClusterId(news.cluster_id);
            // Show the ids of the voters, because the voters may no longer be in the member
            // list.
            let voters: Vec<String> = others.map(|id| id.to_string()).collect();
            let voters = voters.join(", ");
            JoinAction::Explain(format!(
                "cluster {cluster} was formed before, but none of its voters is here: start them \
                 again. If they are lost for good, run \"dui forget\" for each of them \
                 ({voters}), or restart the nodes that still remember the cluster. Then the \
                 managers create a new one"
            ))
        } else {
            JoinAction::Ask(here)
        };
        vec![JoinAction::WakeIn(CHECK_AGAIN), next]
    }

    /// The news of a cluster that is neither `own` nor dead.
    fn other_cluster(&self, own: ClusterId, observed: &Observed) -> Option<LeaderNews> {
        let mut known = self.rival.iter().chain(&observed.news);
        known
            .find(|news| news.cluster_id != own.0 && !self.is_over(news, observed))
            .cloned()
    }

    /// Handles news of another cluster while this manager already belongs to a cluster.
    fn handle_other_cluster(
        &mut self,
        own: ClusterId,
        news: &LeaderNews,
        group: OwnGroup<'_>,
        observed: &Observed,
    ) -> Vec<JoinAction> {
        // Ignore leader news about a dead cluster here. Only a leader needs such news, because the
        // leader's fencing token must be higher than the last revision of the dead cluster.
        if self.is_over(news, observed) {
            return Vec::new();
        }
        if self.has_no_voters_left(own, group, observed) {
            return vec![JoinAction::StartOver, JoinAction::WakeIn(Duration::ZERO)];
        }
        let other = ClusterId(news.cluster_id);
        let mut actions = vec![
            JoinAction::AskOrigins(other),
            JoinAction::Strangers { own, other },
        ];
        if self.voterless_since.is_some() {
            actions.push(JoinAction::WakeIn(CHECK_AGAIN));
        }
        actions
    }

    /// Returns the next actions of a manager that belongs to a cluster. This function also
    /// detects that all voters of the cluster are gone.
    fn stand_by(
        &mut self,
        own: ClusterId,
        group: OwnGroup<'_>,
        observed: &Observed,
    ) -> Vec<JoinAction> {
        if group.runs.is_none() && group.written == Some(own) {
            return vec![JoinAction::Resume];
        }
        if let Some(actions) = self.continue_alone(own, group, observed) {
            return actions;
        }
        match self.other_cluster(own, observed) {
            Some(other) if self.voterless_since.is_some() => {
                self.handle_other_cluster(own, &other, group, observed)
            }
            _ if !self.setup.loopback || !self.setup.ephemeral => Vec::new(),
            _ if self.has_no_voters_left(own, group, observed) => {
                vec![JoinAction::StartOver, JoinAction::WakeIn(Duration::ZERO)]
            }
            _ => vec![JoinAction::WakeIn(CHECK_AGAIN)],
        }
    }

    /// Whether all voters of this manager's cluster are gone permanently, so that this
    /// manager can leave the cluster. Always `false` if this manager is a voter or has a
    /// data directory.
    ///
    /// This function checks both the leader news and this manager's log, because each of these
    /// sources can be stale. For example, this manager can be a voter although the news does not
    /// list it. If this manager then left the cluster, it would lose data on which a majority
    /// depends.
    ///
    /// This manager might have no leader news at all, if the cluster died just after this manager
    /// joined.
    fn has_no_voters_left(
        &mut self,
        own: ClusterId,
        group: OwnGroup<'_>,
        observed: &Observed,
    ) -> bool {
        let me = self.setup.me;
        let raft = group.runs.filter(|_| !self.bugs.has(Bug::TrustsNews));
        let of_own = |news: &&LeaderNews| own == ClusterId(news.cluster_id);
        let gossiped = observed.news.as_ref().filter(of_own);
        let news = self.own_news.as_ref().filter(of_own).or(gossiped);
        let unknown = news.is_none() && group.runs.is_none();
        let gone = news.map_or(unknown, |news| {
            let mut voters = raft.into_iter().flat_map(|raft| &raft.voters);
            !news.voters.contains(&me)
                && self.is_over(news, observed)
                && voters.all(|id| *id != me && self.is_gone(*id, true, observed))
        });
        if !gone || !self.setup.ephemeral || self.bugs.has(Bug::StaysWithoutVoters) {
            self.voterless_since = None;
            return false;
        }
        let since = *self.voterless_since.get_or_insert(observed.now);
        let is_stand_by = raft.is_none() && !unknown;
        let voterless = is_stand_by || observed.now.saturating_sub(since) >= ELECTED;
        if voterless {
            self.voterless_since = None;
        }
        voterless
    }
}

/// Adds an id. If there are too many ids, the lowest one is removed.
fn remember(ids: &mut BTreeSet<NodeId>, id: NodeId) {
    if ids.len() >= REMEMBERED_MAX {
        ids.pop_first();
    }
    ids.insert(id);
}

#[cfg(test)]
pub(crate) mod tests;
