//! Keys: `/v1/kv`.

use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use dui_kv::consul::{Fault, Listing, Op, Request, Verb};
use dui_node::service::consul::Subject;

use super::call::Call;
use super::wire::{internal, lease_of, refused, shown, unknown_session};
use crate::consul::parameters::Failure;
use crate::exchange::answer::{encoded, json_response};
use crate::exchange::body::Body;
use crate::exchange::refusal::Refusal;
use crate::services::reader::array;

pub(crate) async fn get(call: Call, uri: Uri) -> Result<Response, Failure> {
    let (are_names, is_tree) = (call.has("keys"), call.has("keys") || call.has("recurse"));
    let key = key(&call, is_tree)?.to_owned();
    let is_root = key.is_empty();
    // Consul still knows the second spelling.
    let separator = call
        .parameters
        .given("separator")
        .or(call.parameters.given("seperator"));
    let separator = are_names.then(|| separator.unwrap_or_default().into());
    let subject = if is_tree {
        Subject::Tree(key)
    } else {
        Subject::Key(key)
    };
    // Consul always redirects, but other APIs can have written such a key here.
    if let Some(clean) = cleaned(&uri)
        && !call.finds(subject.clone()).await?
    {
        let headers = [(LOCATION, &*clean), (CACHE_CONTROL, "no-store")];
        return Ok((StatusCode::MOVED_PERMANENTLY, headers).into_response());
    }
    let (mut first, rest) = call.read(subject, separator).await?;
    first.pairs.retain(|it| str::from_utf8(&it.key).is_ok());
    let response = match first.pairs.first() {
        None if rest.is_none() && !(are_names && is_root) => StatusCode::NOT_FOUND.into_response(),
        // The dashboard has the same origin, so a browser must not run a value.
        Some(pair) if !is_tree && call.has("raw") => {
            let headers = [
                (CONTENT_TYPE, "text/plain"),
                (X_CONTENT_TYPE_OPTIONS, "nosniff"),
                (CONTENT_SECURITY_POLICY, "sandbox"),
            ];
            (headers, pair.value.clone()).into_response()
        }
        _ => {
            let render: fn(&Listing) -> _ = match are_names {
                true => |page| array(page.pairs.iter().filter_map(shown).map(|it| it.key)),
                false => |page| array(page.pairs.iter().filter_map(shown)),
            };
            return Ok(call.array(first, rest.filter(|_| is_tree), render).await);
        }
    };
    Ok(call.indexed(first.index, response))
}

pub(crate) async fn put(call: Call, body: Result<Body, Refusal>) -> Result<Response, Failure> {
    let verb = verb(
        &call,
        &[
            ("cas", Verb::Cas),
            ("acquire", Verb::Lock),
            ("release", Verb::Unlock),
        ],
    )?;
    let value = Bytes::from_owner(body.map_err(refused)?.0);
    write(&call, verb.unwrap_or(Verb::Set), value).await
}

pub(crate) async fn delete(call: Call) -> Result<Response, Failure> {
    let verb = verb(
        &call,
        &[("recurse", Verb::DeleteTree), ("cas", Verb::DeleteCas)],
    )?;
    write(&call, verb.unwrap_or(Verb::Delete), Bytes::new()).await
}

async fn write(call: &Call, verb: Verb, value: Bytes) -> Result<Response, Failure> {
    let session = call
        .parameters
        .given("acquire")
        .or(call.parameters.given("release"))
        .unwrap_or_default();
    let op = Op {
        verb: verb.into(),
        key: key(call, verb.is_for_tree())?.to_owned().into(),
        value,
        flags: call.number("flags")?.unwrap_or(0),
        index: call.number("cas")?.unwrap_or(0),
        session: lease_of(session),
    };
    match call
        .run(Request {
            ops: vec![op],
            session: None,
            bytes_max: None,
        })
        .await?
        .failed
        .first()
    {
        Some(failed) if failed.fault() == Fault::UnknownSession => {
            Err(internal(unknown_session(session)))
        }
        failed => Ok(json_response(encoded(&failed.is_none()))),
    }
}

/// The target without empty parts and dots in its key, if it has any.
fn cleaned(uri: &Uri) -> Option<String> {
    let (key, mut parts) = (uri.path().strip_prefix("/v1/kv/")?, Vec::new());
    for part in key.split('/') {
        match part {
            "" | "." => {}
            ".." => _ = parts.pop(),
            part => parts.push(part),
        }
    }
    parts.extend(key.ends_with('/').then_some(""));
    let clean = Some(parts.join("/")).filter(|it| it != key)?;
    Some(format!(
        "/v1/kv/{clean}{}",
        uri.query().map(|it| format!("?{it}")).unwrap_or_default()
    ))
}

fn key(call: &Call, is_tree: bool) -> Result<&str, Failure> {
    Some(call.rest(2))
        .filter(|it| is_tree || !it.is_empty())
        .ok_or_else(|| Failure::bad("Missing key name"))
}

fn verb(call: &Call, all: &[(&str, Verb)]) -> Result<Option<Verb>, Failure> {
    let mut given = all.iter().filter(|it| call.has(it.0));
    match (given.next(), given.next()) {
        (Some(one), Some(other)) => Err(Failure::bad(format!(
            "Conflicting flags: pass {} or {}",
            one.0, other.0
        ))),
        (one, _) => Ok(one.map(|it| it.1)),
    }
}
