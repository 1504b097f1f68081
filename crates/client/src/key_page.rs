//! Key pages: lists and counts the keys of shared or consistent entries, without their values.

use serde::{Deserialize, Serialize};

use crate::client::{Call, Client};
use crate::error::Error;
use crate::path::query;

/// A page of keys. It can be short or empty although more pages follow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct KeyPage {
    /// The keys, ordered by their bytes. A byte that is not UTF-8 is U+FFFD and two hex digits.
    pub keys: Vec<String>,
    /// One prefix for each group of keys that have the separator after the requested prefix. It
    /// ends with the separator.
    pub prefixes: Vec<String>,
    /// The cursor of the next page. `null`: this is the last page.
    pub cursor: Option<String>,
}

/// A number of keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct KeyCount {
    /// How many keys begin with the prefix.
    pub count: u64,
    /// Only with `newest`: the revision at which the keys were counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// Only with `newest`: the highest revision among these entries, or 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest_revision: Option<u64>,
}

/// Which keys to list.
///
/// ```
/// let folder = dui_client::KeyQuery::prefix("config/").separator("/");
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyQuery {
    prefix: String,
    separator: Option<String>,
    contains: Option<String>,
    limit: Option<u16>,
    stale: bool,
}

impl KeyQuery {
    /// The keys that begin with `prefix`.
    pub fn prefix(prefix: impl Into<String>) -> Self {
        Self {
            prefix: prefix.into(),
            ..Self::default()
        }
    }

    /// Groups the keys that have this text after the prefix, like files in folders. See
    /// [`KeyPage::prefixes`].
    #[must_use]
    pub fn separator(mut self, separator: impl Into<String>) -> Self {
        self.separator = Some(separator.into());
        self
    }

    /// Only keys that contain this text, in upper or lower case. Not together with a separator.
    #[must_use]
    pub fn contains(mut self, text: impl Into<String>) -> Self {
        self.contains = Some(text.into());
        self
    }

    /// The most keys and prefixes on a page, 1 to 1,000. The default is 100.
    #[must_use]
    pub fn limit(mut self, limit: u16) -> Self {
        self.limit = Some(limit);
        self
    }

    /// See [`ReadOptions::stale`](crate::ReadOptions::stale). Only for consistent entries.
    #[must_use]
    pub fn stale(mut self) -> Self {
        self.stale = true;
        self
    }

    fn path(&self, path: &str, cursor: Option<&str>) -> String {
        let limit = self.limit.map(|limit| limit.to_string());
        let parameters = [
            ("prefix", Some(self.prefix.as_str())),
            ("separator", self.separator.as_deref()),
            ("contains", self.contains.as_deref()),
            ("limit", limit.as_deref()),
            ("cursor", cursor),
            ("stale", self.stale.then_some("true")),
        ];
        query(path, &parameters)
    }
}

impl Client {
    /// A page of the keys of shared entries. `cursor` comes from the previous page.
    ///
    /// # Errors
    /// See [`Error`]. The methods below can return the same errors.
    pub async fn shared_keys(
        &self,
        keys: &KeyQuery,
        cursor: Option<&str>,
    ) -> Result<KeyPage, Error> {
        self.get(&keys.path("/v1/shared:keys", cursor)).await
    }

    /// A page of the keys of consistent entries. Pages can show different revisions.
    pub async fn consistent_keys(
        &self,
        keys: &KeyQuery,
        cursor: Option<&str>,
    ) -> Result<KeyPage, Error> {
        let call = Call::get(keys.path("/v1/consistent:keys", cursor));
        self.json(call, self.consistent_timeout()).await
    }

    /// How many keys of shared entries begin with `prefix`.
    pub async fn count_shared(&self, prefix: &str) -> Result<KeyCount, Error> {
        self.get(&query("/v1/shared:count", &[("prefix", Some(prefix))]))
            .await
    }

    /// How many keys of consistent entries begin with `prefix`. For `stale`, see
    /// [`ReadOptions::stale`](crate::ReadOptions::stale).
    pub async fn count_consistent(&self, prefix: &str, stale: bool) -> Result<KeyCount, Error> {
        let parameters = [("prefix", Some(prefix)), ("stale", stale.then_some("true"))];
        let call = Call::get(query("/v1/consistent:count", &parameters));
        self.json(call, self.consistent_timeout()).await
    }
}
