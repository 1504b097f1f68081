//! Call: sends a request to the node's service, and turns its errors into refusals.

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use dui_client::Code;
use dui_kv::{Change, Error, RequestId, Response, TxnRequest};
use dui_node::service::{self, Limit, Service, TxnOutcome};
use utoipa::IntoParams;

use crate::app::App;
use crate::exchange::refusal::Refusal;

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
        "the write is larger than the --max-request-bytes of the leader: store it elsewhere and write a reference to it",
    ),
    (
        Error::TooManyOperations,
        Code::BadRequest,
        "the transaction has more conditions or operations than --max-txn-ops allows (by default 128)",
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

/// The optional id of a request. With an id, a client can retry a write, and the write
/// is still executed only once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Once(pub(super) Option<RequestId>);

impl Once {
    fn mark(self, change: Change) -> Change {
        match self.0 {
            Some(id) => change.once(id),
            None => change,
        }
    }
}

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

/// Makes a change. If the request has an id, the managers execute it only once, even if the client
/// retries it.
pub(super) async fn write(app: &App, change: Change, once: Once) -> Result<Response, Refusal> {
    make(&app.service(), change, once).await
}

async fn make(service: &Service, change: Change, once: Once) -> Result<Response, Refusal> {
    let (bytes, bytes_max) = (change.encoded_len(), service.limits().request_bytes());
    match service.change(once.mark(change)).await {
        Err(service::Error::Refused(Error::TooLarge)) if bytes > bytes_max => {
            let detail = format!(
                "the write has about {bytes} bytes, and --max-request-bytes allows {bytes_max}: store large data elsewhere and write a reference to it"
            );
            Err(Refusal::new(Code::BodyTooLarge, detail))
        }
        made => made.map_err(unwritten),
    }
}

/// The same as [`write`], for a transaction.
pub(super) async fn transact(
    service: &Service,
    txn: TxnRequest,
    once: Once,
) -> Result<TxnOutcome, Refusal> {
    let response = make(service, Change::Txn(txn), once).await?;
    response.try_into().map_err(unwritten)
}

/// The refusal of a request that the client can safely send again.
pub(crate) fn unread(error: service::Error) -> Refusal {
    refusal(error, Code::NoAnswer)
}

/// The refusal of a write.
pub(crate) fn unwritten(error: service::Error) -> Refusal {
    refusal(error, Code::OutcomeUnknown)
}

/// `unanswered` is the code for a request that may have been executed.
fn refusal(error: service::Error, unanswered: Code) -> Refusal {
    use service::Error::{AnswerTooLarge, NoLeader, Other, Overloaded, Refused, Unsupported};
    if let Some(refusal) = error.denial().and_then(Refusal::denied) {
        return refusal;
    }
    if let Some((_, code, detail)) = REFUSED.iter().find(|it| error == Refused(it.0)) {
        return Refusal::new(*code, *detail);
    }
    let (code, remedy) = match error {
        service::Error::Limited(limit, why) => {
            let is_space = matches!(limit, Limit::Store | Limit::Quota);
            return Refusal::new(
                if is_space {
                    Code::EntriesFull
                } else {
                    Code::Overloaded
                },
                why,
            );
        }
        NoLeader(_) => (
            Code::NoLeader,
            ": GET /v1/leader says why; reads with stale=true need no leader",
        ),
        Unsupported(_) => (Code::NotDone, ""),
        Overloaded => (Code::Overloaded, ": try again in a moment"),
        AnswerTooLarge => (Code::Overloaded, ""),
        Other { code, .. } if code == tonic::Code::ResourceExhausted as u8 => {
            (Code::Overloaded, "")
        }
        _ => (unanswered, ""),
    };
    // Both APIs describe an error in the same words.
    Refusal::new(
        code,
        format!("{}{remedy}", dui_etcd::status(error).message()),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_becomes_a_code_that_says_whether_something_was_done() {
        for (error, expected) in [
            (Error::Compacted.into(), Code::Compacted),
            (Error::LeaseNotFound.into(), Code::UnknownLease),
            (Error::NoSpace.into(), Code::EntriesFull),
            (service::Error::Overloaded, Code::Overloaded),
            (service::Error::NoLeader(String::new()), Code::NoLeader),
            (service::Error::Unsupported(String::new()), Code::NotDone),
            (service::Error::TimedOut, Code::OutcomeUnknown),
        ] {
            let refusal = unwritten(error);
            assert!(refusal.problem().is(expected), "{refusal:?}");
        }
    }

    #[test]
    fn a_client_that_reads_too_much_at_once_is_not_told_to_try_again() {
        let refusal = unread(service::Error::AnswerTooLarge);
        assert!(refusal.problem().is(Code::Overloaded));
        assert!(refusal.problem().detail.ends_with("read less at once"));
    }
}
