//! Messages: the requests and responses on a stream of watches, in etcd's encoding.

use dui_kv::{Event, Header, WatchCreateRequest};
use prost::bytes::Bytes;
use prost::{Message, Oneof};

/// A request on a stream of watches: etcd's `WatchRequest`.
#[derive(Clone, PartialEq, Message)]
pub struct WatchRequest {
    #[prost(oneof = "RequestUnion", tags = "1, 2, 3")]
    pub(super) request_union: Option<RequestUnion>,
}

impl From<WatchCreateRequest> for WatchRequest {
    fn from(create: WatchCreateRequest) -> Self {
        Self {
            request_union: Some(RequestUnion::CreateRequest(create)),
        }
    }
}

#[derive(Clone, PartialEq, Oneof)]
#[expect(clippy::enum_variant_names, reason = "etcd's names")]
pub(super) enum RequestUnion {
    #[prost(message, tag = "1")]
    CreateRequest(WatchCreateRequest),
    #[prost(message, tag = "2")]
    CancelRequest(WatchCancelRequest),
    /// Asks up to which revision the client has received all events.
    #[prost(message, tag = "3")]
    ProgressRequest(WatchProgressRequest),
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct WatchCancelRequest {
    #[prost(int64, tag = "1")]
    pub(super) watch_id: i64,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct WatchProgressRequest {}

/// The encoding of [`Watched`].
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct WatchResponse {
    #[prost(message, optional, tag = "1")]
    pub(crate) header: Option<Header>,
    #[prost(int64, tag = "2")]
    pub(crate) watch_id: i64,
    #[prost(bool, tag = "3")]
    pub(crate) created: bool,
    #[prost(bool, tag = "4")]
    pub(crate) canceled: bool,
    #[prost(int64, tag = "5")]
    pub(crate) compact_revision: i64,
    #[prost(string, tag = "6")]
    pub(crate) cancel_reason: String,
    #[prost(bytes = "bytes", repeated, tag = "11")]
    pub(crate) events: Vec<Bytes>,
}

/// A response on a stream of watches.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Watched {
    /// The cluster, and the revision that the response reaches.
    pub header: Header,
    /// The watch. -1 if the response is for all watches of the stream, or refuses a new one.
    pub watch_id: i64,
    /// Whether this answers the request for a new watch.
    pub created: bool,
    /// Whether the watch has ended, or was refused.
    pub canceled: bool,
    /// If a compaction has ended the watch, the oldest revision that can still be read.
    pub compact_revision: i64,
    /// Why the watch was refused.
    pub cancel_reason: String,
    /// The changes, in their order.
    pub events: Vec<Event>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_has_the_field_numbers_of_etcd() {
        let canceled = WatchResponse {
            watch_id: 1,
            created: true,
            canceled: true,
            compact_revision: 2,
            cancel_reason: "x".into(),
            ..WatchResponse::default()
        };
        assert_eq!(
            canceled.encode_to_vec(),
            b"\x10\x01\x18\x01\x20\x01\x28\x02\x32\x01x"
        );
    }
}
