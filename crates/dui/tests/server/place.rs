//! Place: a directory for the files of a node, and waiting.

use std::path::PathBuf;
use std::time::Duration;

use dui::Server;
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

pub(crate) struct Place(TempDir);

impl Place {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) -> PathBuf {
        dui::files::save::save(&self.path(name), text.as_bytes()).unwrap();
        self.path(name)
    }
}

pub(crate) async fn eventually(what: &str, holds: impl AsyncFn() -> bool) {
    let waiting = async {
        while !holds().await {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(Duration::from_secs(90), waiting).await.expect(what);
}

/// The cause of the condition `file_not_in_use`, or an empty text.
pub(crate) async fn unused_files(server: &Server) -> String {
    let all = server.health().await.unwrap().conditions.into_iter();
    all.filter(|it| it.name == "file_not_in_use")
        .map(|it| it.cause)
        .collect()
}
