//! Tasks: the work of the API that no request starts. Each runs until its node stops.

pub use crate::access::openness::serve as answer_openness;
use crate::app::App;
pub use crate::consul::store::reaper::{answer as answer_marks, reap as end_sessions};
pub use crate::control::cluster::answer as answer_status;
pub use crate::control::report::{answer as answer_reports, note_settings, note_warning};
pub use crate::trust::follow::follow as follow_tokens;

/// Answers status queries with the status of this node, until this node stops.
/// `GET /v1/cluster` sends these queries, so you must run this task on each node.
/// It also keeps the tokens of the cluster in use, and checks Consul's sessions.
pub async fn tell_status(app: App) {
    let answers = async {
        tokio::join!(
            answer_status(app.clone()),
            answer_openness(app.clone()),
            answer_marks(app.clone()),
            follow_tokens(app.clone())
        )
    };
    tokio::select! {
        _ = answers => {}
        () = end_sessions(app.clone(), app.handle().duty("end Consul's sessions")) => {}
    }
}
