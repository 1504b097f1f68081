//! Top: who is busy, and what is large.

use axum::extract::State;
use dui_client::{ClientUse, PrefixUse, Top};
use dui_node::service::top::Row;

use super::rights::text;
use crate::app::App;
use crate::consistent::unread;
use crate::exchange::answer::Json;
use crate::exchange::openapi::{AgreedReads, Always};
use crate::exchange::refusal::Refusal;

/// The busiest clients of the whole cluster, and the largest prefixes of its consistent entries.
///
/// Without the role `admin`, a client sees only itself, and the prefixes that it may read.
#[utoipa::path(
    get, path = "/v1/top", operation_id = "getTop", tag = "meta",
    responses((status = 200, body = Top, description = "The clients and the prefixes"), Always, AgreedReads)
)]
pub(crate) async fn top(State(app): State<App>) -> Result<Json<Top>, Refusal> {
    let (found, mut top) = (app.service().top().await.map_err(unread)?, Top::default());
    top.silent = found.silent;
    top.clients.extend(found.clients.into_iter().map(client));
    for (prefix, keys, bytes) in found.prefixes {
        let mut it = PrefixUse::default();
        (it.prefix, it.keys, it.bytes) = (text(&prefix), keys, bytes);
        top.prefixes.push(it);
    }
    Ok(Json(top))
}

fn client(row: Row) -> ClientUse {
    let tenths = |rate: f32| (f64::from(rate) * 10.0).round() / 10.0;
    let mut it = ClientUse::default();
    (it.kind, it.name) = (row.kind, row.name);
    (it.requests, it.refusals) = (tenths(row.requests), tenths(row.refusals));
    (it.bytes, it.cost_ms) = (row.bytes as u64, tenths(row.cost / 1_000.0));
    (it.watches, it.leases) = (row.watches, row.leases);
    (it.stored_bytes, it.quota_bytes) = (row.stored_bytes, row.quota_bytes);
    it
}
