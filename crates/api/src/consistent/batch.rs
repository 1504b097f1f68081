//! Batch: many independent requests for consistent entries in one.
//!
//! Each operation becomes the request that it stands for, and passes the same router. So it has the
//! same rights, limits, turn and answer as if it had come alone. The answers leave as they are ready:
//! a slow operation holds up no other, and a large answer counts only until it is sent.

use std::convert::Infallible;
use std::mem;
use std::time::Instant;

use axum::body::{Body as HttpBody, Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::header::{CONTENT_TYPE, IF_MATCH, IF_NONE_MATCH};
use axum::http::{Extensions, Method};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use dui_client::{Binary, Code, Problem};
use dui_node::{Consumer, Priority};
use futures_util::stream::{self, StreamExt};
use serde::Deserialize;
use tokio::task::JoinSet;
use tower_service::Service;
use utoipa::ToSchema;

use crate::access::limits::check_rate;
use crate::access::sender::Sender;
use crate::app::App;
use crate::exchange::body::Body;
use crate::exchange::few::few;
use crate::exchange::in_flight::{FREE_BYTES, InFlight, Kind, REQUEST_BYTES};
use crate::exchange::openapi::Always;
use crate::exchange::refusal::{Refusal, short};

pub(crate) const PATH: &str = "/v1/consistent:batch";
pub(crate) const BYTES_MAX: usize = 1 << 20;
const OPERATIONS_MAX: usize = 128;
const LINES: &str = "application/x-ndjson";

/// Requests that do not depend on each other.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ConsistentBatch {
    /// At most 128.
    #[serde(deserialize_with = "few::<_, _, OPERATIONS_MAX>")]
    #[schema(max_items = 128)]
    operations: Vec<BatchedRequest>,
}

/// A request for `/v1/consistent`, `/v1/consistent/{key}` or `/v1/consistent:txn`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct BatchedRequest {
    /// `GET`, `PUT`, `DELETE`, or `POST` for a transaction.
    #[schema(example = "PUT")]
    method: String,
    /// With the query.
    #[schema(example = "/v1/consistent/shop/limit?prev=true")]
    path: String,
    /// The header `Dui-Request-Id`.
    id: Option<String>,
    /// The header `If-Match`.
    if_match: Option<String>,
    /// The header `If-None-Match`.
    if_none_match: Option<String>,
    /// The body, if it is UTF-8.
    body: Option<String>,
    /// The body in base64.
    body_base64: Option<Binary>,
}

/// The answer to one operation, on a line of its own.
#[derive(ToSchema)]
#[expect(dead_code, reason = "it describes what `line` writes")]
struct BatchedAnswer {
    /// The place of the operation in the request, from 0.
    index: u32,
    /// The HTTP status that it would have got by itself.
    status: u16,
    /// The JSON that it would have got by itself. `null` with the status 304.
    #[schema(value_type = Option<Object>)]
    body: (),
}

/// Send many requests for consistent entries at once.
///
/// This is no transaction. The operations run at the same time, in any order, and each succeeds or fails
/// as it would alone. The answer has a line of JSON for each, in the order in which they end. If the answer
/// breaks off, repeat the missing operations with the same ids.
#[utoipa::path(
    post, path = "/v1/consistent:batch", operation_id = "runConsistentBatch", tag = "consistent",
    request_body(content = ConsistentBatch, description = "At most 1 MiB"),
    responses(
        (status = 200, body = BatchedAnswer, content_type = "application/x-ndjson", description = "A line for each operation"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_request`. No operation has begun"),
        (status = 413, body = Problem, content_type = "application/problem+json", description = "`body_too_large`"),
        Always,
    )
)]
pub(crate) async fn batch(
    State(app): State<App>,
    Extension(router): Extension<Router>,
    Sender(sender): Sender,
    in_flight: InFlight,
    Body(body): Body,
) -> Result<Response, Refusal> {
    let ConsistentBatch { operations } = serde_json::from_slice(&body).map_err(|why| {
        let why = short(&why.to_string());
        Refusal::new(Code::BadRequest, format!("the body is not a batch: {why}"))
    })?;
    // Each operation gets the free allowance of a request on a connection of its own.
    in_flight.take(operations.len() * (REQUEST_BYTES + FREE_BYTES))?;
    // A write that holds a turn must go on, also while the client reads nothing. So each has a task.
    let mut running = JoinSet::new();
    for (index, operation) in operations.into_iter().enumerate() {
        let client = in_flight.client();
        // The batch itself has paid for the first one.
        let request = (index > 0).then(|| check_rate(&app, client.as_ref(), Priority::Normal));
        let request = request
            .transpose()
            .and_then(|_| operation.into_request(sender.clone()));
        let answer = answer(app.clone(), router.clone(), client, request);
        running.spawn(async move { line(index, answer.await).await });
    }
    let first = next_lines(&mut running).await.unwrap_or_default();
    let body = match &first[..] {
        [whole] if running.is_empty() => HttpBody::from(whole.clone()),
        _ => {
            let more = async |mut running| Some((next_lines(&mut running).await?, running));
            let pieces = stream::iter([first]).chain(stream::unfold(running, more));
            HttpBody::from_stream(pieces.flat_map(stream::iter).map(Ok::<_, Infallible>))
        }
    };
    Ok(([(CONTENT_TYPE, LINES)], body).into_response())
}

impl BatchedRequest {
    fn into_request(self, sender: Extensions) -> Result<Request, Refusal> {
        let bad = |why: &str| Refusal::new(Code::BadRequest, why);
        let rest = self.path.strip_prefix("/v1/consistent");
        let is_keys = rest.is_some_and(|it| it.is_empty() || it.starts_with(['/', '?']));
        let method = match &*self.method {
            "GET" if is_keys => Method::GET,
            "PUT" if is_keys => Method::PUT,
            "DELETE" if is_keys => Method::DELETE,
            "POST" if rest == Some(":txn") => Method::POST,
            _ => {
                return Err(bad(
                    "a batch takes GET, PUT and DELETE for /v1/consistent and its keys, and POST for /v1/consistent:txn",
                ));
            }
        };
        let body = match (self.body, self.body_base64) {
            (Some(_), Some(_)) => return Err(bad("give either body or body_base64")),
            (text, binary) => text.map(Vec::from).or(binary.map(|it| it.0)),
        };
        let mut request = Request::builder().method(method).uri(self.path);
        for (name, value) in [
            ("dui-request-id", self.id),
            (IF_MATCH.as_str(), self.if_match),
            (IF_NONE_MATCH.as_str(), self.if_none_match),
        ] {
            request = value
                .into_iter()
                .fold(request, |it, value| it.header(name, value));
        }
        let request = request.body(body.unwrap_or_default().into());
        let mut request = request.map_err(|why| bad(&format!("this is no HTTP request: {why}")))?;
        *request.extensions_mut() = sender;
        Ok(request)
    }
}

/// Does for an operation what the guard does for a request whose client it has identified.
async fn answer(
    app: App,
    mut router: Router,
    client: Option<Consumer>,
    request: Result<Request, Refusal>,
) -> Response {
    let (began, budget) = (Instant::now(), app.handle().budget());
    let reads = request.as_ref().is_ok_and(|it| it.method().is_safe());
    let kind = if reads {
        Kind::Read
    } else {
        Kind::Write(Priority::Normal)
    };
    let admitted =
        request.and_then(|it| Ok((it, InFlight::new(budget, client.clone(), None, kind)?)));
    let response = match admitted {
        Ok((mut request, in_flight)) => {
            request.extensions_mut().insert(in_flight.clone());
            let Ok(response) = router.call(request).await;
            in_flight.answered(response, reads)
        }
        Err(refusal) => {
            budget.note_request(client.as_ref(), 0, true);
            refusal.into_response()
        }
    };
    app.requests()
        .note(reads, response.status(), began.elapsed());
    response
}

/// The beginning of a line, and its JSON, which keeps its memory reserved until it is dropped.
async fn line(index: usize, response: Response) -> (String, Bytes) {
    let status = response.status().as_u16();
    let json = to_bytes(response.into_body(), usize::MAX).await.ok();
    let json = json.filter(|it| !it.is_empty());
    let head = format!(r#"{{"index":{index},"status":{status},"body":"#);
    (head, json.unwrap_or(Bytes::from_static(b"null")))
}

/// Waits for the next line, and returns it with all others that are ready. Small ones share a piece.
async fn next_lines(running: &mut JoinSet<(String, Bytes)>) -> Option<Vec<Bytes>> {
    let first = running.join_next().await?;
    let ready = std::iter::from_fn(|| running.try_join_next());
    let (mut pieces, mut piece) = (Vec::new(), Vec::new());
    for (head, json) in [first].into_iter().chain(ready).flatten() {
        piece.extend(head.as_bytes());
        match json.len() > FREE_BYTES {
            true => pieces.extend([mem::take(&mut piece).into(), json]),
            false => piece.extend(&json[..]),
        }
        piece.extend(b"}\n");
    }
    pieces.push(piece.into());
    Some(pieces)
}
