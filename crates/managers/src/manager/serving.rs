//! Serving: tells a leader which managers could lead in its place, and in which zones they are.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_core::NodeId;

use super::Manager;
use crate::rpc::ManagerStatus;
use crate::zones::Survey;

impl Manager {
    /// Takes a survey of this leader. `statuses` has those of the other managers in it.
    #[doc(hidden)]
    pub fn handle_zones(&mut self, mut zones: Survey, statuses: BTreeMap<NodeId, ManagerStatus>) {
        let Some(leadership) = &mut self.leadership else {
            return;
        };
        for (id, status) in statuses {
            match status.member == self.bootstrap.record().member {
                true => leadership.handle_status(id, Some(status)),
                false => _ = zones.remove(&id),
            }
        }
        leadership.survey = Some(zones);
        self.wake_in(Duration::ZERO);
    }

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
