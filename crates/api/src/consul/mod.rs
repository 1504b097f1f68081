//! Consul: its routes for services, keys and sessions, so that its clients work unchanged.
//!
//! They follow Consul's habits, not ours: errors are plain text, and unknown parameters are ignored.

pub(crate) mod agent;
pub(crate) mod catalog;
pub(crate) mod checks;
pub(crate) mod files;
mod json;
mod parameters;
mod registration;
pub(crate) mod store;

use axum::extract::{FromRequestParts, Path};
use axum::http::request::Parts;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Redirect, Response};

use crate::app::App;
use crate::exchange::body::Body;
use crate::exchange::refusal::Refusal;
use crate::services::reader::Reader;
use json::Writer;
use parameters::{Failure, Parameters};

type Answer = Result<Response, Failure>;
/// A body, or why it cannot be read. The handler refuses in Consul's form.
type Sent = Result<Body, Refusal>;

/// A request to one of Consul's routes.
pub(crate) struct Asked {
    reader: Reader,
    parameters: Parameters,
    json: Writer,
    path: String,
    /// The id or the name at the end of the path. It can have slashes.
    last: Option<String>,
}

impl FromRequestParts<App> for Asked {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Failure> {
        let path = parameters::decoded(parts.uri.path())?;
        let datacenter = app.services()?.datacenter();
        let last = Path::<String>::from_request_parts(parts, app).await;
        Ok(Self {
            reader: Reader::from_request_parts(parts, app).await?,
            parameters: Parameters::of(parts, &datacenter)?,
            json: Writer { datacenter },
            path,
            last: last.ok().map(|it| it.0),
        })
    }
}

impl Asked {
    /// Answers on another thread, because a list of all instances or members takes milliseconds.
    async fn in_pass(self, answer: impl FnOnce(Self) -> Answer + Send + 'static) -> Answer {
        self.reader.app.clone().pass(move || answer(self)).await
    }

    fn last(&self) -> &str {
        self.last.as_deref().unwrap_or_default()
    }
}

pub(crate) fn refuse(refusal: Refusal) -> Response {
    Failure::from(refusal).into_response()
}

/// The parts of Consul's API that dui does not have, and what to use instead.
const ELSEWHERE: [(&[&str], &str); 3] = [
    (
        &["query"],
        "dui has no prepared queries: use /v1/health/service/NAME, or DNS",
    ),
    (
        &["connect", "config", "discovery-chain"],
        "dui has no service mesh: connect to the instances of /v1/health/service/NAME directly",
    ),
    (
        &["acl"],
        "dui does not serve Consul's ACLs: use \"dui token create\" with --prefix and --service",
    ),
];

/// Whether this path is one of Consul's. Our own routes come first.
pub(crate) fn has(path: &str) -> bool {
    matches!(
        area(path),
        "agent" | "catalog" | "health" | "status" | "kv" | "txn" | "session"
    ) || instead_of(path).is_some()
}

fn area(path: &str) -> &str {
    let rest = path.strip_prefix("/v1/").unwrap_or_default();
    rest.split('/').next().unwrap_or_default()
}

fn instead_of(path: &str) -> Option<&'static str> {
    let found = ELSEWHERE.iter().find(|it| it.0.contains(&area(path)));
    found.map(|it| it.1)
}

/// Answers a request for Consul that the table of routes does not have.
pub(crate) async fn unknown(uri: Uri) -> Response {
    let none = "dui serves no such route of Consul with this method: docs/consul.md lists its routes, and /openapi.json dui's own";
    match instead_of(uri.path()) {
        // 404 would tell a client that its key does not exist.
        Some(instead) => (StatusCode::NOT_IMPLEMENTED, instead).into_response(),
        // Consul does the same.
        None if uri.path() == "/v1/kv" => {
            Redirect::permanent(&format!("/v1/kv/?{}", uri.query().unwrap_or_default()))
                .into_response()
        }
        None => (StatusCode::NOT_FOUND, none).into_response(),
    }
}
