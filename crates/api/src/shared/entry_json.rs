//! Entry JSON: writes entries as JSON, and copies only one value at a time.
//!
//! The values of a batch or a page can add up to megabytes. To avoid copying all values at once,
//! this module copies each value only when it serializes that value. The caller must first charge
//! the size of the whole response to the node's memory budget.

use dui_node::core::Entry;
use serde::{Serialize, Serializer};

use crate::control::convert;

/// An entry, and the time at which it was read.
pub(crate) struct EntryJson<'a>(pub(crate) &'a Entry, pub(crate) u64);

impl Serialize for EntryJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        convert::entry(self.0, self.1).serialize(serializer)
    }
}

/// The size of the entry as JSON, or a little more.
pub(crate) fn json_bytes(entry: &Entry) -> usize {
    /// The JSON size of the field names, and of all fields except the key, the value
    /// and the content type.
    const REST: usize = 384;
    let content_type = entry.content_type().unwrap_or_default();
    REST + text_bytes(entry.key()) + value_bytes(entry.value()) + 3 * content_type.len()
}

/// The size of a value as JSON, without quotes.
pub(crate) fn value_bytes(value: &[u8]) -> usize {
    match std::str::from_utf8(value) {
        Ok(text) => text_bytes(text),
        // The value is not UTF-8, so it is encoded as base64.
        Err(_) => value.len().div_ceil(3) * 4,
    }
}

/// The size of a string as JSON, without quotes.
pub(crate) fn text_bytes(text: &str) -> usize {
    let escaped = text.bytes().map(|byte| match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
        0..0x20 => 6,
        _ => 1,
    });
    escaped.sum()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_node::core::{NodeId, Timestamp, Version};

    use super::*;

    #[test]
    fn an_entry_takes_no_more_than_was_counted() {
        for value in [
            &b""[..],
            b"plain",
            b"\"quoted\"\n\\",
            &[1; 5_000],
            &[255; 5_000],
            "grüße".as_bytes(),
        ] {
            let version = Version {
                timestamp: Timestamp(u64::MAX),
                origin: NodeId(u128::MAX),
            };
            let entry = Entry::value_of("k\u{e9}y", version, value, Some(b"text/plain"), None);
            let json = serde_json::to_vec(&EntryJson(&entry, 0)).unwrap();
            let counted = json_bytes(&entry);
            assert!(json.len() <= counted, "{} > {counted}", json.len());
            assert!(counted <= json.len() + 256, "{} < {counted}", json.len());
        }
    }
}
