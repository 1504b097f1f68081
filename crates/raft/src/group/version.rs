//! Version: the leader writes only what all managers can read, and raises the cluster version when
//! all of them know a later one.
//!
//! Any manager can *hold* the version, so that all of them can return to their previous binary.

use std::collections::BTreeSet;
use std::time::Duration;

use dui_core::NodeId;
use dui_core::mutex::lock;
use dui_managers::state::Command;
use dui_managers::version::ClusterVersion;
use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::time::{sleep, timeout};

use super::holding_back::HoldingBack;
use super::{Group, GroupError, Lane};
use crate::bugs::CopyBug;
use crate::rpc::call::Question;
use crate::types::{RaftId, raise_to};

/// The pause between two attempts to raise the version.
const AGAIN: Duration = Duration::from_secs(1);

impl Group {
    /// The cluster version, as far as this manager has applied the log.
    pub fn version(&self) -> ClusterVersion {
        self.agreed.borrow().state.version()
    }

    /// On the leader: the managers that keep the version from rising, because they run an older
    /// binary or do not answer.
    pub fn holding_back(&self) -> Vec<NodeId> {
        lock(&self.holding_back).lacking.clone()
    }

    /// The managers that hold the version below the newest one. Only a leader knows of others.
    #[doc(hidden)]
    pub fn version_holders(&self) -> Vec<NodeId> {
        // A new cluster begins below `ANNOUNCED`, and must rise before it can admit a host.
        if !(ClusterVersion::ANNOUNCED..ClusterVersion::NEWEST).contains(&self.version()) {
            return Vec::new();
        }
        let mut all = lock(&self.holding_back).holders.clone();
        all.extend(self.network.transport.holds_version().then(|| self.me()));
        all
    }

    /// Refuses a command that a voter or learner could not read.
    pub(super) async fn admit(&self, command: &Command) -> Result<(), GroupError> {
        let (needed, feature) = command.needs();
        if needed <= self.version() || !self.raft.is_leader() || CopyBug::AssumedVersion.is_made() {
            return Ok(());
        }
        let lacking = match needed {
            ClusterVersion::ENTRIES => self.lacking_entries().await,
            _ => self.lacking(needed).await,
        };
        let Some(id) = lacking else {
            return Ok(());
        };
        let name = self
            .agreed
            .borrow()
            .state
            .members()
            .get(&id)
            .map(|it| it.name.clone());
        Err(GroupError::Unsupported {
            feature,
            needed,
            manager: name.unwrap_or_else(|| id.to_string()),
        })
    }

    /// Waits a moment for the version `needed`: a new leader raises it at once if it can. Returns a
    /// manager that holds it back.
    async fn lacking(&self, needed: ClusterVersion) -> Option<NodeId> {
        // Unlike `agreed`, the metrics wake several waiting writes in an order that a seed repeats.
        let mut metrics = self.raft.data_metrics();
        let raised = async { while self.version() < needed && metrics.changed().await.is_ok() {} };
        let is_raised = timeout(2 * AGAIN, raised).await.is_ok() && self.version() >= needed;
        let mut causes = self
            .holding_back()
            .into_iter()
            .chain(self.version_holders());
        (!is_raised).then(|| causes.next().unwrap_or(self.me()))
    }

    /// A manager that could not read consistent entries. Managers of version 2 know no record that
    /// raises the version. So they are asked, and the first such command itself raises it.
    async fn lacking_entries(&self) -> Option<NodeId> {
        let lacks = async |id| {
            let remote = self.network.remote(RaftId(id), Lane::Bulk);
            let answered = remote.probe().await.is_ok();
            let newest = self.network.peers.newest(id);
            let is_old = newest.is_some_and(|it| it < ClusterVersion::ENTRIES);
            // In the middle of an upgrade from version 1, a silent manager may well run it.
            (is_old || !answered && self.store.log.format().is_first()).then_some(id)
        };
        let lacking = join_all(self.others().into_iter().map(lacks)).await;
        lacking.into_iter().flatten().next()
    }

    /// Raises the version as far as this build knows. Only a leader runs this.
    pub(super) async fn raise_version(&self) {
        while self.version() < ClusterVersion::NEWEST {
            // The managers are known only when the records of earlier leaders are applied.
            if self.confirm().await.is_ok() && self.all_agree(ClusterVersion::NEWEST).await {
                let raising = self.raft.client_write(raise_to(ClusterVersion::NEWEST));
                // The loop sees whether it has worked.
                let _ = timeout(AGAIN, raising).await;
            }
            sleep(AGAIN).await;
        }
    }

    /// Asks all managers now: one that answered a moment ago may be returning to its old binary.
    async fn all_agree(&self, version: ClusterVersion) -> bool {
        let report = async |id| {
            (
                id,
                self.ask(id, Question::Digest)
                    .await
                    .and_then(|it| it.report),
            )
        };
        let asked = self.other_managers();
        let mut found = HoldingBack::default();
        for (id, report) in join_all(asked.iter().copied().map(report)).await {
            match report.filter(|it| it.newest >= version.0) {
                None => found.lacking.push(id),
                Some(it) if it.holds_version && !CopyBug::IgnoredHold.is_made() => {
                    found.holders.push(id)
                }
                Some(_) => {}
            }
        }
        let all_know = found.lacking.is_empty() && self.other_managers().is_subset(&asked);
        *lock(&self.holding_back) = found;
        (all_know || CopyBug::AssumedVersion.is_made()) && self.version_holders().is_empty()
    }

    /// The other voters and learners.
    pub(super) fn others(&self) -> BTreeSet<NodeId> {
        let all = self.raft.voter_ids().chain(self.raft.learner_ids());
        all.map(|id| id.0).filter(|id| *id != self.me()).collect()
    }

    /// The same, with the managers that stand by. They must be able to take a voter's place.
    fn other_managers(&self) -> BTreeSet<NodeId> {
        let mut all = self.others();
        let agreed = self.agreed.borrow();
        let members = agreed.state.members().values();
        all.extend(
            members
                .filter(|it| it.manager && it.id != self.me())
                .map(|it| it.id),
        );
        all
    }
}
