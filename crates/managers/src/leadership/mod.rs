//! Leadership: what a leader does while it leads.
//!
//! A new leader first writes an `Elected` record to the Raft log. The revision of this record is
//! the leader's fencing token. The leader also decides which managers vote, and creates *views*:
//! numbered copies of its own member list. When the list changes, the leader waits until the list
//! has been stable for 300 ms and no member is suspect. Then it creates a view. The leader never
//! delays a view for more than 5 s.
//!
//! In each *check*, the caller passes the current time and the state of the Raft group. The check
//! returns the [`LeaderAction`]s that the caller must carry out. A *round* is an action on which
//! the group has to agree. Only one round of each kind runs at a time, and the caller reports when
//! the round has finished. If a round fails, the next check decides again.

mod heir;
mod rewind;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dui_core::{LEADER_NUMBER_MAX, Member, MemberState, NodeId, Role};

use crate::bootstrap::{Bootstrap, Decision};
use crate::bugs::Bug;
use crate::ids::{ClusterId, ManagerKind};
use crate::join::{Join, Observed};
use crate::rpc::ManagerStatus;
use crate::state::{Command, Gone, State, VIEW_CHANGES_MAX, ViewMember};
use crate::status::RaftStatus;
use crate::voters::{Candidate, Rules, Situation, Step};
use crate::zones::{Survey, Zones};
use heir::Heirs;
use rewind::Rewind;
pub(crate) use rewind::Rewound;

/// How long the member list must stay unchanged before the leader creates a new view.
const QUIET: Duration = Duration::from_millis(300);
/// The longest time between a change of the member list and the view that contains this
/// change.
const VIEW_DELAY_MAX: Duration = Duration::from_secs(5);
/// The shortest time between two checks while the leader delays a new view.
const VIEW_TICK: Duration = Duration::from_millis(10);
/// The longest time that the leader waits for proof that all managers have accepted the bootstrap
/// proposal. After this time, the Raft group abandons the proposal.
const PROOF_MAX: Duration = Duration::from_secs(5);
/// The pause before the leader retries a failed write or a failed change of the voters.
const TRY_AGAIN: Duration = Duration::from_millis(50);
/// Time between two checks while a manager is about to become a voter.
const VOTERS_TICK: Duration = Duration::from_millis(100);
/// Time between two routine checks by the leader. The leader makes these checks only if there are
/// other voters, or if a manager has failed or left.
const LEADER_TICK: Duration = Duration::from_secs(1);

/// The kinds of rounds. A *round* is an action of the leader on which the Raft group has
/// to agree. Only one round of each kind runs at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Round {
    /// A write that decides the bootstrap proposal, or that records the leader's
    /// election.
    Claim,
    /// A change of the voters or learners.
    Step,
    /// A new view.
    View,
}

/// What the caller has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaderAction {
    /// Check again after this time, even if nothing happens.
    WakeIn(Duration),
    /// Write a record, and report the result.
    Write(Round, Command),
    /// Change the voters or learners, and report the result.
    Take(Step),
    /// Publish the agreed decisions to all nodes.
    Publish,
    /// Ask these managers for their status.
    Ask(Vec<NodeId>),
    /// Hand leadership over to the given manager.
    HandOver(NodeId),
}

/// What a leader knows, in addition to [`Observed`].
#[derive(Clone, Copy, Debug)]
pub struct LeaderFacts<'a> {
    /// The id of the leader.
    pub me: NodeId,
    /// The leader's cluster.
    pub cluster: ClusterId,
    /// The state of the leader's group.
    pub raft: &'a RaftStatus,
    /// The agreed state.
    pub state: &'a State,
    /// The limits that decide how many managers vote, and when a voter is replaced.
    pub rules: &'a Rules,
    /// Whether the leader has no data directory.
    pub ephemeral: bool,
    /// Milliseconds since 1970, by this machine's clock.
    pub wall_ms: u64,
    /// Whether the leader is leaving.
    pub departing: bool,
    /// Whether the leader will get a new id at its next start.
    pub gives_up: bool,
    /// Whether an operator wants to abandon the proposal that this leader holds.
    pub abandons: bool,
    /// Set if another node has newer leader news for this cluster than this leader has. The value
    /// is the revision in that news.
    pub disputed: Option<u64>,
}

/// The state of a leader during one term.
#[derive(Debug, Default)]
pub struct Leadership {
    term: u64,
    since: Duration,
    claiming: bool,
    /// Whether this process has claimed leadership, by writing an `Elected` record. A restarted
    /// leader must write a new record even if the term is the same. So it gets a new fencing token.
    claimed: bool,
    stepping: bool,
    viewing: bool,
    /// The times of the first and the last change of the member list, among the changes that are
    /// not in a view yet.
    changed: Option<(Duration, Duration)>,
    /// For each missing manager, the time when this leader noticed that the manager was missing.
    gone: BTreeMap<NodeId, Duration>,
    statuses: BTreeMap<NodeId, Option<ManagerStatus>>,
    /// The managers that gave up their votes because they are leaving. This leader never
    /// makes them voters again.
    removed: BTreeSet<NodeId>,
    /// Whether this leader is leaving, and the remaining managers no longer need
    /// it.
    prepared: bool,
    heirs: Heirs,
    zones: Zones,
    /// The latest one, until a check has taken it.
    pub(crate) survey: Option<Survey>,
    /// The voters in the zone in which the leader should be.
    favourites: Heirs,
    pub(crate) rewind: Rewind,
}

impl Leadership {
    /// The state of a leader that was just elected in `term`.
    pub fn begin(term: u64, now: Duration) -> Self {
        Self {
            term,
            since: now,
            changed: Some((now, now)),
            ..Self::default()
        }
    }

    // --- getters ---

    /// The term in which this leader was elected.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Whether this process has claimed leadership: it has successfully written its
    /// `Elected` record.
    pub fn is_claimed(&self) -> bool {
        self.claimed && !self.claiming
    }

    /// Whether this leader is leaving, and is ready to hand over leadership. It is ready when
    /// another manager has replaced it as a voter, or when no replacement is available. If the
    /// leader keeps its id at its next start, it does not wait for a replacement.
    pub fn is_prepared(&self) -> bool {
        self.prepared
    }

    // --- events ---

    /// Handles a change of the members. Returns how long to wait until the next
    /// check.
    pub fn note_change(&mut self, now: Duration) -> Duration {
        let first = self.changed.map_or(now, |(first, _)| first);
        self.changed = Some((first, now));
        QUIET
    }

    /// Stores the status of the manager `id`. `status` is `None` if the manager did not
    /// answer.
    pub fn handle_status(&mut self, id: NodeId, status: Option<ManagerStatus>) {
        self.statuses.insert(id, status);
    }

    /// Stores the managers that serve the API, while this leader does not.
    pub(crate) fn handle_serving(&mut self, serving: BTreeMap<NodeId, ManagerStatus>) {
        self.heirs.serving = serving.keys().copied().collect();
        for (id, status) in serving {
            self.handle_status(id, Some(status));
        }
    }

    /// Remembers that a leaving manager has given up its vote. This leader never makes that
    /// manager a voter again.
    pub fn handle_removed(&mut self, id: NodeId) {
        self.removed.insert(id);
    }

    /// Marks a round as finished. `worked` says whether the round succeeded. Returns how
    /// long to wait until the next check.
    pub fn handle_done(&mut self, round: Round, worked: bool) -> Duration {
        match round {
            Round::Claim => {
                self.claiming = false;
                self.claimed &= worked;
                self.rewind.handle_written(worked);
            }
            Round::Step => self.stepping = false,
            Round::View => self.viewing = false,
        }
        if worked { Duration::ZERO } else { TRY_AGAIN }
    }

    /// Returns all actions that are due.
    pub fn next_actions(
        &mut self,
        facts: &LeaderFacts<'_>,
        bootstrap: &Bootstrap,
        join: &Join,
        observed: &Observed,
    ) -> Vec<LeaderAction> {
        let mut actions = Vec::new();
        if facts.raft.voters.len() > 1 {
            // The leader gets no event when a majority stops answering, or when a disk becomes
            // slow. So the leader must check regularly.
            actions.push(LeaderAction::WakeIn(LEADER_TICK));
        }
        match facts.state.decision() {
            None => actions.push(self.decide(facts, bootstrap, observed)),
            Some(Decision::Abandoned) => {}
            Some(Decision::Created) if self.rewinds(facts, join, &mut actions) => {}
            Some(Decision::Created) if !self.claims(facts, join, observed, &mut actions) => {
                actions.push(LeaderAction::Publish);
                actions.extend(self.keep_view(facts, observed));
                actions.extend(self.keep_voters(facts, join, observed));
            }
            Some(Decision::Created) => {}
        }
        actions
    }

    // --- helpers ---

    /// Decides on the proposal for which this group was started. The first leader
    /// of the group does this.
    fn decide(
        &mut self,
        facts: &LeaderFacts<'_>,
        bootstrap: &Bootstrap,
        observed: &Observed,
    ) -> LeaderAction {
        let waited = observed.now.saturating_sub(self.since);
        let late = waited >= PROOF_MAX || facts.abandons;
        let Some(decision) = bootstrap.wish(late).filter(|_| !self.claiming) else {
            return LeaderAction::WakeIn(VOTERS_TICK);
        };
        self.claiming = true;
        let known = observed.highest_revision();
        // The first revision must be higher than all earlier fencing tokens. If the
        // managers have no data directory, an earlier cluster may have existed without
        // leaving any trace. All tokens of such a cluster are lower than the current Unix
        // time in ms. So use this time as a lower limit for the first revision.
        let unknown_max = if facts.ephemeral { facts.wall_ms } else { 0 };
        let base = known.max(unknown_max);
        LeaderAction::Write(Round::Claim, Command::Decide { decision, base })
    }

    /// Adds the next write that judges or mends a [`Rewind`]. Returns `true` until that is done.
    fn rewinds(
        &mut self,
        facts: &LeaderFacts<'_>,
        join: &Join,
        actions: &mut Vec<LeaderAction>,
    ) -> bool {
        if !self.claiming
            && let Some(command) = self
                .rewind
                .next_record(facts.state, facts.wall_ms, join.bugs)
        {
            self.claiming = true;
            actions.push(LeaderAction::Write(Round::Claim, command));
        }
        self.rewind.is_open(facts.state)
    }

    /// Adds the action that writes an `Elected` record, if this leader needs a new record. Adds
    /// nothing while such a write is in progress. Returns `true` if the record is still needed.
    fn claims(
        &mut self,
        facts: &LeaderFacts<'_>,
        join: &Join,
        observed: &Observed,
        actions: &mut Vec<LeaderAction>,
    ) -> bool {
        let election = facts.state.election();
        let elected = election
            .is_some_and(|election| election.leader == facts.me && election.term == self.term);
        // A dead cluster may have reached a higher revision than this cluster. Then this
        // leader needs a new fencing token above that revision.
        let above = join.revision_of_the_dead(facts.cluster, observed);
        let above = above.max(self.rewind.above);
        let revision = facts.state.revision();
        // All nodes use the leader news with the highest revision. If news from another node is
        // newer than this leader's own news, this leader writes a new `Elected` record with an even
        // higher revision. This is impossible if the other revision has reached
        // `LEADER_NUMBER_MAX`.
        let disputed = facts
            .disputed
            .filter(|known| (revision..LEADER_NUMBER_MAX).contains(known));
        let due = !elected || !self.claimed || above > revision || disputed.is_some();
        let above = above.max(disputed.unwrap_or(0));
        if due && !self.claiming {
            self.claiming = true;
            self.claimed = true;
            let command = Command::Elected {
                leader: facts.me,
                term: self.term,
                above,
            };
            actions.push(LeaderAction::Write(Round::Claim, command));
        }
        due
    }

    fn keep_view(&mut self, facts: &LeaderFacts<'_>, observed: &Observed) -> Option<LeaderAction> {
        let (first, last) = self.changed.filter(|_| !self.viewing)?;
        let suspects = observed
            .members
            .iter()
            .any(|member| member.state == MemberState::Suspect);
        let quiet = observed.now.saturating_sub(last);
        let late = observed.now.saturating_sub(first) >= VIEW_DELAY_MAX;
        // The first view is due at once. It lists all current members.
        let begins = facts.state.view() == 0;
        if !begins && !late && (suspects || quiet < QUIET) {
            let wait = if suspects { QUIET } else { QUIET - quiet };
            return Some(LeaderAction::WakeIn(wait.max(VIEW_TICK)));
        }
        let Some(command) = changes(facts.state.members(), &observed.members) else {
            self.changed = None;
            return None;
        };
        self.viewing = true;
        Some(LeaderAction::Write(Round::View, command))
    }

    fn keep_voters(
        &mut self,
        facts: &LeaderFacts<'_>,
        join: &Join,
        observed: &Observed,
    ) -> Vec<LeaderAction> {
        let raft = facts.raft;
        if let Some(survey) = self.survey.take() {
            self.zones.handle(survey, raft);
        }
        if self.stepping {
            return Vec::new();
        }
        // An earlier leader began a change of the voters and did not finish it. Finish this
        // change first.
        if raft.is_changing() {
            self.stepping = true;
            return vec![LeaderAction::Take(Step::FinishChange)];
        }
        if facts.state.demoted().contains(&facts.me) {
            return self.resign(facts, observed);
        }
        // A departing leader gives up its vote only if it will not come back with the same
        // id.
        let leaving = facts.departing && facts.gives_up;
        let managers = self.candidates(facts, join, observed);
        let situation = Situation {
            rules: facts.rules,
            me: facts.me,
            voters: &raft.voters,
            learners: &raft.learners,
            last: raft.last,
            matched: &raft.matched,
            managers: &managers,
            leaving,
        };
        if facts.departing {
            self.heirs.serving.clear();
        }
        if let Some(heir) = self.heirs.take(observed.now, &situation) {
            return vec![LeaderAction::HandOver(heir)];
        }
        let mut step = self.heirs.step(situation.next_step(), &situation);
        if self.heirs.serving.is_empty() && !facts.departing && !join.bugs.has(Bug::IgnoresZones) {
            step = self.zones.step(step, &situation);
            self.favourites.serving = self.zones.favourites(&situation);
            if step == Step::Rest
                && let Some(heir) = self.favourites.take(observed.now, &situation)
            {
                return vec![LeaderAction::HandOver(heir)];
            }
        }
        if step != Step::Rest && (!facts.departing || leaving) {
            self.stepping = true;
            return vec![LeaderAction::Take(step)];
        }
        // While there are too few voters, request the status of the managers that could become
        // voters.
        let max = facts.rules.voters_max;
        let unknown: Vec<NodeId> = managers
            .iter()
            .filter(|(id, manager)| {
                manager.gone.is_none() && !manager.willing && !raft.voters.contains(id)
            })
            .map(|(id, _)| *id)
            .take(max)
            .collect();
        let remain = raft.voters.len().saturating_sub(usize::from(leaving));
        let wanting = remain < max && !unknown.is_empty();
        // A leader that is leaving waits while another manager might still become a voter. The
        // leader waits in two cases:
        // - There is a learner.
        // - An even number of voters would remain, and some managers have not yet reported that
        //   they belong to this cluster.
        let filled = unknown.is_empty() || !remain.is_multiple_of(2);
        self.prepared = leaving && filled && raft.learners.is_empty();
        let gone = managers.values().any(|manager| manager.gone.is_some());
        let has_heir = self.heirs.best(&situation).is_some();
        let tick = if wanting || has_heir || !raft.learners.is_empty() {
            VOTERS_TICK
        } else if gone {
            LEADER_TICK
        } else {
            return Vec::new();
        };
        let asked = if wanting || gone { unknown } else { Vec::new() };
        vec![LeaderAction::Ask(asked), LeaderAction::WakeIn(tick)]
    }

    /// What this leader knows about each manager in the member list, each voter and
    /// each learner.
    fn candidates(
        &mut self,
        facts: &LeaderFacts<'_>,
        join: &Join,
        observed: &Observed,
    ) -> BTreeMap<NodeId, Candidate> {
        let raft = facts.raft;
        let here: BTreeSet<NodeId> = observed.managers().collect();
        let known = raft.voters.union(&raft.learners);
        let everybody: BTreeSet<NodeId> = known.chain(&here).copied().collect();
        // A term can last for months, and a manager without a data directory has a new id at each
        // start. To limit memory use, drop the data about managers that are neither alive nor in
        // the group.
        self.statuses.retain(|id, _| everybody.contains(id));
        self.gone
            .retain(|id, _| everybody.contains(id) && !here.contains(id));
        let mut managers = BTreeMap::new();
        for id in everybody {
            let gone = (!here.contains(&id)).then(|| {
                let since = *self.gone.entry(id).or_insert(observed.now);
                // An operator has confirmed that this manager never comes back.
                let lost = observed.forgotten.contains(&id);
                if lost {
                    Duration::MAX
                } else {
                    observed.now.saturating_sub(since)
                }
            });
            let known = raft.voters.contains(&id) || raft.learners.contains(&id);
            let status = self.statuses.get(&id).and_then(Option::as_ref);
            let ephemeral = if known {
                raft.ephemeral.contains(&id)
            } else {
                status.is_some_and(|status| status.ephemeral)
            };
            let belongs = status.is_some_and(|status| status.member == Some(facts.cluster));
            let candidate = Candidate {
                kind: ManagerKind { ephemeral },
                gone,
                ended: gone.is_some() && join.has_ended(id, observed),
                willing: known || belongs,
                demoted: self.removed.contains(&id) || facts.state.demoted().contains(&id),
            };
            managers.insert(id, candidate);
        }
        managers
    }

    /// Hands leadership over to another voter, because an operator does not want this leader
    /// to vote. The next leader removes this manager from the voters.
    fn resign(&self, facts: &LeaderFacts<'_>, observed: &Observed) -> Vec<LeaderAction> {
        let raft = facts.raft;
        let successors = observed
            .managers()
            .filter(|id| *id != facts.me && raft.voters.contains(id));
        let successor = successors.max_by_key(|id| raft.matched.get(id).copied());
        let handed = successor.map(LeaderAction::HandOver);
        handed
            .into_iter()
            .chain([LeaderAction::WakeIn(LEADER_TICK)])
            .collect()
    }
}

/// Returns the command that updates the newest view (`seen`) to match this node's member
/// list. Returns `None` if there is no difference. One record can hold only a limited
/// number of changes. The remaining changes go into the next view.
fn changes(seen: &BTreeMap<NodeId, ViewMember>, members: &[Member]) -> Option<Command> {
    let here = |member: &&Member| matches!(member.state, MemberState::Alive | MemberState::Suspect);
    let present: BTreeMap<NodeId, ViewMember> = members
        .iter()
        .filter(here)
        .map(|member| {
            let seen = ViewMember {
                id: member.id,
                name: member.name.to_string(),
                address: member.address.to_string(),
                manager: member.role == Role::Manager,
            };
            (member.id, seen)
        })
        .collect();
    let joined: Vec<ViewMember> = present
        .values()
        .filter(|new| seen.get(&new.id) != Some(new))
        .take(VIEW_CHANGES_MAX)
        .cloned()
        .collect();
    let left: BTreeSet<NodeId> = members
        .iter()
        .filter(|member| member.state == MemberState::Left)
        .map(|member| member.id)
        .collect();
    let gone: Vec<Gone> = seen
        .keys()
        .filter(|id| !present.contains_key(id))
        .take(VIEW_CHANGES_MAX)
        .map(|id| Gone {
            id: *id,
            left: left.contains(id),
        })
        .collect();
    let changed = !joined.is_empty() || !gone.is_empty();
    changed.then_some(Command::View { joined, gone })
}

#[cfg(test)]
mod tests;
