//! Scan: reads a range in batches from a pinned state, so that its memory is bounded at any size.
//!
//! In the order of the keys, each batch begins behind the last key of the batch before it. No index
//! has any other order. So each sorted batch needs a pass over the whole range, and is much larger.

use super::Versions;
use super::read::{is_sorted_by_key, limit, order, passes};
use crate::keys::Keys;
use crate::record::Record;
use crate::request::RangeRequest;

/// The most records in a batch that is in the order of the keys.
pub(crate) const BATCH: usize = if cfg!(test) { 3 } else { 4_096 };
/// The most records in a batch of any other order.
const SORTED_BATCH: usize = if cfg!(test) { 5 } else { 1 << 18 };

/// The records of a range that were not read yet.
#[derive(Clone, Debug)]
pub(crate) struct Scan {
    versions: Versions,
    /// The request, with a revision above 0.
    request: RangeRequest,
    last: Option<Record>,
    left: usize,
}

impl Scan {
    /// The caller must have checked the revision of `request`.
    pub(crate) fn new(versions: &Versions, request: &RangeRequest) -> Self {
        let mut request = request.clone();
        if request.revision <= 0 {
            request.revision = versions.revision();
        }
        Self {
            versions: versions.clone(),
            left: limit(&request),
            request,
            last: None,
        }
    }

    /// The most bytes that reading one batch of this request needs.
    pub(crate) fn memory(request: &RangeRequest, keys: usize) -> usize {
        let most = limit(request).min(keys).min(batch_max(request));
        most * (size_of::<Record>() + 2 * size_of::<&Record>())
    }

    /// Whether more keys than the limit pass the filters.
    pub(crate) fn has_more(&self) -> bool {
        self.left < usize::MAX && self.passing(&self.request.key).nth(self.left).is_some()
    }

    /// The number of keys in the range, whatever the limit and the filters.
    pub(crate) fn count(&self) -> usize {
        let keys = Keys::new(&self.request.key, &self.request.range_end);
        self.versions.count(keys, self.request.revision)
    }

    /// The sum of `size` over all records of a scan that has not begun.
    pub(crate) fn sum(&self, size: impl Fn(&Record) -> usize) -> usize {
        if is_sorted_by_key(&self.request) || !self.has_more() {
            let records = self.passing(&self.request.key).take(self.left);
            return records.map(size).sum();
        }
        self.clone().records().map(|record| size(&record)).sum()
    }

    pub(crate) fn is_over(&self) -> bool {
        self.left == 0
    }

    pub(crate) fn records(mut self) -> impl Iterator<Item = Record> {
        std::iter::from_fn(move || (!self.is_over()).then(|| self.batch())).flatten()
    }

    /// Reads the next records. The scan must not be over.
    pub(crate) fn batch(&mut self) -> Vec<Record> {
        let most = self.left.min(batch_max(&self.request));
        let batch = match is_sorted_by_key(&self.request) {
            true => self.next_by_key(most),
            false => self.next_sorted(most),
        };
        self.left = match batch.len() < most {
            true => 0,
            false => self.left - most,
        };
        self.last = batch.last().cloned();
        batch
    }

    fn next_by_key(&self, most: usize) -> Vec<Record> {
        let (from, read) = match &self.last {
            Some(last) => (last.key(), 1),
            None => (&self.request.key[..], 0),
        };
        self.passing(from).skip(read).take(most).cloned().collect()
    }

    fn next_sorted(&self, most: usize) -> Vec<Record> {
        let order = |one: &&Record, other: &&Record| order(&self.request, one, other);
        let last = self.last.as_ref();
        let (mut first, mut too_late) = (Vec::new(), None);
        for record in self.passing(&self.request.key) {
            if last.is_some_and(|last| order(&record, &last).is_le())
                || too_late.is_some_and(|too_late| order(&record, &too_late).is_gt())
            {
                continue;
            }
            first.push(record);
            if first.len() == 2 * most {
                too_late = Some(*first.select_nth_unstable_by(most, order).1);
                first.truncate(most);
            }
        }
        first.sort_unstable_by(order);
        first.into_iter().take(most).cloned().collect()
    }

    /// The records from the key `from` on that pass the filters, sorted by key.
    fn passing<'a>(&'a self, from: &'a [u8]) -> impl Iterator<Item = &'a Record> {
        let keys = Keys::new(from, &self.request.range_end);
        let records = self.versions.read(keys, self.request.revision);
        records.filter(|record| passes(&self.request, record))
    }
}

fn batch_max(request: &RangeRequest) -> usize {
    match is_sorted_by_key(request) {
        true => BATCH,
        false => SORTED_BATCH,
    }
}
