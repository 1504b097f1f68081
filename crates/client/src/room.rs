//! Room: the answer of `/v1/consistent:room`.

use serde::{Deserialize, Serialize};

use crate::binary::Binary;
use crate::client::{Call, Client};
use crate::error::Error;

/// How much a client could write now. Nothing is reserved for it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Room {
    /// The size of the largest write.
    pub request_bytes: u64,
    /// The most conditions, and the most operations, of a transaction.
    pub operations: u64,
    /// What is free of the store's quota. History that the leader would remove counts as free.
    pub free_bytes: i64,
    /// Whether the leader removes history to make room.
    pub compacts: bool,
    /// While the alarm `NOSPACE` is set: the `free_bytes` at which it ends by itself.
    pub alarm_bytes: Option<i64>,
    /// What the client holds. That may be 15 times what stays free. `null` for an administrator.
    pub share_bytes: Option<i64>,
    /// What is free of the token's own quota, if it has one.
    pub token_free_bytes: Option<i64>,
    /// The keys that the client may write.
    pub writable: Vec<KeySpan>,
}

/// The keys from `start` up to, but without, `end`. An empty `end` is no limit.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeySpan {
    pub start: Binary,
    pub end: Binary,
}

impl Client {
    #[doc(hidden)]
    pub async fn room(&self) -> Result<Room, Error> {
        let call = Call::get("/v1/consistent:room");
        self.json(call, self.consistent_timeout()).await
    }
}
