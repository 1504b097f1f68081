//! Binary: how bytes are encoded in JSON, which has no binary type.
//!
//! If the bytes are UTF-8, one field has them as text. Otherwise another field,
//! whose name ends in `_base64`, has them in base64. Exactly one of the two fields
//! is present.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Bytes that are not UTF-8. In JSON, they are a base64 string.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(transparent)]
#[cfg_attr(feature = "openapi", schema(value_type = String, content_encoding = "base64"))]
pub struct Binary(#[serde(serialize_with = "encode", deserialize_with = "decode")] pub Vec<u8>);

fn encode<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(&STANDARD.encode(bytes))
}

fn decode<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
    let text = String::deserialize(from)?;
    STANDARD.decode(text).map_err(serde::de::Error::custom)
}

/// The payload of an event, a query or an answer, as text or as base64.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub enum Payload {
    /// The payload, if it is UTF-8.
    #[serde(rename = "payload")]
    Text(String),
    /// The payload, if it is not UTF-8: standard base64 with padding.
    #[serde(rename = "payload_base64")]
    Base64(Binary),
}

/// The value of an entry, as text or as base64.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub enum EntryValue {
    /// The value, if it is UTF-8.
    #[serde(rename = "value")]
    Text(String),
    /// The value, if it is not UTF-8: standard base64 with padding.
    #[serde(rename = "value_base64")]
    Base64(Binary),
}

// This macro defines only the methods. It cannot define the enums, because the
// `ToSchema` derive ignores field names that come from macro arguments.
macro_rules! bytes {
    ($type:ident) => {
        impl $type {
            /// The bytes.
            pub fn as_bytes(&self) -> &[u8] {
                match self {
                    Self::Text(text) => text.as_bytes(),
                    Self::Base64(Binary(bytes)) => bytes,
                }
            }
        }

        impl From<Vec<u8>> for $type {
            fn from(bytes: Vec<u8>) -> Self {
                String::from_utf8(bytes).map_or_else(
                    |not_text| Self::Base64(Binary(not_text.into_bytes())),
                    Self::Text,
                )
            }
        }
    };
}

bytes!(Payload);
bytes!(EntryValue);

/// Returns the value as a string if it is UTF-8, and as `Binary` otherwise. The other
/// element of the pair is `None`.
pub(crate) fn split(value: Vec<u8>) -> (Option<String>, Option<Binary>) {
    match EntryValue::from(value) {
        EntryValue::Text(text) => (Some(text), None),
        EntryValue::Base64(bytes) => (None, Some(bytes)),
    }
}
