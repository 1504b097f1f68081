//! Verdict: whether the cluster is healthy, by the rules of the dashboard's overview.

use dui_client::{Client, HealthReport, LeaderState, MemberState, NodeStatus, Part};
use serde::Serialize;

use crate::table::Cell;
use crate::text::Paint;

#[derive(Debug, Serialize)]
pub(super) struct Verdict {
    /// `healthy`, `warning` or `critical`; `unknown` if the node is too old to tell.
    verdict: &'static str,
    problems: Vec<String>,
}

impl Verdict {
    pub(super) async fn of(
        client: &Client,
        status: &NodeStatus,
        report: Option<&HealthReport>,
    ) -> Self {
        let conditions = report.map_or(&[][..], |it| &it.conditions);
        let has = |names: [&str; 2]| {
            conditions
                .iter()
                .any(|it| names.contains(&it.name.as_str()))
        };
        let faults = conditions.iter().filter(|it| it.severity != "info");
        let mut problems = Vec::from_iter(faults.map(|it| it.name.clone()));
        // The health model waits before it reports a missing leader.
        let lacks_leader =
            status.leader.state != LeaderState::Led && !has(["no_leader", "no_quorum"]);
        if lacks_leader {
            problems.insert(0, "no_leader".into());
        }
        // A condition may name the failed voters already.
        let named = match has(["voter_down", "no_quorum"]) {
            true => client
                .managers()
                .await
                .map(|it| it.managers)
                .unwrap_or_default(),
            false => Vec::new(),
        };
        let named = named
            .iter()
            .filter(|it| it.part == Part::Voter && it.state == MemberState::Failed);
        if status.members.failed as usize > named.count() {
            problems.push("members_failed".into());
        }
        let verdict = if lacks_leader || conditions.iter().any(|it| it.severity == "critical") {
            "critical"
        } else if !problems.is_empty() {
            "warning"
        } else {
            report.map_or("unknown", |_| "healthy")
        };
        Self { verdict, problems }
    }

    pub(super) fn is_healthy(&self) -> bool {
        self.verdict == "healthy"
    }

    pub(super) fn cell(&self) -> Cell {
        let Self { verdict, problems } = self;
        match &problems[..] {
            [] if self.is_healthy() => Cell::painted("the cluster is healthy", Paint::Good),
            [] => "the health is unknown".into(),
            [one] => Cell::prose(format!("{verdict}, 1 problem: {one}")),
            all => Cell::prose(format!(
                "{verdict}, {} problems: {}",
                all.len(),
                all.join(", ")
            )),
        }
    }
}
