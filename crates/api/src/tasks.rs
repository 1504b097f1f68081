//! Tasks: the work of the API that no request starts. Each runs until its node stops.

pub use crate::access::openness::serve as answer_openness;
use crate::app::App;
pub use crate::consul::store::reaper::reap as end_sessions;
pub use crate::control::cluster::answer as answer_status;
pub use crate::trust::follow::follow as follow_tokens;

/// Answers status queries with the status of this node, until this node stops.
/// `GET /v1/cluster` sends these queries, so you must run this task on each node.
/// It also keeps the tokens of the cluster in use, and checks Consul's sessions.
pub async fn tell_status(app: App) {
    let answers = async {
        tokio::join!(
            answer_status(&app),
            answer_openness(&app),
            follow_tokens(&app)
        )
    };
    tokio::select! {
        _ = answers => {}
        () = end_sessions(&app) => {}
    }
}
