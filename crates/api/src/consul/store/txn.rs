//! Txn: `/v1/txn`, with the operations on keys.

use std::fmt;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use dui_client::Binary;
use dui_kv::Limits;
use dui_kv::consul::{
    Failed, Fault, OPS_MAX, Op, Outcome, Pair, Request, TXN_ANSWER_BYTES_MAX, Verb,
};
use serde::de::{Deserializer, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};

use super::call::Call;
use super::wire::{Freshness, Shown, lease_of, refused, session_id, shown, unknown_session};
use crate::consul::parameters::{Failure, check_namespaces};
use crate::exchange::answer::{encoded, json_response};
use crate::exchange::body::Body;
use crate::exchange::refusal::{Refusal, short};

const VERBS: [(&str, Verb); 13] = [
    ("set", Verb::Set),
    ("cas", Verb::Cas),
    ("lock", Verb::Lock),
    ("unlock", Verb::Unlock),
    ("get", Verb::Get),
    ("get-or-empty", Verb::GetOrEmpty),
    ("get-tree", Verb::GetTree),
    ("check-index", Verb::CheckIndex),
    ("check-session", Verb::CheckSession),
    ("check-not-exists", Verb::CheckNotExists),
    ("delete", Verb::Delete),
    ("delete-cas", Verb::DeleteCas),
    ("delete-tree", Verb::DeleteTree),
];

/// Room for base64, and for the names of the fields.
pub(crate) fn bytes_max(limits: Limits) -> usize {
    limits.request_bytes() * 3 / 2 + (64 << 10)
}

#[derive(Deserialize, Serialize)]
struct Item<T> {
    #[serde(rename = "KV", alias = "kv", alias = "Kv")]
    kv: T,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
struct Sent {
    #[serde(alias = "verb")]
    verb: String,
    #[serde(alias = "key", default)]
    key: String,
    #[serde(alias = "value")]
    value: Option<Binary>,
    #[serde(alias = "flags")]
    flags: Option<u64>,
    #[serde(alias = "index")]
    index: Option<u64>,
    #[serde(alias = "session")]
    session: Option<String>,
    namespace: Option<String>,
    partition: Option<String>,
}

/// Keeps the first operations, and only counts the others.
struct Bounded;

impl<'de> Visitor<'de> for Bounded {
    type Value = (Vec<Option<Sent>>, usize);

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array of operations")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut all: A) -> Result<Self::Value, A::Error> {
        let (mut kept, mut more) = (Vec::new(), 0);
        while kept.len() < OPS_MAX
            && let Some(Item { kv }) = all.next_element()?
        {
            kept.push(kv);
        }
        while kept.len() == OPS_MAX && all.next_element::<IgnoredAny>()?.is_some() {
            more += 1;
        }
        Ok((kept, more))
    }

    /// Go writes an empty list so.
    fn visit_unit<E>(self) -> Result<Self::Value, E> {
        Ok((Vec::new(), 0))
    }
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Answer<'a> {
    results: Option<Vec<Item<Shown<'a>>>>,
    errors: Option<Vec<Wrong>>,
    /// Only if the transaction does not write.
    #[serde(flatten)]
    freshness: Option<Freshness>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Wrong {
    op_index: u32,
    what: String,
}

pub(crate) async fn txn(call: Call, body: Result<Body, Refusal>) -> Result<Response, Failure> {
    let mut sent = parse(&body.map_err(refused)?.0)?;
    let (mut request, mut errors) = (Request::default(), Vec::new());
    for (op_index, it) in (0..).zip(&mut sent) {
        match op(it) {
            Ok(op) => request.ops.push(op),
            Err(what) => errors.push(Wrong { op_index, what }),
        }
    }
    let writes = request.writes();
    let Outcome { pairs, failed, .. } = if errors.is_empty() {
        call.run(request).await?
    } else {
        Outcome::default()
    };
    errors.extend(failed.iter().filter_map(|it| {
        Some(Wrong {
            op_index: it.op,
            what: explain(it, sent.get(it.op as usize)?),
        })
    }));
    let status = if errors.is_empty() {
        StatusCode::OK
    } else {
        StatusCode::CONFLICT
    };
    let index = pairs.iter().map(|it| it.modify_index).fold(1, u64::max);
    let freshness = (!writes).then(|| call.freshness(index));
    let text = call.render(pairs.iter().map(Pair::bytes).sum(), move || {
        let results = errors.is_empty().then(|| {
            pairs
                .iter()
                .filter_map(shown)
                .map(|kv| Item { kv })
                .collect()
        });
        encoded(&Answer {
            errors: results.is_none().then_some(errors),
            results,
            freshness,
        })
    });
    let response = (status, json_response(text.await)).into_response();
    Ok(if writes {
        response
    } else {
        call.indexed(index, response)
    })
}

fn parse(body: &[u8]) -> Result<Vec<Sent>, Failure> {
    let mut json = serde_json::Deserializer::from_slice(body);
    match json
        .deserialize_any(Bounded)
        .and_then(|all| json.end().map(|()| all))
    {
        Err(why) => Err(Failure::bad(format!(
            "Failed to parse body: {}",
            short(&why.to_string())
        ))),
        Ok((all, 0)) => Option::from_iter(all).ok_or_else(|| {
            Failure::bad(
                "dui runs only operations on keys in a transaction: each needs the field KV",
            )
        }),
        Ok((_, more)) => Err(Failure(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!(
                "Transaction contains too many operations ({} > {OPS_MAX})",
                OPS_MAX + more
            ),
        )),
    }
}

fn op(sent: &mut Sent) -> Result<Op, String> {
    let known = VERBS.iter().find(|it| it.0 == sent.verb);
    let (_, verb) = known.ok_or_else(|| format!("unknown KV verb {:?}", short(&sent.verb)))?;
    if sent.key.is_empty() && !verb.is_for_tree() {
        return Err("Must provide key".into());
    }
    check_namespaces(
        sent.namespace
            .iter()
            .chain(&sent.partition)
            .map(String::as_str),
    )?;
    Ok(Op {
        verb: (*verb).into(),
        key: sent.key.clone().into(),
        value: sent.value.take().map(|it| it.0).unwrap_or_default().into(),
        flags: sent.flags.unwrap_or(0),
        index: sent.index.unwrap_or(0),
        session: sent.session.as_deref().map_or(0, lease_of),
    })
}

/// Programs match on these texts, so they are Consul's.
fn explain(
    failed: &Failed,
    Sent {
        verb,
        key,
        index,
        session,
        ..
    }: &Sent,
) -> String {
    let (session, index) = (session.as_deref().unwrap_or_default(), index.unwrap_or(0));
    match (failed.fault(), &**verb, &failed.found) {
        (Fault::UnknownSession, ..) => unknown_session(session),
        (Fault::LockDelay, ..) => format!("failed to lock key {key:?} due to lock delay"),
        (Fault::TooMany, ..) => format!(
            "a transaction reads at most {} MiB: use /v1/kv",
            TXN_ANSWER_BYTES_MAX >> 20
        ),
        (_, "cas", _) => format!("failed to set key {key:?}, index is stale"),
        (_, "delete-cas", _) => format!("failed to delete key {key:?}, index is stale"),
        (_, "lock", _) => format!("failed to lock key {key:?}, lock is already held"),
        (_, "unlock", _) => {
            format!("failed to unlock key {key:?}, lock isn't held, or is held by another session")
        }
        (_, "check-session", None) => format!("failed to check session, key {key:?} doesn't exist"),
        (_, "check-session", Some(it)) => {
            let holder = if it.session == 0 {
                String::new()
            } else {
                session_id(it.session)
            };
            format!(
                "failed session check for key {key:?}, current session {holder:?} != {session:?}"
            )
        }
        (_, "check-index", None) => format!("failed to check index, key {key:?} doesn't exist"),
        (_, "check-index", Some(it)) => format!(
            "failed index check for key {key:?}, current modify index {} != {index}",
            it.modify_index
        ),
        (.., None) => format!("key {key:?} doesn't exist"),
        (.., Some(_)) => format!("key {key:?} exists"),
    }
}
