//! Audit: logs each command of an operator.
//!
//! The log line shows the client that sent the command, and the result of the command. If the
//! client disconnects before the response, the line says that the result is unknown. In this case
//! the node may still execute the command.

use std::net::IpAddr;

use axum::extract::Request;
use axum::response::Response;

use crate::access::auth::Principal;
use crate::access::sender::peer;
use crate::exchange::refusal::Refusal;

/// How many characters of a request are logged.
const REQUEST_CHARS_MAX: usize = 256;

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
}

impl Command {
    /// Creates the audit record for the command in this request.
    pub(crate) fn new(name: &'static str, client: Principal, request: &Request) -> Self {
        let text = format!("{} {}", request.method(), request.uri());
        Self {
            name,
            client,
            address: peer(request),
            request: text.chars().take(REQUEST_CHARS_MAX).collect(),
            result: "unanswered".into(),
        }
    }

    /// Sets the result of the command from its HTTP response, and writes the log line.
    pub(crate) fn answered(self, response: &Response) {
        let refused = response.extensions().get::<Refusal>();
        self.ended(refused.map_or("done", |refused| refused.problem().code.as_str()));
    }

    /// Sets the result of the command, and writes the log line.
    pub(crate) fn ended(mut self, result: impl Into<String>) {
        self.result = result.into();
    }
}

impl Drop for Command {
    fn drop(&mut self) {
        tracing::info!(
            target: "dui", event = "audit", command = self.name, principal = self.client.name(),
            address = self.address.map(display), request = self.request, result = self.result,
        );
    }
}
