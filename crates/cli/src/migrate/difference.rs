//! Difference: finds the changes that the destination needs in order to have the same entries as
//! the source.
//!
//! The source and the destination both list their entries, sorted by key. So one pass over both
//! lists finds all changes. An interrupted copy resumes quickly, because an entry that is equal in
//! both lists is not written again.

use std::collections::VecDeque;

use dui_client::Error;

use super::side::{Side, TOO_LARGE};
use super::wire::Entry;

/// How many entries the first request reads. The number is small, because the size of
/// the entries is not known yet. Later requests read up to `MOST` entries.
const FIRST: usize = 32;
const MOST: usize = 10_000;
/// The target size of one page of entries, in bytes. The number of entries to request is estimated
/// from this size and from the largest entry of the previous page.
///
/// The target must be below 4 MiB, because the gateway of etcd 3.4 cannot send a larger response.
/// But the target should be large, because each request is expensive. For each request, etcd 3.4
/// scans all remaining keys of the range, and blocks writes meanwhile.
const PAGE_BYTES: usize = 3 << 20;

/// Reads the entries of the source or of the destination, sorted by key.
struct Entries<'a> {
    side: &'a Side,
    /// The revision at which the entries are read. 0 means the newest one.
    revision: i64,
    /// Whether entries with a lease are left out.
    skips_leased: bool,
    page: VecDeque<Entry>,
    next: Option<Vec<u8>>,
    limit: usize,
}

/// Compares the entries of the source with the entries of the destination.
pub(super) struct Difference<'a> {
    from: Entries<'a>,
    to: Entries<'a>,
    /// How many entries of the source (`from`) were compared so far.
    pub(super) count: u64,
    hasher: blake3::Hasher,
}

/// A key in which the two sides differ.
pub(super) enum Change {
    /// Only the source has this entry.
    Missing(Entry),
    /// The destination has another version of this entry.
    Other(Entry),
    /// Only the destination has this entry.
    Extra(Entry),
}

impl Change {
    /// What the destination must write.
    pub(super) fn remedy(self) -> Entry {
        match self {
            Self::Missing(entry) | Self::Other(entry) => entry,
            Self::Extra(entry) => Entry::deletion(entry.key),
        }
    }
}

impl<'a> Entries<'a> {
    fn new(side: &'a Side, revision: i64) -> Self {
        Self {
            side,
            revision,
            skips_leased: false,
            page: VecDeque::new(),
            next: Some(side.begin()),
            limit: FIRST,
        }
    }

    /// Returns the next entry, but does not remove it from the list.
    async fn peek(&mut self) -> Result<Option<&Entry>, Error> {
        while self.page.is_empty()
            && let Some(from) = &self.next
        {
            match self.side.page(from, self.revision, self.limit).await {
                Ok(page) => {
                    self.limit = (PAGE_BYTES / page.bytes).clamp(1, MOST.min(2 * self.limit));
                    self.next = page.next;
                    self.page = page.entries.into();
                    self.page.retain(|it| it.lease == 0 || !self.skips_leased);
                }
                Err(Error::Etcd {
                    code: TOO_LARGE, ..
                }) if self.limit > 1 => self.limit /= 2,
                Err(error) => return Err(error),
            }
        }
        Ok(self.page.front())
    }
}

/// Whether the store `side` has any entries.
pub(super) async fn has_entries(side: &Side) -> Result<bool, Error> {
    let mut entries = Entries::new(side, 0);
    Ok(entries.peek().await?.is_some())
}

impl<'a> Difference<'a> {
    /// Starts to compare the source with the destination. Each store is read at the given revision,
    /// where 0 means the newest revision.
    pub(super) fn new((from, at): (&'a Side, i64), (to, then): (&'a Side, i64)) -> Self {
        Self {
            from: Entries::new(from, at),
            to: Entries::new(to, then),
            count: 0,
            hasher: blake3::Hasher::new(),
        }
    }

    /// Leaves out the entries of the source that have a lease.
    pub(super) fn without_leased(mut self) -> Self {
        self.from.skips_leased = true;
        self
    }

    /// The next change that the destination needs. Returns `None` if no more changes are needed.
    pub(super) async fn next(&mut self) -> Result<Option<Change>, Error> {
        let adopts = self.to.side.adopts;
        loop {
            let there = self.to.peek().await?;
            let Some(entry) = self.from.peek().await? else {
                return Ok(self.to.page.pop_front().map(Change::Extra));
            };
            if let Some(there) = there
                && there.key < entry.key
            {
                return Ok(self.to.page.pop_front().map(Change::Extra));
            }
            let is_there = there.is_some_and(|there| there.key == entry.key);
            let is_equal = is_there
                && there.is_some_and(|there| match adopts {
                    true => there == entry,
                    false => (&there.value, there.lease) == (&entry.value, entry.lease),
                });
            self.count += 1;
            add(&mut self.hasher, entry);
            if is_there {
                self.to.page.pop_front();
            }
            let entry = self.from.page.pop_front();
            if !is_equal {
                return Ok(entry.map(if is_there {
                    Change::Other
                } else {
                    Change::Missing
                }));
            }
        }
    }

    /// The hash of all entries of the source. It is complete only after `next` has returned `None`.
    pub(super) fn hash(&self) -> String {
        self.hasher.finalize().to_hex().to_string()
    }
}

fn add(hasher: &mut blake3::Hasher, entry: &Entry) {
    for part in [&entry.key[..], entry.value.as_bytes()] {
        hasher.update(&(part.len() as u64).to_le_bytes());
        hasher.update(part);
    }
}
