//! Tests: how requests and responses are encoded and decoded.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::state::ViewMember;

const ANN: NodeId = NodeId(1);
const BO: NodeId = NodeId(2);
const GREEN: ClusterId = ClusterId(7);

fn seen() -> ViewMember {
    ViewMember {
        id: ANN,
        name: "ann".into(),
        address: "127.0.0.1:7781".into(),
        manager: true,
    }
}

fn requests() -> Vec<Request> {
    let proposal = Proposal::new("green", BTreeSet::from([ANN, BO]), 5).unwrap();
    let messages = MESSAGES.map(|message| Request::Proposal(proposal.clone(), message, None));
    let mut requests = Vec::from(messages);
    for ephemeral in [false, true] {
        let kind = Some(ManagerKind { ephemeral });
        requests.push(Request::Proposal(proposal.clone(), Message::Propose, kind));
    }
    requests.extend([Request::Status, Request::Views(GREEN, 7)]);
    let operations = [
        Operation::Promote(ANN),
        Operation::Demote(ANN),
        Operation::Move(BO),
        Operation::Remove(BO),
    ];
    requests.extend(operations.map(|operation| Request::Operate(GREEN, operation)));
    requests
}

fn answers() -> Vec<Response> {
    let view = View {
        number: 3,
        revision: 8,
        joined: vec![seen()],
        gone: Vec::new(),
    };
    vec![
        Response::Done,
        Response::Status(ManagerStatus {
            expect: 3,
            fresh: true,
            member: Some(GREEN),
            ephemeral: true,
            sees: vec![ANN, BO],
            log: None,
        }),
        Response::Views(Views::Next(vec![view])),
        Response::Views(Views::Next(Vec::new())),
        Response::Views(Views::Whole(View {
            number: 4,
            revision: 9,
            joined: vec![seen()],
            gone: Vec::new(),
        })),
        Response::Refused {
            code: "busy".into(),
            why: "try again".into(),
        },
    ]
}

#[test]
fn every_request_and_every_response_is_decoded_as_it_was_encoded() {
    for request in requests() {
        let reported = Request::decode(&request.encode()).unwrap();
        assert_eq!(format!("{reported:?}"), format!("{request:?}"));
    }
    for answer in answers() {
        let reported = Response::decode(&answer.encode()).unwrap();
        assert_eq!(format!("{reported:?}"), format!("{answer:?}"));
    }
}

proptest! {
    #[test]
    fn bytes_from_anywhere_are_read_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let _ = Request::decode(&bytes);
        let _ = Response::decode(&bytes);
    }
}

#[test]
fn a_news_request_and_its_response_are_decoded_and_an_older_manager_refuses_the_request() {
    let request = Request::News(ClusterId(9));
    assert!(
        matches!(Request::decode(&request.encode()), Ok(Request::News(id)) if id == ClusterId(9))
    );
    // An older version of dui skips the field `news`, because it does not know the field. Only the
    // cluster id remains, so the older version refuses the request.
    let known = wire::Request {
        cluster: clusters_out(&[ClusterId(9)]),
        ..wire::Request::default()
    };
    assert!(Request::decode(&known.encode_to_vec()).is_err());
    let news = |revision| LeaderNews {
        cluster_id: 9,
        revision,
        leader: NodeId(1),
        term: 3,
        elected_at: 7,
        view: 2,
        voters: vec![NodeId(1), NodeId(2)],
        ephemeral: true,
    };
    for reported in [None, Some(news(8)), Some(news(1 << 62))] {
        let answer = Response::decode(&Response::News(reported.clone()).encode());
        assert!(matches!(answer, Ok(Response::News(decoded)) if decoded == reported));
    }
    let huge = Response::News(Some(news((1 << 62) + 1))).encode();
    assert!(Response::decode(&huge).is_err());
    for cut in [vec![1], vec![0xff; 40]] {
        let bad = wire::Response {
            news: Some(cut),
            ..wire::Response::default()
        };
        assert!(Response::decode(&bad.encode_to_vec()).is_err());
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The encoding must not change, because a cluster can mix two versions of dui.
#[test]
fn the_bytes_on_the_wire_stay_the_same() {
    let requests = requests().into_iter().map(|request| request.encode());
    let all = requests.chain(answers().into_iter().map(|answer| answer.encode()));
    let all: Vec<String> = all.map(|bytes| hex(&bytes)).collect();
    let golden: Vec<&str> = include_str!("golden.txt").lines().collect();
    assert_eq!(all, golden);
}
