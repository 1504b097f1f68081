//! Permission: refuses a client that lacks a role, or the right to a key.

use axum::extract::Request;
use dui_client::Code;
use dui_kv::{Keys, Level, Span};

use crate::access::audit::Command;
use crate::access::auth::{Asked, Principal, Role};
use crate::access::sender::{client, peer};
use crate::app::App;
use crate::exchange::refusal::{Refusal, short};

/// Refuses a client that lacks `role`. An operator's `command` gets its line for the audit log.
pub(crate) fn check_role(
    app: &App,
    role: Role,
    command: Option<&'static str>,
    request: &Request,
) -> Result<Option<Command>, Refusal> {
    let client = client(request.extensions())?;
    // Only the node itself can test its sockets, so a worker's own commands may ask it to.
    let is_own_doctor = command == Some("doctor") && client.has_all_services();
    let checked = client.check(if is_own_doctor { Role::Read } else { role });
    checked.inspect_err(|_| {
        // The rest of a command's path can have a secret, such as a token to revoke.
        let route = request.uri().path().splitn(4, '/');
        let (route, rest) = (
            Vec::from_iter(route.clone().take(3)).join("/"),
            route.clone().nth(3),
        );
        let (operation, key) = (
            short(&format!("{} {route}", request.method())),
            rest.filter(|_| command.is_none()).map(short),
        );
        let asked = Asked {
            principal: client.name(),
            operation: Some(&operation),
            key: key.as_deref(),
        };
        app.failures().note_forbidden(peer(request), asked);
    })?;
    Ok(command.map(|name| Command::new(name, client.clone(), request)))
}

/// Refuses a client that may not use this key of a shared entry, or this name of an event or query.
pub(crate) fn check_key(
    app: &App,
    client: &Principal,
    level: Level,
    key: &str,
) -> Result<(), Refusal> {
    check_keys(app, client, level, Keys::One(key.as_bytes()), || {
        format!("'{}'", short(key))
    })
}

/// Refuses a client that may not read all shared entries with this prefix.
pub(crate) fn check_prefix(app: &App, client: &Principal, prefix: &str) -> Result<(), Refusal> {
    let span = Span::prefix(prefix.as_bytes());
    let named = || format!("all keys with the prefix '{}'", short(prefix));
    check_keys(app, client, Level::Read, span.keys(), named)
}

fn check_keys(
    app: &App,
    client: &Principal,
    level: Level,
    keys: Keys<'_>,
    named: impl FnOnce() -> String,
) -> Result<(), Refusal> {
    if client.rights().allow(level, keys) {
        return Ok(());
    }
    let (name, level) = (client.name().unwrap_or_default(), level.as_str());
    let remedy = match client.has_all_services() {
        true => "on a worker, pass a token of \"dui token create\" with --token-file",
        false => "\"dui rights\" shows its keys",
    };
    let detail = format!("'{name}' may not {level} {}: {remedy}", named());
    let (Keys::One(key) | Keys::Between(key, _) | Keys::From(key)) = keys;
    let key = short(&String::from_utf8_lossy(key));
    let asked = Asked {
        principal: client.name(),
        operation: Some(level),
        key: Some(&key),
    };
    app.failures().note_forbidden(app.client_address(), asked);
    Err(Refusal::new(Code::RoleTooLow, detail))
}
