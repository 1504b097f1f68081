//! Access: the rights to services, and the errors of the catalog as refusals.
//!
//! The service `NAME` is guarded like the keys with the prefix `dui/services/NAME/`. So tokens,
//! users and roles need no second kind of permission.

use dui_client::Code;
use dui_kv::{Level, Span};
use dui_services::Error;
use dui_services::catalog::Refused;

use crate::access::auth::Principal;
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
    client
        .rights()
        .allow(level, Span::prefix(prefix.as_bytes()).keys())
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
    let (who, level) = (client.name().unwrap_or_default(), level.as_str());
    let detail = format!(
        "'{who}' may not {level} {what}: use a token from \"dui token generate --service\""
    );
    let refusal = Refusal::new(Code::RoleTooLow, detail);
    app.failures().note(&refusal, app.client_address());
    Err(refusal)
}

/// Refuses a client that may not change the instance with this id, if this node has one.
pub(crate) fn check_instance(app: &App, client: &Principal, id: &str) -> Result<(), Refusal> {
    let own = app
        .services()?
        .read_own(|owner, _| owner.get(id).cloned())?;
    own.map_or(Ok(()), |it| {
        check(app, client, Level::Write, Some(&it.definition.name))
    })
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
