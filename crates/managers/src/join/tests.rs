//! Tests: how managers join a cluster, and how they give up their cluster.

#![allow(clippy::unwrap_used)]

use dui_core::{Incarnation, MessageCounter, RunId};

use super::*;
use crate::bootstrap::Record;

pub(crate) const ANN: NodeId = NodeId(1);
pub(crate) const BO: NodeId = NodeId(2);
pub(super) const CY: NodeId = NodeId(3);

pub(crate) fn member(id: NodeId, state: MemberState) -> Member {
    Member {
        id,
        run: RunId(1),
        name: format!("node-{}", id.0).parse().unwrap(),
        role: Role::Manager,
        address: "127.0.0.1:7781".parse().unwrap(),
        state,
        crashed: state == MemberState::Failed,
        incarnation: Incarnation(1),
        messages: MessageCounter(1),
        version: "0.1.0".into(),
        rtt: None,
        since_ms: 0,
    }
}

/// The status of a group in which nothing has happened yet.
pub(crate) fn raft_status(voters: &BTreeSet<NodeId>) -> RaftStatus {
    RaftStatus {
        leader: None,
        leads: false,
        term: 0,
        voters: voters.clone(),
        configs: vec![voters.clone()],
        learners: BTreeSet::new(),
        ephemeral: BTreeSet::new(),
        last: 0,
        committed: 0,
        applied: 0,
        matched: BTreeMap::new(),
        quorum_heard: None,
        stopped: None,
    }
}

pub(crate) fn news(cluster: u128, voters: &[NodeId], ephemeral: bool) -> LeaderNews {
    LeaderNews {
        cluster_id: cluster,
        revision: 9,
        leader: voters[0],
        term: 1,
        elected_at: 9,
        view: 1,
        voters: voters.to_vec(),
        ephemeral,
    }
}

/// Returns the manager Cy, and what Cy observes a minute after its start. Cy runs
/// on loopback and has no data directory.
pub(super) fn cy() -> (Join, Observed) {
    let join = Join::new(Setup {
        me: CY,
        manager: true,
        expect: None,
        loopback: true,
        ephemeral: true,
    });
    let observed = Observed {
        now: Duration::from_secs(60),
        members: vec![member(CY, MemberState::Alive)],
        ..Observed::default()
    };
    (join, observed)
}

fn fresh() -> Bootstrap {
    Bootstrap::new(CY, Record::default())
}

pub(super) fn member_of(cluster: u128) -> Bootstrap {
    let record = Record {
        member: Some(ClusterId(cluster)),
        ..Record::default()
    };
    Bootstrap::new(CY, record)
}

#[test]
fn proposals_of_managers_with_another_kind_of_disk_are_ignored() {
    let (_, observed) = cy();
    let join = |ephemeral| {
        Join::new(Setup {
            me: CY,
            manager: true,
            expect: Some(3),
            loopback: false,
            ephemeral,
        })
    };
    let voters = BTreeSet::from([ANN, BO, CY]);
    let proposal = Proposal::new("green", voters, 1).unwrap();
    let mut observed = observed;
    observed.members.push(member(ANN, MemberState::Alive));
    for own in [false, true] {
        let judge = |message, kind| join(own).judge(&proposal, message, kind, &observed);
        let like = Some(ManagerKind { ephemeral: own });
        let unlike = Some(ManagerKind { ephemeral: !own });
        assert_eq!(judge(Message::Propose, like), Some(true));
        assert_eq!(judge(Message::Propose, unlike), None);
        // Cy will never accept this proposal. So it vetoes the proposal, and no
        // manager waits for Cy.
        assert_eq!(judge(Message::Query, unlike), Some(false));
        // A manager that runs an older version of dui does not send its `ManagerKind`.
        assert_eq!(judge(Message::Propose, None), Some(true));
    }
}

pub(super) const NOTHING: OwnGroup<'_> = OwnGroup {
    runs: None,
    written: None,
    log: LogEnd { term: 0, index: 0 },
    applied: None,
};

#[test]
fn a_cluster_without_disks_is_over_when_each_voter_is_gone() {
    let (mut join, mut observed) = cy();
    let news = news(7, &[ANN, BO], true);
    for (ann, bo, over) in [
        (MemberState::Failed, MemberState::Alive, false),
        (MemberState::Failed, MemberState::Suspect, false),
        (MemberState::Failed, MemberState::Left, true),
        (MemberState::Failed, MemberState::Failed, true),
    ] {
        observed.members = vec![member(ANN, ann), member(BO, bo)];
        assert_eq!(join.is_over(&news, &observed), over, "{ann:?}, {bo:?}");
    }
    observed.members.clear();
    assert!(join.is_over(&news, &observed), "no voter is a member");
    observed.now = Duration::from_millis(999);
    assert!(!join.is_over(&news, &observed), "not yet");
    join.handle_left(ANN);
    join.handle_superseded(BO);
    assert!(join.is_over(&news, &observed));
}

#[test]
fn on_a_network_a_failed_voter_may_be_alive() {
    let (join, mut observed) = cy();
    let lan = Join::new(Setup {
        loopback: false,
        ..join.setup
    });
    let news = news(7, &[ANN], true);
    let silent = Member {
        crashed: false,
        ..member(ANN, MemberState::Failed)
    };
    observed.members = vec![silent];
    assert!(!lan.is_over(&news, &observed));
    observed.members.clear();
    assert!(!lan.is_over(&news, &observed));
    observed.members = vec![member(ANN, MemberState::Left)];
    assert!(lan.is_over(&news, &observed));
}

#[test]
fn a_cluster_with_a_disk_is_over_when_an_operator_says_so() {
    let (join, mut observed) = cy();
    let news = news(7, &[ANN, BO], false);
    observed.members = [ANN, BO].map(|id| member(id, MemberState::Left)).into();
    assert!(
        !join.is_over(&news, &observed),
        "a voter with a disk comes back"
    );
    observed.forgotten.insert(ANN);
    assert!(!join.is_over(&news, &observed), "one of two");
    observed.forgotten.insert(BO);
    assert!(join.is_over(&news, &observed));
}

#[test]
fn a_manager_joins_a_cluster_only_if_a_member_confirms_it() {
    let (mut join, mut observed) = cy();
    observed.members.push(member(ANN, MemberState::Alive));
    let news = news(7, &[ANN], true);
    let actions = join.handle_news(&fresh(), &news, NOTHING, &observed);
    assert!(actions.contains(&JoinAction::Ask(vec![ANN])), "{actions:?}");
    assert!(
        !actions
            .iter()
            .any(|actions| matches!(actions, JoinAction::Join(_)))
    );

    let elsewhere = ManagerStatus {
        expect: 0,
        fresh: false,
        member: Some(ClusterId(8)),
        ephemeral: true,
        sees: Vec::new(),
        log: None,
    };
    let belongs = Some(elsewhere);
    let actions = join.handle_status(&fresh(), ANN, belongs.clone(), &observed);
    assert_eq!(
        actions,
        [JoinAction::Join(ClusterId(8))],
        "the status of the member itself"
    );
    observed.news = Some(super::tests::news(8, &[BO], true));
    let actions = join.handle_status(&fresh(), ANN, belongs, &observed);
    assert_eq!(actions, [], "that cluster is over, and ann has not noticed");
}

#[test]
fn a_voter_never_gives_up_its_cluster() {
    let (mut join, mut observed) = cy();
    observed.members.push(member(ANN, MemberState::Failed));
    for (voters, voterless) in [(vec![ANN, CY], false), (vec![ANN], true)] {
        observed.news = Some(news(7, &voters, true));
        let actions = join.next_actions(&member_of(7), NOTHING, &observed);
        assert_eq!(
            actions.contains(&JoinAction::StartOver),
            voterless,
            "{voters:?}"
        );
    }
}

#[test]
fn a_learner_may_have_a_vote_and_waits_for_an_election() {
    let (mut join, mut observed) = cy();
    observed.news = Some(news(7, &[ANN], true));
    observed.members.push(member(ANN, MemberState::Failed));
    observed.members.push(member(BO, MemberState::Alive));
    let mut raft = raft_status(&BTreeSet::from([ANN]));
    raft.learners = BTreeSet::from([BO, CY]);
    let mut goes = |raft: &RaftStatus, observed: &Observed| {
        let group = OwnGroup {
            runs: Some(raft),
            written: Some(ClusterId(7)),
            ..NOTHING
        };
        let actions = join.next_actions(&member_of(7), group, observed);
        actions.contains(&JoinAction::StartOver)
    };
    assert!(!goes(&raft, &observed), "bo may lead in a moment");
    observed.now += Duration::from_millis(4_999);
    assert!(!goes(&raft, &observed));
    raft.voters.insert(BO);
    observed.now += Duration::from_millis(1);
    assert!(!goes(&raft, &observed), "bo votes");
    raft.voters.remove(&BO);
    assert!(!goes(&raft, &observed), "the wait starts again");
    observed.now += Duration::from_secs(5);
    raft.voters.insert(CY);
    assert!(!goes(&raft, &observed), "it votes, whatever the news says");
    raft.voters.remove(&CY);
    assert!(!goes(&raft, &observed));
    observed.now += Duration::from_secs(5);
    assert!(goes(&raft, &observed));
}

#[test]
fn news_of_a_dead_cluster_does_not_keep_a_manager_from_starting_over() {
    let (mut join, mut observed) = cy();
    observed.members.push(member(ANN, MemberState::Failed));
    observed.members.push(member(BO, MemberState::Failed));
    observed.news = Some(news(7, &[ANN], true));
    let raft = raft_status(&BTreeSet::from([ANN]));
    let group = OwnGroup {
        runs: Some(&raft),
        written: Some(ClusterId(7)),
        ..NOTHING
    };
    let waits = [JoinAction::WakeIn(CHECK_AGAIN)];
    assert_eq!(join.next_actions(&member_of(7), group, &observed), waits);
    observed.news = Some(news(8, &[BO], true));
    assert_eq!(join.next_actions(&member_of(7), group, &observed), waits);
    observed.now += ELECTED;
    let actions = join.next_actions(&member_of(7), group, &observed);
    assert!(actions.contains(&JoinAction::StartOver), "{actions:?}");
}

#[test]
fn a_manager_stays_in_the_cluster_that_its_record_names() {
    let (join, mut observed) = cy();
    let mut durable = Join::new(Setup {
        ephemeral: false,
        ..join.setup
    });
    observed.news = Some(news(7, &[ANN], true));
    assert_eq!(durable.next_actions(&member_of(7), NOTHING, &observed), []);
    observed.members.push(member(BO, MemberState::Alive));
    let actions = durable.handle_news(&member_of(7), &news(8, &[BO], true), NOTHING, &observed);
    let (own, other) = (ClusterId(7), ClusterId(8));
    assert_eq!(
        actions,
        [
            JoinAction::AskOrigins(other),
            JoinAction::Strangers { own, other }
        ]
    );
}

#[test]
fn each_proposal_may_take_twice_as_long_as_the_one_before() {
    let mut join = Join::new(Setup {
        me: CY,
        manager: true,
        expect: Some(1),
        loopback: false,
        ephemeral: false,
    });
    let mut observed = Observed {
        members: vec![member(CY, MemberState::Alive)],
        ..Observed::default()
    };
    let mut proposed = Vec::new();
    while proposed.len() < 9 {
        let actions = join.next_actions(&fresh(), NOTHING, &observed);
        if actions
            .iter()
            .any(|actions| matches!(actions, JoinAction::Propose(_)))
        {
            let again = !proposed.is_empty();
            assert_eq!(
                actions.contains(&JoinAction::Abort),
                again,
                "the old one is given up"
            );
            proposed.push(observed.now);
        }
        observed.now += BOOTSTRAP_TICK;
    }
    let took: Vec<u64> = proposed
        .windows(2)
        .map(|two| (two[1] - two[0]).as_secs())
        .collect();
    assert_eq!(took, [2, 4, 8, 16, 32, 64, 64, 64]);
}

#[test]
fn a_proposal_ends_when_one_of_its_managers_is_gone() {
    let mut join = Join::new(Setup {
        me: ANN,
        manager: true,
        expect: Some(2),
        loopback: false,
        ephemeral: false,
    });
    let bootstrap = Bootstrap::new(ANN, Record::default());
    let both = [ANN, BO].map(|id| member(id, MemberState::Alive));
    let mut observed = Observed {
        members: both.into(),
        ..Observed::default()
    };
    let status = ManagerStatus {
        expect: 2,
        fresh: true,
        member: None,
        ephemeral: false,
        sees: vec![ANN, BO],
        log: None,
    };
    join.next_actions(&bootstrap, NOTHING, &observed);
    join.handle_status(&bootstrap, BO, Some(status), &observed);
    join.next_actions(&bootstrap, NOTHING, &observed);
    observed.now = Duration::from_millis(300);
    let actions = join.next_actions(&bootstrap, NOTHING, &observed);
    assert!(
        actions.contains(&JoinAction::Propose([ANN, BO].into())),
        "{actions:?}"
    );
    observed.now = Duration::from_millis(400);
    assert!(
        !join
            .next_actions(&bootstrap, NOTHING, &observed)
            .contains(&JoinAction::Abort)
    );
    observed.members[1] = member(BO, MemberState::Failed);
    assert!(
        join.next_actions(&bootstrap, NOTHING, &observed)
            .contains(&JoinAction::Abort)
    );
}

#[test]
fn a_removed_voter_does_not_campaign() {
    let (mut join, _) = cy();
    let mut raft = raft_status(&BTreeSet::from([ANN, CY]));
    assert!(
        join.may_campaign(ClusterId(7), &raft, 3),
        "no news says that it was removed"
    );
    join.note(&member_of(7), Some(&news(7, &[ANN], false)));
    assert!(!join.may_campaign(ClusterId(7), &raft, 8));
    assert!(
        join.may_campaign(ClusterId(7), &raft, 9),
        "its log is as new as the news"
    );
    assert!(
        join.may_campaign(ClusterId(6), &raft, 8),
        "news of another cluster"
    );
    raft.voters.remove(&CY);
    assert!(!join.may_campaign(ClusterId(7), &raft, 9));
}

#[test]
fn unconfirmed_news_does_not_keep_a_voter_from_campaigning() {
    let (mut join, mut observed) = cy();
    let raft = raft_status(&BTreeSet::from([ANN, CY]));
    let (member, without_me) = (member_of(7), news(7, &[ANN], false));
    observed.news = Some(without_me.clone());
    observed.unconfirmed = true;
    let group = OwnGroup {
        runs: Some(&raft),
        written: Some(ClusterId(7)),
        ..NOTHING
    };
    join.next_actions(&member, group, &observed);
    join.handle_news(&member, &without_me, group, &observed);
    assert!(join.may_campaign(ClusterId(7), &raft, 3));
    observed.unconfirmed = false;
    join.next_actions(&member, group, &observed);
    assert!(!join.may_campaign(ClusterId(7), &raft, 3));
}

#[test]
fn tokens_start_above_the_claimed_revision_of_a_dead_cluster() {
    let (join, mut observed) = cy();
    let dead = LeaderNews {
        revision: 900,
        ..news(6, &[BO], true)
    };
    observed.news = Some(news(7, &[CY], true));
    observed.claims = vec![dead];
    assert_eq!(join.revision_of_the_dead(ClusterId(7), &observed), 900);
    assert_eq!(observed.highest_revision(), 900);
    observed.members.push(member(BO, MemberState::Alive));
    assert_eq!(join.revision_of_the_dead(ClusterId(7), &observed), 0);
}

#[test]
fn a_voter_doubts_old_news() {
    let (join, _) = cy();
    let mut raft = raft_status(&BTreeSet::from([ANN, BO, CY]));
    assert!(join.doubts(&raft), "nobody leads");
    raft.leader = Some(ANN);
    assert!(!join.doubts(&raft));
    (raft.leader, raft.leads) = (Some(CY), true);
    assert!(join.doubts(&raft), "no majority has ever answered");
    raft.quorum_heard = Some(Duration::from_secs(2));
    assert!(!join.doubts(&raft));
    raft.quorum_heard = Some(Duration::from_secs(3));
    assert!(join.doubts(&raft));
    raft.voters.remove(&CY);
    assert!(!join.doubts(&raft), "it does not vote");
}

#[test]
fn a_silent_voter_that_is_no_longer_listed_may_come_back() {
    let (mut join, mut observed) = cy();
    observed.now = Duration::from_secs(90_000);
    let silent = Member {
        crashed: false,
        ..member(ANN, MemberState::Failed)
    };
    observed.members = vec![silent.clone()];
    assert!(!join.has_ended(ANN, &observed), "silence is no proof");
    observed.members.clear();
    join.handle_reaped(&silent);
    assert!(
        !join.has_ended(ANN, &observed),
        "a missing list entry is no proof either"
    );
    join.handle_reaped(&member(BO, MemberState::Failed));
    assert!(join.has_ended(BO, &observed), "its process was proven dead");
    join.handle_superseded(ANN);
    assert!(
        join.has_ended(ANN, &observed),
        "another node has its address"
    );
}

#[test]
fn a_silent_voter_that_comes_back_and_then_exits_has_ended() {
    for exit in [MemberState::Left, MemberState::Failed] {
        let (mut join, mut observed) = cy();
        join.handle_reaped(&Member {
            crashed: false,
            ..member(ANN, MemberState::Failed)
        });
        observed.members = vec![member(ANN, exit)];
        assert!(join.has_ended(ANN, &observed), "{exit:?}, still listed");
        join.handle_reaped(&observed.members.remove(0));
        assert!(join.has_ended(ANN, &observed), "{exit:?}, no longer listed");
    }
}

#[test]
fn a_worker_that_leaves_under_the_id_of_a_voter_ends_no_cluster() {
    let (mut join, mut observed) = cy();
    join.setup.loopback = false;
    observed.members.push(member(ANN, MemberState::Left));
    assert!(join.is_over(&news(7, &[ANN], true), &observed));
    observed.members[1].role = Role::Worker;
    assert!(!join.is_over(&news(7, &[ANN], true), &observed));
}
