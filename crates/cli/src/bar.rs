//! Bar: shows the progress of long work in one line of a terminal.

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

use terminal_size::{Width, terminal_size_of};

use crate::text::{cut, width};

/// A progress bar on stderr. It shows nothing if stderr is not a terminal.
pub(crate) struct Bar {
    terminal: bool,
    shown: Option<Instant>,
}

const SHOW_EVERY: Duration = Duration::from_millis(200);
/// The width of the bar without its labels, in columns. On a narrow terminal, the bar is shorter.
const COLUMNS: usize = 30;

impl Bar {
    pub(crate) fn new() -> Self {
        let terminal = io::stderr().is_terminal();
        let shown = None;
        Self { terminal, shown }
    }

    /// Draws the bar between the labels `before` and `after`. `done` is a fraction from
    /// 0 to 1. The line is written at most five times a second.
    pub(crate) fn show(&mut self, before: &str, done: f64, after: impl Display) {
        let fresh = self.shown.is_some_and(|at| at.elapsed() < SHOW_EVERY);
        if !self.terminal || fresh {
            return;
        }
        self.shown = Some(Instant::now());
        let size = terminal_size_of(io::stderr());
        let columns = size.map_or(usize::MAX, |(Width(columns), _)| columns.into());
        let line = line(before, done, &after.to_string(), columns);
        let _ = write!(io::stderr(), "\r\x1b[K{line}");
    }

    pub(crate) fn clear(&self) {
        if self.shown.is_some() {
            let _ = write!(io::stderr(), "\r\x1b[K");
        }
    }
}

/// Builds the text of the progress line. The last column stays empty, because a line that wraps to
/// the next row could not be erased.
fn line(before: &str, done: f64, after: &str, columns: usize) -> String {
    let (before, room) = (format!("{before:<7}"), columns.saturating_sub(1));
    let length = COLUMNS.min(room.saturating_sub(width(&before) + 1 + width(after)));
    let full = (done.clamp(0.0, 1.0) * length as f64) as usize;
    let bar = "━".repeat(full) + &" ".repeat(length - full);
    cut(&format!("{before}{bar} {after}"), room)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn on_a_narrow_terminal_the_bar_is_shorter_and_the_texts_stay() {
        let at = |columns| line("fill", 0.5, "100000 keys", columns);
        assert_eq!(width(&at(200)), 7 + COLUMNS + 12);
        assert_eq!(at(40), "fill   ━━━━━━━━━━           100000 keys");
        assert_eq!(at(12), "fill    10…");
    }
}
