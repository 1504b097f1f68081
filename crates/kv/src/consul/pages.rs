//! Pages: a listing of any size in small parts, from a pinned state.
//!
//! Each page is a [`Listing`] with only keys or sessions. Protobuf appends repeated fields, so the
//! encoded pages together are one listing.

use prost::Message;

use super::messages::{Listing, Pair, Session};
use crate::auth::{KeySet, Span};
use crate::store::Store;

/// A page ends with the item that reaches this size.
const PAGE_BYTES: usize = 64 << 10;

#[derive(Clone)]
pub struct Pages {
    store: Store,
    /// What is left, the next one last.
    spans: Vec<Span>,
    sessions: Vec<i64>,
    /// The arguments of [`Store::names`], if only names are listed.
    names: Option<(usize, String)>,
    last_key: Vec<u8>,
}

impl Pages {
    pub fn of_keys(store: Store, keys: &KeySet, names: Option<(usize, String)>) -> Self {
        Self {
            store,
            spans: keys.spans().into_iter().rev().collect(),
            sessions: Vec::new(),
            names,
            last_key: Vec::new(),
        }
    }

    pub fn of_sessions(store: Store, mut sessions: Vec<i64>) -> Self {
        sessions.reverse();
        Self {
            sessions,
            ..Self::of_keys(store, &KeySet::default(), None)
        }
    }

    /// The bytes that it needs besides a page.
    pub fn memory(&self) -> usize {
        size_of_val(&*self.sessions)
    }

    fn pairs<'a>(&'a self, span: &'a Span) -> Box<dyn Iterator<Item = Pair> + 'a> {
        let Some((skipped, separator)) = &self.names else {
            return Box::new(self.store.pairs(span.keys()));
        };
        let names = self.store.names(span, *skipped, separator.as_bytes());
        // The keys of one name can go on in the next page or span.
        let new = names.filter(|name| *name != self.last_key);
        Box::new(new.map(|key| Pair {
            key: key.into(),
            ..Pair::default()
        }))
    }
}

impl Iterator for Pages {
    type Item = Listing;

    fn next(&mut self) -> Option<Listing> {
        let (mut page, mut bytes) = (Listing::default(), 0);
        while bytes < PAGE_BYTES
            && let Some(lease) = self.sessions.pop()
        {
            let session = self.store.session(lease);
            bytes += session.map_or(0, Session::bytes);
            page.sessions.extend(session.cloned());
        }
        while bytes < PAGE_BYTES
            && let Some(mut span) = self.spans.pop()
        {
            for pair in self.pairs(&span) {
                bytes += pair.bytes();
                page.pairs.push(pair);
                if bytes >= PAGE_BYTES {
                    break;
                }
            }
            if let Some(last) = page.pairs.last() {
                self.last_key = last.key.to_vec();
            }
            if bytes >= PAGE_BYTES {
                // A name can lie before the keys that the caller may read.
                span.start = span.start.max([&self.last_key[..], &[0]].concat());
                self.spans.push(span);
            }
        }
        (bytes > 0).then_some(page)
    }
}

impl Session {
    fn bytes(&self) -> usize {
        self.encoded_len() + size_of::<Self>()
    }
}

impl Listing {
    /// The memory of its keys and sessions.
    pub fn bytes(&self) -> usize {
        let sessions = self.sessions.iter().map(Session::bytes);
        self.pairs.iter().map(Pair::bytes).chain(sessions).sum()
    }
}
