//! Access: the rights to services, and the errors of the catalog as refusals.
//!
//! The service `NAME` is guarded like the keys with the prefix `dui/services/NAME/`. So users
//! and roles need no second kind of permission. A token can also name services, and then gets none
//! of these keys.

use dui_client::{Code, Finding};
use dui_kv::{Level, Span};
use dui_services::Error;
use dui_services::catalog::Refused;

use crate::access::auth::{Asked, Policy, Principal, Token};
use crate::app::App;
use crate::exchange::refusal::{Refusal, short};

const PREFIX: &str = "dui/services/";

/// The prefix of the keys to which a client needs the right, to see or change this service.
pub fn service_prefix(name: &str) -> String {
    format!("{PREFIX}{}/", name.to_ascii_lowercase())
}

/// Whether the client may use a service, or without a `name` all of them.
pub(crate) fn may(client: &Principal, level: Level, name: Option<&str>) -> bool {
    let prefix = name.map_or_else(|| PREFIX.into(), service_prefix);
    let is_among = |all: &[String]| {
        all.iter()
            .any(|it| it == "*" || name.is_some_and(|name| it.eq_ignore_ascii_case(name)))
    };
    client
        .rights()
        .allow(level, Span::prefix(prefix.as_bytes()).keys())
        || level <= client.role().into()
            && (is_among(client.services()) || client.has_all_services())
        || level <= Level::Read && is_among(client.read_services())
}

pub(crate) fn check(
    app: &App,
    client: &Principal,
    level: Level,
    name: Option<&str>,
) -> Result<(), Refusal> {
    if may(client, level, name) {
        return Ok(());
    }
    let what = name.map_or("all services".into(), |name| {
        format!("the service '{}'", short(name))
    });
    Err(refusal(app, client, level, &what))
}

fn refusal(app: &App, client: &Principal, level: Level, what: &str) -> Refusal {
    let (who, level) = (client.name().unwrap_or_default(), level.as_str());
    let detail =
        format!("'{who}' may not {level} {what}: use a token from \"dui token create --service\"");
    let asked = Asked {
        principal: client.name(),
        operation: Some(level),
        key: Some(what),
    };
    app.failures().note_forbidden(app.client_address(), asked);
    Refusal::new(Code::RoleTooLow, detail)
}

/// Refuses a client that may not change the instance with this id, if this node has one.
pub(crate) fn check_instance(app: &App, client: &Principal, id: &str) -> Result<(), Refusal> {
    let own = app
        .services()?
        .read_own(|owner, _| owner.get(id).cloned())?;
    own.map_or(Ok(()), |it| {
        check_owned(app, client, &it.definition.name, id)
    })
}

/// Refuses a client that may not change what has this `id` in `service`. The refusal does not name
/// the service, because the client may not know it.
pub(crate) fn check_owned(
    app: &App,
    client: &Principal,
    service: &str,
    id: &str,
) -> Result<(), Refusal> {
    match may(client, Level::Write, Some(service)) {
        true => Ok(()),
        false => Err(refusal(
            app,
            client,
            Level::Write,
            &format!("'{}'", short(id)),
        )),
    }
}

/// For `dui doctor`: the lines that an older `--service` has made. They can fill the store.
pub(crate) fn notes(app: &App) -> Vec<Finding> {
    let note = |token: &Token| Finding {
        code: "service_token_has_keys".into(),
        subject: token.name().into(),
        detail: format!("this token may also write entries under {PREFIX}, and take leases"),
        remedy: format!("in the token file, replace prefix={PREFIX}NAME/ with service=NAME"),
    };
    match &*app.policy() {
        Policy::Tokens(tokens) => tokens.writers_below(PREFIX).map(|it| note(it)).collect(),
        _ => Vec::new(),
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        let code = match &error {
            Error::Refused(Refused::Unknown) => Code::UnknownInstance,
            Error::Refused(Refused::Held | Refused::Configured) => Code::InstanceTaken,
            Error::Refused(Refused::Full) => Code::TooManyInstances,
            Error::Refused(_) | Error::Forbidden(_) => Code::BadService,
            Error::NotStored(_) => Code::InstanceNotStored,
            Error::Starting => Code::NotReady,
            Error::Stopped => Code::Leaving,
            _ => Code::Internal,
        };
        Self::new(code, error.to_string())
    }
}
