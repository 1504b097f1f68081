//! Leases: time limits for consistent entries. If nobody renews a lease, the entries that are
//! attached to it are deleted.

use std::time::Duration;

use hyper::Method;
use serde::{Deserialize, Serialize};

use crate::client::{Call, Client};
use crate::consistent_entry::Revision;
use crate::error::Error;
use crate::path::{percent_encode, query};

/// A lease. When the lease ends, the managers delete all entries that are attached to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Lease {
    /// The id of the lease: 16 hexadecimal digits.
    #[cfg_attr(feature = "openapi", schema(example = "694d81417acd4754"))]
    pub id: String,
    /// The time to live, in milliseconds. Each renewal restarts this period.
    pub ttl_ms: u64,
}

/// A lease, with its remaining time and its keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct LeaseDetails {
    /// The id of the lease: 16 hexadecimal digits.
    #[cfg_attr(feature = "openapi", schema(example = "694d81417acd4754"))]
    pub id: String,
    /// The time to live after each renewal, in milliseconds.
    pub ttl_ms: u64,
    /// The time until the lease expires, in milliseconds.
    pub remaining_ms: u64,
    /// The first 100 keys that are attached to the lease, sorted.
    pub keys: Vec<String>,
    /// The number of all keys that are attached to the lease.
    pub key_count: u64,
}

/// All leases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeaseList {
    /// The ids of all leases. They are sorted by expiry time, earliest first.
    pub leases: Vec<String>,
}

impl Client {
    /// Creates a lease. `ttl` is the time to live after each renewal: whole
    /// seconds, and at least 2 s.
    ///
    /// # Errors
    /// See [`Error`]. The methods below can return the same errors.
    pub async fn grant_lease(&self, ttl: Duration) -> Result<Lease, Error> {
        let ttl = format!("{}ms", ttl.as_millis());
        let path = query("/v1/leases", &[("ttl", Some(&ttl))]);
        self.write_once(Call::new(Method::POST, path)).await
    }

    /// Renews a lease, which restarts its time to live.
    pub async fn keep_alive(&self, lease: &str) -> Result<Lease, Error> {
        self.renew(lease, self.consistent_timeout()).await
    }

    /// The same as [`Self::keep_alive`], but waits at most `timeout` for each node.
    pub(crate) async fn renew(&self, lease: &str, timeout: Duration) -> Result<Lease, Error> {
        let call = Call::new(Method::PUT, path_of(lease));
        self.json(call, timeout).await
    }

    /// The remaining time and the keys of a lease. This does not renew the lease.
    pub async fn lease(&self, lease: &str) -> Result<LeaseDetails, Error> {
        self.json(Call::get(path_of(lease)), self.consistent_timeout())
            .await
    }

    /// Revokes a lease, and deletes its entries.
    pub async fn revoke_lease(&self, lease: &str) -> Result<Revision, Error> {
        self.write_once(Call::new(Method::DELETE, path_of(lease)))
            .await
    }

    /// The ids of all leases, sorted by expiry time, earliest first.
    pub async fn leases(&self) -> Result<Vec<String>, Error> {
        self.list_leases("/v1/leases").await
    }

    pub(crate) async fn list_leases(&self, path: &str) -> Result<Vec<String>, Error> {
        let call = Call::get(path);
        let list: LeaseList = self.json(call, self.consistent_timeout()).await?;
        Ok(list.leases)
    }
}

pub(crate) fn path_of(lease: &str) -> String {
    format!("/v1/leases/{}", percent_encode(lease))
}
