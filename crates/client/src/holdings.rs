//! Holdings: the JSON with which a client keeps all its leases and locks at once.

use serde::{Deserialize, Serialize};

/// The most leases in one request.
pub const HOLDINGS_MAX: usize = 10_000;

/// Leases to renew or to watch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Holdings {
    /// At most 10,000.
    pub leases: Vec<Holding>,
}

/// A lease, and the lock that the client holds on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Holding {
    /// The id of the lease.
    #[cfg_attr(feature = "openapi", schema(example = "694d81417acd4754"))]
    pub id: String,
    /// The key of the lock. Only together with `token`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(example = "nightly/694d81417acd4754"))]
    pub key: Option<String>,
    /// The fencing token of the lock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(format = "uint64"))]
    pub token: Option<u64>,
}

/// The result of renewals.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FailedLeases {
    /// All other leases are renewed.
    pub failed: Vec<FailedLease>,
}

/// A lease that is not renewed, or has lost its lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FailedLease {
    /// The id of the lease: 16 hexadecimal digits.
    #[cfg_attr(feature = "openapi", schema(example = "694d81417acd4754"))]
    pub id: String,
    /// `unknown_lease`: the lease has ended. `lock_lost`: the key is deleted. With any other code,
    /// such as `role_too_low`, the lease is not renewed, but can still exist.
    #[cfg_attr(feature = "openapi", schema(example = "lock_lost"))]
    pub code: String,
}
