//! Fence: a condition that allows a write only while the client holds a lock.
//!
//! A client may be paused, and lose its lock during the pause. After that, the client's writes must
//! fail.
//!
//! Each holder of a lock is stored as a consistent entry. The holder's fencing token is the
//! revision at which this entry was created. So a transaction compares the creation revision of the
//! entry with the client's token, and writes only if the two are equal.

use dui_client::Code;
use dui_kv::{Body, Compare, CompareResult, CompareTarget, Operand, Operation, RequestOp};

use super::condition::compare;
use super::convert::{range, revision};
use crate::exchange::refusal::{Refusal, short};

/// The lock that the client must hold for its write to succeed.
pub(super) struct Fence<'a> {
    key: &'a str,
    token: i64,
}

impl<'a> Fence<'a> {
    pub(super) fn new(key: &'a str, token: u64) -> Self {
        let token = revision(token);
        Self { key, token }
    }

    /// Reads the parameters `lock` and `token`.
    pub(super) fn of(lock: Option<&'a str>, token: Option<&str>) -> Result<Option<Self>, Refusal> {
        match (lock, token.map(|token| token.parse().unwrap_or(0))) {
            (None, None) => Ok(None),
            (Some(key), Some(token @ 1..)) if !key.is_empty() => Ok(Some(Self { key, token })),
            _ => {
                let detail = "lock and token belong together: pass the key and the token of a lock that the client holds, or omit both";
                Err(Refusal::new(Code::BadParameter, detail))
            }
        }
    }

    /// The transaction condition that is true while the client holds the lock.
    pub(super) fn condition(&self) -> Compare {
        let operand = Operand::CreateRevision(self.token);
        let (result, target) = (CompareResult::Equal, CompareTarget::Create);
        compare(self.key, result, target, operand)
    }

    /// Builds an operation that reads the lock's key. A transaction runs this operation if one of
    /// its conditions is false. The result shows whether the write failed because the lock was
    /// lost.
    pub(super) fn question(&self) -> RequestOp {
        RequestOp {
            request: Some(Operation::Range(range(self.key, false))),
        }
    }

    /// Returns a refusal if the client has lost the lock. `answer` is the result of reading the
    /// lock's key: see the method `question`.
    pub(super) fn refusal(&self, answer: Option<&Body>) -> Option<Refusal> {
        let place = match answer {
            Some(Body::Range(found)) => found.kvs.first(),
            _ => None,
        };
        if place.is_some_and(|place| place.fields().create_revision == self.token) {
            return None;
        }
        let detail = format!(
            "the lock '{}' with token {} is lost: another client may hold it now, so stop the \
             work that needs it",
            short(self.key),
            self.token
        );
        Some(Refusal::new(Code::LockLost, detail))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_lock_is_named_with_its_token_or_not_at_all() {
        assert!(Fence::of(None, None).unwrap().is_none());
        let fence = Fence::of(Some("a/2a"), Some("7")).unwrap().unwrap();
        assert_eq!((fence.key, fence.token), ("a/2a", 7));
        for (lock, token) in [
            (Some("a/2a"), None),
            (None, Some("7")),
            (Some("a/2a"), Some("x")),
            (Some(""), Some("7")),
        ] {
            let refusal = Fence::of(lock, token).err().unwrap();
            assert!(refusal.problem().is(Code::BadParameter), "{lock:?}");
        }
    }
}
