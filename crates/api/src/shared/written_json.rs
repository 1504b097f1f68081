//! Written JSON: the result of a write, in the form of [`dui_client::Written`].
//!
//! With serde, the result costs more than parsing the write: it needs four strings, and each byte
//! is checked for escapes. Only the key can need an escape, and the results of a batch end alike.

use std::io::{self, Write};

use dui_node::Buffer;
use dui_node::core::{EntryKey, NodeId, Version, Written};

/// Encodes the results of one request.
#[derive(Default)]
pub(super) struct WrittenJson {
    /// The last fields of the previous result.
    end: String,
    /// The time in ms, the origin and the number of acks in `end`.
    end_of: Option<(u64, NodeId, usize)>,
}

impl WrittenJson {
    pub(super) fn append(
        &mut self,
        json: &mut Buffer,
        key: &EntryKey,
        written: Written,
    ) -> io::Result<()> {
        let Written { version, acked, .. } = written;
        let Version { timestamp, origin } = version;
        let end_of = (timestamp.ms(), origin, acked);
        if self.end_of.replace(end_of) != Some(end_of) {
            let at = dui_client::rfc3339(timestamp.ms());
            self.end = format!(r#","at":"{at}","updated_by":"{origin}","acked":{acked}}}"#);
        }
        json.push(br#"{"key":"#);
        serde_json::to_writer(&mut *json, key.as_str())?;
        write!(json, r#","version":"{version}","timestamp":"#)?;
        serde_json::to_writer(&mut *json, &timestamp.0)?;
        json.write_all(self.end.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_node::core::Timestamp;

    use super::*;

    #[test]
    fn each_result_has_the_bytes_that_serde_writes() {
        let key = EntryKey::new("a\"\\\n\0ä").unwrap();
        let mut encoder = WrittenJson::default();
        for (timestamp, origin, acked) in
            [(0, 1, 1), (1, 1, 1), (1, 1, 2), (1, 2, 2), (u64::MAX, 2, 2)]
        {
            let version = Version {
                timestamp: Timestamp(timestamp),
                origin: NodeId(origin),
            };
            let written = Written {
                version,
                existed: true,
                acked,
            };
            let expected = dui_client::Written {
                key: key.to_string(),
                version: version.to_string(),
                timestamp,
                at: dui_client::rfc3339(version.timestamp.ms()),
                updated_by: version.origin.to_string(),
                acked: acked as u64,
            };
            let mut json = Buffer::default();
            encoder.append(&mut json, &key, written).unwrap();
            assert_eq!(*json, serde_json::to_vec(&expected).unwrap());
        }
    }
}
