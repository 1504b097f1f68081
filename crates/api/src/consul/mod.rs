//! Consul: the routes of Consul's catalog, health and agent API, so that its clients work unchanged.
//!
//! They follow Consul's habits, not ours: errors are plain text, and unknown parameters are ignored.

mod agent;
mod catalog;
mod json;
mod parameters;
mod registration;

use axum::extract::{FromRequestParts, Request};
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};

use crate::access::sender::identity;
use crate::app::App;
use crate::services::reader::Reader;
use parameters::{Failure, Parameters};

/// The parts of Consul's API that dui does not have, and what to use instead.
const ELSEWHERE: [(&[&str], &str); 4] = [
    (
        &["kv", "txn"],
        "dui does not serve Consul's keys: use /v1/consistent or etcd's API. \"dui import\" reads the output of \"consul kv export\"",
    ),
    (
        &["session"],
        "dui does not serve Consul's sessions: use /v1/leases, /v1/locks and /v1/elections, or etcd's API",
    ),
    (
        &["connect", "config", "discovery-chain"],
        "dui has no service mesh: connect to the instances of /v1/health/service/NAME directly",
    ),
    (
        &["acl"],
        "dui does not serve Consul's ACLs: use \"dui token generate --service NAME\"",
    ),
];

/// Whether this path is one of Consul's. Our own routes come first.
pub(crate) fn has(path: &str) -> bool {
    let area = path
        .strip_prefix("/v1/")
        .and_then(|rest| rest.split('/').next());
    area.is_some_and(|area| {
        matches!(area, "agent" | "catalog" | "health" | "status") || instead_of(area).is_some()
    })
}

fn instead_of(area: &str) -> Option<&'static str> {
    ELSEWHERE
        .iter()
        .find(|it| it.0.contains(&area))
        .map(|it| it.1)
}

/// Answers a request whose path [`has`] accepted.
pub(crate) async fn handle(app: App, request: Request) -> Response {
    let app = app.acting_for(identity(request.extensions()));
    route(app, request)
        .await
        .unwrap_or_else(IntoResponse::into_response)
}

async fn route(app: App, request: Request) -> Result<Response, Failure> {
    let (mut parts, body) = request.into_parts();
    let reader = Reader::from_request_parts(&mut parts, &app).await?;
    let parameters = Parameters::of(&parts.uri)?;
    let path = parameters::decoded(parts.uri.path())?;
    // The last part is an id or a name, which can have slashes.
    let path: Vec<&str> = path.splitn(6, '/').skip(2).collect();
    if let Some(instead) = path.first().and_then(|area| instead_of(area)) {
        // 404 would tell a client that its key does not exist.
        return Err(Failure(StatusCode::NOT_IMPLEMENTED, instead.into()));
    }
    let answer = match parts.method {
        Method::GET | Method::HEAD => match agent::read(&reader, &path).await? {
            None => catalog::read(&reader, &path, &parameters).await?,
            answer => answer,
        },
        Method::PUT => {
            agent::write(
                &reader,
                &path,
                &parameters,
                Request::from_parts(parts, body),
            )
            .await?
        }
        _ => None,
    };
    answer.ok_or_else(|| {
        let text = "dui serves no such route of Consul with this method: docs/services.md lists its routes, and /openapi.json dui's own";
        Failure(StatusCode::NOT_FOUND, text.into())
    })
}
