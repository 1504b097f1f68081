//! Leader: returns the leader, and moves the leadership to another manager.

use std::time::Duration;

use axum::extract::State;
use dui_client::{Code, Leader};
use dui_node::consensus::rpc::Operation;
use dui_node::{LeaderStatus, core};
use serde::Deserialize;
use tokio::time::{Instant, sleep};
use utoipa::IntoParams;

use crate::app::App;
use crate::control::convert;
use crate::control::managers::{manager, operate};
use crate::exchange::answer::Json;
use crate::exchange::ask::ask;
use crate::exchange::extract::Query;
use crate::exchange::openapi::{Always, Operated};
use crate::exchange::refusal::Refusal;

/// How long this node waits at most for a leadership transfer to finish.
const MOVE_MAX: Duration = Duration::from_secs(5);
/// The time between two checks of whether the leadership has moved.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The leader, as far as this node knows.
///
/// Every node knows the leader, including workers. `revision` is the fencing token: the
/// revision at which the leader was elected.
#[utoipa::path(
    get, path = "/v1/leader", operation_id = "getLeader", tag = "leader",
    responses((status = 200, body = Leader, description = "The leader. If there is no leader, `name` is `null`, and `why` gives the reason"), Always)
)]
pub(crate) async fn leader(State(app): State<App>) -> Result<Json<Leader>, Refusal> {
    let leadership = ask(app.handle().checked_leader()).await?;
    Ok(Json(convert::leader(&leadership)))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct MoveQuery {
    /// The id, the name or an id prefix of the manager that should become the leader. A
    /// prefix needs at least 4 hexadecimal digits, and must match only one id.
    to: String,
}

/// Make another voter the leader, and wait up to 5 s for the change.
///
/// If several members have the given name, the node chooses the manager that is alive.
#[utoipa::path(
    post, path = "/v1/leader", operation_id = "moveLeader", tag = "leader", params(MoveQuery),
    responses(
        (status = 200, body = Leader, description = "The new leader"),
        Always,
        Operated,
    )
)]
pub(crate) async fn hand_over(
    State(app): State<App>,
    Query(query): Query<MoveQuery>,
) -> Result<Json<Leader>, Refusal> {
    let successor = manager(&app, &query.to).await?;
    let mut leadership = ask(app.handle().leader()).await?;
    if !leads(&leadership, successor.id) {
        operate(&app, Operation::Move(successor.id)).await?;
        let by = Instant::now() + MOVE_MAX;
        loop {
            leadership = ask(app.handle().leader()).await?;
            if leads(&leadership, successor.id) {
                break;
            }
            if Instant::now() >= by {
                return Err(not_moved(&successor, &leadership));
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
    Ok(Json(convert::leader(&leadership)))
}

fn leads(leadership: &LeaderStatus, id: core::NodeId) -> bool {
    leadership.leader.as_ref().is_some_and(|who| who.id == id)
}

fn not_moved(successor: &core::Member, leadership: &LeaderStatus) -> Refusal {
    let now = match &leadership.leader {
        Some(leader) => format!("{} leads", leader.name),
        None => "nobody leads".into(),
    };
    let detail = format!(
        "{} did not become the leader within {MOVE_MAX:?} ({now}): check that manager's log and \
         GET /v1/leader",
        successor.name
    );
    Refusal::new(Code::NotMoved, detail)
}
