//! Holder: what the parts of `dui lock` share.

use std::io::{self, Write};
use std::time::Duration;

use crate::text::Text;

/// The delay before a holder repeats a request.
pub(super) const PAUSE: Duration = Duration::from_millis(100);

pub(super) fn warn(what: &str) {
    let text = Text::line(format!("dui: warning: {what}"));
    let _ = io::stderr().write_all(text.as_str().as_bytes());
}
