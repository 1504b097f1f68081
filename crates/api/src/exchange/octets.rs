//! Octets: a response whose body is the raw value of an entry, without JSON.

use axum::http::header::{ACCEPT, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::{IntoResponse, Response};

const OCTETS: &str = "application/octet-stream";

/// Whether the client wants only the value, and no JSON.
pub(crate) fn are_wanted(headers: &HeaderMap) -> bool {
    let mut accepted = headers.get_all(ACCEPT).iter();
    accepted.any(|accepted| accepted.to_str().is_ok_and(|text| text.contains(OCTETS)))
}

/// An answer with the unchanged bytes of the value, and with its content type.
pub(crate) fn answer(value: Vec<u8>, content_type: Option<&[u8]>) -> Response {
    let content_type = content_type.map(HeaderValue::from_bytes);
    let octets = HeaderValue::from_static(OCTETS);
    let content_type = content_type.and_then(Result::ok).unwrap_or(octets);
    let mut response = value.into_response();
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, content_type);
    // A value may contain HTML. These headers stop a browser from running the value as
    // a web page with this node's origin.
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox"));
    response
}
