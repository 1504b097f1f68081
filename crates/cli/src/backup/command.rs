//! Command: runs the `--backup-command` of a node once.

use std::path::{PathBuf, absolute};
use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::exec::{End, Job};
use crate::parent;

/// PID 1 reaps every child, so the exit code would be lost.
pub(crate) fn refusal() -> Option<&'static str> {
    (std::process::id() == 1).then_some(
        "a node with --backup-command cannot be the first process of a container, and needs an \
         image with sh: use docker run --init, or shareProcessNamespace: true in Kubernetes",
    )
}

/// The output can have secrets. So it goes only to the log, and not into the error.
pub(crate) fn run(
    script: String,
    file: PathBuf,
    time_max: Duration,
) -> BoxFuture<'static, Result<(), String>> {
    let file = absolute(&file).unwrap_or(file);
    let mut command = parent::of_node(&format!("exec >&2; {script}"));
    command.env("DUI_BACKUP_FILE", &file);
    let job = Job {
        command,
        variables: Vec::new(),
        input: Vec::new(),
        time_max,
    };
    Box::pin(async move {
        let (reason, output) = match job.output(0).await {
            Ok((End::Code(0), _)) => {
                tracing::info!(target: "dui", event = "backup_command_done", file = %file.display());
                return Ok(());
            }
            Ok((end, written)) => (format!("it ended with {end}"), written.stderr),
            Err(error) => (format!("it does not start: {error}"), Vec::new()),
        };
        tracing::error!(
            target: "dui", event = "backup_command_failed", file = %file.display(), reason,
            output = &*String::from_utf8_lossy(output.trim_ascii()),
        );
        Err(reason)
    })
}
