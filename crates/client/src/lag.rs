//! Lag: how far the managers are behind the leader.

use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::error::Error;

/// How far the voters and learners are behind the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct LagList {
    /// The voters and learners, sorted by name.
    pub managers: Vec<ManagerLag>,
}

/// How far a manager is behind the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ManagerLag {
    /// The id of the manager.
    pub id: String,
    /// The name of the manager. It is empty if the responding node does not know the manager.
    pub name: String,
    /// The last log record that the manager has confirmed to the leader. `null`: unknown.
    pub matched: Option<u64>,
    /// How many log records of the leader the manager lacks. `null`: unknown.
    pub lag: Option<u64>,
}

impl Client {
    /// How far each voter and learner is behind the leader. Any node can answer.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn lag(&self) -> Result<LagList, Error> {
        self.get("/v1/managers:lag").await
    }
}
