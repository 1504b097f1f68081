//! Tasks: the background work of a node, by name. This is all work that no request starts, except:
//!
//! - that of the gossip and the managers, which `dui_node` runs alone too, and lists in its `tasks`;
//! - the loops that accept at a port, reload a file or run the checks of services. Each belongs to
//!   the value that has the port, the file or the catalog.

use dui_node::Handle;
use tokio::task::JoinSet;

use crate::backup::schedule::Schedule;
use crate::config::Config;
use crate::http::Guarded;

/// Call this before the node reads its first packet, so that no query finds it without an answer.
///
/// The tasks end with `http`. The backups are returned, because they must end before the node leaves.
pub(crate) fn spawn(config: &Config, node: &Handle, http: &mut Guarded) -> JoinSet<()> {
    #[cfg(feature = "http")]
    {
        use dui_api::tasks as api;
        http.spawn(|app| async move { api::answer_status(&app).await });
        http.spawn(|app| async move { api::answer_openness(&app).await });
        http.spawn(|app| async move { api::follow_tokens(&app).await });
        http.spawn(|app| async move { api::end_sessions(&app).await });
        http.spawn(dui_api::App::serve_tunnels);
        if let Some(renew_credentials) = http.take_renewer() {
            http.spawn(|_| renew_credentials);
        }
    }
    let mut backups = JoinSet::new();
    if let Some(schedule) = Schedule::of(config) {
        backups.spawn(schedule.run(node.clone(), http.backup_metrics()));
    }
    backups
}
