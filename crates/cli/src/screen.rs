//! Screen: writes text or data to stdout. It can also show a *picture*. A picture is text that is
//! redrawn in place after each change.
//!
//! Colours and cursor movements are used only on terminals. If stdout is not a terminal, the output
//! is plain text, and no line is cut or wrapped. A picture must fit on the screen. Other text can have
//! more lines than the screen.

use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use serde::Serialize;

use crate::failure::Failure;
use crate::table::{ENDLESS, Layout};
use crate::text::Text;

/// Writes the output of a command to stdout.
pub(crate) struct Screen {
    pub(crate) colour: bool,
    pub(crate) terminal: bool,
    /// The number of lines that the last call of `draw` has written. The next call replaces these
    /// lines.
    drawn: usize,
}

/// The default width of the output, in columns. It is used if the width of the terminal is unknown.
pub(crate) const COLUMNS: usize = 80;

impl Screen {
    /// The stdout of this process.
    pub(crate) fn stdout() -> Self {
        let terminal = io::stdout().is_terminal();
        let set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        Self {
            // See https://no-color.org.
            colour: terminal && !dumb && !set("NO_COLOR"),
            terminal: terminal && !dumb,
            drawn: 0,
        }
    }

    /// Whether stdout is a terminal. With `TERM=dumb`, the result is `true`, although the field
    /// `terminal` is `false`.
    pub(crate) fn is_a_terminal(&self) -> bool {
        io::stdout().is_terminal()
    }

    /// The layout for text.
    pub(crate) fn layout(&self) -> Layout {
        let columns = if self.is_a_terminal() {
            self.size().0
        } else {
            ENDLESS
        };
        Layout {
            columns,
            colour: self.colour,
            folds: self.terminal,
        }
    }

    /// The layout for a picture (text that is redrawn in place). Each row is one line, which is cut
    /// at the edge of the terminal.
    pub(crate) fn layout_of_picture(&self) -> Layout {
        Layout {
            folds: false,
            ..self.layout()
        }
    }

    /// Writes the whole text, even if it has more lines than the terminal.
    pub(crate) fn print(&self, text: &Text) -> io::Result<()> {
        self.write(text.as_str().as_bytes())
    }

    /// Writes the answer of a node: as JSON for programs, or as text for people.
    pub(crate) fn answer(
        &self,
        as_json: bool,
        answer: &impl Serialize,
        text: impl FnOnce() -> Text,
    ) -> Result<(), Failure> {
        let text = match as_json {
            true => Text::json(answer)?,
            false => text(),
        };
        Ok(self.print(&text)?)
    }

    /// Writes bytes without escaping. Use this only if dui itself generated the bytes, or if stdout
    /// goes to a program and not to a terminal.
    pub(crate) fn write(&self, bytes: &[u8]) -> io::Result<()> {
        let mut stdout = io::stdout().lock();
        stdout.write_all(bytes)?;
        stdout.flush()
    }

    /// Shows `body`, followed by `foot`. On a terminal, this text replaces the text of the previous
    /// call. If the terminal has too few lines, the end of `body` is cut off. If stdout is not a
    /// terminal, the text is appended after an empty line.
    pub(crate) fn draw(&mut self, body: &Text, foot: &Text) -> io::Result<()> {
        let text = self.redraw(body, foot);
        self.write(text.as_bytes())
    }

    /// The text that [`Self::draw`] writes.
    pub(crate) fn redraw(&mut self, body: &Text, foot: &Text) -> String {
        if self.terminal {
            let (_, rows) = self.size();
            let kept = fit(body.as_str(), foot.as_str(), rows.saturating_sub(1));
            let up = match self.drawn {
                0 => String::new(),
                lines => format!("\x1b[{lines}A\r"),
            };
            self.drawn = kept.matches('\n').count();
            // Clear all lines below the cursor, because the previous text may have been longer.
            // Turn off line wrapping, so that the terminal cuts long lines. With wrapping, the text
            // would occupy more lines than the number in `drawn`.
            format!("{up}\x1b[J\x1b[?7l{kept}\x1b[?7h")
        } else {
            let gap = if self.drawn > 0 { "\n" } else { "" };
            self.drawn = 1;
            format!("{gap}{}{}", body.as_str(), foot.as_str())
        }
    }

    fn size(&self) -> (usize, usize) {
        let known = self.terminal.then(terminal_size::terminal_size).flatten();
        match known {
            Some((width, height)) if width.0 > 0 => (width.0.into(), height.0.into()),
            _ => (COLUMNS, 24),
        }
    }
}

/// Resolves when stdout is a pipe and its reader has closed it. Commands that wait for events need
/// this function. Without it, they would notice the closed pipe only when they write the next
/// event. That event may never come. So a command with `| head -1` might never exit.
pub(crate) async fn abandoned() {
    while !closed(io::stdout()) {
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

/// Whether the reader has closed the other end of this pipe. `poll` always reports this condition,
/// so the call does not need to request any events.
fn closed(file: impl AsFd) -> bool {
    let mut ends = [PollFd::new(file.as_fd(), PollFlags::empty())];
    poll(&mut ends, PollTimeout::ZERO).is_ok()
        && ends[0]
            .revents()
            .is_some_and(|found| found.intersects(PollFlags::POLLERR | PollFlags::POLLHUP))
}

/// Joins `body` and `foot`, and cuts the result to at most `rows` lines. If `body` is cut, its last
/// line says how many lines are missing. The cursor cannot move above the first row of a terminal,
/// so a longer text could not be redrawn in place.
fn fit(body: &str, foot: &str, rows: usize) -> String {
    let room = rows.saturating_sub(foot.lines().count());
    let mut lines: Vec<&str> = body.lines().collect();
    let kept = room.saturating_sub(1);
    let more = format!("… {} more", lines.len().saturating_sub(kept));
    if lines.len() > room {
        lines.truncate(kept);
        lines.push(&more);
    }
    lines.extend(foot.lines());
    let shown = lines.iter().take(rows);
    shown.map(|line| format!("{line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pipe_is_closed_when_its_reader_is_gone() {
        let (reader, writer) = io::pipe().expect("a pipe");
        assert!(!closed(&writer));
        drop(reader);
        assert!(closed(&writer));
    }

    #[test]
    fn a_picture_higher_than_the_terminal_says_how_much_is_missing() {
        assert_eq!(fit("a\nb\nc\n", "", 3), "a\nb\nc\n");
        assert_eq!(fit("a\nb\nc\nd\n", "", 3), "a\nb\n… 2 more\n");
        assert_eq!(fit("a\nb\nc\nd\n", "stop\n", 4), "a\nb\n… 2 more\nstop\n");
        assert_eq!(fit("a\nb\n", "x\ny\n", 1), "… 2 more\n");
    }
}
