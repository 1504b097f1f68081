//! Damage: a copy that waits for its repair.

use dui_managers::ids::ClusterId;
use dui_raft::repair::Barrier;
use tokio::task::JoinSet;

/// A damaged copy. Its group does not start until the copy is replaced.
pub(super) struct Damage {
    pub(super) cluster: ClusterId,
    pub(super) why: String,
    /// The task that asks for a barrier. It ends when this is dropped.
    pub(super) asking: JoinSet<Barrier>,
}

/// Waits until a damaged copy may be replaced.
pub(super) async fn barrier(damage: &mut Option<Damage>) -> Option<Barrier> {
    damage.as_mut()?.asking.join_next().await?.ok()
}
