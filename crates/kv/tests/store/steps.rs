//! Steps: random commands on a few keys. There are few keys, so that the commands often
//! change the same keys.

use dui_kv::{
    Change, CompactionRequest, Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseIds,
    LeaseRevokeRequest, Operand, Operation, PutRequest, RangeRequest, RequestOp, TxnRequest,
    WatchCreateRequest,
};
use proptest::prelude::*;

/// A command, and the time since the previous command.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) later_ms: u64,
    pub(crate) change: Change,
}

pub(crate) fn any_step() -> impl Strategy<Value = Step> {
    (0_u64..1_500, any_change()).prop_map(|(later_ms, change)| Step { later_ms, change })
}

fn any_change() -> impl Strategy<Value = Change> {
    let ids = || prop::collection::vec(1_i64..4, 0..4).prop_map(|ids| LeaseIds { ids });
    prop_oneof![
        8 => any_put().prop_map(Change::Put),
        3 => any_delete().prop_map(Change::Delete),
        6 => any_txn(2).prop_map(Change::Txn),
        2 => (0_i64..40).prop_map(|revision| {
            let physical = false;
            Change::Compact(CompactionRequest { revision, physical })
        }),
        2 => (0_i64..4, 0_i64..5)
            .prop_map(|(id, ttl)| Change::Grant(LeaseGrantRequest { id, ttl })),
        1 => (1_i64..4).prop_map(|id| Change::Revoke(LeaseRevokeRequest { id })),
        1 => ids().prop_map(Change::KeepAlive),
        1 => ids().prop_map(Change::Expire),
        3 => (0_u64..9).prop_map(Change::Sweep),
    ]
}

pub(crate) fn any_key() -> impl Strategy<Value = Vec<u8>> {
    let keys = ["a", "ab", "abc", "b", "ba", "c", "d"];
    prop::sample::select(keys.to_vec()).prop_map(|key| key.as_bytes().to_vec())
}

pub(crate) fn any_range_end() -> impl Strategy<Value = Vec<u8>> {
    let ends = ["", "", "", "\0", "a", "ac", "b", "c"];
    prop::sample::select(ends.to_vec()).prop_map(|end| end.as_bytes().to_vec())
}

fn any_put() -> impl Strategy<Value = PutRequest> {
    let value = prop::sample::select(vec!["", "x", "y"]);
    let lease = prop_oneof![3 => Just(0), 1 => 1_i64..4];
    let keeps = (
        any::<bool>(),
        prop::bool::weighted(0.1),
        prop::bool::weighted(0.1),
    );
    (any_key(), value, lease, keeps).prop_map(|(key, value, lease, keeps)| {
        let (prev_kv, ignore_value, ignore_lease) = keeps;
        PutRequest {
            key,
            value: if ignore_value {
                Vec::new()
            } else {
                value.into()
            },
            lease: if ignore_lease { 0 } else { lease },
            prev_kv,
            ignore_value,
            ignore_lease,
        }
    })
}

fn any_delete() -> impl Strategy<Value = DeleteRangeRequest> {
    (any_key(), any_range_end(), any::<bool>()).prop_map(|(key, range_end, prev_kv)| {
        DeleteRangeRequest {
            key,
            range_end,
            prev_kv,
        }
    })
}

pub(crate) fn any_range() -> impl Strategy<Value = RangeRequest> {
    let revision = || prop_oneof![3 => Just(0), 1 => 1_i64..40];
    let limits = (revision(), revision(), revision(), revision());
    let order = (0_i32..3, 0_i32..5);
    let flags = (any::<bool>(), prop::bool::weighted(0.2));
    let keys = (any_key(), any_range_end(), 0_i64..5);
    (keys, revision(), order, flags, limits).prop_map(|(keys, revision, order, flags, limits)| {
        RangeRequest {
            key: keys.0,
            range_end: keys.1,
            limit: keys.2,
            revision,
            sort_order: order.0,
            sort_target: order.1,
            serializable: false,
            keys_only: flags.0,
            count_only: flags.1,
            min_mod_revision: limits.0,
            max_mod_revision: limits.1,
            min_create_revision: limits.2,
            max_create_revision: limits.3,
        }
    })
}

pub(crate) fn any_watch() -> impl Strategy<Value = WatchCreateRequest> {
    let start = prop_oneof![2 => Just(0), 1 => 1_i64..40];
    let filters = prop::collection::vec(0_i32..2, 0..2);
    let flags = (any::<bool>(), any::<bool>());
    (any_key(), any_range_end(), start, filters, flags).prop_map(
        |(key, range_end, start_revision, filters, (prev_kv, fragment))| WatchCreateRequest {
            key,
            range_end,
            start_revision,
            filters,
            prev_kv,
            fragment,
            ..WatchCreateRequest::default()
        },
    )
}

fn any_compare() -> impl Strategy<Value = Compare> {
    let operand = prop_oneof![
        (0_i64..4).prop_map(|operand| (0, Operand::Version(operand))),
        (0_i64..20).prop_map(|operand| (1, Operand::CreateRevision(operand))),
        (0_i64..20).prop_map(|operand| (2, Operand::ModRevision(operand))),
        prop::sample::select(vec!["", "x"]).prop_map(|value| (3, Operand::Value(value.into()))),
        (0_i64..4).prop_map(|operand| (4, Operand::Lease(operand))),
    ];
    (any_key(), any_range_end(), 0_i32..4, operand).prop_map(|(key, range_end, result, operand)| {
        Compare {
            result,
            target: operand.0,
            key,
            operand: Some(operand.1),
            range_end,
        }
    })
}

fn any_txn(depth: u32) -> BoxedStrategy<TxnRequest> {
    let operations = || prop::collection::vec(any_operation(depth), 0..4);
    let compare = prop::collection::vec(any_compare(), 0..3);
    (compare, operations(), operations())
        .prop_map(|(compare, success, failure)| TxnRequest {
            compare,
            success,
            failure,
        })
        .boxed()
}

fn any_operation(depth: u32) -> BoxedStrategy<RequestOp> {
    let plain = prop_oneof![
        any_range().prop_map(Operation::Range),
        any_put().prop_map(Operation::Put),
        any_delete().prop_map(Operation::Delete),
    ];
    let operation = match depth {
        0 => plain.boxed(),
        _ => prop_oneof![4 => plain, 1 => any_txn(depth - 1).prop_map(Operation::Txn)].boxed(),
    };
    operation
        .prop_map(|operation| RequestOp {
            request: Some(operation),
        })
        .boxed()
}
