//! Call: a request before it has a node, and its two forms on the wire.

use bytes::Bytes;
use hyper::header::{HeaderName, HeaderValue, IF_MATCH, IF_NONE_MATCH};
use hyper::{Method, Request};
use serde::Serialize;

use crate::binary::Binary;
use crate::connect::Payload;
use crate::error::Error;
use crate::request_id::REQUEST_ID;

/// A call with a larger path and body travels alone.
const SMALL_BYTES_MAX: usize = 2 << 10;

/// Keeps apart calls of which one kind can stall while the others go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Purpose {
    Read,
    StaleRead,
    Write,
}

/// A request that can be sent to any node.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) headers: Vec<(HeaderName, String)>,
    pub(crate) body: Bytes,
    /// Whether the request is idempotent, so that the client can safely repeat it.
    pub(crate) repeatable: bool,
    /// Whether it waits for a lock. Each try then has a turn until it has a connection.
    pub(crate) waits: bool,
    /// If set, this is sent instead of the client's present token.
    pub(crate) token: Option<HeaderValue>,
    /// If set, the call can travel in a batch.
    purpose: Option<Purpose>,
}

impl Call {
    pub(crate) fn new(method: Method, path: impl Into<String>) -> Self {
        Self {
            // RFC 9110, section 9.2.2, defines which HTTP methods are idempotent.
            repeatable: method.is_idempotent(),
            method,
            path: path.into(),
            headers: Vec::new(),
            body: Bytes::new(),
            waits: false,
            token: None,
            purpose: None,
        }
    }

    pub(crate) fn get(path: impl Into<String>) -> Self {
        Self::new(Method::GET, path)
    }

    pub(crate) fn with(mut self, name: HeaderName, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    pub(crate) fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    pub(crate) fn repeatable(mut self) -> Self {
        self.repeatable = true;
        self
    }

    pub(crate) fn batched(mut self, purpose: Purpose) -> Self {
        self.purpose = Some(purpose);
        self
    }

    /// `None` if the call must travel alone.
    pub(crate) fn purpose(&self) -> Option<Purpose> {
        self.purpose
            .filter(|_| self.path.len() + self.body.len() <= SMALL_BYTES_MAX)
    }

    /// The call as an item of a batch.
    pub(crate) fn operation(&self) -> Vec<u8> {
        let header = |name| self.headers.iter().find(|it| it.0 == name).map(|it| &*it.1);
        let operation = Operation {
            method: self.method.as_str(),
            path: &self.path,
            id: header(REQUEST_ID),
            if_match: header(IF_MATCH),
            if_none_match: header(IF_NONE_MATCH),
            body_base64: Binary(self.body.to_vec()),
        };
        // This cannot fail, because it has only strings.
        serde_json::to_vec(&operation).unwrap_or_default()
    }

    pub(crate) fn request(
        &self,
        payload: Payload,
        address: &str,
    ) -> Result<Request<Payload>, Error> {
        let mut request = Request::builder()
            .method(self.method.clone())
            .uri(format!("{address}{}", self.path));
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        let request = request.body(payload);
        request.map_err(|why| Error::BadAddress {
            given: why.to_string(),
            why: "a part of the request cannot be sent",
        })
    }
}

#[derive(Serialize)]
struct Operation<'a> {
    method: &'a str,
    path: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    if_match: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    if_none_match: Option<&'a str>,
    body_base64: Binary,
}
