//! View history: the views that this node has received. A view is a numbered member list.
//!
//! Voters and learners read the views from their Raft log. The other nodes learn by gossip that
//! there is a newer view. Then they ask a voter for the views that they have missed. So every node
//! gets the same views in the same order. If a node was offline for a long time, the node first
//! receives a complete member list. Then it receives the views that are newer than this list.

use std::collections::{BTreeMap, VecDeque};

use dui_core::NodeId;
use dui_managers::ids::ClusterId;
use dui_managers::rpc::Views;
use dui_managers::state::{VIEWS_MAX, View, ViewMember};

/// The latest views (numbered member lists), in order and without gaps.
#[derive(Clone, Debug, Default)]
pub(crate) struct ViewHistory {
    cluster: Option<ClusterId>,
    number: u64,
    members: BTreeMap<NodeId, ViewMember>,
    views: VecDeque<View>,
}

impl ViewHistory {
    /// The cluster to which the stored views belong, and the number of the newest view.
    pub(crate) fn newest(&self) -> Option<(ClusterId, u64)> {
        self.cluster.map(|cluster| (cluster, self.number))
    }

    /// The cluster to which the stored views belong.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.cluster
    }

    /// The members of the newest view.
    pub(crate) fn members(&self) -> &BTreeMap<NodeId, ViewMember> {
        &self.members
    }

    /// The latest views, oldest first.
    pub(crate) fn views(&self) -> impl DoubleEndedIterator<Item = &View> {
        self.views.iter()
    }

    /// Adds the views that follow the newest stored view. Returns the views that were added.
    pub(crate) fn take(&mut self, cluster: ClusterId, views: Views) -> Vec<View> {
        if self.cluster != Some(cluster) {
            *self = Self {
                cluster: Some(cluster),
                ..Self::default()
            };
        }
        match views {
            Views::Next(views) => {
                let mut new = Vec::new();
                for view in views {
                    if view.number == self.number + 1 {
                        self.add(view.clone());
                        new.push(view);
                    }
                }
                new
            }
            Views::Whole(whole) if whole.number <= self.number => Vec::new(),
            Views::Whole(whole) => {
                self.views.clear();
                self.members.clear();
                self.add(whole.clone());
                vec![whole]
            }
        }
    }

    fn add(&mut self, view: View) {
        self.number = view.number;
        for gone in &view.gone {
            self.members.remove(&gone.id);
        }
        for seen in &view.joined {
            self.members.insert(seen.id, seen.clone());
        }
        if self.views.len() >= VIEWS_MAX {
            self.views.pop_front();
        }
        self.views.push_back(view);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GREEN: ClusterId = ClusterId(1);

    fn view(number: u64) -> View {
        View {
            number,
            revision: 10 + number,
            joined: vec![ViewMember {
                id: NodeId(number.into()),
                name: format!("node-{number}"),
                address: String::new(),
                manager: true,
            }],
            gone: Vec::new(),
        }
    }

    fn numbers(views: &[View]) -> Vec<u64> {
        views.iter().map(|view| view.number).collect()
    }

    #[test]
    fn views_come_once_and_without_gaps() {
        let mut view_history = ViewHistory::default();
        let next = |numbers: &[u64]| Views::Next(numbers.iter().map(|n| view(*n)).collect());
        assert_eq!(numbers(&view_history.take(GREEN, next(&[1, 2]))), [1, 2]);
        assert_eq!(numbers(&view_history.take(GREEN, next(&[2, 3]))), [3]);
        assert_eq!(
            numbers(&view_history.take(GREEN, next(&[5, 6]))),
            Vec::<u64>::new()
        );
        assert_eq!(
            (view_history.newest(), view_history.members().len()),
            (Some((GREEN, 3)), 3)
        );
    }

    #[test]
    fn a_late_node_begins_with_a_complete_view() {
        let mut view_history = ViewHistory::default();
        let whole = |number| Views::Whole(view(number));
        assert_eq!(numbers(&view_history.take(GREEN, whole(40))), [40]);
        assert_eq!(
            numbers(&view_history.take(GREEN, whole(40))),
            Vec::<u64>::new()
        );
        assert_eq!(view_history.members().len(), 1);
        // Views from another cluster replace all stored views.
        let next = Views::Next(vec![view(1)]);
        assert_eq!(numbers(&view_history.take(ClusterId(2), next)), [1]);
    }
}
