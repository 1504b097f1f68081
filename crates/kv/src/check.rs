//! Check: finds invalid requests before they reach the log.
//!
//! This module checks the same rules as etcd, in the same order. A transaction must not write a key
//! twice, and must not both write and delete the same key. The two branches of a nested transaction
//! are allowed to write the same key, because only one branch runs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use prost::Message;

use crate::error::Error;
use crate::keys::Keys;
use crate::limits::Limits;
use crate::nesting::NESTING_MAX;
use crate::request::{
    Change, Compare, CompareTarget, DeleteRangeRequest, Operand, Operation, PutRequest,
    RangeRequest, RequestOp, TxnRequest,
};

impl Change {
    /// Returns an error if the change is invalid. The leader calls this before it writes
    /// the change to the log.
    ///
    /// # Errors
    /// [`Error`], as etcd reports it.
    pub fn check(&self) -> Result<(), Error> {
        self.check_within(Limits::default())
    }

    /// Like [`Self::check`], with other limits.
    ///
    /// # Errors
    /// [`Error`], as etcd reports it.
    pub fn check_within(&self, limits: Limits) -> Result<(), Error> {
        if !self.nests_within(NESTING_MAX) {
            return Err(Error::TooManyOperations);
        }
        let bytes = match self {
            Change::Put(put) => {
                put.check()?;
                put.encoded_len()
            }
            Change::Delete(delete) => {
                delete.check()?;
                delete.encoded_len()
            }
            Change::Txn(txn) => {
                txn.check_within(limits)?;
                txn.encoded_len()
            }
            Change::Once(once) => {
                return once
                    .change
                    .iter()
                    .try_for_each(|it| it.check_within(limits));
            }
            // These have a few bytes, and must work under any limit.
            Change::Compact(_) | Change::Grant(_) | Change::Revoke(_) | Change::Alarm(_) => 0,
            other => other.encoded_len(),
        };
        match bytes > limits.request_bytes() {
            true => Err(Error::TooLarge),
            false => Ok(()),
        }
    }
}

impl RangeRequest {
    /// Refuses an invalid request.
    ///
    /// # Errors
    /// [`Error::EmptyKey`].
    pub fn check(&self) -> Result<(), Error> {
        has_key(&self.key)
    }
}

impl PutRequest {
    fn check(&self) -> Result<(), Error> {
        has_key(&self.key)?;
        if self.ignore_value && !self.value.is_empty() {
            return Err(Error::ValueProvided);
        }
        if self.ignore_lease && self.lease != 0 {
            return Err(Error::LeaseProvided);
        }
        Ok(())
    }
}

impl DeleteRangeRequest {
    fn check(&self) -> Result<(), Error> {
        has_key(&self.key)
    }
}

impl TxnRequest {
    /// Refuses an invalid transaction.
    ///
    /// # Errors
    /// [`Error`], as etcd reports it.
    pub fn check(&self) -> Result<(), Error> {
        self.check_within(Limits::default())
    }

    pub(crate) fn check_within(&self, limits: Limits) -> Result<(), Error> {
        self.check_operations(limits.operations())?;
        Writes::of(&self.success)?;
        Writes::of(&self.failure)?;
        Ok(())
    }

    /// Removes each operand that belongs to another target than its condition has. Etcd reads such
    /// an operand as 0. The store reads it as a number of any target, and must go on doing so for
    /// the records of older logs.
    pub fn normalize(&mut self) {
        self.compare.iter_mut().for_each(Compare::normalize);
        for operation in self.success.iter_mut().chain(&mut self.failure) {
            if let Some(Operation::Txn(nested)) = &mut operation.request {
                nested.normalize();
            }
        }
    }

    /// Checks the length of each branch and of the list of conditions. The limit for each is
    /// `most`. The operations of a nested transaction also count towards the limit of the outer
    /// transaction.
    fn check_operations(&self, most: usize) -> Result<(), Error> {
        let longest = self.success.len().max(self.failure.len());
        let operations = longest.max(self.compare.len());
        let left = most.checked_sub(operations);
        let left = left.ok_or(Error::TooManyOperations)?;
        for compare in &self.compare {
            has_key(&compare.key)?;
        }
        for operation in self.success.iter().chain(&self.failure) {
            match &operation.request {
                Some(Operation::Range(range)) => range.check()?,
                Some(Operation::Put(put)) => put.check()?,
                Some(Operation::Delete(delete)) => delete.check()?,
                Some(Operation::Txn(nested)) => nested.check_operations(left)?,
                None => return Err(Error::KeyNotFound),
            }
        }
        Ok(())
    }
}

impl Compare {
    fn normalize(&mut self) {
        let target = self.target();
        self.operand.take_if(|operand| {
            target
                != match operand {
                    Operand::Version(_) => CompareTarget::Version,
                    Operand::CreateRevision(_) => CompareTarget::Create,
                    Operand::ModRevision(_) => CompareTarget::Mod,
                    Operand::Value(_) => CompareTarget::Value,
                    Operand::Lease(_) => CompareTarget::Lease,
                }
        });
    }
}

fn has_key(key: &[u8]) -> Result<(), Error> {
    match key {
        [] => Err(Error::EmptyKey),
        _ => Ok(()),
    }
}

/// All keys that a list of operations writes.
#[derive(Default)]
struct Writes<'a> {
    puts: BTreeSet<&'a [u8]>,
    deletions: Deletions<'a>,
}

impl<'a> Writes<'a> {
    fn of(operations: &'a [RequestOp]) -> Result<Self, Error> {
        let mut all = Self::default();
        for operation in operations {
            if let Some(Operation::Delete(delete)) = &operation.request {
                let keys = Keys::new(&delete.key, &delete.range_end);
                all.deletions.add(keys);
            }
        }
        for operation in operations {
            if let Some(Operation::Txn(nested)) = &operation.request {
                let mut either = Self::of(&nested.success)?;
                let other = Self::of(&nested.failure)?;
                either.puts.extend(other.puts);
                for key in either.puts {
                    all.put(key)?;
                }
                all.deletions.extend(either.deletions);
                all.deletions.extend(other.deletions);
            }
        }
        for operation in operations {
            if let Some(Operation::Put(put)) = &operation.request {
                all.put(&put.key)?;
            }
        }
        Ok(all)
    }

    fn put(&mut self, key: &'a [u8]) -> Result<(), Error> {
        match !self.deletions.contain(key) && self.puts.insert(key) {
            true => Ok(()),
            false => Err(Error::DuplicateKey),
        }
    }
}

/// Deleted keys. Overlapping and adjacent ranges are merged, so that a search is fast even
/// with many ranges.
#[derive(Default)]
struct Deletions<'a> {
    keys: BTreeSet<&'a [u8]>,
    /// Maps the first key of each range to the exclusive end of that range.
    ranges: BTreeMap<&'a [u8], &'a [u8]>,
}

impl<'a> Deletions<'a> {
    fn add(&mut self, keys: Keys<'a>) {
        match keys {
            Keys::One(key) => {
                self.keys.insert(key);
            }
            Keys::Between(first, end) if first < end => self.add_range(first, end),
            // Etcd's check takes the end of an open range literally, which makes the range empty.
            Keys::Between(..) | Keys::From(_) => {}
        }
    }

    fn extend(&mut self, other: Self) {
        self.keys.extend(other.keys);
        for (first, end) in other.ranges {
            self.add_range(first, end);
        }
    }

    fn add_range(&mut self, mut first: &'a [u8], mut end: &'a [u8]) {
        while let Some((other, other_end)) = self.last_range(end)
            && other_end >= first
        {
            self.ranges.remove(other);
            first = first.min(other);
            end = end.max(other_end);
        }
        self.ranges.insert(first, end);
    }

    fn contain(&self, key: &[u8]) -> bool {
        let range = self.last_range(key);
        let is_within = range.is_some_and(|(_, end)| key < end);
        is_within || self.keys.contains(key)
    }

    /// Returns the last range that begins at or before `key`.
    fn last_range(&self, key: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
        let to = Bound::Included(key);
        let mut ranges = self.ranges.range::<[u8], _>((Bound::Unbounded, to));
        ranges.next_back().map(|(first, end)| (*first, *end))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::limits::REQUEST_BYTES_MAX;

    fn op(operation: Operation) -> RequestOp {
        RequestOp {
            request: Some(operation),
        }
    }

    fn put(key: &str) -> RequestOp {
        op(Operation::Put(PutRequest {
            key: key.into(),
            ..PutRequest::default()
        }))
    }

    fn delete(key: &str, range_end: &str) -> RequestOp {
        op(Operation::Delete(DeleteRangeRequest {
            key: key.into(),
            range_end: range_end.into(),
            prev_kv: false,
        }))
    }

    fn nested(success: Vec<RequestOp>, failure: Vec<RequestOp>) -> RequestOp {
        op(Operation::Txn(TxnRequest {
            compare: Vec::new(),
            success,
            failure,
        }))
    }

    fn check(success: Vec<RequestOp>) -> Result<(), Error> {
        let txn = TxnRequest {
            success,
            ..TxnRequest::default()
        };
        Change::Txn(txn).check()
    }

    #[test]
    fn a_transaction_writes_no_key_twice() {
        for twice in [
            vec![put("a"), put("a")],
            vec![put("a"), delete("a", "")],
            vec![delete("a", "c"), put("b")],
            vec![put("a"), nested(vec![put("a")], vec![])],
            vec![
                nested(vec![put("a")], vec![]),
                nested(vec![], vec![put("a")]),
            ],
            vec![nested(vec![delete("a", "c")], vec![]), put("b")],
            vec![
                nested(vec![delete("a", "c")], vec![]),
                nested(vec![put("b")], vec![]),
            ],
        ] {
            assert_eq!(check(twice.clone()), Err(Error::DuplicateKey), "{twice:?}");
        }
        for once in [
            vec![put("a"), put("b"), delete("c", "d"), delete("c", "e")],
            vec![nested(vec![put("a")], vec![put("a")])],
            vec![nested(vec![delete("a", "b")], vec![put("a")])],
            vec![delete("c", "a"), put("b")],
            vec![delete("y", "\0"), put("z")],
        ] {
            assert_eq!(check(once.clone()), Ok(()), "{once:?}");
        }
    }

    #[test]
    fn a_transaction_has_128_operations_with_those_of_nested_ones() {
        let puts = |count: usize| (0..count).map(|n| put(&n.to_string())).collect::<Vec<_>>();
        assert_eq!(check(puts(128)), Ok(()));
        assert_eq!(check(puts(129)), Err(Error::TooManyOperations));
        assert_eq!(check(vec![nested(puts(127), vec![])]), Ok(()));
        let deep = check(vec![nested(puts(128), vec![])]);
        assert_eq!(deep, Err(Error::TooManyOperations));
        let compare = vec![
            Compare {
                key: b"a".into(),
                ..Compare::default()
            };
            129
        ];
        let txn = TxnRequest {
            compare,
            ..TxnRequest::default()
        };
        assert_eq!(txn.check(), Err(Error::TooManyOperations));
    }

    #[test]
    fn other_limits_admit_more_or_less() {
        let puts = (0..129).map(|n| put(&n.to_string())).collect();
        let txn = Change::Txn(TxnRequest {
            success: puts,
            ..TxnRequest::default()
        });
        assert_eq!(txn.check_within(Limits::new(4_096, 129)), Ok(()));
        let small = Limits::new(100, 129);
        assert_eq!(txn.check_within(small), Err(Error::TooLarge));
        assert_eq!(Limits::new(usize::MAX, usize::MAX), Limits::HIGHEST);
    }

    #[test]
    fn a_request_needs_a_key_and_fits_its_limit() {
        let put = |change: fn(&mut PutRequest)| {
            let mut put = PutRequest {
                key: b"a".into(),
                ..PutRequest::default()
            };
            change(&mut put);
            Change::Put(put).check()
        };
        assert_eq!(put(|_| {}), Ok(()));
        assert_eq!(put(|put| put.key.clear()), Err(Error::EmptyKey));
        let keeps_value = put(|put| (put.ignore_value, put.value) = (true, b"b".into()));
        assert_eq!(keeps_value, Err(Error::ValueProvided));
        let keeps_lease = put(|put| (put.ignore_lease, put.lease) = (true, 7));
        assert_eq!(keeps_lease, Err(Error::LeaseProvided));
        // The encoded request has 7 bytes besides the value: 3 bytes for the key field, and
        // 4 bytes for the header of the value field.
        let fits = put(|put| put.value = vec![0; REQUEST_BYTES_MAX - 7]);
        assert_eq!(fits, Ok(()));
        let too_large = put(|put| put.value = vec![0; REQUEST_BYTES_MAX - 6]);
        assert_eq!(too_large, Err(Error::TooLarge));
        let nothing = RequestOp { request: None };
        assert_eq!(check(vec![nothing]), Err(Error::KeyNotFound));
    }

    proptest! {
        #[test]
        fn ranges_that_touch_are_one_and_contain_the_same_keys(
            ranges in prop::collection::vec((0_u8..40, 0_u8..40), 0..12),
        ) {
            let keys: Vec<[u8; 1]> = (0..41).map(|key| [key]).collect();
            let mut deletions = Deletions::default();
            for (first, end) in &ranges {
                let (first, end) = (&keys[usize::from(*first)], &keys[usize::from(*end)]);
                deletions.add(Keys::Between(first, end));
            }
            for key in &keys {
                let expected = ranges.iter().any(|(first, end)| (*first..*end).contains(&key[0]));
                prop_assert_eq!(deletions.contain(key), expected, "{:?}", key);
            }
            let all: Vec<_> = deletions.ranges.iter().collect();
            prop_assert!(all.windows(2).all(|pair| pair[0].1 < pair[1].0));
        }
    }
}
