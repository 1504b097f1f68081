//! User events: small messages from a program to every node.
//!
//! The payload consists of bytes. In JSON it is `payload` or `payload_base64`.

use serde::{Deserialize, Serialize};

use crate::binary::Payload;

/// An event that a node has published.
///
/// If two nodes have the same events, they list them in the same order. Events are sorted first by
/// `timestamp` and then by `origin`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct UserEvent {
    /// `timestamp` and `origin` as one string. The string is unique for each event, and
    /// sorts in the order of the events. Empty if the node runs an older version of dui.
    #[serde(default)]
    pub version: String,
    /// The time of the event, from the publishing node's hybrid logical clock. The upper 48
    /// bits are milliseconds since the Unix epoch. The lower 16 bits are a counter within
    /// one millisecond. To read this field exactly, you need 64-bit integers. If your JSON
    /// parser uses doubles, use `version`.
    pub timestamp: u64,
    /// `timestamp` as an RFC 3339 string in UTC, with millisecond precision.
    #[cfg_attr(feature = "openapi", schema(format = DateTime))]
    pub at: String,
    /// The id of the node that published the event: 32 hexadecimal digits.
    pub origin: String,
    /// The name of the event: 1 to 128 bytes.
    #[cfg_attr(feature = "openapi", schema(example = "deploy"))]
    pub name: String,
    /// Whether the event was published before the reporting node started. When a node starts, it
    /// receives earlier events and reports them again. So if this field is `true`, it is possible
    /// that your program has already received the event.
    #[serde(default)]
    pub replayed: bool,
    /// The payload: up to 8 KiB of any bytes. In JSON it is `payload` or
    /// `payload_base64`.
    #[serde(flatten)]
    pub payload: Payload,
}

/// The events that the node still has, the oldest first. A node keeps the last
/// 1,024.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct EventList {
    /// The events, sorted by (`timestamp`, `origin`).
    pub events: Vec<UserEvent>,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn deploy(payload: &[u8]) -> UserEvent {
        UserEvent {
            version: format!("{:016x}-{}", u64::MAX, "0".repeat(32)),
            timestamp: u64::MAX,
            at: "2026-11-23T02:16:26.123Z".into(),
            origin: "0".repeat(32),
            name: "deploy".into(),
            replayed: false,
            payload: payload.to_vec().into(),
        }
    }

    #[test]
    fn text_is_readable_in_json_and_bytes_survive_it() {
        let text = serde_json::to_value(deploy("grüß dich".as_bytes())).unwrap();
        assert_eq!(text["payload"], "grüß dich");
        assert!(text.get("payload_base64").is_none());

        let bytes = serde_json::to_value(deploy(&[0xff, 0x00])).unwrap();
        assert_eq!(bytes["payload_base64"], "/wA=");
        assert!(bytes.get("payload").is_none());
        let back: UserEvent = serde_json::from_value(bytes).unwrap();
        assert_eq!(back, deploy(&[0xff, 0x00]));
    }

    #[test]
    fn a_node_that_does_not_say_replays_nothing() {
        let mut said = serde_json::to_value(deploy(b"v")).unwrap();
        assert_eq!(said["replayed"], false);
        said.as_object_mut().unwrap().remove("replayed");
        assert_eq!(
            serde_json::from_value::<UserEvent>(said).unwrap(),
            deploy(b"v")
        );
    }

    #[test]
    fn an_empty_payload_is_empty_text() {
        let event = serde_json::to_value(deploy(b"")).unwrap();
        assert_eq!(event["payload"], "");
    }
}
