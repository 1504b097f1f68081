//! Value: prints the value of an entry.

use std::sync::LazyLock;

use dui_client::EntryValue;

use crate::failure::Failure;
use crate::screen::Screen;
use crate::text::escape_lines;

/// Prints a value. If stdout is a terminal, unsafe characters are escaped. Otherwise, the bytes are
/// written unchanged.
pub(crate) fn show(value: &[u8]) -> Result<(), Failure> {
    let screen = Screen::stdout();
    if screen.is_a_terminal() {
        return Ok(screen.print(&escape_lines(value))?);
    }
    Ok(screen.write(value)?)
}

/// A value for a table or for one line. A terminal gets only its first characters.
pub(crate) fn shown(value: &EntryValue) -> String {
    const CHARS_MAX: usize = 40;
    static IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| Screen::stdout().is_a_terminal());
    match value {
        EntryValue::Text(text) if !*IS_TERMINAL => text.clone(),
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
