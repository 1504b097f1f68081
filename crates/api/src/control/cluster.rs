//! Cluster: collects the status of every node. Each node reports about itself.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::extract::State;
use dui_client::{ClusterStatus, NodeStatus};
use dui_node::core::NodeId;

use crate::app::App;
use crate::control::status;
use crate::exchange::answer::Json;
use crate::exchange::openapi::Always;
use crate::exchange::refusal::Refusal;
use crate::queries::{live, silent};

/// The name of the query with which a node requests the status of other nodes. The name is
/// reserved, so clients of the API cannot use it.
const QUERY: &str = "dui/status";
/// How long to wait for the answers of the nodes. A node that takes longer is
/// overloaded or unreachable.
const TIME: Duration = Duration::from_secs(2);

/// The status of each node that is alive, as that node reports it.
///
/// This node requests the status from all other nodes. So the response shows whether the
/// nodes disagree with each other.
#[utoipa::path(
    get, path = "/v1/cluster", operation_id = "getCluster", tag = "members",
    responses((status = 200, body = ClusterStatus, description = "The status of each node that answered, and the members that did not answer"), Always)
)]
pub(crate) async fn cluster(State(app): State<App>) -> Result<Json<ClusterStatus>, Refusal> {
    let members = live(&app).await?;
    let ids: Vec<NodeId> = members.iter().map(|member| member.id).collect();
    let answers = app.handle().query(ids, QUERY.into(), Vec::new(), TIME);
    let answers = answers.await?.into_iter();
    let mut told: BTreeMap<NodeId, _> = answers.map(|it| (it.from, it.payload)).collect();
    let mut cluster = ClusterStatus {
        nodes: Vec::new(),
        silent: Vec::new(),
    };
    // `members` is sorted by name, so both lists in the result are sorted by name too.
    for member in &members {
        let Some(answer) = told.remove(&member.id) else {
            continue;
        };
        let status = answer.map_err(|why| why.to_string()).and_then(|payload| {
            let status = serde_json::from_slice::<NodeStatus>(&payload);
            status.map_err(|_| "it runs another version".to_owned())
        });
        match status {
            Ok(status) => cluster.nodes.push(status),
            Err(why) => cluster.silent.push(silent(member.id, why, &members)),
        }
    }
    Ok(Json(cluster))
}

/// Answers the queries that `GET /v1/cluster` sends.
pub async fn answer(app: App) {
    let mut queries = app.handle().answer_queries(Some(QUERY.into()));
    while let Some(query) = queries.next().await {
        if let Ok(status) = status::of(&app).await {
            let status = NodeStatus {
                // Omit the list of discovery providers, so that the answer fits into the limit of 8
                // KiB.
                providers: Vec::new(),
                ..status
            };
            query.answer(serde_json::to_vec(&status).unwrap_or_default());
        }
    }
}
