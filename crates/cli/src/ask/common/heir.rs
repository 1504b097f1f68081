//! Heir: tells the variables that an outer dui has set from those of the user.
//!
//! One more variable lists the inherited ones, each with a digest of its value. So a command takes
//! no inherited secret to another address.

use std::env;
use std::ffi::{OsStr, OsString};

use dui_trust::secrets::id_of;

use crate::args::Ask;
use crate::token;

pub(crate) const INHERITED: &str = "DUI_INHERITED";

pub(crate) fn mark(name: &str, value: &OsStr) -> String {
    format!("{name}={}", id_of(value.as_encoded_bytes()))
}

/// The value of a variable, if an outer dui has set it.
pub(crate) fn inherited(name: &str) -> Option<OsString> {
    let marks = env::var(INHERITED).ok()?;
    env::var_os(name).filter(|value| marks.split(',').any(|it| it == mark(name, value)))
}

/// The value of a variable, if the user has set it.
pub(crate) fn own(name: &str) -> Option<OsString> {
    token::variable(name).filter(|_| inherited(name).is_none())
}

/// Whether `ask` is for the nodes of an outer dui.
pub(crate) fn applies_to(ask: &Ask, addresses: &[String]) -> bool {
    let outer = inherited("DUI_ADDR")
        .and_then(|it| it.into_string().ok())
        .unwrap_or_default();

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
pub(crate) fn renounced(mut ask: Ask) -> Ask {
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
