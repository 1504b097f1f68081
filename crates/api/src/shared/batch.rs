//! Batches: many reads and writes in one request.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use dui_client::{Batch, BatchResults, Code, Operation, OperationKind, Problem};
use dui_kv::Level;
use dui_node::core::{EntryKey, Written};
use dui_node::{Buffer, SharedEntry, SharedWrite};
use serde::Deserialize;
use std::io::{self, Write};
use std::time::Duration;

use super::entry_json::{EntryJson, json_bytes, text_bytes};
use super::write::{Options, TTL_MAX, WriteQuery, write};
use super::written_json::WrittenJson;
use super::{VALUE_BYTES_MAX, outcome, owner, unknown};
use crate::access::auth::Principal;
use crate::access::permission::check_key;
use crate::app::App;
use crate::exchange::answer::json_response;
use crate::exchange::ask::ask;
use crate::exchange::body::Body;
use crate::exchange::few::few;
use crate::exchange::in_flight::InFlight;
use crate::exchange::openapi::{Always, WriteRefusals};
use crate::exchange::refusal::Refusal;
use crate::exchange::target::key;

/// The largest body of a batch in bytes.
pub(crate) const BATCH_BYTES_MAX: usize = 8 << 20;
/// The maximum number of operations in a batch.
const OPERATIONS_MAX: usize = 1_000;
/// The maximum total size of the values that a batch reads, in bytes.
const READ_BYTES_MAX: usize = 16 << 20;

/// The maximum size in bytes of the result of one write, excluding the key.
const WRITTEN_BYTES: usize = 512;

/// A [`Batch`] for deserialization. Parsing stops as soon as there are too many
/// operations.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Sent {
    #[serde(deserialize_with = "few::<_, _, OPERATIONS_MAX>")]
    operations: Vec<Operation>,
}

/// The result of one operation.
enum Outcome {
    Written(StatusCode, EntryKey, Written),
    Found(SharedEntry),
    Failed(Box<Problem>),
}

/// Do many reads and writes in one request.
///
/// The node first executes all writes in the given order, and stores them durably together.
/// Then the node executes the reads, so the reads return the new values. Check the `status`
/// of each result, because some operations may fail while others succeed.
#[utoipa::path(
    post, path = "/v1/batch", operation_id = "runBatch", tag = "shared", params(WriteQuery),
    request_body(content = Batch, description = "At most 8 MiB"),
    responses(
        (status = 200, body = BatchResults, description = "A result for each operation"),
        (status = 413, body = Problem, content_type = "application/problem+json", description = "`body_too_large`"),
        WriteRefusals,
        Always,
    )
)]
pub(crate) async fn batch(
    State(app): State<App>,
    client: Principal,
    options: Options,
    in_flight: InFlight,
    Body(body): Body,
) -> Result<Response, Refusal> {
    let operations = parse(&body, &options)?;
    drop(body);
    let count = operations.len();
    // Reserve memory for the results before the writes are executed. After a write is stored, the
    // client must get its result, even if the memory budget is full.
    let keys = operations.iter().map(|it| text_bytes(&it.key));
    in_flight.answer_now(count * WRITTEN_BYTES + keys.sum::<usize>())?;

    let mut results: Vec<Option<Outcome>> = Vec::with_capacity(count);
    results.resize_with(count, || None);
    let (mut writes, mut written) = (Vec::new(), Vec::new());
    let (mut keys, mut read) = (Vec::new(), Vec::new());
    for (index, operation) in operations.into_iter().enumerate() {
        match plan(operation) {
            Ok(Plan::Write(key, wish)) => match owner::check(&app, &client, &key).await {
                Ok(()) => {
                    writes.push(wish);
                    written.push((index, key));
                }
                Err(refusal) => results[index] = failed(refusal),
            },
            Ok(Plan::Read(key)) => match check_key(&app, &client, Level::Read, key.as_str()) {
                Ok(()) => {
                    keys.push(key.as_str().to_owned());
                    read.push((index, key));
                }
                Err(refusal) => results[index] = failed(refusal),
            },
            Err(refusal) => results[index] = failed(refusal),
        }
    }
    let wrote = !writes.is_empty();
    if wrote {
        let done = write(&app, writes, options).await?;
        for ((index, key), result) in written.into_iter().zip(done) {
            results[index] = match outcome(&key, result) {
                Ok((status, written)) => Some(Outcome::Written(status, key, written)),
                Err(refusal) => failed(refusal),
            };
        }
    }
    if !keys.is_empty() {
        let found = ask(app.handle().entries(keys)).await?;
        let mut bytes = 0;
        for ((index, key), found) in read.into_iter().zip(found) {
            results[index] = match within_limit(&key, found, &mut bytes) {
                Err(refusal) => failed(refusal),
                Ok(found) => match in_flight.answer_more(json_bytes(&found.entry)).await {
                    Ok(()) => Some(Outcome::Found(found)),
                    Err(refusal) if wrote => failed(refusal),
                    Err(refusal) => return Err(refusal),
                },
            };
        }
    }
    let mut json = Buffer::default();
    // Writing to a buffer cannot fail.
    _ = encode(&mut json, results.into_iter().flatten());
    Ok(json_response(json))
}

/// Writes the results in the form of [`BatchResults`].
fn encode(json: &mut Buffer, results: impl Iterator<Item = Outcome>) -> io::Result<()> {
    let mut written_json = WrittenJson::default();
    json.push(br#"{"results":["#);
    for (index, result) in results.enumerate() {
        if index > 0 {
            json.push(b",");
        }
        json.push(br#"{"status":"#);
        match result {
            Outcome::Written(status, key, written) => {
                json.push(status.as_str().as_bytes());
                json.push(br#","written":"#);
                written_json.append(json, &key, written)?;
            }
            Outcome::Found(found) => {
                json.push(br#"200,"entry":"#);
                serde_json::to_writer(&mut *json, &EntryJson(&found.entry, found.at_ms))?;
            }
            Outcome::Failed(problem) => {
                write!(json, r#"{},"problem":"#, problem.status)?;
                serde_json::to_writer(&mut *json, &problem)?;
            }
        }
        json.push(b"}");
    }
    json.write_all(b"]}")
}

/// Reads the operations of a batch. There must be at least one.
fn parse(body: &[u8], options: &Options) -> Result<Vec<Operation>, Refusal> {
    let bad = |detail: String| Refusal::new(Code::BadRequest, detail);
    // One check of the whole body is faster than a check of each string.
    let sent = match str::from_utf8(body) {
        Ok(text) => serde_json::from_str(text),
        Err(why) => Err(serde::de::Error::custom(why)),
    };
    let Sent { operations } =
        sent.map_err(|why| bad(format!("the body is not a valid batch: {why}")))?;
    if options.ttl.is_some() {
        let detail = "ttl: not allowed for a batch, set ttl_ms in each put";
        return Err(Refusal::new(Code::BadParameter, detail));
    }
    if operations.is_empty() {
        let detail =
            format!("a batch must have 1 to {OPERATIONS_MAX} operations, this one has none");
        return Err(bad(detail));
    }
    Ok(operations)
}

/// Returns the entry that a `get` operation has found, and adds the size of its value
/// to `bytes`. Returns a refusal if there is no entry, or if `bytes` exceeds the read
/// limit of a batch.
fn within_limit(
    key: &EntryKey,
    found: Option<SharedEntry>,
    bytes: &mut usize,
) -> Result<SharedEntry, Refusal> {
    let found = found.ok_or_else(|| unknown(key))?;
    *bytes += found.entry.value().len();
    if *bytes > READ_BYTES_MAX {
        let detail = format!(
            "the values that this batch reads exceed {READ_BYTES_MAX} bytes: read fewer at once"
        );
        return Err(Refusal::new(Code::BodyTooLarge, detail));
    }
    Ok(found)
}

enum Plan {
    Write(EntryKey, SharedWrite),
    Read(EntryKey),
}

fn plan(operation: Operation) -> Result<Plan, Refusal> {
    let bad = |detail: &str| Err(Refusal::new(Code::BadRequest, detail));
    let key = key(operation.key.as_bytes())?;
    let Operation {
        op,
        value,
        value_base64,
        content_type,
        ttl_ms,
        ..
    } = operation;
    if op == OperationKind::Put {
        let value = match (value, value_base64) {
            (Some(text), None) => text.into_bytes(),
            (None, Some(bytes)) => bytes.0,
            _ => return bad("a put must have either value or value_base64"),
        };
        if value.len() > VALUE_BYTES_MAX {
            let bytes = value.len();
            let detail =
                format!("a value can have at most {VALUE_BYTES_MAX} bytes, this one has {bytes}");
            return Err(Refusal::new(Code::BodyTooLarge, detail));
        }
        let ttl = ttl_ms.map(Duration::from_millis);
        if ttl.is_some_and(|ttl| ttl.is_zero() || ttl > TTL_MAX) {
            return bad("ttl_ms must be at least 1, and at most 100 years");
        }
        let put = SharedWrite::Put {
            key: key.clone(),
            value,
            content_type: content_type.map(String::into_bytes),
            ttl,
        };
        return Ok(Plan::Write(key, put));
    }
    if value.is_some() || value_base64.is_some() || content_type.is_some() || ttl_ms.is_some() {
        return bad("only a put can have value, content_type and ttl_ms");
    }
    Ok(match op {
        OperationKind::Delete => Plan::Write(key.clone(), SharedWrite::Delete { key }),
        _ => Plan::Read(key),
    })
}

fn failed(refusal: Refusal) -> Option<Outcome> {
    Some(Outcome::Failed(refusal.into_problem().into()))
}
