//! Backup command: the setting `--backup-command`, with the way to run it.

use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::BoxFuture;

/// Runs a script for a file, within a time limit. Every reader of conditions sees the error.
pub(crate) type Run = fn(String, PathBuf, Duration) -> BoxFuture<'static, Result<(), String>>;

#[derive(Clone, Debug)]
pub(crate) struct BackupCommand {
    pub(crate) script: String,
    pub(crate) run: Run,
}
