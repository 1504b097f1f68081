//! Shared: the part of a backup that has the shared entries, with their versions and tombstones.

use std::iter;
use std::sync::Arc;

use dui_core::Entry;

const LENGTH_BYTES: usize = 4;
const PIECE_BYTES: usize = 256 << 10;
/// More than any entry has. So a damaged length does not keep the rest of the file in memory.
const ENTRY_BYTES_MAX: usize = 2 << 20;

pub(super) fn length(entries: &[Entry]) -> usize {
    entries
        .iter()
        .map(|it| LENGTH_BYTES + it.as_bytes().len())
        .sum()
}

pub(super) fn pieces(entries: Arc<[Entry]>) -> impl Iterator<Item = Vec<u8>> + Send {
    let mut places = 0..entries.len();
    iter::from_fn(move || {
        let mut piece = Vec::new();
        while piece.len() < PIECE_BYTES
            && let Some(place) = places.next()
        {
            let bytes = entries[place].as_bytes();
            piece.extend((bytes.len() as u32).to_be_bytes());
            piece.extend(bytes);
        }
        Some(piece).filter(|it| !it.is_empty())
    })
}

#[derive(Debug, Default)]
pub(super) struct Loading {
    entries: Vec<Entry>,
    unread: Vec<u8>,
    is_bad: bool,
}

impl Loading {
    pub(super) fn read(&mut self, piece: &[u8]) {
        self.is_bad = self.is_bad || self.decode(piece).is_none();
    }

    pub(super) fn finish(self) -> Option<Vec<Entry>> {
        (!self.is_bad && self.unread.is_empty()).then_some(self.entries)
    }

    fn decode(&mut self, piece: &[u8]) -> Option<()> {
        self.unread.extend(piece);
        let mut done = 0;
        while let Some((length, rest)) = self.unread[done..].split_first_chunk() {
            let length =
                Some(u32::from_be_bytes(*length) as usize).filter(|it| *it <= ENTRY_BYTES_MAX)?;
            let Some(bytes) = rest.get(..length) else {
                break;
            };
            self.entries.push(Entry::from_bytes(bytes).ok()?);
            done += LENGTH_BYTES + length;
        }
        self.unread.drain(..done);
        Some(())
    }
}
