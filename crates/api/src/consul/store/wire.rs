//! Wire: the forms in which Consul writes ids, entries and errors.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD;
use dui_client::Code;
use dui_kv::consul::Pair;
use dui_node::service::Error;
use serde::{Serialize, Serializer};

use crate::consistent::unwritten;
use crate::consul::parameters::Failure;
use crate::exchange::refusal::{Refusal, short};

/// The lease that stands for each id that no session of ours can have.
const NO_SESSION: i64 = -1;

/// Whether these routes serve the path.
pub(crate) fn has(path: &str) -> bool {
    path.starts_with("/v1/kv/") || path.starts_with("/v1/session/") || path == "/v1/txn"
}

/// A UUID: a hash of the lease, and the lease.
pub(super) fn session_id(lease: i64) -> String {
    let id = format!(
        "{:.16}{lease:016x}",
        blake3::hash(&lease.to_be_bytes()).to_hex()
    );
    [&id[..8], &id[8..12], &id[12..16], &id[16..20], &id[20..]].join("-")
}

/// The inverse of [`session_id`]. 0 for an empty text.
pub(super) fn lease_of(id: &str) -> i64 {
    let lease = id
        .get(19..)
        .and_then(|it| i64::from_str_radix(&it.replace('-', ""), 16).ok());
    let lease = lease.filter(|it| *it > 0 && session_id(*it).eq_ignore_ascii_case(id));
    lease.unwrap_or(if id.is_empty() { 0 } else { NO_SESSION })
}

/// Patroni looks for the first words.
pub(super) fn unknown_session(id: &str) -> String {
    match id {
        "" => "missing session".into(),
        id => format!(
            "invalid session {:?}: it has ended, so create a new one",
            short(id)
        ),
    }
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Shown<'a> {
    lock_index: u64,
    pub(super) key: &'a str,
    flags: u64,
    #[serde(serialize_with = "value")]
    value: &'a [u8],
    #[serde(skip_serializing_if = "Option::is_none")]
    session: Option<String>,
    create_index: u64,
    modify_index: u64,
}

/// `None` for a key that is not UTF-8. JSON has no way to write it.
pub(super) fn shown(pair: &Pair) -> Option<Shown<'_>> {
    Some(Shown {
        lock_index: pair.lock_index,
        key: str::from_utf8(&pair.key).ok()?,
        flags: pair.flags,
        value: &pair.value,
        session: (pair.session != 0).then(|| session_id(pair.session)),
        create_index: pair.create_index,
        modify_index: pair.modify_index,
    })
}

fn value<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
    match bytes {
        [] => to.serialize_none(),
        _ => to.collect_str(&Base64Display::new(bytes, &STANDARD)),
    }
}

/// How current the answer to a read is.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Freshness {
    pub(super) index: u64,
    #[serde(rename = "LastContact")]
    pub(super) last_contact_ns: i64,
    pub(super) known_leader: bool,
    pub(super) consistency_level: &'static str,
}

/// Consul's status for each error of its servers. It is the only one after which its locks try again.
pub(super) fn internal(text: impl Into<String>) -> Failure {
    Failure(StatusCode::INTERNAL_SERVER_ERROR, text.into())
}

pub(super) fn failed(error: Error) -> Failure {
    match error {
        Error::Unsupported(why) => Failure(
            StatusCode::NOT_IMPLEMENTED,
            format!("Consul's keys and sessions need all managers upgraded: {why}"),
        ),
        error => refused(unwritten(error)),
    }
}

/// Clients look for the first words: Terraform splits its state after "too large".
pub(super) fn refused(refusal: Refusal) -> Failure {
    let is = |code| refusal.problem().is(code);
    let (status, start) = match refusal.status().as_u16() {
        401 if is(Code::WrongToken) => (StatusCode::FORBIDDEN, "ACL not found: "),
        401 | 403 => (StatusCode::FORBIDDEN, "Permission denied: "),
        413 => (
            refusal.status(),
            "Request body too large, see --max-request-bytes: ",
        ),
        _ if is(Code::TooManyWatchers) || is(Code::Overloaded) => {
            (StatusCode::TOO_MANY_REQUESTS, "")
        }
        _ if is(Code::NoLeader) => (StatusCode::INTERNAL_SERVER_ERROR, "No cluster leader: "),
        500.. => (StatusCode::INTERNAL_SERVER_ERROR, ""),
        _ => (refusal.status(), ""),
    };
    Failure(status, format!("{start}{}", refusal.problem().detail))
}

pub(crate) fn refuse(refusal: Refusal) -> Response {
    refused(refusal).into_response()
}
