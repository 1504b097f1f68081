//! Shared entries: the routes that read, write and list shared entries.

pub(crate) mod batch;
pub(crate) mod entry_json;
pub(crate) mod keys;
mod owner;
mod page;
mod write;
mod written_json;

use axum::extract::{Request, State};
use axum::http::header::ETAG;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use dui_client::{Code, Entry, EntryList, Problem, Written};
use dui_kv::Level;
use dui_node::core::{self, EntryKey};
use dui_node::{Buffer, SharedWrite, WriteFailure, WriteResult};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

pub use self::write::TTL_MAX;
use crate::access::auth::Principal;
use crate::access::permission::{check_key, check_prefix};
use crate::app::App;
use crate::control::convert;
use crate::exchange::answer::{Json, json_response};
use crate::exchange::ask::ask;
use crate::exchange::body::Body;
use crate::exchange::etag::{etag, is_known};
use crate::exchange::extract::{ContentType, Query};
use crate::exchange::in_flight::InFlight;
use crate::exchange::listing;
use crate::exchange::octets;
use crate::exchange::openapi::{Always, Octets, WriteRefusals};
use crate::exchange::refusal::{Refusal, short};
use crate::exchange::target::{MaybeTarget, Target};

use page::Wanted;
use write::{Options, WriteQuery, write};
use written_json::WrittenJson;

/// The largest value of an entry in bytes.
pub(crate) const VALUE_BYTES_MAX: usize = dui_node::core::entry::VALUE_BYTES_MAX;

type Answer = Result<Response, Refusal>;

/// The shared entry with this key.
///
/// With `Accept: application/octet-stream`, the response contains only the value, and has
/// the stored content type. Keys can contain `/`. If a key has a segment `.` or `..`, or
/// ends with a slash, you cannot put the key in the path. Use `?key=` instead.
#[utoipa::path(
    get, path = "/v1/shared/{key}", operation_id = "getShared", tag = "shared",
    params(("key" = String, Path, description = "1 to 1,024 bytes of UTF-8, percent-encoded")),
    responses(
        (status = 200, description = "The entry, or its value",
            headers(("etag" = String, description = "The version in quotes")),
            content((Entry = "application/json"), (inline(Octets) = "application/octet-stream"))),
        (status = 304, description = "The entry still has the version in `If-None-Match`"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_key`, `bad_parameter`"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_key`"),
        Always,
    )
)]
pub(crate) async fn read(
    State(app): State<App>,
    Target(key): Target,
    Query(ReadQuery {}): Query<ReadQuery>,
    client: Principal,
    in_flight: InFlight,
    request: Request,
) -> Answer {
    let (parts, _) = request.into_parts();
    read_one(&app, &client, key, &parts.headers, &in_flight).await
}

/// A read has no parameters. This empty type makes a misspelt parameter an error.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReadQuery {}

/// Set the value of a key.
///
/// The body is the value. Its bytes and its content type are stored unchanged. If several
/// clients write the same key, every node keeps the latest write.
#[utoipa::path(
    put, path = "/v1/shared/{key}", operation_id = "putShared", tag = "shared",
    params(("key" = String, Path, description = "1 to 1,024 bytes of UTF-8, percent-encoded"), WriteQuery),
    request_body(content = inline(Octets), content_type = "application/octet-stream", description = "The value, at most 1 MiB"),
    responses(
        (status = 200, body = Written, description = "The new value has replaced an existing value"),
        (status = 201, body = Written, description = "The entry was created"),
        (status = 413, body = Problem, content_type = "application/problem+json", description = "`body_too_large`"),
        WriteRefusals,
        Always,
    )
)]
pub(crate) async fn put(
    State(app): State<App>,
    Target(key): Target,
    client: Principal,
    options: Options,
    ContentType(content_type): ContentType,
    Body(value): Body,
) -> Answer {
    owner::check(&app, &client, &key).await?;
    let put = SharedWrite::Put {
        key: key.clone(),
        value: value.into_vec(),
        content_type,
        ttl: options.ttl,
    };
    write_one(&app, put, key, options).await
}

/// Delete a key.
#[utoipa::path(
    delete, path = "/v1/shared/{key}", operation_id = "deleteShared", tag = "shared",
    params(("key" = String, Path, description = "1 to 1,024 bytes of UTF-8, percent-encoded"), WriteQuery),
    responses(
        (status = 200, body = Written, description = "The entry was deleted"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_key`"),
        WriteRefusals,
        Always,
    )
)]
pub(crate) async fn delete(
    State(app): State<App>,
    Target(key): Target,
    client: Principal,
    options: Options,
) -> Answer {
    owner::check(&app, &client, &key).await?;
    if options.ttl.is_some() {
        let detail = "ttl: not allowed for a delete, leave it out";
        return Err(Refusal::new(Code::BadParameter, detail));
    }
    let delete = SharedWrite::Delete { key: key.clone() };
    write_one(&app, delete, key, options).await
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ListQuery {
    /// List only keys that begin with this text.
    #[param(example = "config/")]
    prefix: Option<String>,
    /// The maximum number of entries on the page, 1 to 1,000. The default is 100. A page
    /// ends earlier if its values exceed 4 MiB.
    #[param(value_type = Option<u16>, minimum = 1, maximum = 1000)]
    limit: Option<String>,
    /// The `cursor` of the previous page. Use the same `prefix` as for that page.
    cursor: Option<String>,
    /// Return only the entry of this key, as `/v1/shared/{key}` does.
    #[expect(dead_code, reason = "decoded by `target`, byte for byte")]
    key: Option<String>,
}

/// A page of entries, or a single entry.
#[derive(ToSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "it is the schema of two answers")]
enum PageOrEntry {
    /// The answer without `key`.
    Page(EntryList),
    /// The answer with `key`.
    Entry(Entry),
}

/// A page of shared entries, sorted by key, or a single entry if you set `key`.
///
/// If an entry is written while you read the pages, that entry might not appear on any page. All
/// entries that do not change appear exactly once.
#[utoipa::path(
    get, path = "/v1/shared", operation_id = "listShared", tag = "shared", params(ListQuery),
    responses(
        (status = 200, description = "A page of entries. If `key` is set: one entry, or only its value",
            headers(("etag" = String, description = "The version in quotes. Only if `key` is set")),
            content((PageOrEntry = "application/json"), (inline(Octets) = "application/octet-stream"))),
        (status = 304, description = "The entry still has the version in `If-None-Match`. Only if `key` is set"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_cursor`, `bad_key`"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_key`"),
        Always,
    )
)]
pub(crate) async fn list(
    State(app): State<App>,
    MaybeTarget(key): MaybeTarget,
    Query(query): Query<ListQuery>,
    client: Principal,
    in_flight: InFlight,
    request: Request,
) -> Answer {
    if let Some(key) = key {
        listing::refuse_any([&query.prefix, &query.limit, &query.cursor])?;
        let (parts, _) = request.into_parts();
        return read_one(&app, &client, key, &parts.headers, &in_flight).await;
    }
    let wanted = Wanted {
        prefix: query.prefix.unwrap_or_default(),
        limit: query.limit,
        cursor: query.cursor,
    };
    check_prefix(&app, &client, &wanted.prefix)?;
    page::page(&app, wanted, &in_flight).await
}

/// Set the value of a key. Pass the key as `?key=`.
#[utoipa::path(
    put, path = "/v1/shared", operation_id = "putSharedByQuery", tag = "shared",
    params(("key" = String, Query, description = "1 to 1,024 bytes of UTF-8, percent-encoded"), WriteQuery),
    request_body(content = inline(Octets), content_type = "application/octet-stream", description = "The value, at most 1 MiB"),
    responses(
        (status = 200, body = Written, description = "The new value has replaced an existing value"),
        (status = 201, body = Written, description = "The entry was created"),
        (status = 413, body = Problem, content_type = "application/problem+json", description = "`body_too_large`"),
        WriteRefusals,
        Always,
    )
)]
pub(crate) async fn put_by_query(
    app: State<App>,
    target: Target,
    client: Principal,
    options: Options,
    content_type: ContentType,
    body: Body,
) -> Answer {
    put(app, target, client, options, content_type, body).await
}

/// Delete a key. Pass the key as `?key=`.
#[utoipa::path(
    delete, path = "/v1/shared", operation_id = "deleteSharedByQuery", tag = "shared",
    params(("key" = String, Query, description = "1 to 1,024 bytes of UTF-8, percent-encoded"), WriteQuery),
    responses(
        (status = 200, body = Written, description = "The entry was deleted"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_key`"),
        WriteRefusals,
        Always,
    )
)]
pub(crate) async fn delete_by_query(
    app: State<App>,
    target: Target,
    client: Principal,
    options: Options,
) -> Answer {
    delete(app, target, client, options).await
}

async fn read_one(
    app: &App,
    client: &Principal,
    key: EntryKey,
    headers: &HeaderMap,
    in_flight: &InFlight,
) -> Answer {
    check_key(app, client, Level::Read, key.as_str())?;
    let found = ask(app.handle().entry(key.as_str().to_owned())).await?;
    let found = found.ok_or_else(|| unknown(&key))?;
    let etag = etag(found.entry.version());
    if is_known(headers, &etag) {
        return Ok((StatusCode::NOT_MODIFIED, [(ETAG, etag)]).into_response());
    }
    let is_raw = octets::are_wanted(headers);
    in_flight
        .answer_more(match is_raw {
            true => found.entry.value().len(),
            false => entry_json::json_bytes(&found.entry),
        })
        .await?;
    let mut response = if is_raw {
        octets::answer(found.entry.value().to_vec(), found.entry.content_type())
    } else {
        Json(convert::entry(&found.entry, found.at_ms)).into_response()
    };
    response.headers_mut().insert(ETAG, etag);
    Ok(response)
}

async fn write_one(app: &App, wish: SharedWrite, key: EntryKey, options: Options) -> Answer {
    let results = write(app, vec![wish], options).await?;
    let result = results.into_iter().next();
    let result = result.ok_or_else(|| Refusal::new(Code::Internal, "no result came back"))?;
    let (status, written) = outcome(&key, result)?;
    let etag = etag(written.version);
    let mut json = Buffer::default();
    // Writing to a buffer cannot fail.
    _ = WrittenJson::default().append(&mut json, &key, written);
    Ok((status, [(ETAG, etag)], json_response(json)).into_response())
}

/// The answer to a write. The status is 201 if the key had no value before.
fn outcome(key: &EntryKey, result: WriteResult) -> Result<(StatusCode, core::Written), Refusal> {
    match result {
        Ok(done) => {
            let status = if done.existed {
                StatusCode::OK
            } else {
                StatusCode::CREATED
            };
            Ok((status, done))
        }
        Err(WriteFailure::Unknown) => Err(unknown(key)),
        Err(failure) => Err(failure.into()),
    }
}

fn unknown(key: &EntryKey) -> Refusal {
    let detail = format!(
        "there is no shared entry '{}' here: GET /v1/shared lists them",
        short(key.as_str())
    );
    Refusal::new(Code::UnknownKey, detail)
}
