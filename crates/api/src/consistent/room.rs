//! Room: the route that says how much a client could write.

use axum::extract::State;
use dui_client::Binary;
use dui_client::room::{KeySpan, Room};

use super::call::unread;
use crate::app::App;
use crate::exchange::answer::Json;
use crate::exchange::openapi::{AgreedReads, Always};
use crate::exchange::refusal::Refusal;

/// The limits and the free space for this client's writes.
///
/// Ask before a change that needs several transactions, so that it does not stop halfway.
#[utoipa::path(
    get, path = "/v1/consistent:room", operation_id = "getRoom", tag = "consistent",
    responses((status = 200, body = Room, description = "The room at this moment"), Always, AgreedReads)
)]
pub(crate) async fn room(State(app): State<App>) -> Result<Json<Room>, Refusal> {
    let room = app.service().room().await.map_err(unread)?;
    let writable = room.writable.into_iter().map(|it| KeySpan {
        start: Binary(it.start),
        end: Binary(it.end),
    });
    Ok(Json(Room {
        request_bytes: room.request_bytes,
        operations: room.operations,
        free_bytes: room.free_bytes,
        compacts: room.compacts,
        alarm_bytes: room.alarm_bytes,
        share_bytes: room.share_bytes,
        token_free_bytes: room.token_free_bytes,
        writable: writable.collect(),
    }))
}
