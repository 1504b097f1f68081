//! Followed: a worker remembers its cluster, so that a restart does not take it to a copy.
//!
//! A manager has its bootstrap record instead.

use dui_managers::manager::Followed;
use tokio::task::spawn_blocking;

use super::Runner;

const FILE: &str = "followed";
const FILE_BYTES_MAX: u64 = 4 << 10;

impl Runner {
    /// Gives the manager the cluster that this worker followed before. Without a usable file, the
    /// worker chooses like a new node.
    pub(super) async fn recall_followed(&mut self) {
        let Some(store) = self.store.clone().filter(|_| !self.setup.manager) else {
            return;
        };
        match spawn_blocking(move || store.read(FILE, FILE_BYTES_MAX)).await {
            Ok(Ok(bytes)) => self.kept = bytes.and_then(|it| Followed::decode(&it)),
            Ok(Err(error)) => warn(&error),
            // The runtime is shutting down.
            Err(_) => {}
        }
        if let Some(followed) = self.kept.clone() {
            self.manager.remember(followed);
        }
    }

    /// Stores the cluster that this worker follows, if it has changed. Requests do not wait for it.
    pub(super) fn keep_followed(&mut self) {
        let is_writing = self.keeping.as_ref().is_some_and(|it| !it.is_finished());
        let store = self
            .store
            .clone()
            .filter(|_| !self.setup.manager && !is_writing);
        let is_new = |it: &Followed| self.kept.as_ref().is_none_or(|kept| !kept.is_like(it));
        let Some((store, followed)) = store.zip(self.manager.followed().filter(is_new)) else {
            return;
        };
        let bytes = followed.encode();
        self.kept = Some(followed);
        self.keeping = Some(spawn_blocking(move || {
            if let Err(error) = store.replace(FILE, bytes) {
                warn(&error);
            }
        }));
    }
}

fn warn(error: &std::io::Error) {
    tracing::warn!(
        target: "dui", event = "cluster_not_remembered", %error,
        remedy = "check the disk. After a restart, this worker chooses its cluster like a new node",
    );
}
