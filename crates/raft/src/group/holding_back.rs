//! Holding back: why the cluster version does not rise.

use dui_core::NodeId;

/// Which of the other managers kept the leader from raising the version at its last attempt.
#[derive(Debug, Default)]
pub(super) struct HoldingBack {
    /// They run an older binary, or do not answer.
    pub(super) lacking: Vec<NodeId>,
    /// They hold the version on purpose.
    pub(super) holders: Vec<NodeId>,
}
