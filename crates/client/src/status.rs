//! Status: the state of a node, and its view of the cluster, in one answer.

use serde::{Deserialize, Serialize};

use crate::client::{Call, Client};
use crate::discovery::ProviderInfo;
use crate::error::Error;
use crate::health::HealthReport;
use crate::leader::Leader;
use crate::member::{MemberState, Role};

/// The state of a node, and its view of the cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeStatus {
    /// The id of the node: 32 hexadecimal digits.
    pub id: String,
    /// The human-readable name of the node.
    #[cfg_attr(feature = "openapi", schema(example = "grace-hopper-7f3a"))]
    pub name: String,
    /// Manager or worker.
    pub role: Role,
    /// The peer address of the node.
    #[cfg_attr(feature = "openapi", schema(example = "127.0.0.1:7781"))]
    pub address: String,
    /// The state of the node itself. It is `left` after the node has left.
    pub state: MemberState,
    /// Whether the node is ready, as in `/readyz`.
    pub ready: bool,
    /// The node's own health. 0 is healthy, and 8 is the worst.
    pub awareness: u32,
    /// The version of the program. It includes the Git commit, if the commit is known.
    #[cfg_attr(feature = "openapi", schema(example = "0.1.0 (3f2a9c0d5e6b)"))]
    pub build: String,
    /// The name of the node's cluster.
    #[cfg_attr(feature = "openapi", schema(example = "dui"))]
    pub cluster: String,
    /// The leader, as in `GET /v1/leader`.
    pub leader: Leader,
    /// Number of members that the node sees, including itself.
    pub members: MemberCounts,
    /// The fingerprint of the cluster key that encrypts packets. `null`: there is
    /// no key.
    #[cfg_attr(feature = "openapi", schema(example = "9f2c41aa"))]
    pub key: Option<String>,
    /// The discovery providers of the node, with their results.
    pub providers: Vec<ProviderInfo>,
    /// The memory for shared entries.
    pub shared: SharedUse,
    /// The data directory. `null`: all data is only in memory.
    pub disk: Option<DiskUse>,
}

/// Number of members in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MemberCounts {
    /// The number of members that answer.
    pub alive: u64,
    /// The number of members that did not answer a probe.
    pub suspect: u64,
    /// The number of members that have stopped answering, and were declared failed.
    pub failed: u64,
    /// The number of members that have left the cluster voluntarily.
    pub left: u64,
}

/// The memory that a node uses for shared entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SharedUse {
    /// Number of entries with a value.
    pub entries: u64,
    /// Memory in use, in bytes.
    pub bytes: u64,
    /// Maximum memory, in bytes.
    pub bytes_max: u64,
}

/// The data directory of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DiskUse {
    /// The path of the directory.
    #[cfg_attr(feature = "openapi", schema(example = "/var/lib/dui"))]
    pub path: String,
    /// The free space on the disk of the data directory, in bytes. `null`: the system does not
    /// report it.
    pub free_bytes: Option<u64>,
}

impl Client {
    /// What is wrong with the node, and with the voters of its cluster. Uses the client port.
    ///
    /// # Errors
    /// See [`Error`]. An older node answers with the code `unknown_path`.
    pub async fn health_report(&self) -> Result<HealthReport, Error> {
        self.json(Call::get("/v1/health"), self.timeout).await
    }

    /// The state of the node, and its view of the cluster.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn status(&self) -> Result<NodeStatus, Error> {
        self.json(Call::get("/v1/status"), self.timeout).await
    }
}
