//! Progress: shows on a terminal how far an export or an import has come.

use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

/// Counts the entries that were exported or imported so far, and shows the count on a terminal.
#[derive(Default)]
pub(crate) struct Progress {
    pub(crate) count: usize,
    shown: Option<Instant>,
    is_drawn: bool,
}

impl Progress {
    pub(crate) fn add(&mut self, count: usize) {
        const SHOW_EVERY: Duration = Duration::from_millis(200);
        self.count += count;
        let now = Instant::now();
        let shown = self.shown.get_or_insert(now);
        if now.duration_since(*shown) >= SHOW_EVERY && io::stderr().is_terminal() {
            (*shown, self.is_drawn) = (now, true);
            // Ignore the error: if stderr is closed, nobody needs the count.
            let _ = write!(io::stderr(), "\r\x1b[K{} entries", self.count);
        }
    }

    pub(crate) fn clear(&self) {
        if self.is_drawn {
            let _ = write!(io::stderr(), "\r\x1b[K");
        }
    }
}
