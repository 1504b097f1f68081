//! Tasks: the background work of a node, by name. This is all work that no request starts, except:
//!
//! - that of the gossip and the managers, which `dui_node` runs alone too, and lists in its `tasks`;
//! - the loops that accept at a port, reload a file or run the checks of services. Each belongs to
//!   the value that has the port, the file or the catalog.

use dui_node::Handle;
use dui_node::health::Duty;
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
        let (app, duty) = (http.app(), |work| node.duty(work));
        let app = || app.clone();
        let tasks = [
            duty("tell its status").serve(api::answer_status(app())),
            duty("tell who may use it").serve(api::answer_openness(app())),
            duty("contribute to bug reports").serve(api::answer_reports(app())),
            duty("follow the cluster's tokens").serve(api::follow_tokens(app())),
            duty("vouch for Consul's sessions").serve(api::answer_marks(app())),
            duty("end Consul's sessions").tend(|it| api::end_sessions(app(), it)),
            duty("answer older nodes").serve(app().serve_tunnels()),
        ];
        let renewer = http
            .take_renewer()
            .map(|it| duty("renew its certificate").serve(it));
        tasks
            .into_iter()
            .chain(renewer)
            .for_each(|it| http.spawn(it));
    }
    let mut backups = JoinSet::new();
    let (replaced, duty) = (node.clone(), node.duty("join the recovered cluster"));
    let tell = |duty: Duty| async move {
        replaced.needs_restart().await;
        duty.report(&Err::<(), _>("it must be started again"));
        std::future::pending::<()>().await;
    };
    backups.spawn(duty.tend(tell).run());
    if let Some(schedule) = Schedule::of(config) {
        if let Some(command) = config.backup_command.clone() {
            let work = |duty| command.follow(schedule.newest(), config.backup_interval, duty);
            backups.spawn(node.backup_command_duty().tend(work).run());
        }
        let work = |duty| schedule.run(node.clone(), duty, http.backup_metrics());
        backups.spawn(node.backup_duty().tend(work).run());
    }
    backups
}
