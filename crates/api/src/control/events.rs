//! User events: publishes an event, and lists the events that the node still keeps.

use axum::extract::State;
use axum::http::StatusCode;
use dui_client::{EventList, Problem, UserEvent};
use dui_kv::{Keys, Level};
use dui_node::HandleError;
use dui_node::core::PublishError;

use crate::access::auth::Principal;
use crate::access::permission::check_key;
use crate::app::App;
use crate::control::convert;
use crate::exchange::answer::Json;
use crate::exchange::ask::ask;
use crate::exchange::body::Body;
use crate::exchange::extract::Segment;
use crate::exchange::openapi::{Always, Octets};
use crate::exchange::refusal::Refusal;

/// Publish an event to every node.
///
/// The body is the payload. Its bytes are sent unchanged, and its content type is
/// ignored.
#[utoipa::path(
    post, path = "/v1/events/{name}", operation_id = "publishEvent", tag = "events",
    params(("name" = String, Path, description = "1 to 128 bytes without control characters")),
    request_body(content = inline(Octets), content_type = "application/octet-stream", description = "The payload, at most 8 KiB"),
    responses(
        (status = 201, body = UserEvent, description = "The published event, in the form in which every node will list it"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_event_name`, `bad_request`"),
        (status = 413, body = Problem, content_type = "application/problem+json", description = "`body_too_large`"),
        Always,
        (status = 503, body = Problem, content_type = "application/problem+json", description = "`clock_ahead`, `stalled`, `stopped`, `leaving`; see Retry-After"),
    )
)]
pub(crate) async fn publish(
    State(app): State<App>,
    client: Principal,
    Segment(name): Segment,
    Body(payload): Body,
) -> Result<(StatusCode, Json<UserEvent>), Refusal> {
    check_key(&app, &client, Level::Write, &name)?;
    let event = ask(app.handle().publish(name, payload.into_vec())).await?;
    Ok((StatusCode::CREATED, Json(convert::user_event(event))))
}

/// Refuses a request whose path has no event name.
pub(crate) async fn unnamed() -> Refusal {
    Refusal::from(HandleError::Publish(PublishError::Name))
}

/// The events that the node still keeps (the last 1,024), oldest first.
#[utoipa::path(
    get, path = "/v1/events", operation_id = "listEvents", tag = "events",
    responses((status = 200, body = EventList, description = "The events"), Always)
)]
pub(crate) async fn all(
    State(app): State<App>,
    client: Principal,
) -> Result<Json<EventList>, Refusal> {
    let readable = client.rights().readable();
    kept(&app, |name| readable.covers(Keys::One(name.as_bytes()))).await
}

/// The events with this name that the node still keeps, oldest first.
#[utoipa::path(
    get, path = "/v1/events/{name}", operation_id = "listEventsByName", tag = "events",
    params(("name" = String, Path, description = "The name of the events")),
    responses(
        (status = 200, body = EventList, description = "The events. The list is empty if no event has this name"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_request`"),
        Always,
    )
)]
pub(crate) async fn named(
    State(app): State<App>,
    client: Principal,
    Segment(name): Segment,
) -> Result<Json<EventList>, Refusal> {
    check_key(&app, &client, Level::Read, &name)?;
    kept(&app, |event_name| event_name == name).await
}

async fn kept(app: &App, wanted: impl Fn(&str) -> bool) -> Result<Json<EventList>, Refusal> {
    let events = ask(app.handle().events()).await?;
    let wanted = events.into_iter().filter(|event| wanted(&event.name));
    Ok(Json(EventList {
        events: wanted.map(convert::user_event).collect(),
    }))
}
