//! Files: writes the manager's bootstrap record, and manages the directories of its Raft groups.

use std::time::Duration;

use dui_disk::Directory;
use dui_managers::ids::ClusterId;
use dui_managers::manager::{Input, Written};
use dui_managers::state::State;
use dui_raft::initial_snapshot;
use dui_raft::repair::LogFault;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use super::{FILES_INTERVAL, Runner};
use crate::clock;
use crate::managers::record_file;
use crate::storage::{GONE_REMEDY, remedy};

/// The pause before a failed write of the bootstrap record is retried.
const WRITE_AGAIN: Duration = Duration::from_secs(1);

impl Runner {
    /// Writes the bootstrap record to disk, and retries until the write succeeds. The manager's
    /// later actions depend on the record, so they must wait. Returns `false` if the node stops
    /// before the record is written.
    pub(super) async fn write(&mut self, written: Written) -> bool {
        let Some(store) = self.store.clone() else {
            return true;
        };
        let me = self.setup.me;
        let mut reported = false;
        while !self.core.is_stopped() {
            let (store, written) = (store.clone(), written.clone());
            let done = spawn_blocking(move || record_file::write(&store, me, &written)).await;
            match done {
                Ok(Ok(())) => return true,
                Ok(Err(error)) if !std::mem::replace(&mut reported, true) => tracing::error!(
                    target: "dui", event = "bootstrap_not_written", %error,
                    remedy = format!("{}: retried every second", remedy(&error)),
                ),
                Ok(Err(_)) => {}
                // The blocking task has failed, which means that the runtime is shutting down. So
                // stop retrying.
                Err(_) => break,
            }
            tokio::time::sleep(WRITE_AGAIN).await;
        }
        false
    }

    /// The directory that contains a Raft group's data. Returns `None` if the data is only in
    /// memory.
    pub(super) fn place(&self, cluster: ClusterId) -> Option<Directory> {
        let store = self.store.as_ref()?;
        Some(record_file::group_directory(store, cluster))
    }

    pub(super) async fn make_place(&self, cluster: ClusterId) -> Result<(), String> {
        let Some(place) = self.place(cluster) else {
            return Ok(());
        };
        let made = spawn_blocking(move || place.make()).await;
        made.map_err(|gone| gone.to_string())?
            .map_err(|error| format!("the managers' log cannot be made: {error}"))
    }

    /// Deletes the data of a Raft group. Errors are ignored. A remaining file does no harm, because
    /// it is never used again.
    pub(super) async fn remove(&self, cluster: ClusterId) {
        if let Some(store) = &self.store {
            let dir = record_file::group_dir(store.dir(), cluster);
            let _ = spawn_blocking(|| std::fs::remove_dir_all(dir)).await;
        }
    }

    /// Renames the data directories of the Raft groups to which this manager no longer belongs.
    pub(super) async fn put_aside(&self, lost: Vec<ClusterId>) {
        let Some(store) = self.store.clone() else {
            return;
        };
        let stamp = clock::wall_ms();
        let moved = spawn_blocking(move || {
            lost.iter()
                .try_for_each(|id| record_file::put_group_aside(store.dir(), *id, stamp))
        });
        if let Ok(Err(error)) = moved.await {
            tracing::warn!(
                target: "dui", event = "old_data_not_moved", %error,
                remedy = "the old data is not used again, and will be moved at the next start",
            );
        }
    }

    /// Creates the storage for a new Raft group. `state` is the group's initial state.
    pub(super) async fn create_group(
        &mut self,
        cluster: ClusterId,
        state: State,
    ) -> Result<(), String> {
        // Freeing the entries of the state is slow, and must not block this task. So drop this copy
        // of the state now. The thread that writes the state will drop the last copy, and free the
        // entries.
        self.groups.restoring = None;
        let me = self.setup.me;
        let created = match self.place(cluster) {
            Some(dir) => initial_snapshot::on_disk(dir, me, state)
                .await
                .map(|()| None),
            None => initial_snapshot::in_memory(me, state).await.map(Some),
        };
        let opened = created.map_err(|error| error.to_string())?;
        self.groups.created = opened.map(|opened| (cluster, opened));
        Ok(())
    }

    /// Marks the data directory, so that the node gets a new id at its next start.
    pub(super) async fn mark_reset(&self) -> Result<(), String> {
        let Some(store) = self.store.clone() else {
            return Ok(());
        };
        let marked = spawn_blocking(move || record_file::give_up(&store)).await;
        let marked = marked.unwrap_or_else(|gone| Err(std::io::Error::other(gone)));
        marked.map_err(|error| error.to_string())
    }

    /// Checks that the files of the Raft group still exist. Otherwise, the group would notice
    /// missing files only at its next write.
    pub(super) async fn look_for_files(&mut self) {
        self.files_at = Instant::now() + FILES_INTERVAL;
        let Some(group) = self.groups.group().cloned() else {
            return;
        };
        let (cluster, store) = (group.cluster(), group.store_metrics());
        self.manager.handle_disk(self.began.elapsed(), &store);
        let looked = spawn_blocking(move || group.check_files()).await;
        if let Ok(Err(missing)) = looked {
            let why = self.note_fault(cluster, LogFault::Failed(missing.to_string()));
            let remedy = GONE_REMEDY;
            self.take(Input::Missing { why, remedy }).await;
        }
    }
}
