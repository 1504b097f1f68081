//! Reconciliation: finds the differences between two sets without sending the
//! sets.
//!
//! Two nodes compare fingerprints of a range of keys. If the fingerprints are equal, both nodes
//! have the same keys in the range. If they differ, a node divides the range into at most sixteen
//! parts of equal size. The nodes repeat this until a part has so few keys that a message can list
//! them. The receiver of such a list knows which items to send and which to request. The number of
//! bytes sent grows with the number of differences. The number of rounds grows with the logarithm
//! of the set size:
//!
//! ```text
//! ann                                            bo
//! 1,000 keys in 16 parts, a fingerprint each  ─▶  one of them differs
//! one of those differs                       ◀─  that part, cut into 4
//! the 15 keys of that part                   ─▶  sends 2 items, asks for 1
//! ```
//!
//! No node keeps state between two messages. So if a message is lost, or a set changes meanwhile,
//! the nodes only have to try again.
//!
//! The ranges of one message must be in ascending order and must not overlap, so that a node can
//! answer in one pass over its own set. A range that breaks this rule is ignored.
//!
//! Source: Meyer, "Range-Based Set Reconciliation" (arXiv:2212.13567). Section V
//! describes sums of hashes as fingerprints. A member could forge such a sum to hide a
//! difference. This is acceptable, because the member could also hide the difference by
//! not answering.

#[cfg(test)]
mod tests;
mod tree;

use std::cmp::Ordering;

pub use tree::Tree;

/// The key of an item: 24 bytes, which are compared byte by byte. The first bytes are an
/// id, and the last bytes are a number.
pub type Key = [u8; 24];

/// The largest number of keys that a message lists for one range. For a larger range, the
/// message has fingerprints instead. 32 keys take 768 bytes, and fit into one packet.
pub const KEYS_MAX: usize = 32;

/// The largest number of keys in a received list. A longer list is ignored. The limit is
/// higher than [`KEYS_MAX`], so that other versions of dui can send longer lists.
pub const KEYS_TAKEN_MAX: usize = 128;

/// Maximum number of ranges in one message. Further ranges are ignored.
pub const RANGES_MAX: usize = 64;

/// Maximum number of keys in `Answer::theirs_missing`, the list of keys that the other node lacks.
pub const MISSING_MAX: usize = 8_192;

/// Maximum number of parts into which a range is split.
pub const PARTS_MAX: usize = 16;

/// The target number of keys in each part of a split range. It is only half of
/// [`KEYS_MAX`], because the other node may have more keys in the same part.
const PART_KEYS: usize = KEYS_MAX / 2;

/// The lowest possible key.
pub const LOWEST: Key = [0; 24];
/// The highest possible key.
pub const HIGHEST: Key = [0xff; 24];

/// A short description of a set of keys. The order of the keys does not affect the description.
/// [`add`](Self::add) and [`remove`](Self::remove) update the description.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Fingerprint {
    /// Number of keys.
    pub count: u64,
    /// Sum of the hashes of all keys.
    pub sum: u64,
}

/// An inclusive range of keys, with a description of the sender's keys in this range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    /// The lowest key of the range.
    pub lo: Key,
    /// The highest key of the range.
    pub hi: Key,
    /// The sender's keys in the range.
    pub body: RangeBody,
}

/// The sender's keys in a range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RangeBody {
    /// Only the fingerprint of the keys, because there are too many keys to list.
    Fingerprint(Fingerprint),
    /// A list of all keys in the range. The answer contains only the differences.
    Keys(Vec<Key>),
}

/// The result of processing a received message: what to send, and what to request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// Ranges to send back, in ascending order. The list is empty if no range needs further
    /// comparison. The list has at most [`PARTS_MAX`] ranges for each received range, and might not
    /// fit into one message.
    pub reply: Vec<Range>,
    /// Keys that we have and the other node lacks. The caller should send their items. The list has
    /// at most [`MISSING_MAX`] keys. Without this limit, one short message from a new node could
    /// produce a list of a million keys.
    pub theirs_missing: Vec<Key>,
    /// Ranges that contain further keys that the other node lacks. These keys are not in
    /// `theirs_missing`, because that list has reached [`MISSING_MAX`].
    pub cut_off: Vec<(Key, Key)>,
    /// Keys that the other node has and we lack, in ascending order. The caller should request
    /// their items. There are at most [`KEYS_TAKEN_MAX`] keys for each received range.
    pub ours_missing: Vec<Key>,
}

/// A sorted set of keys. In all methods, the range from `lo` to `hi` includes both ends.
pub trait Set {
    /// The fingerprint of the keys in a range.
    fn fingerprint(&self, lo: &Key, hi: &Key) -> Fingerprint;
    /// The key at index `n` within the range, counted from 0.
    fn nth(&self, lo: &Key, hi: &Key, n: usize) -> Option<Key>;
    /// The keys in a range, in ascending order.
    fn keys(&self, lo: &Key, hi: &Key) -> impl Iterator<Item = Key>;
    /// Whether the set has this key.
    fn has(&self, key: &Key) -> bool {
        self.nth(key, key, 0).is_some()
    }
}

/// Builds the first message of a reconciliation. The message describes the whole set.
pub fn open(set: &(impl Set + ?Sized)) -> Vec<Range> {
    let ours = set.fingerprint(&LOWEST, &HIGHEST);
    let mut ranges = Vec::new();
    describe(set, &LOWEST, &HIGHEST, ours, &mut ranges);
    ranges
}

/// The answer to a message.
pub fn answer(set: &(impl Set + ?Sized), theirs: &[Range]) -> Answer {
    let mut answer = Answer::default();
    let mut below: Option<Key> = None;
    for range in theirs.iter().take(RANGES_MAX) {
        let ascends = below.is_none_or(|below| below < range.lo) && range.lo <= range.hi;
        if !ascends {
            continue;
        }
        below = Some(range.hi);
        match &range.body {
            RangeBody::Fingerprint(theirs) => compare(set, range, *theirs, &mut answer.reply),
            RangeBody::Keys(theirs) => difference(set, range, theirs, &mut answer),
        }
    }
    answer
}

/// If the fingerprints differ, describes our keys in more detail.
fn compare(set: &(impl Set + ?Sized), range: &Range, theirs: Fingerprint, reply: &mut Vec<Range>) {
    let ours = set.fingerprint(&range.lo, &range.hi);
    if ours == theirs {
        return;
    }
    let they_can_name_theirs = theirs.count <= KEYS_MAX as u64;
    if they_can_name_theirs && ours.count > KEYS_MAX as u64 {
        // A newcomer may have three keys in a range in which we have thousands. Send only
        // our fingerprint, so that the newcomer lists its three keys. That list shows the
        // differences at once. Splitting our range would not help.
        reply.push(Range {
            lo: range.lo,
            hi: range.hi,
            body: RangeBody::Fingerprint(ours),
        });
    } else {
        describe(set, &range.lo, &range.hi, ours, reply);
    }
}

/// Lists the keys of a range if the range has only a few keys. Otherwise divides the range into
/// parts.
fn describe(
    set: &(impl Set + ?Sized),
    lo: &Key,
    hi: &Key,
    ours: Fingerprint,
    ranges: &mut Vec<Range>,
) {
    let count = usize::try_from(ours.count).unwrap_or(usize::MAX);
    if count <= KEYS_MAX {
        ranges.push(Range {
            lo: *lo,
            hi: *hi,
            body: RangeBody::Keys(set.keys(lo, hi).collect()),
        });
        return;
    }
    let parts = count.div_ceil(PART_KEYS).min(PARTS_MAX);
    // Each part except the first begins at one of our keys, so each part has fewer keys than the
    // whole range. The parts shrink in each round, until every part is small enough to be listed.
    let starts = (1..parts).filter_map(|i| set.nth(lo, hi, count * i / parts));
    let mut part_lo = *lo;
    for next in starts.map(Some).chain([None]) {
        let part_hi = next.map_or(*hi, predecessor);
        ranges.push(Range {
            lo: part_lo,
            hi: part_hi,
            body: RangeBody::Fingerprint(set.fingerprint(&part_lo, &part_hi)),
        });
        part_lo = next.unwrap_or(part_lo);
    }
}

/// Compares the keys of both sides in one range, and finds what each side
/// lacks.
fn difference(set: &(impl Set + ?Sized), range: &Range, theirs: &[Key], answer: &mut Answer) {
    if theirs.len() > KEYS_TAKEN_MAX {
        return;
    }
    let mut theirs: Vec<Key> = theirs
        .iter()
        .copied()
        .filter(|key| (range.lo..=range.hi).contains(key))
        .collect();
    theirs.sort_unstable();
    theirs.dedup();

    let mut theirs = theirs.into_iter().peekable();
    let mut ours = set.keys(&range.lo, &range.hi).peekable();
    loop {
        let order = match (ours.peek(), theirs.peek()) {
            (Some(our), Some(their)) => our.cmp(their),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => return,
        };
        if order.is_lt()
            && answer.theirs_missing.len() >= MISSING_MAX
            && let Some(next) = ours.peek()
        {
            answer.cut_off.push((*next, range.hi));
            // `theirs_missing` is full. But still check the rest of the peer's list, and
            // request each key that we lack.
            answer
                .ours_missing
                .extend(theirs.filter(|key| !set.has(key)));
            return;
        }
        if order.is_le() {
            let key = ours.next();
            answer.theirs_missing.extend(key.filter(|_| order.is_lt()));
        }
        if order.is_ge() {
            let key = theirs.next();
            answer.ours_missing.extend(key.filter(|_| order.is_gt()));
        }
    }
}

/// Returns `key` minus one, where `key` is treated as a 192-bit number. `key` is never the lowest
/// key, because it is a split point above the start of a range.
fn predecessor(mut key: Key) -> Key {
    for byte in key.iter_mut().rev() {
        let borrow = *byte == 0;
        *byte = byte.wrapping_sub(1);
        if !borrow {
            break;
        }
    }
    key
}

impl Fingerprint {
    /// The fingerprint of these keys. Each key must occur only once.
    pub fn of<'a>(keys: impl IntoIterator<Item = &'a Key>) -> Self {
        let mut all = Self::default();
        for key in keys {
            all.add(key);
        }
        all
    }

    /// Adds a key to the set.
    pub fn add(&mut self, key: &Key) {
        self.count = self.count.wrapping_add(1);
        self.sum = self.sum.wrapping_add(hash(key));
    }

    /// Adds the keys of another set. The two sets must have no key in common.
    fn join(&mut self, other: Self) {
        self.count = self.count.wrapping_add(other.count);
        self.sum = self.sum.wrapping_add(other.sum);
    }

    /// Removes the keys of `other`. `self` must contain all of these keys.
    fn part(&mut self, other: Self) {
        self.count = self.count.wrapping_sub(other.count);
        self.sum = self.sum.wrapping_sub(other.sum);
    }

    /// Removes a key. It must be in the set.
    pub fn remove(&mut self, key: &Key) {
        self.count = self.count.wrapping_sub(1);
        self.sum = self.sum.wrapping_sub(hash(key));
    }
}

/// A 64-bit hash of the key. It applies the finalizer of SplitMix64 to the three 8-byte words of
/// the key. The hash function is part of the wire format, because nodes compare sums of these
/// hashes.
pub(crate) fn hash(key: &Key) -> u64 {
    key.chunks_exact(8).fold(0, |state: u64, word| {
        let word = word.iter().fold(0, |word, &b| word << 8 | u64::from(b));
        let mut z = (state ^ word).wrapping_add(0x9e37_79b9_7f4a_7c15);
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    })
}

/// The keys must be sorted, and each must occur only once.
impl Set for [Key] {
    fn fingerprint(&self, lo: &Key, hi: &Key) -> Fingerprint {
        Fingerprint::of(within(self, lo, hi))
    }

    fn nth(&self, lo: &Key, hi: &Key, n: usize) -> Option<Key> {
        within(self, lo, hi).get(n).copied()
    }

    fn keys(&self, lo: &Key, hi: &Key) -> impl Iterator<Item = Key> {
        within(self, lo, hi).iter().copied()
    }
}

fn within<'a>(keys: &'a [Key], lo: &Key, hi: &Key) -> &'a [Key] {
    let start = keys.partition_point(|key| key < lo);
    let end = keys.partition_point(|key| key <= hi);
    &keys[start..end.max(start)]
}
