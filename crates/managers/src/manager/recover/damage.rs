//! Damage: a manager whose copy is damaged waits for a new one, or an operator saves what is left.

use std::time::Duration;

use crate::ids::ClusterId;
use crate::manager::Manager;

impl Manager {
    /// Notes that the data of this group is damaged. From now on, the caller answers
    /// [`ReadAll`](crate::manager::Output::ReadAll) with the part that can be read.
    pub fn handle_damaged(&mut self, cluster: ClusterId) {
        self.group.damaged = Some(cluster);
    }

    /// Notes that the damaged data is replaced, in a way that lets this manager keep its id. The
    /// group starts again.
    pub fn handle_replaced(&mut self, cluster: ClusterId) {
        self.group.damaged = None;
        self.group.unusable.remove(&cluster);
        self.group.not_before = Duration::ZERO;
        self.wake_in(Duration::ZERO);
    }

    /// This manager's cluster, if its copy is damaged.
    pub(super) fn damaged(&self) -> Option<ClusterId> {
        self.group
            .damaged
            .filter(|id| self.bootstrap.record().member == Some(*id))
    }
}
