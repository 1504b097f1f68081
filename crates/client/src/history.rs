//! History: the answers of `/v1/consistent:history`.

use serde::{Deserialize, Serialize};

use crate::binary::Binary;
use crate::client::{Call, Client};
use crate::consistent_entry::ConsistentEntry;
use crate::error::Error;
use crate::path::query;

/// A page of changes, or of the entries of one moment.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HistoryPage {
    /// The changes, newest first. Or the entries of the moment, by key.
    pub versions: Vec<PastVersion>,
    /// The revision of the moment, or else the newest one.
    pub revision: u64,
    /// The cursor of the next page. `null`: this is the last page.
    pub cursor: Option<String>,
    /// The oldest revision that can be read. Of the changes before it, only those are listed that
    /// were still in force.
    pub oldest_revision: u64,
}

/// A version of a key, with who and when. A deletion has the `version` 0.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PastVersion {
    #[serde(flatten)]
    pub entry: ConsistentEntry,
    /// The bytes of a key that is not UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_base64: Option<Binary>,
    /// When it was written, in RFC 3339, by the clock of the leader. `null`: unknown.
    pub at: Option<String>,
    /// The token or user, `@`, and the host. `null`: unknown, or a lease has expired.
    #[cfg_attr(feature = "openapi", schema(example = "deploy@10.0.0.7"))]
    pub by: Option<String>,
    /// `write`, `lease_revoked` or `lease_expired`. A session counts as a lease. `null`: unknown.
    pub cause: Option<String>,
    /// Consul's flags, in decimal digits. `null`: unknown.
    pub flags: Option<String>,
    /// Whether it has a lease, or is a part of a lock of Consul. Do not put such a version back.
    pub held: bool,
}

/// A version as an older node lists it.
impl From<ConsistentEntry> for PastVersion {
    fn from(entry: ConsistentEntry) -> Self {
        let held = entry.lease.is_some();
        Self {
            entry,
            key_base64: None,
            at: None,
            by: None,
            cause: None,
            flags: None,
            held,
        }
    }
}

impl PastVersion {
    pub fn key(&self) -> &[u8] {
        self.key_base64
            .as_ref()
            .map_or(self.entry.key.as_bytes(), |it| &it.0)
    }
}

impl Client {
    #[doc(hidden)]
    pub async fn history(&self, parameters: &[(&str, Option<&str>)]) -> Result<HistoryPage, Error> {
        let call = Call::get(query("/v1/consistent:history", parameters));
        self.json(call, self.consistent_timeout()).await
    }
}
