//! Value: prints the value of an entry.

use dui_client::EntryValue;

use crate::failure::Failure;
use crate::screen::Screen;
use crate::text::escape_lines;

/// Prints a value. If stdout is a terminal, unsafe characters are escaped. Otherwise, the bytes are
/// written unchanged.
pub(super) fn show(value: &[u8]) -> Result<(), Failure> {
    let screen = Screen::stdout();
    if screen.is_a_terminal() {
        return Ok(screen.print(&escape_lines(value))?);
    }
    Ok(screen.write(value)?)
}

/// The first characters of a value, for use in a table or in one line.
pub(super) fn shown(value: &EntryValue) -> String {
    const CHARS_MAX: usize = 40;
    match value {
        EntryValue::Text(text) => {
            let mut shown: String = text.chars().take(CHARS_MAX).collect();
            if shown.len() < text.len() {
                shown.push('…');
            }
            shown
        }
        EntryValue::Base64(_) => "(binary)".into(),
    }
}
