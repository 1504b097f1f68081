//! Simulated: what only a simulation does with a group.

use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_managers::ids::ClusterId;
use dui_managers::state::Command;
use dui_managers::version::ClusterVersion;

use super::{Group, GroupError, Transport};
use crate::store::Opened;
use crate::types::raise_to;

impl Group {
    /// Starts a group that, like an older binary, neither compares copies nor raises the version.
    ///
    /// # Errors
    /// [`GroupError`].
    pub async fn start_older(
        cluster: ClusterId,
        me: NodeId,
        store: Opened,
        transport: Arc<dyn Transport>,
    ) -> Result<Self, GroupError> {
        Self::start_raft(cluster, me, store, transport, Duration::ZERO).await
    }

    /// Raises the version as the leader of an older release would. Returns whether that is done.
    #[doc(hidden)]
    pub async fn raise_as_older(&self, version: ClusterVersion) -> bool {
        self.raft.client_write(raise_to(version)).await.is_ok()
    }

    /// Applies a command to this manager's memory alone.
    ///
    /// # Errors
    /// [`GroupError::Stopped`].
    pub async fn corrupt(&self, command: Command) -> Result<(), GroupError> {
        let corrupting = self.raft.with_state_machine(move |machine| {
            machine
                .agreed
                .send_modify(|agreed| drop(Arc::make_mut(&mut agreed.state).apply(&command)));
            Box::pin(async {})
        });
        corrupting.await.map_err(GroupError::stopped)
    }
}
