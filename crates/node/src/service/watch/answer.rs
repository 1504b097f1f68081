//! Answer: the responses that a client receives on the stream of its watches.

use dui_kv::{AuthError, Events, Header};
use prost::Message;
use prost::bytes::Bytes;

use super::messages::WatchResponse;

/// The watch id in a response that does not refer to one specific watch.
const NO_WATCH: i64 = -1;

/// The reasons with which etcd refuses a watch to a client.
const DENIALS: [(AuthError, &str); 3] = [
    (
        AuthError::Forbidden,
        "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
    ),
    (
        AuthError::WrongToken,
        "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token",
    ),
    (
        AuthError::NoUser,
        "rpc error: code = InvalidArgument desc = etcdserver: user name is empty",
    ),
];

pub(super) fn reason_for(error: AuthError) -> &'static str {
    let found = DENIALS.iter().find(|(known, _)| *known == error);
    found.unwrap_or(&DENIALS[0]).1
}

/// The inverse of [`reason_for`].
pub(super) fn denial_in(reason: &str) -> Option<AuthError> {
    let found = DENIALS.iter().find(|(_, known)| *known == reason);
    found.map(|(error, _)| *error)
}

/// A response to a client.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Answer {
    /// A response without events. Only the revision is set in its header. `encode` adds the
    /// other header fields.
    Notice(WatchResponse),
    /// Events of the watch with this id.
    Events(i64, Events),
}

impl Answer {
    /// Tells the client that its new watch has this id.
    pub(super) fn created(id: i64, revision: i64) -> Self {
        Self::Notice(WatchResponse {
            created: true,
            ..notice(id, revision)
        })
    }

    /// Tells the client that its request for a new watch is refused.
    pub(super) fn refused(reason: &str, revision: i64) -> Self {
        Self::Notice(WatchResponse {
            created: true,
            canceled: true,
            cancel_reason: reason.into(),
            ..notice(NO_WATCH, revision)
        })
    }

    /// Tells the client that this watch was canceled at the client's request.
    pub(super) fn canceled(id: i64, revision: i64) -> Self {
        Self::Notice(WatchResponse {
            canceled: true,
            ..notice(id, revision)
        })
    }

    /// Tells the client that this watch was canceled, because the client has lost its right to it.
    pub(super) fn revoked(id: i64, revision: i64) -> Self {
        Self::Notice(WatchResponse {
            canceled: true,
            cancel_reason: reason_for(AuthError::Forbidden).into(),
            ..notice(id, revision)
        })
    }

    /// Tells the client that this watch was canceled, because some of its events were
    /// compacted. `compacted` is the first revision that can still be read.
    pub(super) fn compacted(id: i64, compacted: i64, revision: i64) -> Self {
        Self::Notice(WatchResponse {
            canceled: true,
            compact_revision: compacted,
            ..notice(id, revision)
        })
    }

    /// Tells the client that it has received all events of this watch up to `revision`. If `id` is
    /// `None`, the message applies to all watches of the client.
    pub(super) fn progress(id: Option<i64>, revision: i64) -> Self {
        Self::Notice(notice(id.unwrap_or(NO_WATCH), revision))
    }

    /// Encodes the answer. A large batch of events can be split into several responses.
    pub(super) fn encode(self, header: &Header) -> Vec<Bytes> {
        match self {
            Self::Notice(mut notice) => {
                let revision = notice.header.map_or(0, |header| header.revision);
                notice.header = Some(Header {
                    revision,
                    ..*header
                });
                vec![notice.encode_to_vec().into()]
            }
            Self::Events(id, events) => {
                let responses = events.encode(header, id).into_iter();
                responses.map(Bytes::from).collect()
            }
        }
    }
}

fn notice(watch_id: i64, revision: i64) -> WatchResponse {
    let header = Header {
        revision,
        ..Header::default()
    };
    WatchResponse {
        header: Some(header),
        watch_id,
        ..WatchResponse::default()
    }
}
