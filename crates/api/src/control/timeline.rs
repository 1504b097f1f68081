//! Timeline: the route that shows the latest changes of the members, the leader and instances.

use axum::extract::State;
use dui_client::{Timeline, TimelineEvent, rfc3339};
use dui_kv::Level;

use crate::access::auth::Principal;
use crate::app::App;
use crate::exchange::answer::Json;
use crate::exchange::openapi::Always;
use crate::services::access::may;

/// The last 512 changes of the members and of the leader, and as many of instances, oldest first.
///
/// Each node has its own timeline, which begins when the node starts. Writes and user events do
/// not shorten it.
#[utoipa::path(
    get, path = "/v1/timeline", operation_id = "getTimeline", tag = "members",
    responses((status = 200, body = Timeline, description = "The changes that this node has seen"), Always)
)]
pub(crate) async fn timeline(State(app): State<App>, client: Principal) -> Json<Timeline> {
    let mut timeline = Timeline::default();
    let mut all = app.handle().timeline();
    all.retain(|it| {
        it.service
            .as_ref()
            .is_none_or(|name| may(&client, Level::Read, Some(name)))
    });
    timeline.events = all.into_iter().map(shown).collect();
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
    (shown.service, shown.detail) = (event.service, event.detail);
    shown
}
