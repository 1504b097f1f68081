//! Views: the numbered member lists on which the managers have agreed.

use axum::extract::State;
use dui_client::{Code, Problem, ViewList};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::app::App;
use crate::control::convert;
use crate::exchange::answer::Json;
use crate::exchange::extract::Query;
use crate::exchange::openapi::Always;
use crate::exchange::refusal::Refusal;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ViewsQuery {
    /// Return only views whose number is higher than this value.
    #[param(example = 7)]
    after: Option<u64>,
}

/// The views: numbered member lists on which the managers have agreed.
///
/// All nodes have the same views in the same order. A node keeps the last 1,024 views that it has
/// received. A view normally lists only the changes since the previous view. But the first view
/// that a node receives lists all members, even if the node has joined late.
#[utoipa::path(
    get, path = "/v1/views", operation_id = "listViews", tag = "leader", params(ViewsQuery),
    responses(
        (status = 200, body = ViewList, description = "The views, oldest first, and all members of the newest view"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`"),
        Always,
    )
)]
pub(crate) async fn views(
    State(app): State<App>,
    Query(query): Query<ViewsQuery>,
) -> Result<Json<ViewList>, Refusal> {
    // The OpenAPI document declares `after` as an int64, so refuse values above `i64::MAX`.
    if query
        .after
        .is_some_and(|after| i64::try_from(after).is_err())
    {
        let detail = format!("after: no view has a number above {}", i64::MAX);
        return Err(Refusal::new(Code::BadParameter, detail));
    }
    Ok(Json(convert::views(&app.handle().views(), query.after)))
}
