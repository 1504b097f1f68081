//! Key set: any number of key ranges, merged so that a binary search decides what they cover.

use std::sync::Arc;

use prost::Message;

use crate::keys::{Keys, LOWEST, prefix_end};

/// The keys from `start` up to, but without, `end`.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct Span {
    /// The first key.
    #[prost(bytes = "vec", tag = "1")]
    pub start: Vec<u8>,
    /// The first key after the span. Empty if the span has no end.
    #[prost(bytes = "vec", tag = "2")]
    pub end: Vec<u8>,
}

impl Span {
    /// The keys that begin with `prefix`.
    pub fn prefix(prefix: &[u8]) -> Self {
        Self {
            start: prefix.max(LOWEST).into(),
            end: prefix_end(prefix).unwrap_or_default(),
        }
    }

    /// The same keys, as a request names them.
    pub fn keys(&self) -> Keys<'_> {
        match self.end.is_empty() {
            true => Keys::From(&self.start),
            false => Keys::Between(&self.start, &self.end),
        }
    }

    fn ends_after(&self, key: &[u8]) -> bool {
        self.end.is_empty() || *self.end > *key
    }

    /// Whether the span goes on at least up to `end`, which may be empty.
    fn reaches(&self, end: &[u8]) -> bool {
        self.end.is_empty() || !end.is_empty() && *self.end >= *end
    }
}

impl From<Keys<'_>> for Span {
    fn from(keys: Keys<'_>) -> Self {
        let end = match keys {
            Keys::One(key) => [key, LOWEST].concat(),
            Keys::Between(_, end) => end.into(),
            Keys::From(_) => Vec::new(),
        };
        let start = keys.first().max(LOWEST).into();
        Self { start, end }
    }
}

/// A set of keys. Clones are cheap. The default is empty.
#[derive(Clone, Debug, Eq)]
pub struct KeySet(
    /// Sorted, and no two touch. `None` stands for all keys.
    Option<Arc<[Span]>>,
);

/// Each event of a watch compares its client's rights with their clone.
impl PartialEq for KeySet {
    fn eq(&self, other: &Self) -> bool {
        matches!((&self.0, &other.0), (Some(ours), Some(theirs)) if Arc::ptr_eq(ours, theirs))
            || self.0 == other.0
    }
}

impl Default for KeySet {
    fn default() -> Self {
        Self(Some(Arc::default()))
    }
}

impl FromIterator<Span> for KeySet {
    fn from_iter<I: IntoIterator<Item = Span>>(spans: I) -> Self {
        let mut spans: Vec<Span> = spans.into_iter().collect();
        spans.retain(|span| span.ends_after(&span.start));
        spans.sort_unstable_by(|one, other| one.start.cmp(&other.start));
        spans.dedup_by(|next, last| {
            let touches = last.end.is_empty() || last.end >= next.start;
            if touches && !last.reaches(&next.end) {
                last.end = std::mem::take(&mut next.end);
            }
            touches
        });
        match &spans[..] {
            [Span { start, end }] if **start <= *LOWEST && end.is_empty() => Self::ALL,
            _ => Self(Some(spans.into())),
        }
    }
}

impl KeySet {
    /// All keys.
    pub const ALL: Self = Self(None);

    /// Whether the set has all keys.
    pub fn is_all(&self) -> bool {
        self.0.is_none()
    }

    /// The ranges of the set, sorted.
    pub fn spans(&self) -> Vec<Span> {
        match &self.0 {
            Some(spans) => spans.to_vec(),
            None => vec![Keys::ALL.into()],
        }
    }

    /// Whether the set has every key that `keys` can name, whether it exists or not.
    pub fn covers(&self, keys: Keys<'_>) -> bool {
        self.is_all()
            || self.span_of(keys.first()).is_some_and(|span| match keys {
                Keys::One(_) => true,
                Keys::Between(_, end) => span.reaches(end),
                Keys::From(_) => span.end.is_empty(),
            })
    }

    /// The range that contains `key`. Always `None` for [`Self::ALL`].
    pub(crate) fn span_of(&self, key: &[u8]) -> Option<&Span> {
        let (spans, key) = (self.0.as_ref()?, key.max(LOWEST));
        let after = spans.partition_point(|span| *span.start <= *key);
        spans[..after].last().filter(|span| span.ends_after(key))
    }

    /// The keys that are in both sets.
    #[must_use]
    pub fn within(&self, other: &Self) -> Self {
        let (ours, theirs) = match (&self.0, &other.0) {
            (Some(ours), Some(theirs)) if self != other => (ours, theirs),
            (None, _) => return other.clone(),
            _ => return self.clone(),
        };
        let (mut ours, mut theirs, mut common) = (&ours[..], &theirs[..], Vec::new());
        while let ([one, our_rest @ ..], [other, their_rest @ ..]) = (ours, theirs) {
            let start = (&one.start).max(&other.start).clone();
            let end = if one.reaches(&other.end) {
                theirs = their_rest;
                other.end.clone()
            } else {
                ours = our_rest;
                one.end.clone()
            };
            common.push(Span { start, end });
        }
        common.into_iter().collect()
    }
}
