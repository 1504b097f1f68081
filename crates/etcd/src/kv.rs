//! Kv: reads, writes, transactions and compactions.

use bytes::Bytes;
use dui_kv::{
    Body, Change, CompactionRequest, Header, Operation, RangeRequest, RequestOp, Store, TxnRequest,
};
use dui_node::Budget;
use tonic::Status;

use crate::codec::decode;
use crate::error::{refused, status};
use crate::memory;
use crate::service::{Etcd, apart};

/// A read of at most this many keys runs on the current thread. A larger read runs on another
/// thread.
const KEYS_HERE_MAX: usize = 1_000;

/// Whether any manager can answer this `RangeRequest` from its own copy, even if that copy
/// is stale.
pub(crate) fn is_serializable(request: &Bytes) -> bool {
    decode(request.clone()).is_ok_and(|range: RangeRequest| range.serializable)
}

/// Whether any manager can answer this `TxnRequest` from its own copy; see [`is_serializable`].
pub(crate) fn is_serializable_txn(request: &Bytes) -> bool {
    decode_txn(request.clone()).is_ok_and(|txn| has_only_serializable_reads(&txn))
}

pub(crate) async fn range(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let request: RangeRequest = decode(request)?;
    request.check().map_err(refused)?;
    let header = etcd.header().await?;
    let store = store_to_read(etcd, request.serializable).await?;
    let budget = etcd.budget().clone();
    if is_short(&store, &request).map_err(refused)? {
        return read(&store, &request, &header, &budget);
    }
    apart(move || read(&store, &request, &header, &budget)).await?
}

pub(crate) async fn put(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    write(etcd, Change::Put(decode(request)?)).await
}

pub(crate) async fn delete(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    write(etcd, Change::Delete(decode(request)?)).await
}

pub(crate) async fn txn(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let txn = decode_txn(request)?;
    if !is_read_only(&txn) {
        return write(etcd, Change::Txn(txn)).await;
    }
    txn.check().map_err(refused)?;
    let header = etcd.header().await?;
    let store = store_to_read(etcd, has_only_serializable_reads(&txn)).await?;
    let is_short = store.visits(&txn).map_err(refused)? <= KEYS_HERE_MAX;
    let budget = etcd.budget().clone();
    let read = move || {
        let response = store.read_txn(&txn);
        let response = response.ok_or_else(|| Status::internal("dui: this transaction writes"))?;
        memory::encode(&response.map_err(refused)?, &header, &budget)
    };
    match is_short {
        true => read(),
        false => apart(read).await?,
    }
}

pub(crate) async fn compact(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let request: CompactionRequest = decode(request)?;
    let response = write(etcd, Change::Compact(request)).await?;
    if request.physical {
        swept(etcd).await;
    }
    Ok(response)
}

/// Writes a change, and returns the response.
pub(crate) async fn write(etcd: &Etcd, change: Change) -> Result<Bytes, Status> {
    // Get the header before the write, because `header()` can fail. If it failed after the
    // write, the client would wrongly conclude that nothing has changed.
    let header = etcd.header().await?;
    if let Some(txn) = txn_in(&change) {
        etcd.copy()?.visits(txn).map_err(refused)?;
    }
    let response = etcd.write(change).await?;
    match memory::is_excessive(&response, etcd.budget()) {
        // The change was applied, but its response is too large to send. This error tells
        // the client to read the current state instead.
        true => Err(refused(dui_kv::Error::DoneBefore)),
        false => Ok(response.encode(&header).into()),
    }
}

fn txn_in(change: &Change) -> Option<&TxnRequest> {
    match change {
        Change::Txn(txn) => Some(txn),
        Change::Once(once) => txn_in(once.change.as_ref()?),
        _ => None,
    }
}

/// Returns the store to read from. A serializable read uses this node's own copy, which can be
/// stale. Other reads use a copy that contains all earlier writes.
async fn store_to_read(etcd: &Etcd, is_serializable: bool) -> Result<Store, Status> {
    match is_serializable {
        true => etcd.copy(),
        false => etcd.consistent().read().await.map_err(status),
    }
}

/// Waits until the store has freed the memory of all compacted revisions.
async fn swept(etcd: &Etcd) {
    let Some(mut changes) = etcd.consistent().changes() else {
        return;
    };
    while etcd.copy().is_ok_and(|store| !store.is_swept()) {
        if changes.changed().await.is_err() {
            return;
        }
    }
}

pub(crate) fn decode_txn(request: Bytes) -> Result<TxnRequest, Status> {
    TxnRequest::check_bytes(&request).map_err(refused)?;
    decode(request)
}

pub(crate) fn is_read_only(txn: &TxnRequest) -> bool {
    let reads = |operation: &RequestOp| matches!(operation.request, Some(Operation::Range(_)));
    txn.success.iter().chain(&txn.failure).all(reads)
}

/// Whether `txn` has at least one operation, and all its operations are serializable reads. Unlike
/// etcd, dui does not treat a transaction without operations as serializable. Such a transaction
/// asks whether its conditions are true now, so it must not run on a stale copy.
fn has_only_serializable_reads(txn: &TxnRequest) -> bool {
    let mut operations = txn.success.iter().chain(&txn.failure).peekable();
    operations.peek().is_some()
        && operations.all(|operation| {
            matches!(&operation.request, Some(Operation::Range(range)) if range.serializable)
        })
}

fn is_short(store: &Store, request: &RangeRequest) -> Result<bool, dui_kv::Error> {
    if request.range_end.is_empty() || request.count_only {
        return Ok(true);
    }
    let count = store.range(&RangeRequest {
        key: request.key.clone(),
        range_end: request.range_end.clone(),
        revision: request.revision,
        count_only: true,
        ..RangeRequest::default()
    })?;
    Ok(matches!(count.body, Body::Range(range) if range.count <= KEYS_HERE_MAX))
}

fn read(
    store: &Store,
    request: &RangeRequest,
    header: &Header,
    budget: &Budget,
) -> Result<Bytes, Status> {
    let response = store.range(request).map_err(refused)?;
    memory::encode(&response, header, budget)
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn a_transaction_needs_no_leader_if_it_has_only_serializable_reads() {
        let read = |serializable| RequestOp {
            request: Some(Operation::Range(RangeRequest {
                serializable,
                ..RangeRequest::default()
            })),
        };
        let is_serializable = |success, failure| {
            let txn = TxnRequest {
                success,
                failure,
                ..TxnRequest::default()
            };
            is_serializable_txn(&txn.encode_to_vec().into())
        };
        assert!(is_serializable(vec![read(true)], vec![read(true)]));
        assert!(!is_serializable(vec![read(true)], vec![read(false)]));
        assert!(!is_serializable(Vec::new(), Vec::new()));
    }
}
