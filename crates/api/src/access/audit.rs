//! Audit: logs each command of an operator.
//!
//! The log line shows the client that sent the command, and the result of the command. If the
//! client disconnects before the response, the line says that the result is unknown. In this case
//! the node may still execute the command.
//!
//! A client can put a secret anywhere into its request. So a log line holds only what the node
//! itself reads: of a URL, the path and the parameters of commands.

use std::net::IpAddr;

use axum::extract::Request;
use axum::http::Uri;
use axum::response::Response;

use crate::access::auth::Principal;
use crate::access::sender::peer;
use crate::exchange::refusal::Refusal;

/// How many characters of a request are logged.
const REQUEST_CHARS_MAX: usize = 256;
/// Less than any secret has, even one that is cut a little.
const SECRET_BYTES_MIN: usize = 20;
/// The parameters of the commands.
const LOGGED: [&str; 10] = [
    "abandon_bootstrap",
    "abandon_founding",
    "force",
    "join",
    "min_revision",
    "quorum",
    "rename",
    "reset",
    "shared",
    "to",
];

/// A command in progress. Its log line is written when this value is dropped.
#[derive(Debug)]
pub(crate) struct Command {
    name: &'static str,
    client: Principal,
    address: Option<IpAddr>,
    /// The method, the path and the query of the request.
    request: String,
    /// The result of the command: `done`, the error code of the refusal, or
    /// `unanswered` if the client has disconnected. For etcd's API, the result can also
    /// be `grpc_` or `http_`, followed by a status code.
    result: String,
    created: Option<String>,
}

/// In the extensions of a response: what the command has made. The body that names it is not logged.
#[derive(Clone)]
pub(crate) struct Created(pub(crate) String);

/// The same for what it has ended. The path may have the secret instead of this name.
#[derive(Clone)]
pub(crate) struct Revoked(pub(crate) String);

impl Command {
    /// Creates the audit record for the command in this request.
    pub(crate) fn new(name: &'static str, client: Principal, request: &Request) -> Self {
        let text = format!("{} {}", request.method(), logged(request.uri()));
        Self {
            name,
            client,
            address: peer(request),
            request: text.chars().take(REQUEST_CHARS_MAX).collect(),
            result: "unanswered".into(),
            created: None,
        }
    }

    /// Sets the result of the command from its HTTP response, and writes the log line.
    pub(crate) fn answered(mut self, response: &Response) {
        self.created = response
            .extensions()
            .get::<Created>()
            .map(|it| it.0.clone());
        if let Some(Revoked(name)) = response.extensions().get() {
            self.request = self.request.replacen('…', name, 1);
        }
        let refused = response.extensions().get::<Refusal>();
        self.ended(refused.map_or("done", |refused| refused.problem().code.as_str()));
    }

    /// Sets the result of the command, and writes the log line.
    pub(crate) fn ended(mut self, result: impl Into<String>) {
        self.result = result.into();
    }
}

fn logged(uri: &Uri) -> String {
    if let Some(start) = ["/v1/tokens/", "/v1/invitations/"].iter().find(|it| {
        uri.path()
            .strip_prefix(**it)
            .is_some_and(|rest| rest.len() >= SECRET_BYTES_MIN)
    }) {
        return format!("{start}…");
    }
    let Some(query) = uri.query() else {
        return uri.path().into();
    };
    let is_logged = |pair: &str| {
        pair.split('=')
            .next()
            .is_some_and(|it| LOGGED.contains(&it))
    };
    let pairs = query
        .split(['&', ';'])
        .map(|it| if is_logged(it) { it } else { "…" });
    format!("{}?{}", uri.path(), pairs.collect::<Vec<_>>().join("&"))
}

impl Drop for Command {
    fn drop(&mut self) {
        tracing::info!(
            target: "dui", event = "audit", command = self.name, principal = self.client.name(),
            address = self.address.map(display), request = self.request, result = self.result,
            created = self.created.as_deref(),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_in_a_url_is_not_logged() {
        let uri = Uri::from_static("http://ann:secret@a/v1/leader?token=secret&to=bo;secret&force");
        assert_eq!(logged(&uri), "/v1/leader?…&to=bo&…&force");
    }
}
