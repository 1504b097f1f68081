//! Sessions: `/v1/session`.

use std::ops::RangeInclusive;
use std::time::Duration;

use axum::http::StatusCode;
use axum::response::Response;
use dui_kv::consul::{Request, SESSIONS_MAX, Session};
use dui_node::service::Error;
use dui_node::service::consul::{Read, Subject};
use dui_services::catalog::sessions::{NODE_CHECK, status_of};
use dui_services::catalog::{Catalog, Status, parse_duration};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tokio::time::timeout;

use super::call::Call;
use super::reaper::{ask_mark, checks};
use super::wire::{failed, internal, lease_of, refused, session_id};
use crate::consul::parameters::Failure;
use crate::exchange::answer::{encoded, json_response};
use crate::exchange::ask::ask;
use crate::exchange::body::Body;
use crate::exchange::refusal::{Refusal, short};
use crate::services::reader::array;

const TTL: RangeInclusive<Duration> = Duration::from_secs(10)..=Duration::from_hours(24);
const LOCK_DELAY: Duration = Duration::from_secs(15);
/// How long a new session waits for the catalog of a node that starts.
const START_MAX: Duration = Duration::from_secs(5);

/// The names of the fields are in lower case, because Consul takes any.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Sent {
    name: String,
    node: String,
    behavior: String,
    ttl: String,
    lockdelay: Value,
    checks: Option<Vec<String>>,
    nodechecks: Option<Vec<String>>,
    servicechecks: Vec<ServiceCheck>,
}

#[derive(Deserialize)]
struct ServiceCheck {
    #[serde(alias = "ID", alias = "Id")]
    id: String,
}

pub(crate) async fn create(call: Call, body: Result<Body, Refusal>) -> Result<Response, Failure> {
    let (app, mut session) = (&call.reader.app, parse(&body.map_err(refused)?.0)?);
    let (services, me) = (app.services()?, ask(app.handle().this()).await?.member);
    let is_remote = app
        .client_address()
        .is_some_and(|it| !it.is_loopback() && it != me.address.ip());
    let may_outlive_node = is_remote && session.ttl_ms > 0 && session.node.is_empty();
    _ = timeout(START_MAX, services.ready()).await;
    let checks = checks(&session);
    let placed = services.read(|catalog: &Catalog| {
        let node = match &*session.node {
            "" => catalog.node(me.id),
            name => catalog
                .nodes()
                .find(|it| it.label.eq_ignore_ascii_case(name)),
        };
        let node = node.ok_or("Missing node registration: /v1/catalog/nodes lists the nodes")?;
        (session.node, session.node_id) = (node.label.clone(), node.id.to_string());
        checks
            .iter()
            .try_for_each(|id| match status_of(catalog, node, id) {
                None => Err(format!("Missing check '{}' registration", short(id))),
                Some(Status::Critical) => Err(format!("Check '{id}' is in critical state")),
                Some(_) => Ok(()),
            })
            .map(|()| node.id)
    });
    let node = placed.map_err(|it| refused(it.into()))?.map_err(internal)?;
    if checks
        .iter()
        .any(|it| it != NODE_CHECK || !may_outlive_node)
    {
        let mark = ask_mark(app, node, &checks)
            .await
            .ok_or_else(|| internal("the node of the session does not answer"))?;
        session.node_id = format!("{node} {mark}");
    }
    match call
        .run(Request {
            ops: Vec::new(),
            session: Some(session),
            bytes_max: None,
        })
        .await?
        .session
    {
        0 => Err(Failure(
            StatusCode::TOO_MANY_REQUESTS,
            format!(
                "a cluster has at most {SESSIONS_MAX} sessions: destroy some, and give new ones a TTL"
            ),
        )),
        lease => Ok(json_response(encoded(&json!({"ID": session_id(lease)})))),
    }
}

pub(crate) async fn destroy(call: Call) -> Result<Response, Failure> {
    if let Some(session) = find(&call).await? {
        match call.service().revoke(session.lease).await {
            Ok(_) | Err(Error::Refused(dui_kv::Error::LeaseNotFound)) => {}
            Err(error) => return Err(failed(error)),
        }
    }
    Ok(json_response(encoded(&true)))
}

pub(crate) async fn renew(call: Call) -> Result<Response, Failure> {
    match find(&call).await? {
        Some(it)
            if call
                .service()
                .renew(vec![it.lease])
                .await
                .map_err(failed)?
                .ttls
                != [0] =>
        {
            Ok(json_response(array([shown(&it)])))
        }
        _ => Err(Failure(
            StatusCode::NOT_FOUND,
            format!("Session id '{}' not found", short(call.rest(3))),
        )),
    }
}

pub(crate) async fn info(call: Call) -> Result<Response, Failure> {
    answer(Subject::Session(lease_of(named(&call, "session")?)), call).await
}

pub(crate) async fn of_node(call: Call) -> Result<Response, Failure> {
    answer(Subject::Sessions(named(&call, "node name")?.into()), call).await
}

pub(crate) async fn list(call: Call) -> Result<Response, Failure> {
    answer(Subject::Sessions(String::new()), call).await
}

async fn answer(subject: Subject, call: Call) -> Result<Response, Failure> {
    let (first, rest) = call.read(subject, None).await?;
    Ok(call
        .array(first, rest, |page| array(page.sessions.iter().map(shown)))
        .await)
}

/// Never from a stale copy, which would call a new session ended.
async fn find(call: &Call) -> Result<Option<Session>, Failure> {
    let subject = Some(Subject::Session(lease_of(named(call, "session")?)));
    let read = Read {
        subject,
        bytes_max: u64::MAX,
        ..Read::default()
    };
    Ok(call
        .service()
        .consul_read(read)
        .await
        .map_err(failed)?
        .sessions
        .pop())
}

fn named<'a>(call: &'a Call, what: &str) -> Result<&'a str, Failure> {
    Some(call.rest(3))
        .filter(|it| !it.is_empty())
        .ok_or_else(|| Failure::bad(format!("Missing {what}")))
}

fn parse(body: &[u8]) -> Result<Session, Failure> {
    let bad = |why: String| Failure::bad(format!("Request decode failed: {}", short(&why)));
    let fields =
        serde_json::from_slice::<Option<Map<_, _>>>(if body.is_empty() { b"{}" } else { body });
    let fields = fields
        .map_err(|it| bad(it.to_string()))?
        .into_iter()
        .flatten();
    let fields: Value = fields
        .map(|(name, value)| (name.to_ascii_lowercase(), value))
        .filter_map(|(name, value)| match value {
            Value::Null => (name == "nodechecks").then(|| (name, json!([]))),
            value => Some((name, value)),
        })
        .collect();
    let sent = Sent::deserialize(fields).map_err(|it| bad(it.to_string()))?;
    let number = sent.lockdelay.as_f64().filter(|it| *it >= 0.0);
    let delay = match (&sent.lockdelay, number.map(|it| it as u64)) {
        (Value::Null, _) => Some(LOCK_DELAY),
        (_, Some(seconds @ ..1_000)) => Some(Duration::from_secs(seconds)),
        (text, nanos) => nanos
            .map(Duration::from_nanos)
            .or_else(|| duration(text.as_str()?)),
    };
    let delay = delay.ok_or_else(|| bad("LockDelay must be a duration such as 15s".into()))?;
    let ttl = if sent.ttl.is_empty() {
        Some(Duration::ZERO)
    } else {
        duration(&sent.ttl)
    };
    // Patroni reads the limits from this text.
    let ttl = ttl
        .filter(|it| it.is_zero() || TTL.contains(it))
        .ok_or_else(|| {
            let given = ttl.map_or_else(|| short(&sent.ttl), |it| it.as_nanos().to_string());
            internal(format!(
                "Invalid Session TTL '{given}', must be between [10s=24h0m0s]"
            ))
        })?;
    if !["", "release", "delete"].contains(&&*sent.behavior) {
        return Err(internal(format!(
            "Invalid Behavior setting '{}': use release or delete",
            short(&sent.behavior)
        )));
    }
    let mut node_checks = match (sent.nodechecks, sent.checks) {
        (None, None) => vec![NODE_CHECK.into()],
        (new, old) => Vec::from_iter(new.into_iter().chain(old).flatten()),
    };
    node_checks.dedup();
    Ok(Session {
        name: sent.name,
        node: sent.node,
        deletes: sent.behavior == "delete",
        ttl: sent.ttl,
        ttl_ms: ttl.as_millis() as u64,
        lock_delay_ns: delay.as_nanos().min(i64::MAX as u128) as u64,
        node_checks,
        service_checks: sent.servicechecks.into_iter().map(|it| it.id).collect(),
        ..Session::default()
    })
}

/// Go needs no unit for 0.
fn duration(text: &str) -> Option<Duration> {
    parse_duration(if text == "0" { "0s" } else { text })
}

fn shown(it: &Session) -> Value {
    let of_services: Vec<_> = it
        .service_checks
        .iter()
        .map(|id| json!({"ID": id, "Namespace": ""}))
        .collect();
    json!({
        "ID": session_id(it.lease), "Name": it.name, "Node": it.node, "LockDelay": it.lock_delay_ns,
        "Behavior": if it.deletes { "delete" } else { "release" }, "TTL": it.ttl,
        "NodeChecks": it.node_checks, "ServiceChecks": (!of_services.is_empty()).then_some(of_services),
        "CreateIndex": it.index, "ModifyIndex": it.index,
    })
}
