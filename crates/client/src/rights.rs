//! Rights: what the managers allow a client.

use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::error::Error;

/// What a client may do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Rights {
    /// The name of the client's token or user. `null` if the managers know neither.
    pub name: Option<String>,
    /// `none`, `read`, `write` or `admin`.
    pub role: String,
    /// The keys that the client may read and watch, sorted.
    pub read: Vec<KeyRange>,
    /// The keys that the client may write and delete, sorted.
    pub write: Vec<KeyRange>,
    /// The services that the client's token names. They need no keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<String>,
    /// The services that it may only look up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_services: Vec<String>,
    /// Only if they differ from `read`: the shared entries that this node lets the client read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_shared: Vec<KeyRange>,
    /// The same for `write`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub write_shared: Vec<KeyRange>,
}

/// A range of keys. In its texts, `%`, control characters and bytes that are not UTF-8 are
/// percent-encoded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct KeyRange {
    /// The first key.
    pub from: String,
    /// The first key after the range. `null` if the range has no end.
    pub to: Option<String>,
    /// Only if the range has exactly the keys with one prefix: that prefix. It is empty for all keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
}

impl Client {
    /// What the managers allow this client.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn rights(&self) -> Result<Rights, Error> {
        self.get("/v1/rights").await
    }
}
