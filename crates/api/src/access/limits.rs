//! Limits: refuses a client that has too many connections, or sends too many requests.

use std::time::Instant;

use dui_client::Code;
use dui_node::{Consumer, Priority};

use crate::app::App;
use crate::exchange::refusal::Refusal;
use crate::server::connection::Connection;

/// Returns a refusal if the client has too many connections, or sends too many requests.
pub(super) fn check_limits(
    app: &App,
    client: Option<&Consumer>,
    connection: Option<&Connection>,
    priority: Priority,
) -> Result<(), Refusal> {
    if let (Some(Consumer::Named(name)), Some(connection)) = (client, connection) {
        let place = &connection.place;
        let has_place = match priority {
            Priority::Normal => place.belongs_to(name),
            // Each counts as another client, since no token has a colon. But the client's later
            // requests on this connection may find no other place.
            _ => place.is_of(name) || place.belongs_to(&format!("{priority:?}:{name}").into()),
        };
        if !has_place {
            let detail = format!(
                "'{name}' has reached the connection limit for one client, and all of these connections are busy: close some, or use another node"
            );
            return Err(Refusal::new(Code::Overloaded, detail));
        }
    }
    check_rate(app, client, priority)
}

pub(crate) fn check_rate(
    app: &App,
    client: Option<&Consumer>,
    priority: Priority,
) -> Result<(), Refusal> {
    match app.rates().zip(client) {
        Some((rates, client)) if !rates.admit(client, priority, Instant::now()) => {
            Err(Refusal::new(
                Code::TooManyRequests,
                "this client sends more requests per second than the node allows (--requests-per-second): send fewer, or combine operations in a transaction, or for shared entries in POST /v1/batch",
            ))
        }
        _ => Ok(()),
    }
}
