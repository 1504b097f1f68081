//! Zones: a leader that has a zone asks the other managers for theirs.
//!
//! Any worker can write tags, so the tag `zone` is only for people.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_core::NodeId;
use dui_managers::join::is_manager_here;
use dui_managers::rpc::{ManagerStatus, Request, Response};
use dui_managers::zones::{Site, Survey, indispensable};
use dui_raft::group::{Lane, Transport};
use futures_util::future::join_all;
use prost::Message as _;
use tokio::time::timeout;

use super::lead::ASK_MAX;
use super::state::Message;
use crate::handle::Handle;
use crate::health::Severity;

const ASK_EVERY: Duration = Duration::from_secs(1);

impl Handle {
    /// Call this before the node starts. `is_favoured` says whether the leader should be there.
    #[doc(hidden)]
    pub fn set_zone(&self, zone: String, is_favoured: bool) {
        _ = self.managers.site.set(Site {
            zone,
            is_favoured,
            is_fit: false,
        });
    }

    /// Empty if the node has none.
    #[doc(hidden)]
    pub fn zone(&self) -> &str {
        self.managers.site.get().map_or("", |it| &it.zone)
    }
}

/// Runs until the node stops.
pub(crate) async fn survey(node: Handle, me: NodeId) {
    while !node.zone().is_empty() && timeout(ASK_EVERY, node.core.stopped()).await.is_err() {
        node.note_zone(round(&node, me).await);
    }
}

/// Returns what is wrong with the zones, if this manager leads.
async fn round(node: &Handle, me: NodeId) -> Option<(Severity, String)> {
    let voters = node.group().filter(|it| it.status.leads)?.status.voters;
    let managers = node
        .members()
        .await
        .ok()?
        .into_iter()
        .filter(is_manager_here);
    let answers = join_all(managers.filter(|it| it.id != me).map(|it| ask(node, it.id))).await;
    let (mut zones, mut statuses) = (Survey::from([(me, node.managers.site()?)]), BTreeMap::new());
    for (id, site, status) in answers.into_iter().flatten() {
        zones.insert(id, site);
        statuses.insert(id, status);
    }
    node.managers
        .messages
        .send(Message::Zones(zones.clone(), statuses))
        .await
        .ok()?;
    let ((zone, count), all) = (indispensable(&zones, &voters)?, voters.len());
    // A cluster can be in one zone on purpose.
    let severity = if zones.values().all(|it| it.zone == zone) {
        Severity::Info
    } else {
        Severity::Warning
    };
    let cause = format!(
        "the zone {zone} has {count} of the {all} voters, so its loss would end the quorum"
    );
    Some((severity, cause))
}

async fn ask(node: &Handle, id: NodeId) -> Option<(NodeId, Site, ManagerStatus)> {
    let bytes = node
        .rpc
        .as_ref()?
        .call(id, Lane::Log, Request::Status.encode(), ASK_MAX)
        .await
        .ok()?;
    match (
        Site::decode(&bytes[..]).ok()?,
        Response::decode(&bytes).ok()?,
    ) {
        (site, Response::Status(status)) if !site.zone.is_empty() => Some((id, site, status)),
        _ => None,
    }
}
