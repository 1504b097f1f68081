//! Repair: a manager with a damaged copy gets a new one from the others.
//!
//! Raft counts on a manager's memory of its votes and acknowledgements. Say A and B have committed
//! a record, and B starts again with an empty log. Then B and C could elect C, which lacks the
//! record. So a repair first makes all that the manager has ever promised worthless:
//!
//! 1. The manager stops its group, and asks the leader for a *barrier*: a blank record. A majority
//!    commits it without this manager. No candidate that the manager voted for has this record, so
//!    none of them can win any more.
//! 2. That majority compares its copies at the barrier. Only if they agree, the manager puts its
//!    files aside.
//! 3. It starts with an empty log, and follows no leader before that of the barrier. Like a
//!    learner, it neither votes nor campaigns until its log has the barrier, and with it every
//!    record that was committed before.
//!
//! The manager keeps its id and its seat. Removing and adding it would not do: a manager that has
//! missed both changes would still ask for its vote.

use std::path::Path;
use std::sync::Arc;

use dui_core::NodeId;
use dui_disk::{Directory, Disk, SPARE_BYTES};
use dui_managers::ids::ClusterId;
use dui_managers::state::State;
use dui_managers::state::format::version_in;
use dui_managers::status::FullCopy;
use dui_managers::version::ClusterVersion;
use openraft::LogIdOptionExt;
use tokio::time::Instant;

use crate::group::{GroupError, Transport};
use crate::rpc::call::Question;
use crate::state_machine::{Agreed, open_snapshot, read_state};
pub use crate::store::LogFault;
use crate::store::{self, FILE_BYTES_MIN, Opened, Snapshots, StoreError, failed_at};
use crate::types::LogId;
use crate::waiting::pause;

impl From<&GroupError> for LogFault {
    fn from(error: &GroupError) -> Self {
        match error {
            GroupError::Store(error) => error.into(),
            other => Self::Failed(other.to_string()),
        }
    }
}

/// Proof that a healthy majority has gone on without this manager.
#[derive(Debug)]
pub struct Barrier {
    id: LogId,
    version: ClusterVersion,
    /// The space that a new copy needs to work in.
    room_bytes: u64,
}

impl Barrier {
    /// Asks the leader for a barrier. Returns `None` if it has no healthy majority, or does not
    /// answer. The group of this manager must stay stopped from before this call until its store is
    /// replaced.
    pub async fn ask(
        transport: &dyn Transport,
        cluster: ClusterId,
        leader: NodeId,
    ) -> Option<Self> {
        let reply = Question::Barrier.ask(transport, cluster, leader).await?;
        let id = reply.barrier()?;
        // A binary that is too old for the cluster would get no new copy.
        let version = version_in(reply.version).ok()??;
        let used = reply.report?.disk.unwrap_or_default();
        let used_bytes = used.snapshot_bytes.saturating_add(used.log_bytes);
        let room_bytes = used_bytes.saturating_mul(3).saturating_add(SPARE_BYTES);
        let began = Instant::now();
        loop {
            let digest = Question::Digest
                .ask(transport, cluster, leader)
                .await?
                .digest?;
            // A leader that has restarted meanwhile has begun no such comparison.
            if digest.compared >= id.index || digest.begun < id.index {
                return (digest.sound >= id.index).then_some(Self {
                    id,
                    version,
                    room_bytes,
                });
            }
            pause(began).await;
        }
    }

    /// Puts the files in `directory` aside, and opens an empty store. This blocks. Without a
    /// directory, the store is in memory.
    ///
    /// # Errors
    /// [`StoreError`]. The repair can be tried again.
    pub fn replace(self, directory: Option<Directory>) -> Result<Opened, StoreError> {
        let Some(directory) = directory else {
            return Ok(store::in_memory_behind(Some(self.id)));
        };
        let dir = directory.path().to_owned();
        self.replace_on(&directory, &dir)?;
        store::open_on(Arc::new(directory), &dir, FILE_BYTES_MIN)
    }

    /// The same as [`Self::replace`] on the given disk, but the store is left closed.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn replace_on(self, disk: &dyn Disk, dir: &Path) -> Result<(), StoreError> {
        let kept =
            store::replace(disk, self.id, self.version, self.room_bytes).map_err(failed_at(dir))?;
        tracing::warn!(target: "dui", event = "copy_put_aside", dir = %dir.display(), kept);
        Ok(())
    }
}

/// Reads the newest state that a damaged store still yields without a gap: the snapshot, and the
/// records after it up to the first one that is lost. This blocks, and changes no file.
///
/// # Errors
/// [`StoreError`], if the snapshot is damaged and the log does not reach back to its first record.
pub fn salvage(disk: Arc<dyn Disk>, dir: &Path) -> Result<FullCopy, StoreError> {
    let (mut records, committed) = store::remains(&*disk).map_err(failed_at(dir))?;
    let snapshots = Snapshots::on(disk, dir);
    let saved = open_snapshot(&snapshots).and_then(|(mut saved, pieces)| {
        if let Some(pieces) = pieces {
            saved.state = read_state(&snapshots, pieces)?;
        }
        Ok(saved)
    });
    let mut agreed = match saved {
        Err(StoreError::Damaged { .. }) if records.contains_key(&0) => Agreed::default(),
        saved => saved?,
    };
    let mut unknown = 0;
    while let Some(record) = records.remove(&agreed.applied.next_index())
        && Some(record.log_id) > agreed.applied
    {
        unknown += u64::from(record.log_id.index > committed);
        agreed.take(Arc::unwrap_or_clone(record));
    }
    Ok(FullCopy {
        state: State::clone(&agreed.state),
        unknown,
    })
}
