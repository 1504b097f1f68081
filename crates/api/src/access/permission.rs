//! Permission: the role that a client needs for a route.

use std::future::ready;
use std::pin::Pin;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::{IntoResponse, Response};
use dui_client::Code;
use dui_kv::{Keys, Level, Span};

use crate::access::audit::Command;
use crate::access::auth::{Principal, Role};
use crate::access::sender::{client, identity, peer};
use crate::app::App;
use crate::exchange::in_flight::InFlight;
use crate::exchange::refusal::{Refusal, short};

/// The largest body of a route that sets no limit. It is also the largest payload of an event.
const BODY_BYTES_MAX: usize = 8 * 1024;

/// The future that a handler returns.
type Answering = Pin<Box<dyn Future<Output = Response> + Send>>;

/// The role that a client needs for a route.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Needs {
    /// [`Role::Read`].
    Read,
    /// [`Role::Write`].
    Write,
    /// [`Role::Admin`]. The route is a command of an operator. The text is the
    /// command's name in the log.
    Admin(&'static str),
}

impl Needs {
    pub(crate) fn role(self) -> Role {
        match self {
            Self::Read => Role::Read,
            Self::Write => Role::Write,
            Self::Admin(_) => Role::Admin,
        }
    }

    /// Returns a refusal if the client does not have the required role. For an operator command,
    /// returns the `Command` that writes the audit log line.
    pub(crate) fn check(self, app: &App, request: &Request) -> Result<Option<Command>, Refusal> {
        let client = self.client(request);
        let client = client.inspect_err(|refusal| app.failures().note(refusal, peer(request)))?;
        Ok(match self {
            Self::Admin(name) => Some(Command::new(name, client.clone(), request)),
            Self::Read | Self::Write => None,
        })
    }

    /// The client of a request. Returns a refusal if the client does not have the required role.
    fn client(self, request: &Request) -> Result<&Principal, Refusal> {
        let client = client(request.extensions())?;
        client.check(self.role())?;
        Ok(client)
    }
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
    let detail = format!(
        "'{name}' may not {level} {}: \"dui rights\" shows its keys",
        named()
    );
    let refusal = Refusal::new(Code::RoleTooLow, detail);
    app.failures().note(&refusal, app.client_address());
    Err(refusal)
}

/// The largest body of a route, in bytes. It can depend on the limits of consistent requests.
type BodyMax = fn(dui_kv::Limits) -> usize;

/// The handler of a route. It serves only clients that have the required role.
///
/// This type is a handler and not a middleware layer, because with a layer axum would
/// copy the route several times for each request.
#[derive(Clone, Debug)]
pub(crate) struct Restricted<H> {
    needs: Needs,
    body_bytes_max: BodyMax,
    handler: H,
}

impl<H> Restricted<H> {
    pub(crate) fn new(needs: Needs, handler: H) -> Self {
        Self {
            needs,
            body_bytes_max: |_| BODY_BYTES_MAX,
            handler,
        }
    }

    /// Sets the maximum size of a request body for this handler.
    pub(crate) fn with_body(self, bytes_max: BodyMax) -> Self {
        Self {
            body_bytes_max: bytes_max,
            ..self
        }
    }
}

impl<T, H: Handler<T, App, Future = Answering>> Handler<T, App> for Restricted<H> {
    type Future = Answering;

    fn call(self, request: Request, app: App) -> Self::Future {
        let command = match self.needs.check(&app, &request) {
            Ok(command) => command,
            Err(refusal) => return Box::pin(ready(refusal.into_response())),
        };
        if let Some(in_flight) = request.extensions().get::<InFlight>() {
            in_flight.limit_body((self.body_bytes_max)(app.handle().request_limits()));
        }
        let app = app.acting_for(identity(request.extensions()));
        let response = self.handler.call(request, app);
        let Some(command) = command else {
            return response;
        };
        Box::pin(async move {
            let response = response.await;
            command.answered(&response);
            response
        })
    }
}
