//! Tests of queries against the responses that are built at once. Batches and pieces are tiny here.

#![allow(clippy::unwrap_used)]

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::request::{Change, Command, Compare, DeleteRangeRequest, PutRequest};
use crate::store::Store;

const HEADER: Header = Header {
    cluster_id: 1,
    member_id: 2,
    revision: 0,
    raft_term: 3,
};

fn any_write() -> impl Strategy<Value = Operation> {
    let put = (1..40_u8, vec(0..3_u8, 0..150)).prop_map(|(key, value)| PutRequest {
        key: vec![key],
        value,
        prev_kv: true,
        ..PutRequest::default()
    });
    let delete = (1..40_u8, 1..9_u8).prop_map(|(key, keys)| DeleteRangeRequest {
        key: vec![key],
        range_end: vec![key + keys],
        prev_kv: true,
    });
    prop_oneof![9 => put.prop_map(Operation::Put), 1 => delete.prop_map(Operation::Delete)]
}

prop_compose! {
    fn any_range()(
        (key, end) in (1..12_u8, prop_oneof![Just(0), 0..45_u8]),
        [limit, revision, min_mod_revision] in [(); 3].map(|()| prop_oneof![Just(0), 0..32_i64]),
        (sort_order, sort_target) in prop_oneof![Just((0, 0)), (0..3, 0..5)],
        [keys_only, count_only] in [0.3, 0.1].map(prop::bool::weighted),
    ) -> RangeRequest {
        RangeRequest {
            key: vec![key], range_end: vec![end], limit, revision, min_mod_revision,
            sort_order, sort_target, keys_only, count_only,
            ..RangeRequest::default()
        }
    }
}

fn txn(operations: impl IntoIterator<Item = Operation>) -> TxnRequest {
    let operations = operations.into_iter().map(Some);
    TxnRequest {
        success: operations.map(|request| RequestOp { request }).collect(),
        ..TxnRequest::default()
    }
}

fn write(store: &mut Store, operation: Operation) -> Response {
    let change = Some(Change::Txn(txn([Operation::Txn(txn([operation]))])));
    store.apply(&Command { now_ms: 1, change }).unwrap()
}

fn compare(answer: Answer, expected: &Response) {
    assert_eq!(&answer.clone().into_response(), expected);
    let (pieces, expected) = (answer.pieces(&HEADER), expected.encode(&HEADER));
    assert_eq!(pieces.left(), expected.len());
    let pieces: Vec<_> = pieces.collect();
    assert!(pieces.iter().all(|piece| piece.len() <= 80), "{pieces:?}");
    assert_eq!(pieces.concat(), expected);
}

proptest! {
    #[test]
    fn the_pieces_are_the_response_whatever_is_written_meanwhile(
        before in vec(any_write(), 30..80),
        ranges in vec(any_range(), 1..5),
        compared in 1..60_u8,
        meanwhile in vec(any_write(), 10),
    ) {
        let mut store = Store::default();
        for operation in before {
            let response = write(&mut store, operation);
            compare(response.clone().into(), &response);
        }
        let mut all = txn(ranges.iter().cloned().map(Operation::Range));
        all.failure = all.success[1..].to_vec();
        all.compare = vec![Compare { key: vec![compared], ..Compare::default() }];
        let mut reads = vec![(store.read_txn(&all).unwrap(), store.answer(&Query::Txn(all)))];
        for range in ranges {
            reads.push((store.range(&range), store.answer(&Query::Range(range))));
        }
        for operation in meanwhile {
            write(&mut store, operation);
        }
        for (expected, answer) in reads {
            prop_assert_eq!(answer.as_ref().err(), expected.as_ref().err());
            if let (Ok(answer), Ok(expected)) = (answer, expected) {
                prop_assert!(answer.records() <= BATCH + 3);
                compare(answer, &expected);
            }
        }
    }
}
