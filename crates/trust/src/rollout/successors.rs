//! Successors: a platform replaces a killed worker by one with another id, name and address.
//!
//! Nothing links the two. So a live worker stands in for one that went silent before it joined, unless
//! another has left in its favour. The failed one is not forgotten, because it may only be cut off.

use std::collections::BTreeMap;

use dui_core::{Member, MemberState, NodeId, Role};
use dui_kv::roster::Roster;

#[derive(Debug, Default)]
pub(super) struct Successors {
    /// Since when each suspect or failed worker has been silent, as far as this leader has seen.
    silent: BTreeMap<NodeId, u64>,
}

impl Successors {
    /// Returns the failed workers that have a successor.
    pub(super) fn look(&mut self, roster: &Roster, members: &[Member]) -> Vec<NodeId> {
        let workers = |state| {
            let all = members.iter();
            all.filter(move |it| it.role == Role::Worker && it.state == state)
        };
        let silent = workers(MemberState::Suspect).chain(workers(MemberState::Failed));
        let since = |it: &Member| *self.silent.get(&it.id).unwrap_or(&it.since_ms);
        self.silent = silent.map(|it| (it.id, since(it))).collect();
        let failed = workers(MemberState::Failed).map(|it| (self.silent[&it.id], it.id));
        let mut failed = Vec::from_iter(failed);
        failed.sort_unstable();
        let Some(&(first_ms, _)) = failed.first() else {
            return Vec::new();
        };
        let rows = roster.hosts();
        let rows = rows.filter_map(|it| Some((it.node.parse().ok()?, it.joined_ms)));
        let joined: BTreeMap<NodeId, u64> = rows.collect();
        let joined = |it: &Member| joined.get(&it.id).copied();
        let left = workers(MemberState::Left).filter(|it| it.since_ms > first_ms);
        let relieved = left.filter_map(joined).filter(|it| *it <= first_ms).count();
        let mut joins = Vec::from_iter(workers(MemberState::Alive).filter_map(joined));
        joins.sort_unstable();
        let mut joins = joins.into_iter().filter(|it| *it > first_ms).skip(relieved);
        failed.retain(|it| joins.any(|joined_ms| joined_ms > it.0));
        failed.into_iter().map(|it| it.1).collect()
    }
}
