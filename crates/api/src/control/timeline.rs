//! Timeline: the route that shows the latest changes of the members and of the leader.

use axum::extract::State;
use dui_client::{Timeline, TimelineEvent, rfc3339};

use crate::app::App;
use crate::exchange::answer::Json;
use crate::exchange::openapi::Always;

/// The last 512 changes of the members and of the leader, oldest first.
///
/// Each node has its own timeline, which begins when the node starts. Writes and user events do
/// not shorten it.
#[utoipa::path(
    get, path = "/v1/timeline", operation_id = "getTimeline", tag = "members",
    responses((status = 200, body = Timeline, description = "The changes that this node has seen"), Always)
)]
pub(crate) async fn timeline(State(app): State<App>) -> Json<Timeline> {
    let mut timeline = Timeline::default();
    timeline.events = app.handle().timeline().into_iter().map(shown).collect();
    Json(timeline)
}

fn shown(event: dui_node::TimelineEvent) -> TimelineEvent {
    let mut shown = TimelineEvent::default();
    shown.sequence = event.sequence;
    shown.at = rfc3339(event.at_ms);
    shown.kind = event.kind.into();
    (shown.id, shown.name) = event
        .member
        .map(|(id, name)| (id.to_string(), name))
        .unzip();
    shown.detail = event.detail;
    shown
}
