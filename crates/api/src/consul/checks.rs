//! Checks: Consul's routes for the single checks of the node that gets the request.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use dui_kv::Level;
use dui_services::catalog::{Refused, Status};

use super::agent::own;
use super::parameters::Failure;
use super::registration::{self, Fields};
use super::{Answer, Asked, Sent, json};
use crate::exchange::answer::Json;
use crate::services::access::{check, check_owned};
use crate::services::reader::Reader;

pub(crate) async fn list(asked: Asked) -> Answer {
    let answer = move |asked: Asked| {
        let (node, all) = own(&asked.reader, |_| true)?;
        let of_node = asked.reader.app.services()?.read_own(|owner, _| {
            let mut all: Vec<_> = owner.checks_of_node().collect();
            all.iter_mut().for_each(|it| owner.unhold(it));
            json::checks_of_node(&node, &all, owner.maintenance())
        })?;
        let checks = all.iter().flat_map(|it| json::checks(&node, it));
        Ok(Json(json::by("CheckID", checks.chain(of_node))).into_response())
    };
    asked.in_pass(answer).await
}

pub(crate) async fn register(asked: Asked, body: Sent) -> Result<(), Failure> {
    let Reader { app, client, .. } = &asked.reader;
    let added = Fields::parse(&body?.0).and_then(registration::single_check);
    let (instance, added) = added.map_err(Failure::bad)?;
    match &instance {
        Some(id) => check_owned(app, client, &app.services()?.own(id)?.instance.name, id)?,
        // It can take every instance of the node out.
        None => check(app, client, Level::Write, None)?,
    }
    Ok(app
        .services()?
        .add_check(instance.as_deref(), added)
        .await?)
}

pub(crate) async fn deregister(asked: Asked) -> Result<(), Failure> {
    permit(&asked, StatusCode::NOT_FOUND)?;
    Ok(asked
        .reader
        .app
        .services()?
        .remove_check(asked.last())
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

fn heartbeat(asked: &Asked, status: Status, note: Option<&str>) -> Result<(), Failure> {
    // Consul's status. Its clients register again after it.
    permit(asked, StatusCode::INTERNAL_SERVER_ERROR)?;
    let services = asked.reader.app.services()?;
    Ok(services.heartbeat(asked.last(), status, note.unwrap_or_default())?)
}

/// Refuses a client that may not change the check in the path.
fn permit(asked: &Asked, if_unknown: StatusCode) -> Result<(), Failure> {
    let Reader { app, client, .. } = &asked.reader;
    let of = app
        .services()?
        .read_own(|owner, _| owner.of_check(asked.last()).cloned())?;
    let of = of.ok_or_else(|| Failure(if_unknown, Refused::Unknown.to_string()))?;
    Ok(match of.definition.name.as_str() {
        "" => check(app, client, Level::Write, None),
        service => check_owned(app, client, service, asked.last()),
    }?)
}
