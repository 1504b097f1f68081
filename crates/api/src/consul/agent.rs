//! Agent: Consul's routes under `agent/` and `status/`. They concern the node that gets the request.

use axum::http::header::ACCEPT;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use dui_kv::Level;
use dui_services::Error;
use dui_services::catalog::{Definition, Instance, Node, Refused, Status};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::parameters::Failure;
use super::registration::{self, Fields};
use super::{Answer, Asked, Sent, json};
use crate::control::convert;
use crate::exchange::answer::Json;
use crate::exchange::ask::ask;
use crate::services::access::{check, check_instance, may};
use crate::services::own::permitted;
use crate::services::reader::{Reader, WAIT_MAX};

const NO_INSTANCE: &str = "this node has no such instance: ask the node at which it was registered";

pub(crate) async fn this(asked: Asked) -> Answer {
    let voters = voters(&asked).await?;
    let leader = convert::leader(&ask(asked.reader.app.handle().leader()).await?);
    let this = asked.reader.app.services()?.read_own(|_, node| {
        let config = json!({
            "Datacenter": asked.json.datacenter, "NodeName": node.label, "NodeID": json::node_id(node),
            "Server": voters.iter().any(|it| it.id == node.id), "Version": json::VERSION, "Revision": "dui",
            "PrimaryDatacenter": asked.json.datacenter,
        });
        let stats = json!({
            "build": {"version": json::VERSION, "revision": "dui", "prerelease": ""},
            "consul": {
                "server": node.is_manager.to_string(), "known_servers": voters.len().to_string(),
                "leader": (leader.id == Some(node.id.to_string())).to_string(),
                "leader_addr": leader.address.unwrap_or_default(), "known_datacenters": "1",
            },
        });
        json!({
            "Config": config, "DebugConfig": {}, "Coord": null, "Stats": stats,
            "Member": asked.json.member(node), "Meta": {},
        })
    })?;
    Ok(Json(this).into_response())
}

pub(crate) async fn members(asked: Asked) -> Answer {
    let answer = move |asked: Asked| {
        let services = asked.reader.app.services()?;
        let nodes = services.read(|catalog| catalog.nodes().cloned().collect::<Vec<_>>())?;
        let members: Value = nodes.iter().map(|it| asked.json.member(it)).collect();
        Ok(Json(members).into_response())
    };
    asked.in_pass(answer).await
}

pub(crate) async fn services(asked: Asked) -> Answer {
    let answer = move |asked: Asked| {
        let (_, all) = own(&asked.reader, |_| true)?;
        Ok(Json(json::by("ID", all.iter().map(|it| asked.json.service(it)))).into_response())
    };
    asked.in_pass(answer).await
}

/// Waits while the instance has the hash in `?hash=`.
pub(crate) async fn service(asked: Asked) -> Answer {
    let (reader, services) = (&asked.reader, asked.reader.app.services()?);
    let end = Instant::now() + asked.parameters.blocking()?.1.min(WAIT_MAX);
    let mut known = asked.parameters.given("hash");
    loop {
        let edited = services.next_edit();
        let it = services.own(asked.last())?.instance;
        // A check of the node is kept as an instance without a name.
        if it.name.is_empty() || !may(&reader.client, Level::Read, Some(&it.name)) {
            return Err(Error::from(Refused::Unknown).into());
        }
        let hash = asked.json.content_hash(&it);
        if known != Some(hash.as_str()) || !reader.may_wait() {
            let mut json = asked.json.service(&it);
            json["ContentHash"] = hash.as_str().into();
            return Ok(([("x-consul-contenthash", hash)], Json(json)).into_response());
        }
        match reader.wait(edited, end).await? {
            Some(edited) => edited?,
            None => known = None,
        }
    }
}

pub(crate) async fn health_by_id(asked: Asked, headers: HeaderMap) -> Answer {
    let (node, all) = own(&asked.reader, |it| it.id() == asked.last())?;
    let json = match all.first() {
        Some(it) => health(&asked, &node, it),
        None => json!({"AggregatedStatus": "critical", "Service": null, "Checks": null}),
    };
    Ok(judged(&asked, &headers, all.first(), json))
}

pub(crate) async fn health_by_name(asked: Asked, headers: HeaderMap) -> Answer {
    let answer = move |asked: Asked| {
        let (node, all) = own(&asked.reader, |it| {
            it.name.eq_ignore_ascii_case(asked.last())
        })?;
        let worst = all.iter().min_by_key(|it| it.status());
        let json = all.iter().map(|it| health(&asked, &node, it)).collect();
        Ok(judged(&asked, &headers, worst, json))
    };
    asked.in_pass(answer).await
}

pub(crate) async fn leader(asked: Asked) -> Answer {
    let leader = convert::leader(&ask(asked.reader.app.handle().leader()).await?);
    Ok(Json(leader.address.unwrap_or_default()).into_response())
}

pub(crate) async fn peers(asked: Asked) -> Answer {
    let addresses: Vec<_> = voters(&asked).await?.iter().map(|it| it.address).collect();
    Ok(Json(addresses).into_response())
}

pub(crate) async fn register(asked: Asked, body: Sent) -> Result<(), Failure> {
    let Reader { app, client, .. } = &asked.reader;
    let definition = Fields::parse(&body?.0).and_then(registration::definition);
    let definition = permitted(app, client, definition.map_err(Failure::bad)?)?;
    match asked.parameters.switch("replace-existing-checks")? {
        Some(true) => Ok(app.services()?.register(definition).await.map(drop)?),
        _ => Ok(app.services()?.register_keeping_checks(definition).await?),
    }
}

pub(crate) async fn deregister(asked: Asked) -> Result<(), Failure> {
    let Reader { app, client, .. } = &asked.reader;
    check_instance(app, client, asked.last())?;
    match app.services()?.deregister(asked.last()).await {
        Ok(_) | Err(Error::Refused(Refused::Unknown)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

pub(crate) async fn maintenance(asked: Asked) -> Result<(), Failure> {
    let Reader { app, client, .. } = &asked.reader;
    check_instance(app, client, asked.last())?;
    let set = app
        .services()?
        .set_maintenance(asked.last(), reason(&asked)?);
    Ok(set.await.map(drop)?)
}

pub(crate) async fn node_maintenance(asked: Asked) -> Result<(), Failure> {
    let Reader { app, client, .. } = &asked.reader;
    check(app, client, Level::Write, None)?;
    Ok(app
        .services()?
        .set_node_maintenance(reason(&asked)?)
        .await?)
}

/// This node, and those of its instances that are `wanted` and that the client may see. No check is
/// held back here.
pub(super) fn own(
    Reader { app, client, .. }: &Reader,
    wanted: impl Fn(&Definition) -> bool,
) -> Result<(Node, Vec<Instance>), Failure> {
    Ok(app.services()?.read_own(|owner, node| {
        let is_shown = |it: &Definition| wanted(it) && may(client, Level::Read, Some(&it.name));
        let mut all: Vec<_> = owner.instances_where(is_shown).collect();
        all.iter_mut()
            .flat_map(|it| &mut it.checks)
            .for_each(|it| owner.unhold(it));
        (Node::clone(node), all)
    })?)
}

fn health(asked: &Asked, node: &Node, it: &Instance) -> Value {
    json!({"AggregatedStatus": aggregated(it), "Service": asked.json.service(it), "Checks": json::all_checks(node, it)})
}

fn aggregated(it: &Instance) -> &'static str {
    match it.maintenance.is_some() || it.node_maintenance.is_some() {
        true => "maintenance",
        false => it.status().as_str(),
    }
}

/// An answer whose status a load balancer can take as that of the instance.
fn judged(asked: &Asked, headers: &HeaderMap, worst: Option<&Instance>, json: Value) -> Response {
    let status = match worst.map(Instance::status) {
        Some(Status::Passing) => StatusCode::OK,
        Some(Status::Warning) => StatusCode::TOO_MANY_REQUESTS,
        Some(Status::Critical) => StatusCode::SERVICE_UNAVAILABLE,
        None => StatusCode::NOT_FOUND,
    };
    let reason = worst.map_or(NO_INSTANCE, aggregated);
    let header = [("x-consul-reason", reason)];
    let accepts_text = headers
        .get(ACCEPT)
        .is_some_and(|it| it.as_bytes().starts_with(b"text/plain"));
    match accepts_text || asked.parameters.given("format") == Some("text") {
        true => (status, header, reason).into_response(),
        false => (status, header, Json(json)).into_response(),
    }
}

async fn voters(Asked { reader, .. }: &Asked) -> Result<Vec<dui_node::core::Member>, Failure> {
    let news = ask(reader.app.handle().leader()).await?.news;
    let mut all = ask(reader.app.handle().members()).await?;
    all.retain(|it| {
        news.as_ref()
            .is_some_and(|news| news.voters.contains(&it.id))
    });
    Ok(all)
}

/// The reason for a maintenance that begins, or `None` for one that ends.
fn reason(Asked { parameters, .. }: &Asked) -> Result<Option<&str>, Failure> {
    match parameters.switch("enable")? {
        Some(on) => Ok(on.then(|| parameters.given("reason").unwrap_or_default())),
        None => Err(Failure::bad("Missing value for enable")),
    }
}
