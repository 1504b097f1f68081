//! Timeline: the latest changes of the members and of the leader.

use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::error::Error;

/// The last 512 changes of the cluster that a node has seen since its start, and as many of instances.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Timeline {
    /// The changes, oldest first.
    pub events: Vec<TimelineEvent>,
}

/// A change of a member, of the leader or of an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct TimelineEvent {
    /// The number of the event on this node. After each start of the node, the numbers begin at 1.
    pub sequence: u64,
    /// When the node saw the change, in the format of RFC 3339.
    pub at: String,
    /// `joined`, `alive`, `suspect`, `failed`, `left`, `forgotten`, `leader` or `no_leader`; or
    /// `instance_` with `passing`, `warning`, `critical` or `removed`.
    pub kind: String,
    /// The id of the member, or of the new leader. `null` for `no_leader`.
    pub id: Option<String>,
    /// The name of the member, or of the new leader. `null` for `no_leader`.
    pub name: Option<String>,
    /// The service, if the change is that of an instance. The member is then its node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// More about the change, for people.
    pub detail: String,
}

impl Client {
    /// The latest changes of the members and of the leader that the node has seen.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn timeline(&self) -> Result<Timeline, Error> {
        self.get("/v1/timeline").await
    }
}
