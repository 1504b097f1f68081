//! Flood: a client that sends far more at once than the leader has room for.

use std::sync::Arc;

use dui_flow::priority::Priority;
use dui_kv::{Change, DeleteRangeRequest, LeaseIds};
use dui_raft::simulation::spawn;
use tokio::task::JoinHandle;

use crate::process::{Process, writer};

/// The leader's smallest room holds eight writes of this size.
const WRITE_BYTES: usize = 32 << 10;
/// All that one client may have under way.
const RENEWALS: i64 = 16_384;

/// Dropping it makes the client give up.
pub(crate) struct Flood(Vec<JoinHandle<()>>);

impl Flood {
    pub(crate) fn of_writes(leader: &Arc<Process>, client: &'static str, count: usize) -> Self {
        Self::of(leader, client, vec![ballast(WRITE_BYTES); count])
    }

    /// These leases do not exist.
    pub(crate) fn of_renewals(leader: &Arc<Process>, client: &'static str) -> Self {
        let ids = (-RENEWALS..0).collect();
        Self::of(leader, client, vec![Change::KeepAlive(LeaseIds { ids }); 2])
    }

    fn of(leader: &Arc<Process>, client: &'static str, changes: Vec<Change>) -> Self {
        let send = |change| {
            let (leader, writer) = (leader.clone(), writer(client, Priority::Normal));
            spawn(async move { _ = leader.write_as(writer, change).await })
        };
        Self(changes.into_iter().map(send).collect())
    }
}

impl Drop for Flood {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}

/// A change of this size that changes nothing.
pub(crate) fn ballast(bytes: usize) -> Change {
    Change::Delete(DeleteRangeRequest {
        key: vec![b'~'; bytes],
        ..DeleteRangeRequest::default()
    })
}
