//! Agent: Consul's routes under `agent/` and `status/`. They concern the node that gets the request.

use axum::extract::{FromRequest, Request};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use dui_kv::Level;
use dui_services::Error;
use dui_services::catalog::{Refused, Status};
use serde_json::{Map, Value, json};

use super::json::{self, DATACENTER};
use super::parameters::{Failure, Parameters};
use super::registration;
use crate::access::auth::Role;
use crate::control::convert;
use crate::exchange::answer::Json;
use crate::exchange::ask::ask;
use crate::exchange::body::Body;
use crate::exchange::in_flight::InFlight;
use crate::services::access::{check, check_instance, may};
use crate::services::own::{REGISTRATION_BYTES_MAX, permitted};
use crate::services::reader::Reader;

/// `None` for an unknown path.
pub(super) async fn read(
    Reader { app, client, .. }: &Reader,
    path: &[&str],
) -> Result<Option<Response>, Failure> {
    let services = app.services()?;
    let own = || {
        services.read_own(|owner, node| {
            let all = owner
                .instances()
                .filter(|it| may(client, Level::Read, Some(&it.name)));
            (
                node.clone(),
                all.collect::<Vec<_>>(),
                owner.maintenance().map(str::to_owned),
            )
        })
    };
    let by = |key: &str, all: &mut dyn Iterator<Item = Value>| {
        let keyed = all.map(|it| (it[key].as_str().unwrap_or_default().to_owned(), it));
        Value::from(keyed.collect::<Map<_, _>>())
    };
    let answer = match path {
        ["agent", "self"] => services.read_own(|_, node| {
            let config = json!({"Datacenter": DATACENTER, "NodeName": node.label, "NodeID": json::node_id(node)});
            json!({"Config": config, "Member": json::member(node), "Meta": {}})
        })?,
        ["agent", "members"] => {
            let nodes = services.read(|catalog| catalog.nodes().cloned().collect::<Vec<_>>())?;
            nodes.iter().map(|it| json::member(it)).collect()
        }
        ["agent", "services"] => by("ID", &mut own()?.1.iter().map(json::service)),
        ["agent", "checks"] => {
            let (node, all, reason) = own()?;
            let maintenance = reason.map(|reason| json::node_maintenance(&node, &reason));
            by("CheckID", &mut all.iter().flat_map(|it| json::checks(&node, it)).chain(maintenance))
        }
        ["status", "leader"] => {
            let leader = convert::leader(&ask(app.handle().leader()).await?);
            leader.address.unwrap_or_default().into()
        }
        _ => return Ok(None),
    };
    Ok(Some(Json(answer).into_response()))
}

/// `None` for an unknown path.
pub(super) async fn write(
    reader: &Reader,
    path: &[&str],
    parameters: &Parameters,
    request: Request,
) -> Result<Option<Response>, Failure> {
    let Reader { app, client, .. } = reader;
    client.check(Role::Write)?;
    let services = app.services()?;
    let note = parameters.given("note").unwrap_or_default();
    let reason = || match parameters.switch("enable")? {
        Some(on) => Ok(on.then(|| parameters.given("reason").unwrap_or_default())),
        None => Err(Failure::bad("Missing value for enable")),
    };
    match path {
        ["agent", "service", "register"] => {
            let definition =
                registration::definition(&body(request).await?).map_err(Failure::bad)?;
            services
                .register(permitted(app, client, definition)?)
                .await?;
        }
        ["agent", "service", "deregister", id] => {
            check_instance(app, client, id)?;
            match services.deregister(id).await {
                Ok(_) | Err(Error::Refused(Refused::Unknown)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        ["agent", "service", "maintenance", id] => {
            check_instance(app, client, id)?;
            services.set_maintenance(id, reason()?).await?;
        }
        ["agent", "maintenance"] => {
            check(app, client, Level::Write, None)?;
            services.set_node_maintenance(reason()?).await?;
        }
        ["agent", "check", "pass", id] => heartbeat(reader, id, Status::Passing, note)?,
        ["agent", "check", "warn", id] => heartbeat(reader, id, Status::Warning, note)?,
        ["agent", "check", "fail", id] => heartbeat(reader, id, Status::Critical, note)?,
        ["agent", "check", "update", id] => {
            let (status, output) =
                registration::update(&body(request).await?).map_err(Failure::bad)?;
            heartbeat(reader, id, status, &output)?;
        }
        _ => return Ok(None),
    }
    Ok(Some(().into_response()))
}

fn heartbeat(
    Reader { app, client, .. }: &Reader,
    id: &str,
    status: Status,
    note: &str,
) -> Result<(), Failure> {
    let services = app.services()?;
    let Some(of) = services.read_own(|owner, _| owner.of_check(id).cloned())? else {
        // Consul's status. Its clients register again after it.
        return Err(Failure(
            StatusCode::INTERNAL_SERVER_ERROR,
            Refused::Unknown.to_string(),
        ));
    };
    check(app, client, Level::Write, Some(&of.definition.name))?;
    Ok(services.heartbeat(id, status, note)?)
}

async fn body(request: Request) -> Result<Vec<u8>, Failure> {
    if let Some(in_flight) = InFlight::of(request.extensions()) {
        in_flight.limit_body(REGISTRATION_BYTES_MAX);
    }
    Ok(Body::from_request(request, &()).await?.0.into_vec())
}
