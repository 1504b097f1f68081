//! Phrases: how several commands show the same thing, such as a size or a list of names.

use dui_client::history::PastVersion;
use dui_client::{Payload, SilentMember, UserEvent};

use crate::table::{Cell, Layout, Table};
use crate::text::Text;

pub(crate) const UNKNOWN: &str = "unknown";
/// How many names a message lists.
const NAMES_MAX: usize = 10;

/// A number of bytes in a short form, such as `12 bytes`, `3.4 KiB` or `256.0 MiB`.
pub(crate) fn size(bytes: u64) -> String {
    const UNITS: [&str; 4] = ["KiB", "MiB", "GiB", "TiB"];
    if bytes < 1_024 {
        return format!("{bytes} bytes");
    }
    let mut count = bytes as f64 / 1_024.0;
    let mut unit = 0;
    while count >= 1_024.0 && unit + 1 < UNITS.len() {
        count /= 1_024.0;
        unit += 1;
    }
    format!("{count:.1} {}", UNITS[unit])
}

pub(crate) fn some_of(names: &[String]) -> String {
    match names.split_at_checked(NAMES_MAX) {
        Some((some, more @ [_, ..])) => format!("{} and {} more", some.join(", "), more.len()),
        _ => names.join(", "),
    }
}

/// Lists the members that have not answered.
pub(crate) fn without_answer(silent: &[SilentMember], layout: Layout) -> Text {
    if silent.is_empty() {
        return Text::default();
    }
    let mut table = Table::new(&["NO ANSWER", "REASON"]);
    for member in silent {
        table.row(vec![member.name.as_str().into(), Cell::prose(&member.why)]);
    }
    table.render(layout)
}

/// Returns a suffix that marks a replayed event, or an empty string for other events. An event is
/// replayed if it was published before the node started.
pub(crate) fn replayed(event: &UserEvent) -> &'static str {
    if event.replayed { "  (replayed)" } else { "" }
}

/// Returns the payload as a string, or its size in bytes if it is not UTF-8.
pub(crate) fn shown_payload(payload: &Payload) -> String {
    match payload {
        Payload::Text(text) => text.clone(),
        Payload::Base64(bytes) => format!("({} bytes)", bytes.0.len()),
    }
}

pub(crate) fn author(version: &PastVersion) -> String {
    let by = version.by.as_deref().unwrap_or(UNKNOWN);
    match version.cause.as_deref() {
        Some("lease_expired") => "(lease expired)".into(),
        Some("lease_revoked") => format!("{by} (lease revoked)"),
        _ => by.into(),
    }
}
