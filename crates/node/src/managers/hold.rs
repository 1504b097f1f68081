//! Hold: tells each Raft group of this manager about `--hold-version`, and about hold-ups of its host.

use std::sync::atomic::Ordering;
use std::time::Duration;

use dui_core::NodeId;
use dui_raft::group::{Lane, ResponseFuture, Transport};

use super::state::ManagersState;
use crate::handle::Handle;
use crate::rpc::RpcClient;

impl Handle {
    /// Keeps the cluster version from rising. Call this before the node starts.
    #[doc(hidden)]
    pub fn hold_version(&self) {
        self.managers.holds_version.store(true, Ordering::Relaxed);
    }
}

impl ManagersState {
    pub(super) fn holds_version(&self) -> bool {
        self.holds_version.load(Ordering::Relaxed)
    }
}

/// The transport of a group.
pub(super) struct Wire {
    pub(super) calls: RpcClient,
    pub(super) holds_version: bool,
}

impl Transport for Wire {
    fn call(&self, to: NodeId, lane: Lane, call: Vec<u8>, timeout: Duration) -> ResponseFuture {
        Transport::call(&self.calls, to, lane, call, timeout)
    }

    fn holds_version(&self) -> bool {
        self.holds_version
    }

    fn is_held_up(&self) -> bool {
        crate::health::pulse::is_held_up()
    }
}
