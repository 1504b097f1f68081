//! Summary: shows the node's verdict on its cluster, with the names of the problems.

use dui_client::{HealthReport, NodeStatus};
use dui_node::health::Kind;
use serde::Serialize;

use crate::table::Cell;
use crate::text::Paint;

#[derive(Debug, Serialize)]
pub(super) struct HealthSummary {
    /// `healthy`, `warning` or `critical`; `unknown` if the node is too old to tell.
    verdict: String,
    problems: Vec<String>,
}

impl HealthSummary {
    pub(super) fn of(status: &NodeStatus, report: Option<&HealthReport>) -> Self {
        let conditions = report.iter().flat_map(|it| &it.conditions);
        let faults = conditions.filter(|it| it.severity != "info");
        let mut problems = Vec::from_iter(faults.map(|it| it.name.clone()));
        let verdict = match report.and_then(|it| it.verdict.as_deref()) {
            Some(verdict) => verdict,
            // An older node has no verdict, and no condition for failed members.
            None if problems.is_empty() && status.members.failed > 0 => {
                problems.push(Kind::MembersFailed.name().into());
                "warning"
            }
            None => report.map_or("unknown", HealthReport::judged),
        };
        Self {
            verdict: verdict.into(),
            problems,
        }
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
