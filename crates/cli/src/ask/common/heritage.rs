//! Heritage: the variables with which a user's command reaches the same cluster with the same rights.

use std::ffi::OsString;
use std::fs::File;
use std::path::{Path, PathBuf, absolute};

use dui_client::Client;
use dui_trust::certificate::MANAGER_NAME;
use tokio::process::Command;

use super::client::Target;
use super::heir::{INHERITED, mark, own};
use crate::{context, local, token};

/// Variables to set. One without a value is removed.
pub(crate) struct Heritage(Vec<(&'static str, Option<OsString>)>);

impl Heritage {
    pub(crate) async fn of(target: Target, client: &Client) -> Self {
        // Only a context has the digest of an authority, so the command needs that context.
        let context = target
            .context
            .clone()
            .filter(|_| target.pin.is_some_and(|(name, _)| name == MANAGER_NAME));
        let ca_file = match (&context, target.pin) {
            (Some(name), _) => context::ca_file(name, client).await,
            (None, Some(_)) => local::home(client.address())
                .map(|it| it.ca_file())
                .filter(|it| File::open(it).is_ok()),
            (None, None) => target.at.ca_file.clone().map(PathBuf::from),
        };
        let server_name = match (target.pin, &ca_file) {
            (Some((name, _)), Some(ca)) => target.needs_name(ca).await.then(|| name.into()),
            _ => None,
        };
        let addresses = Some(target.addresses.join(",")).filter(|it| !it.is_empty());
        let mut variables = vec![
            ("DUI_ADDR", addresses.map(OsString::from)),
            ("DUI_CONTEXT", context.map(OsString::from)),
            ("DUI_CA_FILE", ca_file.and_then(whole)),
            (
                "DUI_SERVER_NAME",
                server_name.or_else(|| own("DUI_SERVER_NAME")),
            ),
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
                .filter(|it| token::is_lasting(it))
                .and_then(whole);
            variables.push(("DUI_TOKEN", file.is_none().then(|| token.trim().into())));
            variables.push(("DUI_TOKEN_FILE", file));
        }
        let marks = variables.iter().filter_map(|(name, value)| {
            let is_own = own(name).is_some_and(|it| whole(&it) == *value || Some(it) == *value);
            Some(mark(
                name,
                value
                    .as_ref()
                    .filter(|_| !is_own || ["DUI_ADDR", "DUI_CONTEXT"].contains(name))?,
            ))
        });
        let marks = Vec::from_iter(marks).join(",");
        variables.push((INHERITED, Some(marks.into())));
        Self(variables)
    }

    /// Without a number, the command must not see that of an outer lock.
    pub(crate) fn set_slot(&mut self, slot: Option<u32>) {
        let slot = slot.map(|it| it.to_string().into());
        self.0.push(("DUI_SLOT", slot));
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

/// The command may change its directory.
fn whole(path: impl AsRef<Path>) -> Option<OsString> {
    absolute(path).ok().map(PathBuf::into_os_string)
}
