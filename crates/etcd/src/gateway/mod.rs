//! Gateway: the API as JSON over HTTP, in the same form as etcd's gateway.
//!
//! The body of an HTTP request is the method's request message, encoded as JSON. For a
//! streaming method, the body can contain several messages. Each response on a stream is
//! one line: `{"result":…}`.

mod descriptors;
mod messages;
mod pages;
mod refusal;
mod shapes;
mod writer;

use std::convert::Infallible;
use std::future::ready;

use bytes::Bytes;
use dui_kv::{AlarmAction, AlarmRequest, Limits};
use dui_node::Priority;
use dui_node::service::is_read_only;
use futures_util::{StreamExt, stream};
use http::header::{ALLOW, CONTENT_TYPE};
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited, StreamBody};
use hyper::body::{Body as HttpBody, Frame};
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;

use self::messages::Types;
use self::refusal::http_status;
use crate::codec::{Requests, Responses, decode};
use crate::error::Problem;
use crate::grpc::timeout_of;
use crate::memory::held;
use crate::methods::{self, Access, Found, Handler, Length};
use crate::reply::{Claimed, Ready};
use crate::service::{Etcd, TIME_MAX};
use crate::unary::BodyError;
use crate::{gzip, kv};

/// The size of the prefix that gRPC puts before each message.
const FRAME_BYTES: usize = 5;
/// The gateway's name for the gRPC header `hasleader`.
const WANTS_LEADER: &str = "grpc-metadata-hasleader";

impl Etcd {
    /// The access level that a client needs for a path. The path is either a gRPC method
    /// (`/etcdserverpb.KV/Put`), or a path that [`Self::json`] serves (`/v3/kv/put`,
    /// `/version`, `/health`, `/livez`, `/readyz`). Returns `None` if the path does not exist.
    pub fn role(path: &str) -> Option<Access> {
        if Self::is_page(path) {
            return Some(Access::Anyone);
        }
        let access = methods::by_path(path).access();
        access.or_else(|| methods::by_json(path).access())
    }

    /// Whether `path` is `/version`, `/health`, `/livez`, `/readyz`, or one check of the last two.
    pub fn is_page(path: &str) -> bool {
        pages::has(path)
    }

    /// Whether this request is read-only, although other requests of the same method can write.
    /// Examples are a transaction that only reads, and a request that only lists alarms. For such a
    /// request, the client needs only [`Access::Read`]. `body` is the whole HTTP body. For gRPC,
    /// `body` includes the message prefix.
    pub fn only_reads(path: &str, body: &Bytes) -> bool {
        only_reads(path, body).unwrap_or(false)
    }

    /// How long a call at this path can last.
    pub fn length(path: &str) -> Length {
        let length = methods::by_path(path).length();
        let length = length.or_else(|| methods::by_json(path).length());
        length.unwrap_or(Length::Short)
    }

    /// The priority of a call at this path.
    #[doc(hidden)]
    pub fn priority(path: &str) -> Priority {
        let priority = methods::by_path(path).priority();
        let priority = priority.or_else(|| methods::by_json(path).priority());
        priority.unwrap_or_default()
    }

    /// Answers a request for a [page](Self::is_page), or for a path that begins with
    /// `/v3`. The caller must have checked the client's [role](Self::role).
    pub async fn json<B>(&self, request: Request<B>) -> Response<Body>
    where
        B: HttpBody<Data = Bytes> + Send + 'static,
        B::Error: Into<BodyError> + Send,
    {
        let (head, body) = request.into_parts();
        let path = head.uri.path();
        let is_page = Self::is_page(path);
        let found = methods::by_json(path);
        if !is_page && matches!(found, Found::Nothing) {
            return text(StatusCode::NOT_FOUND, "Not Found\n".into());
        }
        let wanted = if is_page { "GET" } else { "POST" };
        if head.method != wanted {
            let why = "Method Not Allowed\n".into();
            let mut response = text(StatusCode::METHOD_NOT_ALLOWED, why);
            let headers = response.headers_mut();
            headers.insert(ALLOW, HeaderValue::from_static(wanted));
            return response;
        }
        if is_page {
            return match pages::page(self, &head.uri).await {
                (status, page) if page.starts_with(b"{") => json(status, page),
                (status, page) => text(status, page),
            };
        }
        let wanted = head.headers.get(WANTS_LEADER);
        let wants_leader = wanted.is_some_and(|value| value == "true");
        let limit = head.headers.get("grpc-timeout");
        let limit = limit.and_then(|it| timeout_of(it.to_str().ok()?));
        let etcd = self
            .clone()
            .with_timeout(limit.unwrap_or_default().max(TIME_MAX));
        let answering = etcd.transcode(found, body, wants_leader);
        let response = match limit {
            Some(limit) => (timeout(limit, answering).await)
                .unwrap_or_else(|_| Err(Status::deadline_exceeded("context deadline exceeded"))),
            None => answering.await,
        };
        response.unwrap_or_else(|status| in_json(&status))
    }

    /// Converts the JSON request to Protobuf, calls the method, and converts its responses to JSON.
    async fn transcode<B>(
        &self,
        found: Found,
        body: B,
        wants_leader: bool,
    ) -> Result<Response<Body>, Status>
    where
        B: HttpBody<Data = Bytes> + Send + 'static,
        B::Error: Into<BodyError> + Send,
    {
        let method = found.method()?;
        let types = Types::of(method.path)?;
        // JSON encodes bytes as base64, which is a third longer.
        let bytes_max = self.limits().message_bytes() * 4 / 3;
        let body = Limited::new(body, bytes_max).collect().await;
        let body = body.map_err(|error| match error.is::<LengthLimitError>() {
            true => Status::invalid_argument(format!(
                "{error}: a request has at most {bytes_max} bytes"
            )),
            // The status of a refusal can lie below the errors of the HTTP libraries.
            false => Status::from_error(error),
        })?;
        if wants_leader && !self.service().has_leader().await {
            return Err(Problem::NoLeader.status());
        }
        let mut requests = types.requests(&body.to_bytes(), self.limits())?.into_iter();
        if let Handler::Unary(_) | Handler::Long(_) = method.handler {
            let request = requests.next().unwrap_or_default();
            let reply = self.call(method, request).await?;
            let reads = method.access == Access::Read;
            let reply = reply
                .ready(self.budget(), self.consumer(), reads, 0)
                .await?;
            return document(&types, reply);
        }
        let mut all: Requests = Box::pin(stream::iter(requests.map(Ok::<_, Status>)));
        if let Handler::Stream(_) = method.handler {
            // Keep the stream open after the last request. The stream must end only when the
            // client disconnects.
            all = Box::pin(all.chain(stream::pending()));
        }
        let responses = self.open(method, all, wants_leader).await?;
        Ok(lines(types, responses))
    }
}

fn only_reads(path: &str, body: &Bytes) -> Result<bool, Status> {
    // No budget counts this decoding, and the client may only read. So raised limits do not apply.
    let limits = Limits::default();
    let (method, request) = match methods::by_path(path) {
        Found::Method(method) => {
            let message = body.slice(body.len().min(FRAME_BYTES)..);
            match body.first() {
                None | Some(0) => (method, message),
                Some(_) => {
                    let length = gzip::inflated_length(&message, limits.message_bytes())?;
                    (method, gzip::inflate(&message, length)?)
                }
            }
        }
        _ => {
            let method = methods::by_json(path).method()?;
            let requests = Types::of(method.path)?.requests(body, limits)?;
            (method, requests.into_iter().next().unwrap_or_default())
        }
    };
    match method.path {
        "/etcdserverpb.KV/Txn" => Ok(is_read_only(&kv::decode_txn(request, limits)?)),
        "/etcdserverpb.Maintenance/Alarm" => {
            let asked: AlarmRequest = decode(request)?;
            Ok(asked.action() == AlarmAction::Get)
        }
        _ => Ok(false),
    }
}

/// The response for an error, in the same format as in etcd's gateway.
pub fn in_json(error: &Status) -> Response<Body> {
    json(http_status(error.code()), refusal::body(error))
}

/// Creates the response of a unary call. An error after the first piece aborts the body.
fn document(types: &Types, reply: Ready) -> Result<Response<Body>, Status> {
    let Ready {
        length,
        first,
        rest,
        claim,
        ..
    } = reply;
    let mut writer = types.writer(length);
    let first = held(writer.write(&first)?, claim.clone());
    let mut response = json(StatusCode::OK, first.clone());
    if let Some(claim) = &claim {
        claim.force(first.len().saturating_sub(length));
        response.extensions_mut().insert(Claimed);
    }
    if let Some(rest) = rest {
        let rest =
            rest.map(move |piece| Ok::<_, Status>(held(writer.write(&piece?)?, claim.clone())));
        let frames = stream::iter([Ok(first)])
            .chain(rest)
            .map(|it| it.map(Frame::data));
        *response.body_mut() = Body::new(StreamBody::new(frames));
    }
    Ok(response)
}

/// Creates a streaming response with one line for each message. If an error occurs, the
/// last line contains the error.
fn lines(types: Types, responses: Responses) -> Response<Body> {
    let lines = responses.scan(false, move |has_ended, response| {
        if *has_ended {
            return ready(None);
        }
        let line = response.and_then(|response| types.line(response));
        *has_ended = line.is_err();
        let line = line.unwrap_or_else(|status| refusal::last_line(&status));
        ready(Some(Ok::<_, Infallible>(Frame::data(line))))
    });
    let mut response = Response::new(Body::new(StreamBody::new(lines)));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

fn json(status: StatusCode, body: Bytes) -> Response<Body> {
    let mut response = text(status, body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

fn text(status: StatusCode, body: Bytes) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body)));
    *response.status_mut() = status;
    response
}
