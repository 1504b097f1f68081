//! Conversion: from the types of the store to the types of this API, and back.

use dui_client::{Code, ConsistentEntry};
use dui_kv::{RangeRequest, Record, prefix_range};

use crate::exchange::key_text::key_text;
use crate::exchange::refusal::Refusal;
use crate::shared::entry_json::{text_bytes, value_bytes};

/// The JSON size of an entry, excluding its key and its value.
const REST: usize = 256;

pub(crate) fn entry(record: Record) -> ConsistentEntry {
    let kv = record.fields();
    ConsistentEntry {
        key: key_text(kv.key),
        value: kv.value.to_vec().into(),
        revision: number(kv.mod_revision),
        create_revision: number(kv.create_revision),
        version: number(kv.version),
        lease: (kv.lease != 0).then(|| lease_id(kv.lease)),
    }
}

/// The approximate size of the entry as JSON, in bytes.
pub(crate) fn json_bytes(record: &Record) -> usize {
    let kv = record.fields();
    let key = str::from_utf8(kv.key).map_or_else(|_| text_bytes(&key_text(kv.key)), text_bytes);
    REST + key + value_bytes(kv.value)
}

/// Converts a revision, a version or an entry count to `u64`. The managers never use
/// negative numbers for these.
pub(crate) fn number(number: i64) -> u64 {
    u64::try_from(number).unwrap_or_default()
}

/// Converts a revision to `i64`, as etcd's messages require. Every revision that occurs
/// in practice fits into an `i64`.
pub(super) fn revision(revision: u64) -> i64 {
    i64::try_from(revision).unwrap_or(i64::MAX)
}

/// Parses the parameter `rev`. If the parameter is missing, returns 0, which means the
/// newest revision.
pub(crate) fn parse_revision(text: Option<&str>) -> Result<i64, Refusal> {
    let Some(text) = text else {
        return Ok(0);
    };
    let revision = text.parse().ok().filter(|revision| *revision > 0);
    revision.ok_or_else(|| Refusal::new(Code::BadParameter, "rev must be a revision, 1 or higher"))
}

/// The id of a lease as text, in the same form as `etcdctl` shows it.
pub(super) fn lease_id(id: i64) -> String {
    format!("{id:016x}")
}

/// Parses the hexadecimal id of a lease.
pub(super) fn lease(id: &str) -> Result<i64, Refusal> {
    let number = u64::from_str_radix(id, 16).ok().filter(|id| *id != 0);
    number.map(u64::cast_signed).ok_or_else(|| {
        let detail = "the id of a lease must have 1 to 16 hexadecimal digits: use one that POST /v1/leases has returned";
        Refusal::new(Code::BadParameter, detail)
    })
}

/// Builds a request that reads `key`. If `is_prefix` is true, the request reads all
/// keys that begin with `key`.
pub(super) fn range(key: &str, is_prefix: bool) -> RangeRequest {
    let (key, range_end) = match is_prefix {
        true => prefix_range(key.as_bytes()),
        false => (key.into(), Vec::new()),
    };
    RangeRequest {
        key,
        range_end,
        ..RangeRequest::default()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_lease_has_the_id_that_etcdctl_shows() {
        for (id, text) in [(42, "000000000000002a"), (-1, "ffffffffffffffff")] {
            assert_eq!(lease_id(id), text);
            assert_eq!(lease(text).unwrap(), id);
        }
        assert_eq!(lease("2a").unwrap(), 42);
        for bad in ["", "0", "x", "10000000000000000"] {
            assert!(
                lease(bad).unwrap_err().problem().is(Code::BadParameter),
                "{bad}"
            );
        }
    }

    #[test]
    fn a_key_of_other_bytes_is_shown_and_a_value_keeps_them() {
        let shown = entry(Record::from(dui_kv::KeyValue {
            key: b"a\xff",
            value: &[0xff],
            mod_revision: 7,
            ..Default::default()
        }));
        assert_eq!((&*shown.key, shown.revision), ("a\u{fffd}ff", 7));
        assert_eq!(shown.value.as_bytes(), [0xff]);
        assert_eq!(shown.lease, None);
    }
}
