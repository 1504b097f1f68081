//! Heritage: the variables with which a user's command reaches the same cluster with the same rights.
//!
//! One more variable lists them, each with a digest of its value. So a dui inside that command tells
//! them from those that the user has set, and takes no inherited secret to another address.

use std::env;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::path::{Path, PathBuf, absolute};

use dui_api::trust::{MANAGER_NAME, id_of};
use dui_client::Client;
use tokio::process::Command;

use super::client::{Target, given};
use crate::args::Ask;
use crate::{context, local, token};

const INHERITED: &str = "DUI_INHERITED";

/// Variables to set. One without a value is removed.
pub(crate) struct Heritage(Vec<(&'static str, Option<OsString>)>);

impl Heritage {
    pub(super) async fn of(target: Target, client: &Client) -> Self {
        // Only a context has the digest of an authority, so the command needs that context.
        let context = target
            .context
            .filter(|_| target.pin.is_some_and(|(name, _)| name == MANAGER_NAME));
        let ca_file = match (&context, target.pin) {
            (Some(name), _) => context::ca_file(name, client).await,
            (None, Some(_)) => local::home(client.address())
                .map(|it| it.ca_file())
                .filter(|it| File::open(it).is_ok()),
            (None, None) => target.at.ca_file.map(PathBuf::from),
        };
        let addresses = Some(target.addresses.join(",")).filter(|it| !it.is_empty());
        let mut variables = vec![
            ("DUI_ADDR", addresses.map(OsString::from)),
            ("DUI_CONTEXT", context.map(OsString::from)),
            ("DUI_CA_FILE", ca_file.and_then(whole)),
            ("DUI_CLIENT_CERT", target.at.client_cert.and_then(whole)),
            ("DUI_CLIENT_KEY", target.at.client_key.and_then(whole)),
        ];
        // `DUI_TOKEN=app dui lock --token-file F` gives the command a token of its own.
        let has_own =
            !target.is_redirected && token::of_variables(own).is_ok_and(|it| it.is_some());
        let is_same = target.token_file.is_some()
            && target.token_file == own("DUI_TOKEN_FILE").map(PathBuf::from);
        if let Some(token) = target.token.filter(|_| is_same || !has_own) {
            // A path is better than the secret, which a dump of the environment would show.
            let file = target
                .token_file
                .filter(|it| is_lasting(it))
                .and_then(whole);
            variables.push(("DUI_TOKEN", file.is_none().then(|| token.trim().into())));
            variables.push(("DUI_TOKEN_FILE", file));
        }
        let marks = variables.iter().filter_map(|(name, value)| {
            let is_own = own(name).is_some_and(|it| whole(&it) == *value || Some(it) == *value);
            Some(mark(
                name,
                value.as_ref().filter(|_| !is_own || *name == "DUI_ADDR")?,
            ))
        });
        let marks = Vec::from_iter(marks).join(",");
        variables.push((INHERITED, Some(marks.into())));
        Self(variables)
    }

    pub(crate) fn pass_to(&self, command: &mut Command) {
        for (name, value) in &self.0 {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
    }
}

fn mark(name: &str, value: &OsStr) -> String {
    format!("{name}={}", id_of(value.as_encoded_bytes()))
}

/// The value of a variable, if an outer dui has set it.
pub(super) fn inherited(name: &str) -> Option<OsString> {
    let marks = env::var(INHERITED).ok()?;
    env::var_os(name).filter(|value| marks.split(',').any(|it| it == mark(name, value)))
}

/// The value of a variable, if the user has set it.
pub(super) fn own(name: &str) -> Option<OsString> {
    token::variable(name).filter(|_| inherited(name).is_none())
}

/// Whether `ask` is for the nodes of an outer dui.
pub(super) fn applies_to(ask: &Ask) -> bool {
    let outer = inherited("DUI_ADDR")
        .and_then(|it| it.into_string().ok())
        .unwrap_or_default();
    let addresses = given(&ask.address);
    let context = ask
        .context
        .as_deref()
        .filter(|it| !it.is_empty())
        .map(OsString::from);
    !addresses.is_empty()
        && addresses
            .iter()
            .all(|it| outer.split(',').any(|outer| outer == it))
        && context == inherited("DUI_CONTEXT")
}

/// `ask` without the inherited context and files.
pub(super) fn renounced(mut ask: Ask) -> Ask {
    ask.context
        .take_if(|it| inherited("DUI_CONTEXT").is_some_and(|outer| outer == **it));
    for (name, file) in [
        ("DUI_CA_FILE", &mut ask.address.ca_file),
        ("DUI_CLIENT_CERT", &mut ask.address.client_cert),
        ("DUI_CLIENT_KEY", &mut ask.address.client_key),
    ] {
        file.take_if(|it| inherited(name).as_ref() == Some(it));
    }
    ask
}

/// The command may change its directory.
fn whole(path: impl AsRef<Path>) -> Option<OsString> {
    absolute(path).ok().map(PathBuf::into_os_string)
}

/// Whether another process can read the same there.
fn is_lasting(path: &Path) -> bool {
    path.is_file()
        && !["/dev/stdin", "/dev/fd", "/proc"]
            .iter()
            .any(|it| path.starts_with(it))
}
