//! Agent: Consul's routes under `agent/` and `status/`. They concern the node that gets the request.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use dui_kv::Level;
use dui_services::Error;
use dui_services::catalog::{Instance, Node, Refused, Status};
use serde_json::{Map, Value, json};

use super::json::{self, DATACENTER};
use super::parameters::Failure;
use super::{Answer, Asked, registration};
use crate::control::convert;
use crate::exchange::answer::Json;
use crate::exchange::ask::ask;
use crate::exchange::body::Body;
use crate::exchange::refusal::Refusal;
use crate::services::access::{check, check_instance, check_owned, may};
use crate::services::own::permitted;
use crate::services::reader::Reader;

/// A body, or why it cannot be read. The handler refuses in Consul's form.
type Sent = Result<Body, Refusal>;

pub(crate) async fn this(asked: Asked) -> Answer {
    let this = asked.reader.app.services()?.read_own(|_, node| {
        let config = json!({"Datacenter": DATACENTER, "NodeName": node.label, "NodeID": json::node_id(node)});
        json!({"Config": config, "Member": json::member(node), "Meta": {}})
    })?;
    Ok(Json(this).into_response())
}

pub(crate) async fn members(asked: Asked) -> Answer {
    let services = asked.reader.app.services()?;
    let nodes = services.read(|catalog| catalog.nodes().cloned().collect::<Vec<_>>())?;
    let members: Value = nodes.iter().map(|it| json::member(it)).collect();
    Ok(Json(members).into_response())
}

pub(crate) async fn services(asked: Asked) -> Answer {
    let (_, all, _) = own(&asked.reader)?;
    by("ID", all.iter().map(json::service))
}

pub(crate) async fn checks(asked: Asked) -> Answer {
    let (node, all, reason) = own(&asked.reader)?;
    let maintenance = reason.map(|reason| json::node_maintenance(&node, &reason));
    let checks = all.iter().flat_map(|it| json::checks(&node, it));
    by("CheckID", checks.chain(maintenance))
}

pub(crate) async fn leader(asked: Asked) -> Answer {
    let leader = convert::leader(&ask(asked.reader.app.handle().leader()).await?);
    Ok(Json(leader.address.unwrap_or_default()).into_response())
}

pub(crate) async fn register(asked: Asked, body: Sent) -> Result<(), Failure> {
    let Reader { app, client, .. } = &asked.reader;
    let definition = registration::definition(&body?.0).map_err(Failure::bad)?;
    let definition = permitted(app, client, definition)?;
    Ok(app.services()?.register(definition).await.map(drop)?)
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

pub(crate) async fn pass(asked: Asked) -> Result<(), Failure> {
    heartbeat(&asked, Status::Passing, asked.parameters.given("note"))
}

pub(crate) async fn warn(asked: Asked) -> Result<(), Failure> {
    heartbeat(&asked, Status::Warning, asked.parameters.given("note"))
}

pub(crate) async fn fail(asked: Asked) -> Result<(), Failure> {
    heartbeat(&asked, Status::Critical, asked.parameters.given("note"))
}

pub(crate) async fn update(asked: Asked, body: Sent) -> Result<(), Failure> {
    let (status, output) = registration::update(&body?.0).map_err(Failure::bad)?;
    heartbeat(&asked, status, Some(&output))
}

/// This node, its instances that the client may see, and the reason for its maintenance.
fn own(
    Reader { app, client, .. }: &Reader,
) -> Result<(Node, Vec<Instance>, Option<String>), Failure> {
    Ok(app.services()?.read_own(|owner, node| {
        let all = owner
            .instances()
            .filter(|it| may(client, Level::Read, Some(&it.name)));
        (
            Node::clone(node),
            all.collect(),
            owner.maintenance().map(str::to_owned),
        )
    })?)
}

/// An object that has each item under its field `key`.
fn by(key: &str, all: impl Iterator<Item = Value>) -> Answer {
    let keyed = all.map(|it| (it[key].as_str().unwrap_or_default().to_owned(), it));
    Ok(Json(keyed.collect::<Map<_, _>>()).into_response())
}

/// The reason for a maintenance that begins, or `None` for one that ends.
fn reason(Asked { parameters, .. }: &Asked) -> Result<Option<&str>, Failure> {
    match parameters.switch("enable")? {
        Some(on) => Ok(on.then(|| parameters.given("reason").unwrap_or_default())),
        None => Err(Failure::bad("Missing value for enable")),
    }
}

fn heartbeat(asked: &Asked, status: Status, note: Option<&str>) -> Result<(), Failure> {
    let Reader { app, client, .. } = &asked.reader;
    let (services, id) = (app.services()?, asked.last());
    let Some(of) = services.read_own(|owner, _| owner.of_check(id).cloned())? else {
        // Consul's status. Its clients register again after it.
        return Err(Failure(
            StatusCode::INTERNAL_SERVER_ERROR,
            Refused::Unknown.to_string(),
        ));
    };
    check_owned(app, client, &of.definition.name, id)?;
    Ok(services.heartbeat(id, status, note.unwrap_or_default())?)
}
