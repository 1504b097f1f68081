//! Tests that requests are encoded and decoded correctly, and that impossible messages are refused.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;

use dui_managers::bootstrap::Decision;
use dui_managers::ids::ManagerKind;
use dui_managers::state::{Command, Gone, ViewMember};
use openraft::EntryPayload;
use proptest::prelude::*;

use super::*;
use crate::state_machine::Agreed;
use crate::types::{Entry, Membership, StoredMembership};

const ANN: NodeId = NodeId(1);
const BO: NodeId = NodeId(2);
const GREEN: ClusterId = ClusterId(7);

fn id(term: u64, node: NodeId, index: u64) -> LogId {
    let leader = openraft::impls::leader_id_adv::LeaderId {
        term,
        node_id: RaftId(node),
    };
    LogId::new(leader, index)
}

fn membership() -> Membership {
    let configs = vec![
        BTreeSet::from([RaftId(ANN)]),
        BTreeSet::from([RaftId(ANN), RaftId(BO)]),
    ];
    let kinds = [(ANN, false), (BO, true), (NodeId(3), true)];
    let nodes = kinds.map(|(id, ephemeral)| (RaftId(id), ManagerKind { ephemeral }));
    Membership::new(configs, std::collections::BTreeMap::from(nodes)).unwrap()
}

fn seen() -> ViewMember {
    ViewMember {
        id: ANN,
        name: "ann".into(),
        address: "127.0.0.1:7781".into(),
        manager: true,
    }
}

fn entries() -> Vec<Entry> {
    let view = Command::View {
        joined: vec![seen()],
        gone: vec![Gone { id: BO, left: true }],
    };
    let commands = [
        Command::Decide {
            decision: Decision::Created,
            base: 9,
        },
        Command::Elected {
            leader: ANN,
            term: 3,
            above: 12,
        },
        view,
        Command::Demote {
            manager: BO,
            demoted: true,
        },
    ];
    let mut payloads = vec![EntryPayload::Blank, EntryPayload::Membership(membership())];
    payloads.extend(commands.map(EntryPayload::Normal));
    let numbered = payloads.into_iter().enumerate();
    numbered
        .map(|(index, payload)| Entry {
            log_id: id(3, ANN, index as u64),
            payload,
        })
        .collect()
}

fn append(entries: Vec<Entry>) -> AppendEntriesRequest<Types> {
    AppendEntriesRequest {
        vote: Vote::new_committed(3, RaftId(ANN)),
        prev_log_id: None,
        entries,
        leader_commit: Some(id(3, ANN, 1)),
    }
}

fn vote(of: NodeId) -> VoteRequest<Types> {
    VoteRequest {
        vote: Vote::new(4, RaftId(of)),
        last_log_id: Some(id(3, ANN, 5)),
        leadership_transfer_from: Some(Vote::new(4, RaftId(of))),
    }
}

fn snapshot_meta() -> SnapshotMeta {
    SnapshotMeta {
        last_log_id: Some(id(3, ANN, 5)),
        last_membership: StoredMembership::new(Some(id(2, BO, 1)), membership()),
    }
}

fn snapshot() -> Request {
    let vote = Vote::new_committed(3, RaftId(ANN));
    Request::Snapshot(vote, snapshot_meta(), vec![1, 2, 3])
}

fn snapshot_part() -> Request {
    let part = SnapshotPart {
        sending: 2,
        offset: 300,
        last: true,
        bytes: vec![1, 2, 3],
    };
    let vote = Vote::new_committed(3, RaftId(ANN));
    Request::SnapshotPart(vote, snapshot_meta(), part)
}

fn rafts() -> [Request; 6] {
    let transfer = TransferLeaderRequest::new(
        Vote::new_committed(3, RaftId(ANN)),
        RaftId(BO),
        Some(id(3, ANN, 5)),
    );
    [
        Request::Append(append(entries())),
        Request::Vote(vote(BO)),
        Request::PreVote(vote(BO)),
        snapshot(),
        Request::Transfer(transfer),
        snapshot_part(),
    ]
}

fn answers() -> Vec<Response> {
    vec![
        Response::Append(AppendEntriesResponse::Success),
        Response::Append(AppendEntriesResponse::Conflict),
        Response::Append(AppendEntriesResponse::PartialSuccess(Some(id(1, ANN, 2)))),
        Response::Append(AppendEntriesResponse::PartialSuccess(None)),
        Response::Append(AppendEntriesResponse::HigherVote(Vote::new(9, RaftId(BO)))),
        Response::Vote(VoteResponse::new(Vote::new(4, RaftId(BO)), None, true), 0),
        Response::Vote(
            VoteResponse::new(Vote::new(4, RaftId(BO)), None, false),
            8_000,
        ),
        Response::Snapshot(SnapshotResponse::new(Vote::new(4, RaftId(BO)))),
        Response::Other(rpc::Response::Done),
    ]
}

#[test]
fn every_request_and_every_response_is_decoded_as_it_was_encoded() {
    for raft in rafts() {
        let (cluster, decoded) = Request::decode(&raft.encode(GREEN)).unwrap().unwrap();
        assert_eq!(cluster, GREEN);
        assert_eq!(format!("{decoded:?}"), format!("{raft:?}"));
    }
    for answer in answers() {
        let decoded = Response::decode(&answer.encode()).unwrap();
        assert_eq!(format!("{decoded:?}"), format!("{answer:?}"));
    }
    let other = rpc::Request::Views(GREEN, 7).encode();
    assert!(matches!(Request::decode(&other), Ok(None)));
}

#[test]
fn no_manager_may_use_the_id_of_another() {
    let mine = Request::Append(append(entries()));
    mine.check(ANN).unwrap();
    snapshot().check(ANN).unwrap();
    for forged in [
        mine,
        snapshot(),
        snapshot_part(),
        Request::Vote(vote(ANN)),
        Request::PreVote(vote(ANN)),
    ] {
        assert_eq!(forged.check(BO), Err("it uses another manager's id"));
    }
}

#[test]
fn what_the_library_relies_on_is_checked_before() {
    let mut gap = append(entries());
    gap.entries.remove(2);
    assert!(
        Request::Append(gap).check(ANN).is_err(),
        "a record is missing"
    );
    let mut late = append(Vec::new());
    late.prev_log_id = Some(id(9, ANN, 5));
    assert!(
        Request::Append(late).check(ANN).is_err(),
        "of a later leader"
    );
    let mut huge = vote(BO);
    huge.vote = Vote::new(u64::MAX, RaftId(BO));
    assert!(Request::Vote(huge).check(BO).is_err(), "no term is as high");
    let mut far = append(Vec::new());
    far.leader_commit = Some(id(3, ANN, u64::MAX));
    assert!(
        Request::Append(far).check(ANN).is_err(),
        "no index is as high"
    );
}

#[test]
fn an_answer_that_does_not_fit_its_request_never_reaches_the_library() {
    use AppendEntriesResponse::{Conflict, PartialSuccess};
    let at = |index| Some(id(3, ANN, index));
    assert!(Conflict.into_result(None, at(5)).is_err());
    assert!(matches!(Conflict.into_result(at(2), at(5)), Ok(Err(_))));
    for (index, fits) in [(1, false), (2, true), (5, true), (6, false)] {
        let result = PartialSuccess(at(index)).into_result(at(2), at(5));
        assert_eq!(result.ok(), fits.then_some(Ok(at(index))));
    }
}

#[test]
fn an_answer_converts_to_that_of_a_stream_and_back() {
    use AppendEntriesResponse::{Conflict, HigherVote, PartialSuccess, Success};
    let at = |index| Some(id(3, ANN, index));
    for answer in [Success, Conflict, HigherVote(Vote::new(9, RaftId(BO)))] {
        let streamed = answer.clone().into_stream_result(at(2), at(5));
        assert_eq!(AppendEntriesResponse::from(streamed), answer);
    }
    assert_eq!(Success.into_stream_result(at(2), at(5)), Ok(at(5)));
    let partial = PartialSuccess(at(3)).into_stream_result(at(2), at(5));
    assert_eq!(partial, Ok(at(3)));
}

#[test]
fn too_many_records_are_refused_before_they_take_memory() {
    let blank = Entry {
        log_id: id(3, ANN, 0),
        payload: EntryPayload::Blank,
    };
    for (count, fits) in [(ENTRIES_MAX, true), (ENTRIES_MAX + 1, false)] {
        let many = append(vec![blank.clone(); count]);
        let bytes = Request::Append(many).encode(GREEN);
        assert_eq!(counts(&bytes).is_some(), fits);
        assert_eq!(Request::decode(&bytes).is_ok(), fits, "{count}");
    }
}

proptest! {
    #[test]
    fn bytes_from_anywhere_are_read_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let _ = Request::decode(&bytes);
        let _ = Response::decode(&bytes);
    }

    #[test]
    fn a_flipped_byte_is_read_or_refused(place in any::<prop::sample::Index>(), by in 1_u8..) {
        for raft in rafts() {
            let mut bytes = raft.encode(GREEN);
            let place = place.index(bytes.len());
            bytes[place] ^= by;
            if let Ok(Some((_, raft))) = Request::decode(&bytes) {
                let _ = raft.check(ANN);
            }
        }
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// These bytes must not change. The nodes of a cluster can run different versions of dui, and a
/// node can read a data directory that another version has written.
#[test]
fn the_bytes_on_the_wire_and_on_disk_stay_the_same() {
    let mut all: Vec<Vec<u8>> = rafts()
        .iter()
        .map(|request| request.encode(GREEN))
        .collect();
    all.extend(answers().iter().map(Response::encode));
    all.extend(entries().iter().map(encode_entry));
    let mut agreed = Agreed::default();
    for entry in entries() {
        agreed.take(entry);
    }
    all.push(crate::state_machine::pieces(&agreed).flatten().collect());
    let all: Vec<String> = all.iter().map(|bytes| hex(bytes)).collect();
    let golden: Vec<&str> = include_str!("golden.txt").lines().collect();
    assert_eq!(all, golden);
}
