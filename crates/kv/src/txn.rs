//! Txn: applies a single operation, or several operations in one revision.
//!
//! A transaction has three steps, as in etcd. First, all conditions are evaluated on the
//! state before the transaction. This includes the conditions of nested transactions.
//! Second, every operation that will run is checked, so that no operation can fail later.
//! Third, the operations run, and each operation sees the results of the earlier
//! operations.

use crate::error::Error;
use crate::keys::Keys;
use crate::leases::Leases;
use crate::record::{KeyValue, Record};
use crate::request::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, Operand, Operation, PutRequest,
    RequestOp, TxnRequest,
};
use crate::response::{Body, Response};
use crate::versions::Versions;

/// Returns an error if the lease of `put` does not exist. Also returns an error if `put` asks to
/// keep the old value or lease, but the key does not exist.
pub(crate) fn check_put(
    versions: &Versions,
    leases: &Leases,
    put: &PutRequest,
) -> Result<(), Error> {
    if put.lease != 0 && leases.get(put.lease).is_none() {
        return Err(Error::LeaseNotFound);
    }
    check_kept(versions, put)
}

fn check_kept(versions: &Versions, put: &PutRequest) -> Result<(), Error> {
    let keeps = put.ignore_value || put.ignore_lease;
    if keeps && versions.get(&put.key).is_none() {
        return Err(Error::KeyNotFound);
    }
    Ok(())
}

/// Writes a key. The caller must have checked the request with [`check_put`].
pub(crate) fn put(versions: &mut Versions, put: &PutRequest) -> Response {
    let wants_old = put.prev_kv || put.ignore_value || put.ignore_lease;
    let old = wants_old.then(|| versions.get(&put.key).cloned()).flatten();
    let kept = old.as_ref().map(Record::fields).unwrap_or_default();
    let value: &[u8] = match put.ignore_value {
        true => kept.value,
        false => &put.value,
    };
    let lease = match put.ignore_lease {
        true => kept.lease,
        false => put.lease,
    };
    versions.put(&put.key, value, lease);
    let prev_kv = old.filter(|_| put.prev_kv);
    respond(versions, Body::Put { prev_kv })
}

/// Deletes keys.
pub(crate) fn delete(versions: &mut Versions, delete: &DeleteRangeRequest) -> Response {
    let keys = Keys::new(&delete.key, &delete.range_end);
    let mut prev_kvs = versions.delete(keys);
    let deleted = prev_kvs.len();
    if !delete.prev_kv {
        prev_kvs = Vec::new();
    }
    respond(versions, Body::Delete { deleted, prev_kvs })
}

/// Runs a transaction.
pub(crate) fn run(
    versions: &mut Versions,
    leases: &Leases,
    txn: &TxnRequest,
) -> Result<Response, Error> {
    let mut results = Vec::new();
    evaluate(versions, txn, &mut results);
    // Of several faults, etcd reports that of a put first, and a missing key before a missing lease.
    check(txn, &mut results.iter().copied(), &|it| match it {
        Operation::Put(put) => check_kept(versions, put).and(check_put(versions, leases, put)),
        _ => Ok(()),
    })?;
    check(txn, &mut results.iter().copied(), &|it| match it {
        Operation::Range(range) => versions.check(range.revision),
        _ => Ok(()),
    })?;
    Ok(execute(versions, txn, &mut results.iter().copied()))
}

/// Whether a transaction only reads. Such a transaction needs no record in the log.
pub(crate) fn is_read_only(txn: &TxnRequest) -> bool {
    let mut operations = txn.success.iter().chain(&txn.failure);
    operations.all(|operation| matches!(operation.request, Some(Operation::Range(_))))
}

/// An upper bound for the number of keys that a transaction visits in its conditions and read
/// operations.
pub(crate) fn visits(versions: &Versions, txn: &TxnRequest) -> usize {
    let puts = largest_sum(txn, &|_| 0, &|operation| {
        usize::from(matches!(operation, Operation::Put(_)))
    });
    let of_compare = |compare: &Compare| {
        let keys = Keys::new(&compare.key, &compare.range_end);
        versions.places(keys).len()
    };
    largest_sum(txn, &of_compare, &|operation| match operation {
        Operation::Range(range) => versions.visits(range, puts),
        _ => 0,
    })
}

/// An upper bound for the bytes that a transaction writes. `size` returns the size of one put.
pub(crate) fn written_bytes(txn: &TxnRequest, size: impl Fn(&PutRequest) -> usize) -> usize {
    largest_sum(txn, &|_| 0, &|operation| match operation {
        Operation::Put(put) => size(put),
        _ => 0,
    })
}

/// Sums the costs of all conditions and operations of a transaction, including nested
/// transactions. `of_compare` and `of_operation` return these costs. Only one branch runs,
/// so only the branch with the larger sum counts.
pub(crate) fn largest_sum(
    txn: &TxnRequest,
    of_compare: &dyn Fn(&Compare) -> usize,
    of_operation: &dyn Fn(&Operation) -> usize,
) -> usize {
    let of = |operation: &RequestOp| match &operation.request {
        Some(Operation::Txn(nested)) => largest_sum(nested, of_compare, of_operation),
        other => other.as_ref().map_or(0, of_operation),
    };
    let of_branch = |branch: &[RequestOp]| branch.iter().map(of).sum::<usize>();
    let compared = txn.compare.iter().map(of_compare).sum::<usize>();
    compared + of_branch(&txn.success).max(of_branch(&txn.failure))
}

fn respond(versions: &Versions, body: Body) -> Response {
    let revision = versions.revision();
    Response { revision, body }
}

pub(crate) fn branch(txn: &TxnRequest, succeeded: bool) -> &[RequestOp] {
    match succeeded {
        true => &txn.success,
        false => &txn.failure,
    }
}

/// Evaluates the conditions of a transaction. Then does the same for each
/// nested transaction that will run, in order.
fn evaluate(versions: &Versions, txn: &TxnRequest, results: &mut Vec<bool>) {
    let succeeded = txn.compare.iter().all(|compare| holds(versions, compare));
    results.push(succeeded);
    for operation in branch(txn, succeeded) {
        if let Some(Operation::Txn(nested)) = &operation.request {
            evaluate(versions, nested, results);
        }
    }
}

/// Applies `rule` to each operation that will run.
fn check<Results: Iterator<Item = bool>>(
    txn: &TxnRequest,
    results: &mut Results,
    rule: &impl Fn(&Operation) -> Result<(), Error>,
) -> Result<(), Error> {
    let succeeded = results.next() == Some(true);
    for operation in branch(txn, succeeded).iter().flat_map(|it| &it.request) {
        match operation {
            Operation::Txn(nested) => check(nested, results, rule)?,
            other => rule(other)?,
        }
    }
    Ok(())
}

fn execute<Results: Iterator<Item = bool>>(
    versions: &mut Versions,
    txn: &TxnRequest,
    results: &mut Results,
) -> Response {
    let succeeded = results.next() == Some(true);
    let mut responses = Vec::new();
    for operation in branch(txn, succeeded) {
        responses.push(match &operation.request {
            Some(Operation::Range(range)) => {
                let range = versions.range(range);
                respond(versions, Body::Range(range))
            }
            Some(Operation::Put(request)) => put(versions, request),
            Some(Operation::Delete(request)) => delete(versions, request),
            Some(Operation::Txn(nested)) => execute(versions, nested, results),
            None => Response::default(),
        });
    }
    let body = Body::Txn {
        succeeded,
        responses,
    };
    respond(versions, body)
}

/// Whether a condition holds for every key in its range.
pub(crate) fn holds(versions: &Versions, compare: &Compare) -> bool {
    let keys = Keys::new(&compare.key, &compare.range_end);
    let mut records = versions.read(keys, versions.revision()).peekable();
    if records.peek().is_none() {
        // A missing key has no value, not even an empty value. So a condition on its value
        // is false. Its numeric fields count as 0.
        let has_value = compare.target() == CompareTarget::Value;
        return !has_value && meets(&KeyValue::default(), compare);
    }
    records.all(|record| meets(&record.fields(), compare))
}

fn meets(key: &KeyValue<'_>, compare: &Compare) -> bool {
    let mut number = 0;
    let mut value: &[u8] = &[];
    match &compare.operand {
        Some(Operand::Value(operand)) => value = operand,
        Some(
            Operand::Version(operand)
            | Operand::CreateRevision(operand)
            | Operand::ModRevision(operand)
            | Operand::Lease(operand),
        ) => number = *operand,
        None => {}
    }
    let ordering = match compare.target() {
        CompareTarget::Version => key.version.cmp(&number),
        CompareTarget::Create => key.create_revision.cmp(&number),
        CompareTarget::Mod => key.mod_revision.cmp(&number),
        CompareTarget::Value => key.value.cmp(value),
        CompareTarget::Lease => key.lease.cmp(&number),
    };
    match compare.result() {
        CompareResult::Equal => ordering.is_eq(),
        CompareResult::Greater => ordering.is_gt(),
        CompareResult::Less => ordering.is_lt(),
        CompareResult::NotEqual => ordering.is_ne(),
    }
}
