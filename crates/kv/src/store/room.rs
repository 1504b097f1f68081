//! Room: how much a client could write now, so that it can refuse a large change before its first part.

use prost::Message;

use super::client_limits::share_bytes;
use super::usage::bytes_of;
use super::{FREE, ITEM_BYTES, Store};
use crate::auth::{Level, Rights, Span};
use crate::consul::ROW_BYTES;
use crate::limits::Limits;
use crate::record::{KeyValue, NUMBERS_BYTES_MAX};

/// The time and the caller of a version: at least, and with up to 1,023 callers at most.
pub const STAMP_BYTES: (u64, u64) = (9, 10);
/// What Consul's flags need besides a copy of the key.
pub const FLAGS_BYTES: u64 = ROW_BYTES;
/// What must be free for a put besides its value, and its key twice.
pub const PUT_BYTES: u64 = NUMBERS_BYTES_MAX as u64 + ITEM_BYTES + ROW_BYTES;

/// What a version needs of the quota, without its stamp.
pub fn version_bytes(version: &KeyValue<'_>) -> u64 {
    ITEM_BYTES + 1 + version.encoded_len() as u64
}

/// `GET /v1/consistent:room` explains the fields.
#[derive(Clone, Message)]
pub struct Room {
    #[prost(uint64, tag = "1")]
    pub request_bytes: u64,
    #[prost(uint64, tag = "2")]
    pub operations: u64,
    #[prost(sint64, tag = "3")]
    pub free_bytes: i64,
    #[prost(bool, tag = "4")]
    pub compacts: bool,
    #[prost(sint64, optional, tag = "5")]
    pub alarm_bytes: Option<i64>,
    #[prost(sint64, optional, tag = "6")]
    pub share_bytes: Option<i64>,
    #[prost(sint64, optional, tag = "7")]
    pub token_free_bytes: Option<i64>,
    #[prost(message, repeated, tag = "8")]
    pub writable: Vec<Span>,
}

impl Room {
    /// `quota` is what the leader would grant a store that grows.
    pub fn of(store: &Store, rights: &Rights, limits: Limits, quota: u64, compacts: bool) -> Self {
        let signed = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
        let (keys, has_share) = (rights.writable(), rights.level() != Level::Admin);
        let history = if compacts { store.history_bytes() } else { 0 };
        let alarm_bytes = match store.alarms.len() > 0 || store.settings.is_alarm_manual {
            true => i64::MAX,
            false => signed(quota / FREE),
        };
        let token_quota = rights.quota_bytes().filter(|_| has_share);
        Self {
            request_bytes: limits.request_bytes() as u64,
            operations: limits.operations() as u64,
            free_bytes: signed(quota) - signed(store.used() - history),
            compacts,
            alarm_bytes: store.is_full().then_some(alarm_bytes),
            share_bytes: has_share.then(|| signed(share_bytes(store, keys, compacts))),
            token_free_bytes: token_quota.map(|it| signed(it) - signed(bytes_of(store, keys))),
            writable: keys.spans(),
        }
    }
}
