//! Call: recognizes a request for etcd's API, and converts refusals to etcd's error
//! format.
//!
//! etcd clients send their token in a different form, and cannot parse dui's JSON errors.

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderValue, Version};
use axum::response::Response;
use dui_client::Code;
use dui_etcd::{Access, Etcd, Length, MethodId, Problem};
use dui_node::Priority;
use serde_json::json;
use tonic::Status;

use crate::exchange::refusal::Refusal;

/// A request for etcd's API.
#[derive(Clone, Copy)]
pub(crate) struct Call {
    pub(super) protocol: Protocol,
    /// The role that the client needs.
    pub(super) access: Access,
    pub(super) length: Length,
    pub(crate) priority: Priority,
    /// The method of a gRPC call.
    pub(super) method: Option<MethodId>,
}

/// The protocol of a client of etcd's API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    /// gRPC, which needs HTTP/2. A gRPC request can use any host name. The node checks host names
    /// only to block web pages, and a web page cannot send gRPC requests.
    ///
    /// Without TLS, browsers do not use HTTP/2. With TLS, a browser needs the node's permission for
    /// the gRPC content type (CORS), and the node never gives this permission.
    Grpc,
    /// The JSON gateway.
    Json,
}

impl Call {
    /// Classifies a request. Returns `None` if the request is not for etcd's API.
    pub(crate) fn of(request: &Request) -> Option<Self> {
        let path = request.uri().path();
        let protocol = if request.version() == Version::HTTP_2 && is_grpc(request.headers()) {
            Protocol::Grpc
        } else if is_gateway(path) {
            Protocol::Json
        } else {
            return None;
        };
        // An unknown method needs only the role `read`. The request then reaches etcd's
        // API, which returns an error that says what to use instead.
        let access = Etcd::role(path).unwrap_or(Access::Read);
        let length = Etcd::length(path);
        Some(Self {
            protocol,
            access,
            length,
            priority: Etcd::priority(path),
            method: MethodId::of(path).filter(|_| protocol == Protocol::Grpc),
        })
    }

    pub(crate) fn is_grpc(&self) -> bool {
        self.protocol == Protocol::Grpc
    }

    /// Whether the method can be called without a token.
    pub(crate) fn is_open(&self) -> bool {
        self.access == Access::Anyone
    }

    pub(crate) fn is_stream(&self) -> bool {
        self.length == Length::Stream
    }

    /// Whether the request changes nothing.
    pub(crate) fn reads(&self) -> bool {
        matches!(self.access, Access::Anyone | Access::Read)
    }

    /// Converts a refusal to etcd's error format. Returns all other responses unchanged.
    pub(crate) fn translate(&self, mut response: Response) -> Response {
        let Some(refusal) = response.extensions_mut().remove::<Refusal>() else {
            return response;
        };
        let status = status(refusal);
        if self.is_grpc() {
            return status.into_http();
        }
        let (code, message) = (i32::from(status.code()), status.message());
        let body = json!({"error": message, "message": message, "code": code});
        *response.body_mut() = Body::from(body.to_string());
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        headers.remove(CONTENT_LENGTH);
        response
    }
}

/// The token, as clients of etcd send it: in the header `token`, or in
/// `Authorization` without the word `Bearer`.
pub(crate) fn token(headers: &HeaderMap) -> Option<&str> {
    let token = headers.get("token").or_else(|| headers.get(AUTHORIZATION));
    let token = token?.to_str().ok()?;
    Some(token.strip_prefix("Bearer ").unwrap_or(token))
}

/// Whether the content type is `application/grpc`. A suffix such as `+proto` is allowed.
fn is_grpc(headers: &HeaderMap) -> bool {
    let content_type = headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes);
    let rest = content_type.and_then(|text| text.strip_prefix(b"application/grpc"));
    rest.is_some_and(|rest| matches!(rest.first(), None | Some(b'+' | b';')))
}

fn is_gateway(path: &str) -> bool {
    let versions = ["/v3/", "/v3beta/", "/v3alpha/"];
    Etcd::is_page(path) || versions.iter().any(|it| path.starts_with(it))
}

fn status(refusal: Refusal) -> Status {
    let problem = refusal.into_problem();
    match problem.status {
        401 if problem.is(Code::NoToken) => Problem::MissingToken.status(),
        401 => Problem::WrongToken.status(),
        _ if problem.is(Code::RoleTooLow) => Problem::RoleTooLow.status(),
        403 => Status::permission_denied(problem.detail),
        404 | 405 => Status::unimplemented(problem.detail),
        429 => Problem::TooManyRequests.status(),
        400..500 => Status::invalid_argument(problem.detail),
        _ => Status::unavailable(problem.detail),
    }
}
