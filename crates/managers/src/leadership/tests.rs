//! Tests: which actions a leader takes.

#![allow(clippy::unwrap_used)]

use dui_core::LeaderNews;

use super::*;
use crate::bootstrap::{Proposal, Record};
use crate::join;

const ANN: NodeId = NodeId(1);
const BO: NodeId = NodeId(2);
const CLUSTER: ClusterId = ClusterId(7);

fn member(id: u128, state: MemberState) -> Member {
    join::tests::member(NodeId(id), state)
}

/// A test setup: a leader named Ann, and everything that Ann observes. Ann is the only voter in the
/// cluster.
struct Fixture {
    leadership: Leadership,
    raft: RaftStatus,
    state: State,
    bootstrap: Bootstrap,
    join: Join,
    observed: Observed,
    ephemeral: bool,
    abandons: bool,
    departing: bool,
    disputed: Option<u64>,
}

impl Fixture {
    /// A leader that was just elected in a formed cluster.
    fn new() -> Self {
        let mut fixture = Self::undecided(Record {
            member: Some(CLUSTER),
            ..Record::default()
        });
        let decision = Decision::Created;
        fixture.state.apply(&Command::Decide { decision, base: 0 });
        fixture
    }

    fn undecided(record: Record) -> Self {
        Self {
            leadership: Leadership::begin(3, Duration::ZERO),
            raft: RaftStatus {
                leader: Some(ANN),
                leads: true,
                term: 3,
                voters: BTreeSet::from([ANN]),
                configs: vec![BTreeSet::from([ANN])],
                learners: BTreeSet::new(),
                ephemeral: BTreeSet::new(),
                last: 1,
                committed: 1,
                applied: 1,
                matched: BTreeMap::new(),
                quorum_heard: None,
                stopped: None,
            },
            state: State::default(),
            bootstrap: Bootstrap::new(ANN, record),
            join: Join::new(join::Setup {
                me: ANN,
                manager: true,
                expect: None,
                loopback: true,
                ephemeral: false,
            }),
            observed: Observed {
                members: vec![member(1, MemberState::Alive)],
                ..Observed::default()
            },
            ephemeral: false,
            abandons: false,
            departing: false,
            disputed: None,
        }
    }

    fn at(&mut self, ms: u64) -> Vec<LeaderAction> {
        self.observed.now = Duration::from_millis(ms);
        let facts = LeaderFacts {
            me: ANN,
            cluster: CLUSTER,
            raft: &self.raft,
            state: &self.state,
            rules: &Rules::default(),
            ephemeral: self.ephemeral,
            wall_ms: 1_700_000_000_000,
            departing: self.departing,
            gives_up: self.departing,
            abandons: self.abandons,
            disputed: self.disputed,
        };
        self.leadership
            .next_actions(&facts, &self.bootstrap, &self.join, &self.observed)
    }

    /// Carries out the leader's actions until there are no new ones.
    fn settle(&mut self, ms: u64) {
        for _ in 0..10 {
            let rounds = self.at(ms).into_iter().filter_map(|action| match action {
                LeaderAction::Write(round, command) => Some((round, command)),
                _ => None,
            });
            let rounds: Vec<_> = rounds.collect();
            if rounds.is_empty() {
                return;
            }
            for (round, command) in rounds {
                self.state.apply(&command);
                self.leadership.handle_done(round, true);
            }
        }
        panic!("there are always new actions");
    }

    fn publishes(&mut self, ms: u64) -> bool {
        self.at(ms).contains(&LeaderAction::Publish)
    }
}

fn elected(above: u64) -> LeaderAction {
    let (leader, term) = (ANN, 3);
    LeaderAction::Write(
        Round::Claim,
        Command::Elected {
            leader,
            term,
            above,
        },
    )
}

fn writes_a_view(actions: &[LeaderAction]) -> bool {
    actions
        .iter()
        .any(|action| matches!(action, LeaderAction::Write(Round::View, _)))
}

// --- the claim ---

#[test]
fn nothing_is_published_before_leadership_is_claimed() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.at(0), [elected(0)]);
    assert_eq!(fixture.at(1), [], "it is being written");
    assert_eq!(
        fixture.leadership.handle_done(Round::Claim, false),
        TRY_AGAIN
    );
    assert_eq!(fixture.at(51), [elected(0)], "the write failed");
    let (leader, term, above) = (ANN, 3, 0);
    fixture.state.apply(&Command::Elected {
        leader,
        term,
        above,
    });
    assert!(!fixture.leadership.is_claimed());
    fixture.leadership.handle_done(Round::Claim, true);
    assert!(fixture.leadership.is_claimed() && fixture.publishes(52));
}

#[test]
fn a_leader_that_restarts_in_its_old_term_gets_a_new_token() {
    let mut fixture = Fixture::new();
    fixture.settle(0);
    let token = fixture.state.election().unwrap().revision;
    // Simulate a restart: a new process of Ann leads in the same term.
    fixture.leadership = Leadership::begin(3, Duration::ZERO);
    fixture.settle(0);
    assert!(fixture.state.election().unwrap().revision > token);
}

#[test]
fn tokens_rise_above_those_of_a_dead_cluster() {
    let mut fixture = Fixture::new();
    fixture.settle(0);
    fixture.observed.news = Some(LeaderNews {
        cluster_id: 8,
        revision: 90,
        leader: BO,
        term: 1,
        elected_at: 90,
        view: 1,
        voters: vec![BO],
        ephemeral: true,
    });
    fixture.observed.members.push(member(2, MemberState::Alive));
    assert!(
        fixture.publishes(2_000),
        "bo's cluster is alive, and another one"
    );
    fixture.observed.members[1] = member(2, MemberState::Failed);
    assert_eq!(fixture.at(2_000), [elected(90)]);
    fixture.leadership.handle_done(Round::Claim, false);
    fixture.settle(2_000);
    assert!(fixture.state.election().unwrap().revision > 90);
}

#[test]
fn a_change_of_voters_that_an_earlier_leader_began_is_finished_before_any_other() {
    let mut fixture = Fixture::new();
    fixture.settle(0);
    fixture.raft.configs = vec![BTreeSet::from([ANN, BO]), BTreeSet::from([ANN])];
    fixture.raft.voters = BTreeSet::from([ANN, BO]);
    let settles =
        |actions: &[LeaderAction]| actions.contains(&LeaderAction::Take(Step::FinishChange));
    assert!(settles(&fixture.at(500)));
    assert!(!settles(&fixture.at(600)), "one step at a time");
    fixture.leadership.handle_done(Round::Step, false);
    assert!(settles(&fixture.at(700)), "what failed is tried again");
}

#[test]
fn a_leaving_leader_hands_over_once_another_manager_votes_in_its_place() {
    let mut fixture = Fixture::new();
    // In this fixture, `departing` also means that the leader will not come back with the
    // same id. A real leader gets a new id if it has no data directory, or if an operator
    // has reset it.
    fixture.departing = true;
    fixture.observed.members.push(member(2, MemberState::Alive));
    fixture.settle(0);
    assert!(!fixture.leadership.is_prepared(), "bo has not answered yet");
    fixture.leadership.handle_status(BO, willing());
    let takes = |actions: &[LeaderAction]| {
        let step = actions.iter().find_map(|action| match action {
            LeaderAction::Take(step) => Some(step.clone()),
            _ => None,
        });
        step.unwrap_or(Step::Rest)
    };
    assert!(matches!(takes(&fixture.at(100)), Step::AddLearners(_)));
    fixture.leadership.handle_done(Round::Step, true);
    fixture.raft.learners.insert(BO);
    assert_eq!(takes(&fixture.at(200)), Step::Rest);
    assert!(!fixture.leadership.is_prepared(), "bo still learns");
    fixture.raft.matched.insert(BO, fixture.raft.last);
    assert_eq!(
        takes(&fixture.at(300)),
        Step::SetVoters(BTreeSet::from([ANN, BO]))
    );
    fixture.leadership.handle_done(Round::Step, true);
    fixture.raft.learners.clear();
    fixture.raft.voters.insert(BO);
    fixture.raft.configs = vec![fixture.raft.voters.clone()];
    fixture.at(400);
    assert!(fixture.leadership.is_prepared());
}

// --- bootstrap ---

fn holder(voters: [NodeId; 2]) -> Fixture {
    let slot = Proposal::new("town", voters.into(), 1);
    Fixture::undecided(Record {
        slot,
        ..Record::default()
    })
}

#[test]
fn a_leader_with_the_proof_decides_that_the_cluster_is_created() {
    // Ann has the lowest id, so Ann is the proposer and accepts last. Ann's acceptance therefore
    // proves that all managers have accepted.
    let mut fixture = holder([ANN, BO]);
    let (decision, base) = (Decision::Created, 0);
    let created = LeaderAction::Write(Round::Claim, Command::Decide { decision, base });
    assert_eq!(fixture.at(0), [created]);
    assert_eq!(fixture.at(1), [LeaderAction::WakeIn(VOTERS_TICK)], "once");
}

#[test]
fn without_disks_the_first_revision_is_the_clock() {
    let mut fixture = holder([ANN, BO]);
    fixture.ephemeral = true;
    fixture.settle(0);
    assert!(fixture.state.revision() > 1_700_000_000_000);
}

#[test]
fn a_proposal_without_proof_is_abandoned_after_a_wait_or_by_an_operator() {
    let zed = NodeId(0);
    let (decision, base) = (Decision::Abandoned, 0);
    let abandoned = LeaderAction::Write(Round::Claim, Command::Decide { decision, base });
    let mut fixture = holder([zed, ANN]);
    assert_eq!(fixture.at(4_999), [LeaderAction::WakeIn(VOTERS_TICK)]);
    assert_eq!(fixture.at(5_000), std::slice::from_ref(&abandoned));
    let mut fixture = holder([zed, ANN]);
    fixture.abandons = true;
    assert_eq!(fixture.at(0), [abandoned]);
}

// --- views ---

#[test]
fn a_view_waits_until_nothing_has_changed_for_a_moment() {
    let mut fixture = Fixture::new();
    fixture.settle(0);
    assert_eq!(fixture.state.view(), 1, "the first comes at once");
    fixture.observed.members.push(member(2, MemberState::Alive));
    fixture.leadership.note_change(Duration::from_millis(1_000));
    let actions = fixture.at(1_200);
    assert!(
        actions.contains(&LeaderAction::WakeIn(Duration::from_millis(100))),
        "{actions:?}"
    );
    fixture.observed.members.push(member(3, MemberState::Alive));
    fixture.leadership.note_change(Duration::from_millis(1_200));
    assert!(!writes_a_view(&fixture.at(1_499)));
    assert!(writes_a_view(&fixture.at(1_500)), "both at once");
    assert!(!writes_a_view(&fixture.at(1_501)), "one at a time");
    fixture.leadership.handle_done(Round::View, false);
    fixture.settle(1_550);
    assert_eq!(fixture.state.view(), 2);
}

#[test]
fn a_view_waits_for_suspects_but_not_for_long() {
    let mut fixture = Fixture::new();
    fixture.settle(0);
    fixture.settle(300);
    fixture
        .observed
        .members
        .push(member(2, MemberState::Suspect));
    fixture.leadership.note_change(Duration::from_millis(1_000));
    fixture.leadership.note_change(Duration::from_millis(3_000));
    assert!(!writes_a_view(&fixture.at(5_999)));
    assert!(writes_a_view(&fixture.at(6_000)));
}

#[test]
fn a_view_lists_new_members_and_how_others_went() {
    let members = [
        member(1, MemberState::Alive),
        member(2, MemberState::Suspect),
        member(3, MemberState::Left),
        member(4, MemberState::Failed),
    ];
    let Some(Command::View { joined, gone }) = changes(&BTreeMap::new(), &members) else {
        panic!("nobody was seen before");
    };
    assert_eq!(joined.len(), 2);
    assert!(gone.is_empty());

    let mut seen: BTreeMap<NodeId, ViewMember> =
        joined.into_iter().map(|seen| (seen.id, seen)).collect();
    assert_eq!(changes(&seen, &members), None);
    for id in 3..=5 {
        let mut was = seen[&NodeId(1)].clone();
        was.id = NodeId(id);
        seen.insert(was.id, was);
    }
    let Some(Command::View { joined, gone }) = changes(&seen, &members) else {
        panic!("three are gone");
    };
    assert!(joined.is_empty());
    let how: Vec<_> = gone.iter().map(|gone| (gone.id.0, gone.left)).collect();
    assert_eq!(how, [(3, true), (4, false), (5, false)]);
}

// --- voters ---

fn willing() -> Option<ManagerStatus> {
    Some(ManagerStatus {
        expect: 0,
        fresh: false,
        member: Some(CLUSTER),
        ephemeral: false,
        sees: Vec::new(),
        log: None,
    })
}

#[test]
fn managers_are_asked_before_they_become_learners() {
    let mut fixture = Fixture::new();
    let others = [2, 3].map(|id| member(id, MemberState::Alive));
    fixture.observed.members.extend(others);
    fixture.settle(0);
    let ids = [2, 3].map(NodeId);
    assert!(fixture.at(1).contains(&LeaderAction::Ask(ids.into())));
    for id in ids {
        fixture.leadership.handle_status(id, willing());
    }
    let kind = ManagerKind { ephemeral: false };
    let step = Step::AddLearners(ids.map(|id| (id, kind)).into());
    assert!(fixture.at(2).contains(&LeaderAction::Take(step.clone())));
    assert!(
        !fixture.at(3).contains(&LeaderAction::Take(step)),
        "one step at a time"
    );
}

#[test]
fn a_manager_that_gave_up_its_vote_never_votes_again() {
    let mut fixture = Fixture::new();
    let others = [2, 3].map(|id| member(id, MemberState::Alive));
    fixture.observed.members.extend(others);
    fixture.settle(0);
    for id in [2, 3].map(NodeId) {
        fixture.leadership.handle_status(id, willing());
    }
    fixture.leadership.handle_removed(NodeId(3));
    let actions = fixture.at(1);
    let steps = actions
        .iter()
        .any(|action| matches!(action, LeaderAction::Take(_)));
    assert!(!steps, "two voters are no better than one: {actions:?}");
}

#[test]
fn a_voter_that_an_operator_removed_is_replaced_at_once() {
    for (forgotten, replaced) in [(false, false), (true, true)] {
        let mut fixture = Fixture::new();
        fixture.raft.voters = [1, 2, 3].map(NodeId).into();
        let members = [
            (2, MemberState::Alive),
            (3, MemberState::Failed),
            (4, MemberState::Alive),
        ];
        let others = members.map(|(id, state)| member(id, state));
        fixture.observed.members.extend(others);
        fixture.observed.forgotten = [3].map(NodeId).into_iter().filter(|_| forgotten).collect();
        fixture.settle(0);
        fixture.leadership.handle_status(NodeId(4), willing());
        let actions = fixture.at(1_000);
        let steps = actions
            .iter()
            .any(|action| matches!(action, LeaderAction::Take(_)));
        assert_eq!(steps, replaced, "{actions:?}");
    }
}

#[test]
fn a_leader_forgets_a_manager_that_is_gone_and_no_longer_in_the_group() {
    let mut fixture = Fixture::new();
    fixture.settle(0);
    fixture.raft.learners.insert(BO);
    fixture.leadership.handle_status(BO, willing());
    fixture.observed.members.push(member(2, MemberState::Left));
    let dismiss = LeaderAction::Take(Step::RemoveLearners([BO].into()));
    assert!(fixture.at(100).contains(&dismiss));
    assert!(fixture.leadership.gone.contains_key(&BO));
    fixture.raft.learners.clear();
    fixture.leadership.handle_done(Round::Step, true);
    fixture.at(200);
    let Leadership { gone, statuses, .. } = &fixture.leadership;
    assert_eq!((gone.len(), statuses.len()), (0, 0));
}

#[test]
fn a_demoted_leader_hands_over_to_the_voter_with_the_longest_log() {
    let mut fixture = Fixture::new();
    fixture.settle(0);
    fixture.raft.voters = [1, 2, 3].map(NodeId).into();
    fixture.raft.matched = [(2, 5), (3, 9)].map(|(id, at)| (NodeId(id), at)).into();
    let others = [2, 3].map(|id| member(id, MemberState::Alive));
    fixture.observed.members.extend(others);
    let (manager, demoted) = (ANN, true);
    fixture.state.apply(&Command::Demote { manager, demoted });
    assert!(fixture.at(1).contains(&LeaderAction::HandOver(NodeId(3))));
}

#[test]
fn a_leader_claims_leadership_anew_above_news_that_it_did_not_send() {
    let mut fixture = Fixture::new();
    fixture.settle(0);
    let token = |fixture: &Fixture| fixture.state.election().map_or(0, |won| won.revision);
    let first = token(&fixture);
    assert!(!fixture.at(1).iter().any(is_claim), "nothing is disputed");
    for ahead in [0, 1, 1 << 20] {
        let disputed = fixture.state.revision() + ahead;
        fixture.disputed = Some(disputed);
        fixture.settle(2);
        assert!(token(&fixture) > disputed.max(first), "{disputed}");
        // The other nodes now have this leader's news, so the leader writes no further `Elected`
        // record.
        fixture.disputed = None;
        assert!(!fixture.at(3).iter().any(is_claim));
    }
    // The leader writes no new `Elected` record if the new revision would be too high for other
    // nodes to decode. It also writes no record if `disputed` is lower than its own revision.
    for disputed in [LEADER_NUMBER_MAX, u64::MAX, first] {
        fixture.disputed = Some(disputed);
        assert!(!fixture.at(4).iter().any(is_claim), "{disputed}");
    }
}

fn is_claim(action: &LeaderAction) -> bool {
    matches!(action, LeaderAction::Write(Round::Claim, _))
}
