//! Top: who is busy, and what is large.

use serde::{Deserialize, Serialize};

use crate::client::{Call, Client};
use crate::error::Error;

/// The busiest clients of a cluster, and its largest prefixes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Top {
    /// At most 100 clients, the costliest first.
    pub clients: Vec<ClientUse>,
    /// At most 10 prefixes of the consistent entries, the largest first.
    pub prefixes: Vec<PrefixUse>,
    /// How many live members have not answered. Their requests are missing.
    pub silent: u64,
}

/// What one client uses at all nodes. Rates are means over the last 5 to 10 s.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ClientUse {
    /// `token`, `user`, `address`, or `node` for the clients without a token on a node's own host.
    pub kind: String,
    /// Its name or address.
    pub name: String,
    /// Requests a second.
    pub requests: f64,
    /// Bytes of requests and answers a second.
    pub bytes: u64,
    /// The estimated work, in milliseconds a second.
    pub cost_ms: f64,
    /// Requests a second that lacked a right, met a limit, or failed in the cluster.
    pub refusals: f64,
    /// Its watches, or its open streams and blocking queries if those are more.
    pub watches: u64,
    /// Its leases and sessions. An estimate if the cluster has more than 512.
    pub leases: u64,
    /// For a token that writes some prefixes: the size of their entries, without history.
    pub stored_bytes: Option<u64>,
    /// The limit for that size, if the token has one.
    pub quota_bytes: Option<u64>,
}

/// The consistent entries with one prefix.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct PrefixUse {
    /// `%`, control characters and bytes that are not UTF-8 are percent-encoded.
    pub prefix: String,
    /// The number of keys.
    pub keys: u64,
    /// Their size, without history.
    pub bytes: u64,
}

impl Client {
    /// Who is busy, and what is large. Only the role `admin` sees other clients.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn top(&self) -> Result<Top, Error> {
        self.json(Call::get("/v1/top".to_owned()), self.consistent_timeout())
            .await
    }
}
