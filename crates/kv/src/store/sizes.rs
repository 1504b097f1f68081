//! Sizes: how much space the store uses, and how much a change adds.
//!
//! The leader reads these numbers before it writes a change to the log. They have no influence on
//! how a command is applied.

use prost::Message;

use super::{FREE, ITEM_BYTES, Store, adopt, consul, item_bytes};
use crate::adoption::Adoption;
use crate::consul::Request;
use crate::kind::Kind;
use crate::record::{NUMBERS_BYTES_MAX, Record};
use crate::request::{Change, PutRequest};
use crate::txn;

impl Store {
    /// How many bytes of the quota are in use: entries, their history, and leases.
    pub fn used_bytes(&self) -> u64 {
        self.used()
    }

    /// The part of [`Self::used_bytes`] that replaced versions and deletions use.
    pub fn history_bytes(&self) -> u64 {
        self.versions.old_bytes()
    }

    /// The size of the responses that are kept for retries, at most 32 MiB. They do not count
    /// towards the quota, but a snapshot contains them.
    pub fn answer_bytes(&self) -> u64 {
        self.answers.bytes() as u64
    }

    /// How many bytes may be in use if the quota is `quota_bytes`, so that writes are accepted.
    /// While an alarm is set, this is less than the quota, because the alarm must clear first.
    pub fn usable_bytes(&self, quota_bytes: u64) -> u64 {
        match self.is_full() {
            true => quota_bytes - quota_bytes / FREE,
            false => quota_bytes,
        }
    }

    /// An upper bound for the bytes that `change` would write now. It is 0 for each change that a
    /// full store accepts, such as a deletion, or the retry of a request that was applied.
    pub fn growth_bytes(&self, change: &Change) -> u64 {
        let of_put = |put: &PutRequest| {
            // A put that keeps the value is a small request, but it copies the value.
            let kept = put.ignore_value.then(|| self.versions.get(&put.key));
            let kept = kept.flatten().map(Record::fields).unwrap_or_default();
            item_bytes(put) + kept.value.len() + NUMBERS_BYTES_MAX
        };
        match change {
            _ if let Some(request) = Request::of(change) => consul::growth_bytes(self, &request),
            _ if let Kind::Adoption(it) = change.kind() => {
                Adoption::decode(it).map_or(0, |it| adopt::growth_bytes(&it))
            }
            Change::Put(put) => of_put(put) as u64,
            Change::Txn(request) => txn::written_bytes(request, of_put) as u64,
            Change::Grant(_) => ITEM_BYTES,
            Change::Once(once) if self.answers.get(once.id).is_none() => {
                once.change.as_ref().map_or(0, |it| self.growth_bytes(it))
            }
            _ => 0,
        }
    }
}
