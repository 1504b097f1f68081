//! Serving: tells a leader that serves no API which managers could lead in its place.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_core::NodeId;

use super::Manager;
use crate::rpc::ManagerStatus;

impl Manager {
    /// Makes this leader hand over to one of these managers, as soon as that one can lead. Each
    /// call replaces the managers of the previous call. Does nothing if this manager does not lead.
    pub fn handle_serving(&mut self, mut serving: BTreeMap<NodeId, ManagerStatus>) {
        // A manager that is leaving reports no cluster. It may just have handed over to this one.
        serving.retain(|_, status| status.member == self.bootstrap.record().member);
        if let Some(leadership) = &mut self.leadership {
            leadership.handle_serving(serving);
            self.wake_in(Duration::ZERO);
        }
    }
}
