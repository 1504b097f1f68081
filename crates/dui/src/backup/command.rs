//! Command: passes the newest scheduled backup to `--backup-command`.
//!
//! It is a task of its own, so a command that hangs delays no backup. Nothing on disk says which
//! files it has had. Instead, it gets the newest file again after each start of the node.

use std::path::PathBuf;
use std::time::Duration;

use dui_node::health::Duty;
use tokio::sync::watch;
use tokio::time::timeout;

use super::schedule::RETRY;
use crate::config::Config;
use crate::config::backup_command::{BackupCommand, Run};

/// A command may take one interval, but at least this long.
const LIMIT_MIN: Duration = Duration::from_secs(60);

impl Config {
    /// Only the program that owns the process can start children, so it brings `run`.
    #[doc(hidden)]
    pub fn backup_command(mut self, script: String, run: Run) -> Self {
        self.backup_command = Some(BackupCommand { script, run });
        self
    }
}

impl BackupCommand {
    /// Runs until the schedule ends. `every` is its interval.
    pub(crate) async fn follow(
        self,
        mut newest: watch::Receiver<PathBuf>,
        every: Duration,
        duty: Duty,
    ) {
        while newest.changed().await.is_ok() {
            let file = newest.borrow_and_update().clone();
            let outcome = (self.run)(self.script.clone(), file, every.max(LIMIT_MIN)).await;
            duty.report(&outcome);
            if outcome.is_err() {
                _ = timeout(RETRY, newest.changed()).await;
                newest.mark_changed();
            }
        }
    }
}
