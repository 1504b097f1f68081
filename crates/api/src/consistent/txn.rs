//! Transactions: runs several operations atomically. All their changes get the same revision. This
//! module also removes old history (compaction).

use axum::extract::State;
use axum::response::Response;
use dui_client::{
    Binary, Code, Compare, Comparison, OperationKind, Problem, Revision, Txn, TxnOperation,
    TxnResult,
};
use dui_kv::{
    Body as Outcome, Change, CompactionRequest, CompareResult, CompareTarget, DeleteRangeRequest,
    Limits, Operand, Operation, PutRequest, RequestOp, TxnRequest,
};
use dui_node::service::is_read_only;
use serde::Deserialize;
use utoipa::IntoParams;

use super::call::{Once, OnceHeader, transact, write};
use super::condition::compare;
use super::convert::{entry, json_bytes, lease, number, parse_revision, range, revision};
use crate::app::App;
use crate::exchange::answer::{Json, in_pieces};
use crate::exchange::body::Body;
use crate::exchange::extract::Query;
use crate::exchange::few::few;
use crate::exchange::in_flight::InFlight;
use crate::exchange::openapi::{AgreedWrites, Always};
use crate::exchange::refusal::Refusal;
use crate::exchange::target;

/// The maximum number of items in each list of a transaction, under any setting of the node.
const OPERATIONS_MAX: usize = Limits::HIGHEST.operations();
/// The maximum number of entries that one `get` operation of a transaction returns.
const ENTRIES_MAX: i64 = 1_000;

/// The maximum body size of a transaction in bytes. The managers have a lower limit, but they
/// measure the protobuf encoding. That encoding is smaller than the JSON body.
pub(crate) fn bytes_max(limits: Limits) -> usize {
    2 * limits.message_bytes()
}

/// A [`Txn`] for deserialization. Parsing stops as soon as a list has too many items.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Sent {
    #[serde(default, deserialize_with = "few::<_, _, OPERATIONS_MAX>")]
    compare: Vec<Compare>,
    #[serde(default, deserialize_with = "few::<_, _, OPERATIONS_MAX>")]
    success: Vec<TxnOperation>,
    #[serde(default, deserialize_with = "few::<_, _, OPERATIONS_MAX>")]
    failure: Vec<TxnOperation>,
}

/// Run a transaction: check conditions, and execute several operations in one revision.
///
/// The conditions are checked against the state before the transaction. If all conditions
/// are true, the operations in `success` are executed. Otherwise the operations in
/// `failure` are executed. The operations are atomic: other clients never see only a part
/// of the changes.
#[utoipa::path(
    post, path = "/v1/consistent:txn", operation_id = "runTxn", tag = "consistent",
    params(OnceHeader),
    request_body(content = Txn, description = "At most 1.5 MiB of keys and values, unless --max-request-bytes sets another limit"),
    responses(
        (status = 200, body = TxnResult, description = "Whether the conditions were true, and the result of each executed operation"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_lease`"),
        (status = 410, body = Problem, content_type = "application/problem+json", description = "`compacted`"),
        Always,
        AgreedWrites,
    )
)]
pub(crate) async fn txn(
    State(app): State<App>,
    once: Once,
    in_flight: InFlight,
    Body(body): Body,
) -> Result<Response, Refusal> {
    let sent: Sent = serde_json::from_slice(&body)
        .map_err(|why| bad(format!("the body is not a valid transaction: {why}")))?;
    drop(body);
    let txn = TxnRequest {
        compare: all(sent.compare, condition)?,
        success: all(sent.success, operation)?,
        failure: all(sent.failure, operation)?,
    };
    let reads = is_read_only(&txn);
    let done = transact(&in_flight.counting(&app.service()), txn, once).await?;
    let found = done.results.iter().flat_map(|result| match result {
        Outcome::Range(range) => &range.kvs[..],
        _ => &[],
    });
    let bytes = found.map(json_bytes).sum();
    match reads {
        true => in_flight.answer_more(bytes).await?,
        // The client must get the result of a write, even if the memory budget is full.
        false => drop(in_flight.answer_now(bytes)),
    }
    let head = format!(
        r#"{{"succeeded":{},"revision":{},"results":["#,
        done.succeeded, done.revision
    );
    let results = separated(done.results.into_iter().map(result));
    Ok(in_pieces(enclosed(head, results, "]}")))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct CompactQuery {
    /// The oldest revision that can still be read after the compaction.
    #[param(value_type = u64)]
    rev: Option<String>,
}

/// Remove the history before a revision, to free its memory.
///
/// The leader also removes old history automatically. The leader keeps all revisions of the
/// last hour, and at least the last 10,000 revisions.
#[utoipa::path(
    post, path = "/v1/consistent:compact", operation_id = "compactConsistent", tag = "consistent",
    params(CompactQuery, OnceHeader),
    responses(
        (status = 200, body = Revision, description = "The first revision that can still be read"),
        (status = 410, body = Problem, content_type = "application/problem+json", description = "`compacted`"),
        Always,
        AgreedWrites,
    )
)]
pub(crate) async fn compact(
    State(app): State<App>,
    Query(query): Query<CompactQuery>,
    once: Once,
) -> Result<Json<Revision>, Refusal> {
    let revision = parse_revision(query.rev.as_deref())?;
    if revision == 0 {
        let detail = "rev: pass the first revision to keep";
        return Err(Refusal::new(Code::BadParameter, detail));
    }
    let request = CompactionRequest {
        revision,
        physical: false,
    };
    write(&app, Change::Compact(request), once).await?;
    let revision = number(revision);
    Ok(Json(Revision { revision }))
}

fn all<T, U>(items: Vec<T>, convert: fn(T) -> Result<U, Refusal>) -> Result<Vec<U>, Refusal> {
    items.into_iter().map(convert).collect()
}

fn condition(condition: Compare) -> Result<dui_kv::Compare, Refusal> {
    let result = match condition.is {
        Comparison::Equal => CompareResult::Equal,
        Comparison::NotEqual => CompareResult::NotEqual,
        Comparison::Greater => CompareResult::Greater,
        Comparison::Less => CompareResult::Less,
    };
    let value = condition.value.map(String::into_bytes);
    let bytes = condition.value_base64.map(|Binary(bytes)| bytes);
    let lease = condition.lease.as_deref().map(lease).transpose()?;
    let operands = [
        condition
            .revision
            .map(|it| (CompareTarget::Mod, Operand::ModRevision(revision(it)))),
        condition
            .create_revision
            .map(|it| (CompareTarget::Create, Operand::CreateRevision(revision(it)))),
        condition
            .version
            .map(|it| (CompareTarget::Version, Operand::Version(revision(it)))),
        lease.map(|it| (CompareTarget::Lease, Operand::Lease(it))),
        value.map(|it| (CompareTarget::Value, Operand::Value(it))),
        bytes.map(|it| (CompareTarget::Value, Operand::Value(it))),
    ];
    let mut operands = operands.into_iter().flatten();
    let (Some((target, operand)), None) = (operands.next(), operands.next()) else {
        return Err(bad(
            "a condition must have exactly one of revision, create_revision, version, lease, value and value_base64",
        ));
    };
    let key = target::key(condition.key.as_bytes())?;
    Ok(compare(key.as_str(), result, target, operand))
}

fn operation(operation: TxnOperation) -> Result<RequestOp, Refusal> {
    let key = target::key(operation.key.as_bytes())?;
    let key = key.as_str();
    let TxnOperation {
        op,
        prefix,
        value,
        value_base64,
        lease: of_lease,
        ..
    } = operation;
    let request = if op == OperationKind::Put {
        let value = match (value, value_base64) {
            (Some(text), None) => text.into_bytes(),
            (None, Some(Binary(bytes))) => bytes,
            _ => return Err(bad("a put must have either value or value_base64")),
        };
        if prefix {
            return Err(bad("only a get and a delete can have prefix"));
        }
        Operation::Put(PutRequest {
            key: key.into(),
            value,
            lease: of_lease.as_deref().map_or(Ok(0), lease)?,
            ..PutRequest::default()
        })
    } else {
        if value.is_some() || value_base64.is_some() || of_lease.is_some() {
            return Err(bad("only a put can have value and lease"));
        }
        let mut range = range(key, prefix);
        range.limit = ENTRIES_MAX;
        match op {
            OperationKind::Delete => Operation::Delete(DeleteRangeRequest {
                key: range.key,
                range_end: range.range_end,
                prev_kv: false,
            }),
            _ => Operation::Range(range),
        }
    };
    Ok(RequestOp {
        request: Some(request),
    })
}

/// Parts of a JSON text. An entry is converted only when its part is taken.
type Parts = Box<dyn Iterator<Item = String> + Send>;

/// The JSON of a [`TxnOperationResult`](dui_client::TxnOperationResult).
fn result(outcome: Outcome) -> Parts {
    match outcome {
        Outcome::Range(range) => {
            // An entry consists of strings and numbers, so this cannot fail.
            let json = |record| part(serde_json::to_string(&entry(record)).unwrap_or_default());
            let end = if range.more {
                r#"],"more":true}"#
            } else {
                "]}"
            };
            enclosed(
                r#"{"entries":["#,
                separated(range.kvs.into_iter().map(json)),
                end,
            )
        }
        Outcome::Delete { deleted, .. } => part(format!(r#"{{"deleted":{deleted}}}"#)),
        _ => part("{}"),
    }
}

fn part(text: impl Into<String>) -> Parts {
    Box::new(std::iter::once(text.into()))
}

fn enclosed(begin: impl Into<String>, parts: Parts, end: &str) -> Parts {
    Box::new(part(begin).chain(parts).chain(part(end)))
}

fn separated(items: impl Iterator<Item = Parts> + Send + 'static) -> Parts {
    Box::new(items.flat_map(|item| part(",").chain(item)).skip(1))
}

fn bad(detail: impl Into<String>) -> Refusal {
    Refusal::new(Code::BadRequest, detail)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn conditions_and_operations_are_those_of_etcd() {
        let converted = condition(Compare::value("a", "x").is(Comparison::Less)).unwrap();
        let operand = Operand::Value(b"x".into());
        let expected = compare("a", CompareResult::Less, CompareTarget::Value, operand);
        assert_eq!(converted, expected);

        let put = operation(TxnOperation::put("a", "x").lease("2a")).unwrap();
        let Some(Operation::Put(put)) = put.request else {
            panic!("a put");
        };
        assert_eq!((put.lease, &*put.value), (42, &b"x"[..]));
        let delete = operation(TxnOperation::delete("a/").prefix()).unwrap();
        let Some(Operation::Delete(delete)) = delete.request else {
            panic!("a delete");
        };
        assert_eq!((&*delete.key, &*delete.range_end), (&b"a/"[..], &b"a0"[..]));
    }

    #[test]
    fn what_makes_no_sense_is_refused() {
        let both = Compare {
            version: Some(1),
            ..Compare::revision("a", 1)
        };
        let none = Compare {
            revision: None,
            ..Compare::revision("a", 1)
        };
        for bad in [both, none] {
            assert!(condition(bad).unwrap_err().problem().is(Code::BadRequest));
        }
        let mut empty = TxnOperation::put("a", "");
        empty.value = None;
        for bad in [
            empty,
            TxnOperation::put("a", "x").prefix(),
            TxnOperation::get("a").lease("2a"),
        ] {
            assert!(operation(bad).unwrap_err().problem().is(Code::BadRequest));
        }
    }
}
