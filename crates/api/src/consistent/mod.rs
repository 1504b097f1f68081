//! Consistent entries: the routes that read, write and list the entries that the
//! managers replicate with Raft.
//!
//! Each request is translated to a call of the node's service, and the response is
//! translated to JSON. So both APIs follow the same rules.

pub(crate) mod batch;
mod call;
mod condition;
pub(crate) mod convert;
pub(crate) mod elections;
mod fence;
pub(crate) mod history;
pub(crate) mod holdings;
pub(crate) mod jobs;
pub(crate) mod keys;
pub(crate) mod lease;
pub(crate) mod locks;
mod page;
mod queue;
pub(crate) mod room;
mod series;
pub(crate) mod tie;
pub(crate) mod txn;
pub(crate) mod versions;

use axum::extract::{Request, State};
use axum::http::header::ETAG;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use dui_client::{Code, ConsistentEntry, ConsistentList, ConsistentWritten, Problem};
use dui_kv::{
    Body as Outcome, DeleteRangeRequest, Operation, PutRequest, Record, RequestOp, TxnRequest,
};
use dui_node::core::EntryKey;
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

use crate::app::App;
use crate::exchange::answer::Json;
use crate::exchange::body::Body;
use crate::exchange::etag::{etag, is_known};
use crate::exchange::extract::{Query, switch};
use crate::exchange::in_flight::InFlight;
use crate::exchange::listing;
use crate::exchange::octets;
use crate::exchange::openapi::{AgreedReads, AgreedWrites, Always, Octets};
use crate::exchange::refusal::{Refusal, short};
use crate::exchange::target::{MaybeTarget, Target};

use call::{Once, OnceHeader, transact};
pub(crate) use call::{unread, unwritten};
use fence::Fence;

type Answer = Result<Response, Refusal>;

/// The query parameters of a request that reads a consistent entry.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ReadQuery {
    /// If `true`, any manager can answer from its local copy, which may be out of date.
    /// Such a read also works without a leader.
    #[param(value_type = Option<bool>)]
    stale: Option<String>,
    /// Read the state at this revision. Default: the newest state.
    #[param(value_type = Option<u64>)]
    rev: Option<String>,
    /// [`crate::exchange::target`] reads this parameter.
    #[serde(rename = "key")]
    #[param(ignore)]
    _key: Option<String>,
}

/// Query parameters of a write.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct WriteQuery {
    /// The id of a lease. The entry is deleted when this lease ends. Only for puts.
    #[param(example = "694d81417acd4754")]
    lease: Option<String>,
    /// If `true`, the response also contains the entry as it was before the write.
    #[param(value_type = Option<bool>)]
    prev: Option<String>,
    /// Write only if the client holds this lock, or leads this election. Pass the `key`
    /// from the response to the lock or election request.
    #[param(example = "nightly/694d81417acd4754")]
    lock: Option<String>,
    /// The fencing token (`token`) from the response to the lock or election request. Required if
    /// you set `lock`.
    #[param(value_type = Option<u64>)]
    token: Option<String>,
    /// [`crate::exchange::target`] reads this parameter.
    #[serde(rename = "key")]
    #[param(ignore)]
    _key: Option<String>,
}

/// The consistent entry with this key.
///
/// By default, the response reflects every write that was complete before the request. With
/// `Accept: application/octet-stream`, the response contains only the value. If a key has a
/// segment `.` or `..`, or ends with a slash, you cannot put the key in the path. Use
/// `?key=` instead.
#[utoipa::path(
    get, path = "/v1/consistent/{key}", operation_id = "getConsistent", tag = "consistent",
    params(("key" = String, Path, description = "1 to 1,024 bytes of UTF-8, percent-encoded"), ReadQuery),
    responses(
        (status = 200, description = "The entry, or its value",
            headers(("etag" = String, description = "The revision in quotes")),
            content((ConsistentEntry = "application/json"), (inline(Octets) = "application/octet-stream"))),
        (status = 304, description = "The entry still has the revision in `If-None-Match`"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_key`, `bad_parameter`"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_key`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn read(
    State(app): State<App>,
    Target(key): Target,
    Query(query): Query<ReadQuery>,
    in_flight: InFlight,
    request: Request,
) -> Answer {
    let (parts, _) = request.into_parts();
    read_one(&app, &key, query, &parts.headers, &in_flight).await
}

/// Set the value of a key.
///
/// The body is the value, and its bytes are stored unchanged. The answer is sent
/// when a majority of the managers has stored the value.
#[utoipa::path(
    put, path = "/v1/consistent/{key}", operation_id = "putConsistent", tag = "consistent",
    params(("key" = String, Path, description = "1 to 1,024 bytes of UTF-8, percent-encoded"), WriteQuery, Conditions, OnceHeader),
    request_body(content = inline(Octets), content_type = "application/octet-stream", description = "The value. Key and value together can have at most 1.5 MiB"),
    responses(
        (status = 200, body = ConsistentWritten, description = "The value was written"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_lease`"),
        Always,
        AgreedWrites,
    )
)]
pub(crate) async fn put(
    State(app): State<App>,
    Target(key): Target,
    Query(query): Query<WriteQuery>,
    once: Once,
    headers: HeaderMap,
    Body(value): Body,
) -> Answer {
    let lease = query.lease.as_deref().map(convert::lease);
    let put = Operation::Put(PutRequest {
        key: key.as_str().into(),
        value: value.into_vec(),
        lease: lease.transpose()?.unwrap_or_default(),
        prev_kv: switch("prev", query.prev.as_deref())?,
        ..PutRequest::default()
    });
    let (revision, done) = write_one(&app, &key, put, &query, &headers, once).await?;
    let previous = match done {
        Outcome::Put { prev_kv } => prev_kv,
        _ => None,
    };
    Ok(written(&key, revision, previous))
}

/// Delete a key.
#[utoipa::path(
    delete, path = "/v1/consistent/{key}", operation_id = "deleteConsistent", tag = "consistent",
    params(("key" = String, Path, description = "1 to 1,024 bytes of UTF-8, percent-encoded"), WriteQuery, Conditions, OnceHeader),
    responses(
        (status = 200, body = ConsistentWritten, description = "The entry was deleted"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_key`"),
        Always,
        AgreedWrites,
    )
)]
pub(crate) async fn delete(
    State(app): State<App>,
    Target(key): Target,
    Query(query): Query<WriteQuery>,
    once: Once,
    headers: HeaderMap,
) -> Answer {
    if query.lease.is_some() {
        let detail = "lease: not allowed for a delete, leave it out";
        return Err(Refusal::new(Code::BadParameter, detail));
    }
    let delete = Operation::Delete(DeleteRangeRequest {
        key: key.as_str().into(),
        range_end: Vec::new(),
        prev_kv: switch("prev", query.prev.as_deref())?,
    });
    let (revision, done) = write_one(&app, &key, delete, &query, &headers, once).await?;
    match done {
        Outcome::Delete {
            deleted: 1..,
            prev_kvs,
        } => Ok(written(&key, revision, prev_kvs.into_iter().next())),
        _ => Err(unknown(&key)),
    }
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ListQuery {
    /// List only keys that begin with this text.
    #[param(example = "config/")]
    prefix: Option<String>,
    /// The maximum number of entries on the page, 1 to 1,000. The default is 100. A page
    /// ends earlier if its entries exceed 4 MiB.
    #[param(value_type = Option<u16>, minimum = 1, maximum = 1000)]
    limit: Option<String>,
    /// The `cursor` of the previous page. Use the same `prefix` as for that page.
    cursor: Option<String>,
    /// The same as for `/v1/consistent/{key}`.
    #[param(value_type = Option<bool>)]
    stale: Option<String>,
    /// The same as for `/v1/consistent/{key}`.
    #[param(value_type = Option<u64>)]
    rev: Option<String>,
    /// Return only the entry of this key, as `/v1/consistent/{key}` does.
    #[expect(dead_code, reason = "decoded by `target`, byte for byte")]
    key: Option<String>,
}

/// A page of entries, or a single entry.
#[derive(ToSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "it is the schema of two answers")]
enum ConsistentPageOrEntry {
    /// The answer without `key`.
    Page(ConsistentList),
    /// The answer with `key`.
    Entry(ConsistentEntry),
}

/// A page of consistent entries, sorted by key, or a single entry if you set `key`.
///
/// All pages show the entries at the `revision` of the first page. To receive all later
/// changes, start a watch at `revision` + 1 (`/v1/watch?consistent=PREFIX&rev=N`).
#[utoipa::path(
    get, path = "/v1/consistent", operation_id = "listConsistent", tag = "consistent", params(ListQuery),
    responses(
        (status = 200, description = "A page of entries. If `key` is set: one entry, or only its value",
            headers(("etag" = String, description = "The revision in quotes. Only if `key` is set")),
            content((ConsistentPageOrEntry = "application/json"), (inline(Octets) = "application/octet-stream"))),
        (status = 304, description = "The entry still has the revision in `If-None-Match`. Only if `key` is set"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_cursor`, `bad_key`"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_key`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn list(
    State(app): State<App>,
    MaybeTarget(key): MaybeTarget,
    Query(query): Query<ListQuery>,
    in_flight: InFlight,
    request: Request,
) -> Answer {
    if let Some(key) = key {
        listing::refuse_any([&query.prefix, &query.limit, &query.cursor])?;
        let query = ReadQuery {
            stale: query.stale,
            rev: query.rev,
            _key: None,
        };
        let (parts, _) = request.into_parts();
        return read_one(&app, &key, query, &parts.headers, &in_flight).await;
    }
    let wanted = page::Wanted {
        revision: convert::parse_revision(query.rev.as_deref())?,
        stale: switch("stale", query.stale.as_deref())?,
        prefix: query.prefix.unwrap_or_default(),
        limit: query.limit,
        cursor: query.cursor,
    };
    let page = page::page(&app, wanted, &in_flight).await?;
    Ok(Json(page).into_response())
}

/// Set the value of a key. Pass the key as `?key=`.
#[utoipa::path(
    put, path = "/v1/consistent", operation_id = "putConsistentByQuery", tag = "consistent",
    params(("key" = String, Query, description = "1 to 1,024 bytes of UTF-8, percent-encoded"), WriteQuery, Conditions, OnceHeader),
    request_body(content = inline(Octets), content_type = "application/octet-stream", description = "The value. Key and value together can have at most 1.5 MiB"),
    responses(
        (status = 200, body = ConsistentWritten, description = "The value was written"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_lease`"),
        Always,
        AgreedWrites,
    )
)]
pub(crate) async fn put_by_query(
    app: State<App>,
    target: Target,
    query: Query<WriteQuery>,
    once: Once,
    headers: HeaderMap,
    body: Body,
) -> Answer {
    put(app, target, query, once, headers, body).await
}

/// Delete a key. Pass the key as `?key=`.
#[utoipa::path(
    delete, path = "/v1/consistent", operation_id = "deleteConsistentByQuery", tag = "consistent",
    params(("key" = String, Query, description = "1 to 1,024 bytes of UTF-8, percent-encoded"), WriteQuery, Conditions, OnceHeader),
    responses(
        (status = 200, body = ConsistentWritten, description = "The entry was deleted"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_key`"),
        Always,
        AgreedWrites,
    )
)]
pub(crate) async fn delete_by_query(
    app: State<App>,
    target: Target,
    query: Query<WriteQuery>,
    once: Once,
    headers: HeaderMap,
) -> Answer {
    delete(app, target, query, once, headers).await
}

/// The headers with the conditions of a write, for the OpenAPI document.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "it describes headers")]
struct Conditions {
    /// Write only if the entry still has this revision. Put the revision in quotes. If the
    /// header is `*`, write only if the entry exists.
    #[param(rename = "If-Match", example = "\"7\"")]
    if_match: Option<String>,
    /// If the header is `*`, write only if the entry does not exist.
    #[param(rename = "If-None-Match", example = "*")]
    if_none_match: Option<String>,
}

async fn read_one(
    app: &App,
    key: &EntryKey,
    query: ReadQuery,
    headers: &HeaderMap,
    in_flight: &InFlight,
) -> Answer {
    let mut range = convert::range(key.as_str(), false);
    range.revision = convert::parse_revision(query.rev.as_deref())?;
    range.serializable = switch("stale", query.stale.as_deref())?;
    let service = in_flight.counting(&app.service());
    let (found, _) = service.range(range).await.map_err(unread)?;
    let found = found.kvs.into_iter().next().ok_or_else(|| unknown(key))?;
    let etag = etag(found.mod_revision());
    if is_known(headers, &etag) {
        return Ok((StatusCode::NOT_MODIFIED, [(ETAG, etag)]).into_response());
    }
    let is_raw = octets::are_wanted(headers);
    in_flight
        .answer_more(match is_raw {
            true => found.fields().value.len(),
            false => convert::json_bytes(&found),
        })
        .await?;
    let mut response = if is_raw {
        octets::answer(found.fields().value.to_vec(), None)
    } else {
        Json(convert::entry(found)).into_response()
    };
    response.headers_mut().insert(ETAG, etag);
    Ok(response)
}

/// Executes one write operation if the conditions of the request are true. Returns the revision and
/// the result of the operation.
async fn write_one(
    app: &App,
    key: &EntryKey,
    operation: Operation,
    query: &WriteQuery,
    headers: &HeaderMap,
    once: Once,
) -> Result<(u64, Outcome), Refusal> {
    let fence = Fence::of(query.lock.as_deref(), query.token.as_deref())?;
    let mut compare = condition::conditions(headers, key.as_str())?;
    compare.extend(fence.as_ref().map(Fence::condition));
    let txn = TxnRequest {
        compare,
        success: vec![RequestOp {
            request: Some(operation),
        }],
        failure: fence.iter().map(Fence::question).collect(),
    };
    let done = transact(&app.service(), txn, once).await?;
    if !done.succeeded {
        let lost = fence.and_then(|fence| fence.refusal(done.results.first()));
        if let Some(lost) = lost {
            return Err(lost);
        }
        let detail = format!(
            "the condition for '{}' is not met: read the entry again before you retry",
            short(key.as_str())
        );
        return Err(Refusal::new(Code::ConditionFailed, detail));
    }
    let revision = convert::number(done.revision);
    let result = done.results.into_iter().next();
    let result = result.ok_or_else(|| Refusal::new(Code::Internal, "no result came back"))?;
    Ok((revision, result))
}

fn written(key: &EntryKey, revision: u64, previous: Option<Record>) -> Response {
    let etag = etag(revision);
    let written = ConsistentWritten {
        key: key.to_string(),
        revision,
        previous: previous.map(convert::entry),
    };
    ([(ETAG, etag)], Json(written)).into_response()
}

fn unknown(key: &EntryKey) -> Refusal {
    let detail = format!(
        "there is no consistent entry '{}': GET /v1/consistent lists them",
        short(key.as_str())
    );
    Refusal::new(Code::UnknownKey, detail)
}
