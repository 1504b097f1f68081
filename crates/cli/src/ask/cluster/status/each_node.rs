//! Each node: prints a line for each node, for `dui status --cluster`.

use dui_client::{ClusterStatus, MemberState, NodeStatus};

use crate::ask::common::phrases::without_answer;
use crate::table::{Cell, Layout, Table};
use crate::text::{Paint, Text};

/// Renders the status that each node reported, and then the members that did not answer.
pub(super) fn picture(cluster: &ClusterStatus, layout: Layout) -> Text {
    let mut table = Table::new(&[
        "NAME", "ADDRESS", "STATE", "LEADER", "ALIVE", "ENTRIES", "VERSION",
    ]);
    for node in &cluster.nodes {
        table.row(vec![
            node.name.as_str().into(),
            node.address.as_str().into(),
            state(node),
            node.leader.name.as_deref().unwrap_or("-").into(),
            node.members.alive.to_string().into(),
            node.shared.entries.to_string().into(),
            node.build.as_str().into(),
        ]);
    }
    let mut text = table.render(layout);
    text.push(without_answer(&cluster.silent, layout));
    text
}

fn state(node: &NodeStatus) -> Cell {
    match (node.state, node.ready) {
        (MemberState::Alive, true) => Cell::painted("ready", Paint::Good),
        (MemberState::Alive, false) => Cell::painted("not ready", Paint::Doubtful),
        (state, _) => Cell::painted(state.as_str(), Paint::Bad),
    }
}
