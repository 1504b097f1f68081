//! Readback: a request that the leader admits survives a log record, an append request, a snapshot
//! and a backup.
//!
//! The input is a list of encoded commands. Random bytes rarely nest deeply, so each command comes
//! with a number of transactions to wrap around its own.

#![no_main]

use dui_kv::{Change, Command, Operation, RequestId, RequestOp, TxnRequest};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|requests: Vec<(u8, Option<u8>, &[u8])>| {
    dui_raft::readback::assert_survival(requests.into_iter().filter_map(change));
});

fn change((levels, id, bytes): (u8, Option<u8>, &[u8])) -> Option<Change> {
    let change = match Command::read(bytes)?.change? {
        Change::Txn(txn) => Change::Txn((0..levels % 64).fold(txn, |txn, _| around(txn))),
        other => other,
    };
    Some(match id.map(u64::from) {
        Some(number) => change.once(RequestId { series: 1, number }),
        None => change,
    })
}

fn around(txn: TxnRequest) -> TxnRequest {
    let request = Some(Operation::Txn(txn));
    TxnRequest {
        success: vec![RequestOp { request }],
        ..TxnRequest::default()
    }
}
