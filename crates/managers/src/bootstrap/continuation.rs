//! Continuation: tests how `continue_as` changes the durable record of a manager. This
//! method is called when a recovery creates a new cluster.

use super::*;

const ANN: NodeId = NodeId(1);
const BO: NodeId = NodeId(2);
const NEW: ClusterId = ClusterId(9);

fn proposal() -> Proposal {
    let voters = vec![ANN, BO];
    Proposal::received(ClusterId(7), voters).unwrap_or_else(|| unreachable!("in order"))
}

/// Returns the manager Ann, which has accepted a proposal. `member` is the cluster that Ann belongs
/// to, if any.
fn ann(member: Option<ClusterId>) -> Bootstrap {
    let record = Record {
        slot: Some(proposal()),
        member,
        ..Record::default()
    };
    Bootstrap::new(ANN, record)
}

#[test]
fn one_write_moves_a_manager_from_the_old_cluster_to_the_new_one() {
    let old = proposal().id();
    let mut ann = ann(Some(old));
    assert_eq!(ann.continue_as(NEW), [Output::Write, Output::Serve(NEW)]);
    assert_eq!(ann.record().member, Some(NEW));
    assert_eq!(ann.record().slot, None);
    assert!(ann.record().abandoned.contains(&old));
    // Bo still asks about the old proposal. Ann answers that the proposal was abandoned, so
    // Bo can give up the proposal.
    let answers = ann.handle(BO, &proposal(), Message::Query, true);
    let message = Message::Decided(Decision::Abandoned);
    assert_eq!(answers, [send(BO, &proposal(), message)]);
    assert_eq!(ann.join(old), [], "it never joins the old cluster again");
}

#[test]
fn a_late_answer_does_not_delete_the_log_of_a_formed_cluster() {
    // Ann has sent Bo a query about the proposal. Bo answers after it has left the cluster. Before
    // the answer arrives, Ann learns that the cluster was created.
    for late in [Message::Decided(Decision::Abandoned), Message::Veto] {
        let mut ann = ann(None);
        ann.decided(Decision::Created);
        let formed = ann.record().clone();
        assert_eq!(ann.handle(BO, &proposal(), late, true), [], "{late:?}");
        assert_eq!(ann.record(), &formed, "{late:?}");
    }
}

#[test]
fn an_undecided_proposal_is_decided_first() {
    let mut ann = ann(None);
    assert!(ann.is_undecided());
    assert_eq!(ann.continue_as(NEW), []);
    assert_eq!(ann.record().member, None);
}

#[test]
fn a_fresh_manager_drops_its_own_proposal() {
    let mut ann = Bootstrap::new(ANN, Record::default());
    ann.propose(proposal());
    assert!(ann.is_undecided());
    assert_eq!(ann.continue_as(NEW), [Output::Write, Output::Serve(NEW)]);
    assert!(!ann.is_undecided());
    let late = ann.handle(BO, &proposal(), Message::Accepted, true);
    assert_eq!(late, [], "its acceptance comes too late");
}
