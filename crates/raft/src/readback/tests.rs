//! An admitted request comes back whole. A manager refuses all that it cannot read whole.

#![allow(clippy::unwrap_used)]

use dui_kv::{
    CompactionRequest, DeleteRangeRequest, Error, LeaseGrantRequest, LeaseIds, NESTING_MAX,
    Operation, PutRequest, RangeRequest, RequestId, RequestOp, TxnRequest,
};
use dui_managers::state::format::BadRecord;
use dui_managers::version::ClusterVersion;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use prost::encoding::{DecodeContext, bytes, decode_key, skip_field};

use super::*;
use crate::rpc::fields;
use crate::types::raise_to;

const ID: RequestId = RequestId {
    series: 1,
    number: 1,
};

fn put() -> Operation {
    Operation::Put(PutRequest {
        key: b"k".into(),
        ..PutRequest::default()
    })
}

/// A transaction with this many transactions between itself and the operation.
fn nested(levels: usize, operation: Operation) -> Change {
    let around = |operation| TxnRequest {
        success: vec![RequestOp {
            request: Some(operation),
        }],
        ..TxnRequest::default()
    };
    Change::Txn((0..levels).fold(around(operation), |txn, _| around(Operation::Txn(txn))))
}

fn kv(change: Change) -> Entry {
    record(
        1,
        Command::Kv(dui_kv::Command {
            now_ms: 1,
            change: Some(change),
        }),
    )
}

fn change() -> impl Strategy<Value = Change> {
    let key = || prop::collection::vec(0..3_u8, 0..3);
    let operation = prop_oneof![
        3 => (key(), any::<Vec<u8>>(), -1..2_i64, any::<bool>()).prop_map(|(key, value, lease, prev_kv)| Operation::Put(PutRequest { key, value, lease, prev_kv, ..PutRequest::default() })),
        1 => (key(), key()).prop_map(|(key, range_end)| Operation::Delete(DeleteRangeRequest { key, range_end, prev_kv: true })),
        1 => (key(), any::<i64>(), any::<i32>()).prop_map(|(key, limit, sort_order)| Operation::Range(RangeRequest { key, limit, sort_order, ..RangeRequest::default() })),
    ];
    let levels = prop_oneof![0..3_usize, 44..52_usize];
    let change = prop_oneof![
        6 => (levels, operation).prop_map(|(levels, operation)| nested(levels, operation)),
        2 => (any::<i64>(), -1..2_i64).prop_map(|(ttl, id)| Change::Grant(LeaseGrantRequest { ttl, id })),
        1 => (-1..6_i64).prop_map(|revision| Change::Compact(CompactionRequest { revision, physical: false })),
        1 => (0..3_u64).prop_map(Change::Sweep),
    ];
    (change, prop::collection::vec(any::<u64>(), 0..3)).prop_map(|(change, ids)| {
        ids.into_iter().fold(change, |change, series| {
            change.once(RequestId { series, ..ID })
        })
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn an_admitted_request_survives(changes in prop::collection::vec(change(), 1..16)) {
        assert_survival(changes);
    }
}

#[test]
fn the_limit_is_the_deepest_request_that_every_manager_reads() {
    assert_eq!(
        assert_survival([
            nested(NESTING_MAX, put()),
            nested(NESTING_MAX - 1, put()).once(ID)
        ]),
        2
    );
    for deeper in [
        nested(NESTING_MAX + 1, put()),
        nested(NESTING_MAX, put()).once(ID),
    ] {
        assert_eq!(deeper.check(), Err(Error::TooManyOperations));
        RecordOfVersion2::decode(&encode_entry(&kv(deeper))[..]).unwrap_err();
    }
}

#[test]
fn no_kind_of_change_outgrows_a_record() {
    let ids = vec![i64::MAX; 200_000];
    assert_eq!(
        Change::KeepAlive(LeaseIds { ids }).check(),
        Err(Error::TooLarge)
    );
}

#[test]
fn the_deepest_record_that_any_leader_has_written_is_read() {
    let entry = kv(nested(127, put()).once(ID));
    assert_eq!(decode_entry(&*encode_entry(&entry)), Ok(entry));
    decode_entry(&*encode_entry(&kv(nested(160, put())))).unwrap_err();
}

/// Adds an unknown field to the message that these field numbers lead to.
fn with_unknown(message: &[u8], path: &[u32]) -> Vec<u8> {
    let Some((wanted, deeper)) = path.split_first() else {
        return [message, &[0xf8, 0x07, 1]].concat();
    };
    let mut rest = message;
    loop {
        let start = message.len() - rest.len();
        let (number, kind) = decode_key(&mut rest).unwrap();
        skip_field(kind, number, &mut rest, DecodeContext::default()).unwrap();
        if number == *wanted {
            let (_, inner) = fields(&message[start..]).next().unwrap();
            let mut out = message[..start].to_vec();
            bytes::encode(number, &with_unknown(inner, deeper), &mut out);
            return [&out, rest].concat();
        }
    }
}

#[test]
fn a_record_with_an_unknown_field_at_any_depth_is_refused() {
    let bytes = encode_entry(&kv(nested(1, put()).once(ID)));
    let to_the_put = [7, 13, 4, 2, 4, 2, 2];
    let paths = (0..=to_the_put.len()).map(|depth| &to_the_put[..depth]);
    for path in paths.chain([&[1][..], &[7, 13, 1]]) {
        assert_eq!(
            decode_entry(&*with_unknown(&bytes, path)),
            Err(BadRecord::UNKNOWN),
            "{path:?}"
        );
    }
}

fn state() -> State {
    let mut agreed = Agreed::default();
    agreed.take(kv(nested(0, put()).once(ID)));
    agreed.take(kv(Change::Grant(LeaseGrantRequest { ttl: 9, id: 9 })));
    State::clone(&agreed.state)
}

#[test]
fn a_state_with_an_unknown_field_at_any_depth_is_refused() {
    let bytes = state().encode();
    for path in [
        &[][..],
        &[9],
        &[21],
        &[21, 2],
        &[21, 2, 1],
        &[21, 2, 4],
        &[21, 5],
        &[21, 6, 1],
    ] {
        assert_eq!(
            State::decode(&with_unknown(&bytes, path)),
            Err(BadRecord::UNKNOWN),
            "{path:?}"
        );
    }
}

#[test]
fn a_later_cluster_version_is_refused() {
    let later = ClusterVersion(ClusterVersion::NEWEST.0 + 1);
    let entry = Entry {
        payload: EntryPayload::Normal(raise_to(later)),
        ..kv(Change::Sweep(0))
    };
    assert_eq!(
        decode_entry(&*encode_entry(&entry)),
        Err(BadRecord::UNKNOWN)
    );
    let mut state = state();
    state.raise_version(later);
    assert_eq!(State::decode(&state.encode()), Err(BadRecord::UNKNOWN));
}

/// If two builds hashed one state differently, an upgrade would look like damage.
#[test]
fn the_bytes_that_managers_hash_stay_the_same() {
    let mut agreed = Agreed {
        state: state().into(),
        ..Agreed::default()
    };
    for id in 10..1_000_i64 {
        agreed.take(kv(Change::Grant(LeaseGrantRequest { ttl: 9, id })));
        let put = PutRequest {
            key: vec![id as u8],
            value: vec![1; 500],
            lease: id,
            ..PutRequest::default()
        };
        agreed.take(kv(Change::Put(put).once(RequestId {
            series: id as u64,
            ..ID
        })));
    }
    assert_eq!(
        &blake3::hash(&agreed.state.encode()).to_hex()[..16],
        "d4f3fd92c3e67f97"
    );
}
