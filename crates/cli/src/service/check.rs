//! Check: runs the command that checks an instance of `dui run`.

use std::future::pending;
use std::pin::Pin;
use std::time::Duration;

use dui::services::Status;
use dui_services::Outcome;

use crate::exec::{End, Job};
use crate::parent;

/// The exit codes are those of Nagios' plugins.
pub(crate) fn run_command(
    command: String,
    time_max: Duration,
) -> Pin<Box<dyn Future<Output = Outcome> + Send>> {
    let job = Job {
        command: parent::of_node(&format!("exec >/dev/null 2>&1\n{command}")),
        variables: Vec::new(),
        input: Vec::new(),
        time_max,
    };
    Box::pin(async move {
        match job.run(pending()).await {
            Ok(End::Code(0)) => (Status::Passing, String::new()),
            Ok(end @ End::Code(1)) => (Status::Warning, end.to_string()),
            Ok(end) => (Status::Critical, end.to_string()),
            Err(error) => (Status::Critical, format!("cannot start: {error}")),
        }
    })
}
