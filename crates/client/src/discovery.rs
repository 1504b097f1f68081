//! Discovery: the results and errors of each provider. A provider is a method to find other nodes,
//! such as multicast or DNS.

use serde::{Deserialize, Serialize};

/// The results of discovery on the responding node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Discovery {
    /// The providers in use.
    pub providers: Vec<ProviderInfo>,
    /// Addresses at which no node answers now. They belong to known or discovered peers. The
    /// responding node retries each address as long as a provider reports that address.
    pub lost: Vec<String>,
}

/// Whether a provider works.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum ProviderState {
    /// A node has answered at an address that this provider has found, or the provider has received
    /// a beacon.
    Working,
    /// The provider has no error, but no node has answered yet.
    Waiting,
    /// The provider has an error, and keeps retrying.
    Failing,
}

/// A provider, and its results since the node started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ProviderInfo {
    /// The name of the provider, such as `multicast` or `static`.
    #[cfg_attr(feature = "openapi", schema(example = "multicast"))]
    pub name: String,
    /// Where the provider searches, such as a multicast group, host names or a file path.
    #[cfg_attr(
        feature = "openapi",
        schema(example = "239.255.77.91, port 7791, at 10.0.0.7")
    )]
    pub detail: String,
    /// Whether the provider works.
    pub state: ProviderState,
    /// The error, and what to do about it. `null`: there is no error.
    pub error: Option<String>,
    /// Number of different addresses that the provider has found. This includes addresses at which
    /// no node answers.
    pub found: u64,
    /// Number of beacons or address lists that the provider has received.
    pub heard: u64,
    /// When the provider last received something (RFC 3339, UTC, ms). `null`:
    /// never.
    #[cfg_attr(feature = "openapi", schema(format = DateTime))]
    pub last: Option<String>,
}
