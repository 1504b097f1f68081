//! Status: the most important data about a node and its cluster, in one answer.

use axum::extract::State;
use dui_client::{DiskUse, MemberCounts, NodeStatus, SharedUse};
use dui_node::core::{MemberState, Role, StateCounts};

use crate::app::App;
use crate::control::convert;
use crate::exchange::answer::Json;
use crate::exchange::ask::ask;
use crate::exchange::openapi::Always;
use crate::exchange::refusal::Refusal;

/// The state of this node, and of its cluster as this node sees it.
#[utoipa::path(
    get, path = "/v1/status", operation_id = "getStatus", tag = "members",
    responses((status = 200, body = NodeStatus, description = "This node and its cluster"), Always)
)]
pub(crate) async fn status(State(app): State<App>) -> Result<Json<NodeStatus>, Refusal> {
    ask(app.handle().checked_leader()).await?;
    Ok(Json(of(&app).await?))
}

/// The status of this node.
pub(crate) async fn of(app: &App) -> Result<NodeStatus, Refusal> {
    let handle = app.handle();
    let this = ask(handle.this()).await?;
    let health = ask(handle.status()).await?;
    let members = ask(handle.state_counts()).await?;
    let found = ask(handle.discovery()).await?;
    let shared = ask(handle.shared()).await?;
    let leadership = ask(handle.leader()).await?;
    let disk = match handle.data_dir() {
        Some(path) => Some(DiskUse {
            path: path.display().to_string(),
            // Ignore a disk error here, because the node itself logs it.
            free_bytes: handle.free_bytes().await.unwrap_or_default(),
        }),
        None => None,
    };
    let member = &this.member;
    Ok(NodeStatus {
        id: member.id.to_string(),
        name: member.name.to_string(),
        role: convert::role(member.role == Role::Manager),
        address: member.address.to_string(),
        state: convert::state(member.state),
        ready: health.ready,
        awareness: this.awareness,
        build: app.build().into(),
        cluster: this.cluster.to_string(),
        leader: convert::leader(&leadership),
        members: counts(members),
        key: this.key.map(|key| key.to_string()),
        providers: convert::discovery(&handle.providers(), &found).providers,
        shared: SharedUse {
            entries: shared.entries as u64,
            bytes: shared.bytes,
            bytes_max: shared.bytes_max,
        },
        disk,
    })
}

fn counts(members: StateCounts) -> MemberCounts {
    let of = |state| members.of(state) as u64;
    MemberCounts {
        alive: of(MemberState::Alive),
        suspect: of(MemberState::Suspect),
        failed: of(MemberState::Failed),
        left: of(MemberState::Left),
    }
}
