//! Call: sends a request to etcd's API, and reads the response.

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use dui_client::Code;
use dui_kv::{Error, RequestId};
use prost::Message;
use tonic::Status;
use utoipa::IntoParams;

use crate::app::App;
use crate::exchange::refusal::Refusal;

pub(super) const RANGE: &str = "/etcdserverpb.KV/Range";
pub(super) const TXN: &str = "/etcdserverpb.KV/Txn";
pub(super) const COMPACT: &str = "/etcdserverpb.KV/Compact";
pub(super) const GRANT: &str = "/etcdserverpb.Lease/LeaseGrant";
pub(super) const REVOKE: &str = "/etcdserverpb.Lease/LeaseRevoke";
pub(super) const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
pub(super) const LEASES: &str = "/etcdserverpb.Lease/LeaseLeases";

/// Maps errors of the key-value store to the error code and the advice that HTTP clients get.
const REFUSED: &[(Error, Code, &str)] = &[
    (
        Error::Compacted,
        Code::Compacted,
        "nodes no longer keep this revision: read the current entries",
    ),
    (
        Error::FutureRevision,
        Code::BadParameter,
        "rev: there is no such revision yet",
    ),
    (
        Error::LeaseNotFound,
        Code::UnknownLease,
        "there is no such lease: it has ended or never existed; GET /v1/leases lists all leases",
    ),
    (
        Error::LeaseTtlTooLarge,
        Code::BadParameter,
        "ttl: a lease lives at most 285 years",
    ),
    (
        Error::NoSpace,
        Code::EntriesFull,
        "the consistent entries have reached their quota, or the limit of a manager's disk: delete some, and compact their history",
    ),
    (
        Error::TooLarge,
        Code::BodyTooLarge,
        "a write can have at most 1.5 MiB: store it elsewhere and write a reference to it",
    ),
    (
        Error::TooManyOperations,
        Code::BadRequest,
        "a transaction can have at most 128 conditions and 128 operations",
    ),
    (
        Error::TooManyKeys,
        Code::BadRequest,
        "the prefixes of this transaction match too many keys in total: read them separately",
    ),
    (
        Error::DuplicateKey,
        Code::BadRequest,
        "a transaction must not write a key twice",
    ),
];
/// etcd's error message for a request that waited for a leader without success.
const NO_LEADER: &str = "etcdserver: no leader";

/// The optional id of a request. With an id, a client can retry a write, and the write
/// is still executed only once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Once(pub(super) Option<RequestId>);

impl<S: Send + Sync> FromRequestParts<S> for Once {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refusal> {
        let Some(id) = parts.headers.get("dui-request-id") else {
            return Ok(Self(None));
        };
        let id = id.to_str().unwrap_or_default().parse::<RequestId>();
        let refused = |why| Refusal::new(Code::BadRequest, format!("Dui-Request-Id: {why}"));
        Ok(Self(Some(id.map_err(refused)?)))
    }
}

/// Describes the header from which [`Once`] is read, for the OpenAPI document.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "it describes a header")]
pub(crate) struct OnceHeader {
    /// An id that makes it safe to retry this request. The managers execute a write only
    /// once for each id. The id consists of 16 random hexadecimal digits, a dash, and a
    /// number. After you have received the response, you can use the same digits with a
    /// higher number for your next request.
    #[param(rename = "Dui-Request-Id", example = "7f3a9c0d5e6b4182-1")]
    dui_request_id: Option<String>,
}

/// Sends a request that only reads.
pub(super) async fn read<T: Message + Default>(
    app: &App,
    method: &str,
    request: &impl Message,
) -> Result<T, Refusal> {
    exchange(app, method, request, None, Code::NoAnswer).await
}

/// Sends a write request. If the request has an id, the managers execute it only once,
/// even if the client retries it.
pub(super) async fn write<T: Message + Default>(
    app: &App,
    method: &str,
    request: &impl Message,
    Once(id): Once,
) -> Result<T, Refusal> {
    exchange(app, method, request, id, Code::OutcomeUnknown).await
}

async fn exchange<T: Message + Default>(
    app: &App,
    method: &str,
    request: &impl Message,
    id: Option<RequestId>,
    unanswered: Code,
) -> Result<T, Refusal> {
    let request = request.encode_to_vec().into();
    let answer = match id {
        Some(id) => app.etcd().unary_once(method, request, id).await,
        None => app.etcd().unary(method, request).await,
    };
    let answer = answer.map_err(|status| refusal(&status, unanswered))?;
    // Decoding should not fail, because all nodes of a cluster use the same message format.
    T::decode(answer).map_err(|why| Refusal::new(Code::Internal, why.to_string()))
}

/// Converts a gRPC status to a refusal. If it is unknown whether the request was executed, the
/// refusal gets the error code `unanswered` (the second argument).
pub(crate) fn refusal(status: &Status, unanswered: Code) -> Refusal {
    let message = status.message();
    let mut refused = REFUSED.iter();
    if let Some((_, code, detail)) = refused.find(|(error, ..)| error.to_string() == message) {
        return Refusal::new(*code, *detail);
    }
    let (code, remedy) = match status.code() {
        _ if message == NO_LEADER => (
            Code::NoLeader,
            ": GET /v1/leader says why; reads with stale=true need no leader",
        ),
        _ if message.starts_with("cluster_version: ") => (Code::NotDone, ""),
        // dui's own error messages already tell the client what to do, so append no advice.
        tonic::Code::ResourceExhausted if message.starts_with("dui: ") => (Code::Overloaded, ""),
        tonic::Code::ResourceExhausted => (Code::Overloaded, ": try again in a moment"),
        _ => (unanswered, ""),
    };
    Refusal::new(code, format!("{message}{remedy}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_becomes_a_code_that_says_whether_something_was_done() {
        for (status, expected) in [
            (
                Status::out_of_range("etcdserver: mvcc: required revision has been compacted"),
                Code::Compacted,
            ),
            (
                Status::not_found("etcdserver: requested lease not found"),
                Code::UnknownLease,
            ),
            (
                Status::resource_exhausted("etcdserver: mvcc: database space exceeded"),
                Code::EntriesFull,
            ),
            (
                Status::resource_exhausted("etcdserver: too many requests"),
                Code::Overloaded,
            ),
            (Status::unavailable("etcdserver: no leader"), Code::NoLeader),
            (
                Status::unavailable("etcdserver: request timed out"),
                Code::OutcomeUnknown,
            ),
        ] {
            let refusal = refusal(&status, Code::OutcomeUnknown);
            assert!(refusal.problem().is(expected), "{status}: {refusal:?}");
        }
    }

    #[test]
    fn a_client_that_reads_too_much_at_once_is_not_told_to_try_again() {
        let status = Status::resource_exhausted("dui: it is too large: read less at once");
        let refusal = refusal(&status, Code::NoAnswer);
        assert!(refusal.problem().is(Code::Overloaded));
        assert!(refusal.problem().detail.ends_with("read less at once"));
    }
}
