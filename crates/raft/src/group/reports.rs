//! Reports: what this manager and the others say about themselves.

use std::time::Duration;

use dui_core::NodeId;
use dui_core::mutex::lock;
use dui_managers::version::ClusterVersion;

use super::{DiskUse, Fitness, Group, Report};
use crate::bugs::CopyBug;

/// An older report says nothing about the present.
const FRESH: Duration = Duration::from_secs(3);
/// A disk counts for longer, so that the entries do not outgrow it while its manager restarts.
const DISK_FRESH: Duration = Duration::from_secs(60);

impl Group {
    /// The report of this manager, and the recent ones of others. Only a leader hears from all.
    pub fn reports(&self) -> Vec<(NodeId, Report)> {
        let own = (self.me(), self.report());
        let others = self.network.peers.reports(FRESH);
        [own].into_iter().chain(others).collect()
    }

    /// The disk of this manager, and those that others have reported within the last minute.
    pub fn disks(&self) -> Vec<(NodeId, DiskUse)> {
        let own = (self.me(), DiskUse::of(&self.store));
        let reports = self.network.peers.reports(DISK_FRESH).into_iter();
        let others = reports
            .filter_map(|(id, report)| Some((id, report.disk?)))
            .filter(|_| !CopyBug::IgnoredDisks.is_made());
        [own].into_iter().chain(others).collect()
    }

    pub(super) fn report(&self) -> Report {
        let fitness = self.fitness();
        Report {
            newest: ClusterVersion::NEWEST.0,
            is_fit: fitness == Fitness::Fit,
            disk_hangs: matches!(fitness, Fitness::DiskHangs { .. }),
            disk: Some(DiskUse::of(&self.store)),
            is_starved: Some(lock(&self.handicap).is_starved()),
            holds_version: self.network.transport.holds_version(),
        }
    }
}
