//! Present: sends all existing shared entries to a new watch.
//!
//! There may be a million entries, and they do not fit into one event. So the entries are read and
//! sent in pages.
//!
//! Entries can change between two pages. After the watch has read a page, it first sends the events
//! of all earlier changes, and then sends the page. So if the client applies all events in order,
//! it never replaces a value with an older one. When the event `complete` arrives, the client has
//! the same entries as the node.

use std::collections::VecDeque;

use dui_node::core::Entry;

use crate::app::App;
use crate::exchange::ask::ask;

/// The largest number of entries that are read at a time. These entries stay in memory until the
/// client has received them.
const PAGE_ENTRIES: usize = 256;
const PAGE_BYTES: usize = 1 << 20;

/// Tracks which of the existing entries were already sent.
#[derive(Debug, Default)]
pub(super) struct Present {
    after: Option<String>,
    page: VecDeque<Entry>,
    /// When the page was read.
    pub(super) at_ms: u64,
    last: bool,
    /// The sequence number of the node's last event at the time when the page was read.
    pub(super) sequence: u64,
}

impl Present {
    /// Whether another page must be read.
    pub(super) fn is_exhausted(&self) -> bool {
        self.page.is_empty() && !self.last
    }

    /// Reads the next page. `None` if the node does not answer.
    pub(super) async fn read(&mut self, app: &App, prefix: &str) -> Option<()> {
        let after = self.after.clone();
        let page = app.handle().page(prefix.into(), after, PAGE_ENTRIES);
        let page = ask(page).await.ok()?;
        let mut bytes = 0;
        let fits = page.entries.iter().take_while(|entry| {
            let fits = bytes < PAGE_BYTES;
            bytes += entry.as_bytes().len();
            fits
        });
        let taken = fits.count();
        self.last = taken == page.entries.len() && taken < PAGE_ENTRIES;
        self.page = page.entries.into();
        self.page.truncate(taken);
        self.at_ms = page.at_ms;
        self.sequence = page.sequence;
        if let Some(entry) = self.page.back() {
            self.after = Some(entry.key().into());
        }
        Some(())
    }

    /// The next entry of the page. `None` after the last one.
    pub(super) fn next(&mut self) -> Option<Entry> {
        self.page.pop_front()
    }
}
