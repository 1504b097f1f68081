//! Own: changes the instances of the node that gets the request.

use std::convert::Infallible;
use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::{CONTENT_TYPE, IF_NONE_MATCH};
use axum::response::{IntoResponse, Response};
use dui_client::{Code, Instance, Problem, Registration};
use dui_kv::Level;
use dui_services::Held;
use dui_services::catalog::{Definition, Status};
use futures_util::{StreamExt, stream};
use serde::Deserialize;
use tokio::time::sleep;
use utoipa::IntoParams;

use super::access::{check, check_instance};
use super::list::instance;
use crate::access::auth::Principal;
use crate::access::permit::Permit;
use crate::app::{App, StreamSlot};
use crate::exchange::answer::Json;
use crate::exchange::body::Body;
use crate::exchange::extract::{Query, Segment};
use crate::exchange::in_flight::InFlight;
use crate::exchange::openapi::Always;
use crate::exchange::refusal::{Refusal, short};
use crate::server::connection::{Connection, end_of_client, end_of_server};
use crate::watch::too_many_watchers;

/// The largest body of a registration. It has room for white space and Consul's empty fields.
pub(crate) const REGISTRATION_BYTES_MAX: usize = 64 << 10;
/// A write finds out that the host of a holder is gone.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Register an instance at this node, or replace the one with the same id.
#[utoipa::path(
    post, path = "/v1/services", operation_id = "registerInstance", tag = "services",
    request_body = Registration,
    responses(
        (status = 200, body = Instance, description = "The instance"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_service`"),
        (status = 409, body = Problem, content_type = "application/problem+json", description = "`instance_taken`"),
        (status = 413, body = Problem, content_type = "application/problem+json", description = "`body_too_large`"),
        (status = 507, body = Problem, content_type = "application/problem+json", description = "`too_many_instances`, `instance_not_stored`"),
        Always,
    )
)]
pub(crate) async fn register(
    State(app): State<App>,
    client: Principal,
    Body(body): Body,
) -> Result<Json<Instance>, Refusal> {
    let definition = permitted(&app, &client, parse(&body)?)?;
    Ok(Json(instance(&app.services()?.register(definition).await?)))
}

/// Register an instance for as long as the response stays open.
///
/// If the node stops, the response ends. Hold the instance again within 5 s of the node's start.
/// For a caller on another host, the default address is its own, and the default id `NAME-PORT-ADDRESS`.
/// Equal registrations share the instance, unless one of them has the header `If-None-Match: *`.
#[utoipa::path(
    post, path = "/v1/services:hold", operation_id = "holdInstance", tag = "services",
    request_body = Registration,
    responses(
        (status = 200, body = String, content_type = "application/x-ndjson", description = "A line with the instance, and then an empty line every 15 s"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_service`"),
        (status = 409, body = Problem, content_type = "application/problem+json", description = "`instance_taken`"),
        (status = 413, body = Problem, content_type = "application/problem+json", description = "`body_too_large`"),
        (status = 507, body = Problem, content_type = "application/problem+json", description = "`too_many_instances`"),
        Always,
    )
)]
pub(crate) async fn hold(
    State(app): State<App>,
    client: Principal,
    in_flight: InFlight,
    connection: Option<Extension<Connection>>,
    headers: HeaderMap,
    Body(body): Body,
) -> Result<Response, Refusal> {
    let mut definition = parse(&body)?;
    let caller = connection.as_ref().map(|it| it.peer.ip().to_canonical());
    if let Some(ip) = caller
        && !app.services()?.is_here(ip)
    {
        definition.place_at(ip);
    }
    let definition = permitted(&app, &client, definition)?;
    let slot = app
        .open_stream(in_flight.into_client())
        .map_err(too_many_watchers)?;
    let is_alone = headers.get(IF_NONE_MATCH).is_some_and(|it| it == "*");
    let held = app.services()?.hold_as(definition, is_alone).await?;
    let first = serde_json::json!(instance(&app.services()?.own(held.id())?));
    let connection = connection.map(|Extension(connection)| connection);
    if let Some(connection) = &connection {
        connection.stage.endless();
    }
    let holder = Holder {
        held,
        permit: Permit::new(&app, client),
        connection,
        _slot: slot,
    };
    let lines =
        stream::iter([format!("{first}\n")]).chain(stream::unfold(holder, Holder::next_line));
    let body = axum::body::Body::from_stream(lines.map(Ok::<_, Infallible>));
    Ok(([(CONTENT_TYPE, "application/x-ndjson")], body).into_response())
}

/// The response that holds an instance. Dropping it removes the instance.
struct Holder {
    held: Held,
    permit: Permit,
    connection: Option<Connection>,
    _slot: StreamSlot,
}

impl Holder {
    async fn next_line(mut self) -> Option<(String, Self)> {
        let stage = self.connection.as_ref().map(|it| it.stage.clone());
        tokio::select! {
            biased;
            () = end_of_server(&mut self.connection) => self.held.keep_for_restart(),
            () = end_of_client(stage) => {}
            () = self.permit.revoked() => {}
            () = sleep(KEEP_ALIVE) => return Some(("\n".into(), self)),
        }
        None
    }
}

/// Remove an instance of this node.
#[utoipa::path(
    delete, path = "/v1/instances/{id}", operation_id = "deregisterInstance", tag = "services",
    params(("id" = String, Path, description = "The id of the instance")),
    responses(
        (status = 200, body = Instance, description = "The last state of the instance"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_instance`"),
        (status = 409, body = Problem, content_type = "application/problem+json", description = "`instance_taken`"),
        (status = 507, body = Problem, content_type = "application/problem+json", description = "`instance_not_stored`"),
        Always,
    )
)]
pub(crate) async fn deregister(
    State(app): State<App>,
    client: Principal,
    Segment(id): Segment,
) -> Result<Json<Instance>, Refusal> {
    check_instance(&app, &client, &id)?;
    Ok(Json(instance(&app.services()?.deregister(&id).await?)))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct MaintenanceQuery {
    /// Why, for people. It is cut to 200 characters.
    reason: Option<String>,
}

/// Take an instance of this node out of all answers, until its maintenance ends.
#[utoipa::path(
    put, path = "/v1/instances/{id}/maintenance", operation_id = "beginMaintenance", tag = "services",
    params(("id" = String, Path, description = "The id of the instance"), MaintenanceQuery),
    responses(
        (status = 200, body = Instance, description = "The instance"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_instance`"),
        (status = 507, body = Problem, content_type = "application/problem+json", description = "`instance_not_stored`"),
        Always,
    )
)]
pub(crate) async fn begin_maintenance(
    State(app): State<App>,
    client: Principal,
    Segment(id): Segment,
    Query(query): Query<MaintenanceQuery>,
) -> Result<Json<Instance>, Refusal> {
    check_instance(&app, &client, &id)?;
    let reason = query.reason.unwrap_or_default();
    Ok(Json(instance(
        &app.services()?.set_maintenance(&id, Some(&reason)).await?,
    )))
}

/// End the maintenance of an instance of this node.
#[utoipa::path(
    delete, path = "/v1/instances/{id}/maintenance", operation_id = "endMaintenance", tag = "services",
    params(("id" = String, Path, description = "The id of the instance")),
    responses(
        (status = 200, body = Instance, description = "The instance"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_instance`"),
        (status = 507, body = Problem, content_type = "application/problem+json", description = "`instance_not_stored`"),
        Always,
    )
)]
pub(crate) async fn end_maintenance(
    State(app): State<App>,
    client: Principal,
    Segment(id): Segment,
) -> Result<Json<Instance>, Refusal> {
    check_instance(&app, &client, &id)?;
    Ok(Json(instance(
        &app.services()?.set_maintenance(&id, None).await?,
    )))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct HeartbeatQuery {
    /// `passing`, which is the default, `warning` or `critical`.
    #[param(value_type = Option<String>)]
    status: Option<Status>,
    /// Why the instance does not pass. It is cut to 200 characters.
    note: Option<String>,
}

/// Renew the TTL checks of an instance of this node.
#[utoipa::path(
    post, path = "/v1/instances/{id}/heartbeat", operation_id = "sendHeartbeat", tag = "services",
    params(("id" = String, Path, description = "The id of the instance"), HeartbeatQuery),
    responses(
        (status = 200, body = Instance, description = "The instance"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_service`"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_instance`"),
        Always,
    )
)]
pub(crate) async fn heartbeat(
    State(app): State<App>,
    client: Principal,
    Segment(id): Segment,
    Query(query): Query<HeartbeatQuery>,
) -> Result<Json<Instance>, Refusal> {
    check_instance(&app, &client, &id)?;
    let services = app.services()?;
    let own = services.own(&id)?.instance;
    let mut checks = own
        .checks
        .iter()
        .filter(|it| it.kind == "ttl" && !it.is_of_node)
        .peekable();
    if checks.peek().is_none() {
        let detail = "the instance has no check with a ttl, so it takes no heartbeats";
        return Err(Refusal::new(Code::BadService, detail));
    }
    let (status, note) = (
        query.status.unwrap_or(Status::Passing),
        query.note.unwrap_or_default(),
    );
    checks.try_for_each(|check| services.heartbeat(&check.id, status, &note))?;
    Ok(Json(instance(&services.own(&id)?)))
}

fn parse(body: &[u8]) -> Result<Definition, Refusal> {
    serde_json::from_slice(body).map_err(|why| {
        let detail = format!("the body is no registration: {}", short(&why.to_string()));
        Refusal::new(Code::BadService, detail)
    })
}

/// The definition, if the client may write its service, and that of an instance that it replaces.
pub(crate) fn permitted(
    app: &App,
    client: &Principal,
    definition: Definition,
) -> Result<Definition, Refusal> {
    check(app, client, Level::Write, Some(&definition.name))?;
    check_instance(app, client, &definition.id())?;
    Ok(definition)
}
