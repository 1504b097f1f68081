//! Views: how a node learns what the managers have agreed on.
//!
//! The leader gossips its latest news to all nodes. Views (numbered member lists) are too large for
//! gossip, so the news contains only the number of the newest view. A node that lacks this view
//! reads it from its own Raft log, or requests it from a voter.

use std::time::Duration;

use dui_core::{LeaderNews, NodeId};

use super::{Manager, Output};
use crate::bootstrap::Decision;
use crate::ids::ClusterId;
use crate::join::BOOTSTRAP_TICK;
use crate::rpc::{Response, Views};
use crate::state::{State, View};

/// If no voter answers a request for views, this node repeats the request after this delay.
const VIEWS_AGAIN: Duration = Duration::from_secs(1);

impl Manager {
    /// Handles a change of the agreed state: applies the bootstrap decision, and publishes
    /// new views and news.
    pub(super) fn follow_agreed(&mut self) {
        let Some(group) = &self.facts.group else {
            return;
        };
        let (cluster, state) = (group.cluster, group.state.clone());
        if let Some(decision) = state.decision() {
            let outputs = self.bootstrap.decided(decision);
            self.carry_out(outputs);
            if decision == Decision::Abandoned {
                return;
            }
        }
        let views = match state.views_after(self.seen_until(cluster)) {
            Some(views) => Views::Next(views),
            None => whole(&state),
        };
        self.take_views(cluster, views);
        self.publish_news();
        self.lead();
    }

    /// Handles news of a leader.
    pub(super) fn handle_news(&mut self, news: LeaderNews) {
        self.log_leader(&news);
        self.asked.polling.note_change(self.now.mono);
        if !self.leaving.departing {
            let group = self.facts.own_group(self.group.written);
            let observed = &self.facts.observed;
            let actions = self
                .join
                .handle_news(&self.bootstrap, &news, group, observed);
            self.follow(actions);
        }
        self.note_news();
        self.lead();
        self.ask_views();
    }

    /// Logs the leader in `news`, unless it is logged already, or this node does not follow it.
    pub(super) fn log_leader(&mut self, news: &LeaderNews) {
        if !self.trusts(&self.facts) {
            return;
        }
        let same = |last: &LeaderNews| {
            (last.cluster_id, last.leader, last.elected_at)
                == (news.cluster_id, news.leader, news.elected_at)
        };
        if !self.reported.logged.as_ref().is_some_and(same) {
            let member = self.facts.observed.member(news.leader);
            tracing::info!(
                target: "dui", event = "leader_changed",
                member = member.map_or_else(String::new, |member| member.name.to_string()),
                id = %news.leader, term = news.term, revision = news.elected_at,
                cluster_id = %ClusterId(news.cluster_id),
            );
        }
        self.reported.logged = Some(news.clone());
    }

    /// Asks a voter for the views that this node does not have yet.
    pub(super) fn ask_views(&mut self) {
        let Some(news) = &self.facts.observed.news else {
            return;
        };
        let (cluster, me) = (ClusterId(news.cluster_id), self.setup.me);
        // The leader news can be about another cluster if two separate clusters have come into
        // contact. A node uses only the views of its own cluster.
        if !self.trusts(&self.facts) {
            return;
        }
        let after = self.seen_until(cluster);
        // A voter reads the views from its own log. A former voter must request them, because its
        // log might be stale.
        let votes = self.group_of(cluster).is_some() && news.voters.contains(&me);
        if self.asked.views || after >= news.view || votes {
            return;
        }
        let voters = news.voters.iter().copied().filter(|id| *id != me);
        let voters = turned(voters.collect(), me);
        if !voters.is_empty() {
            self.asked.views = true;
            self.push(Output::AskViews(cluster, after, voters));
        }
    }

    /// Handles the views that a voter has sent. `views` is `None` if no voter has answered.
    pub(super) fn handle_views(&mut self, cluster: ClusterId, views: Option<Views>) {
        self.asked.views = false;
        match views {
            Some(views) => {
                self.take_views(cluster, views);
                // Check again soon, because the voters may have further views.
                self.wake_in(BOOTSTRAP_TICK);
            }
            None => self.wake_in(VIEWS_AGAIN),
        }
    }

    /// The answer to a node that asks for all views after the number `after`.
    pub(super) fn views_after(&self, cluster: ClusterId, after: u64) -> Response {
        let Some(group) = self.group_of(cluster) else {
            let why = format!("this node has no views of cluster {cluster}");
            return Response::refused("other_cluster", why);
        };
        let next = group.state.views_after(after).filter(|_| after > 0);
        Response::Views(next.map_or_else(|| whole(&group.state), Views::Next))
    }

    fn take_views(&mut self, cluster: ClusterId, views: Views) {
        if !views.is_empty() {
            self.push(Output::Views(cluster, views));
        }
    }

    /// The sequence number of the newest view that this node has for this cluster,
    /// or 0 if it has no view.
    fn seen_until(&self, cluster: ClusterId) -> u64 {
        let seen = self.facts.view.filter(|(seen, _)| *seen == cluster);
        seen.map_or(0, |(_, number)| number)
    }
}

/// Rotates the list of managers by an amount that depends on `asker`. Different
/// nodes then ask different managers first, which spreads the load.
pub(super) fn turned(mut managers: Vec<NodeId>, asker: NodeId) -> Vec<NodeId> {
    if !managers.is_empty() {
        let first = (asker.0 % managers.len() as u128) as usize;
        managers.rotate_left(first);
    }
    managers
}

fn whole(state: &State) -> Views {
    let newest = state.views().last();
    Views::Whole(View {
        number: state.view(),
        revision: newest.map_or(0, |view| view.revision),
        joined: state.members().values().cloned().collect(),
        gone: Vec::new(),
    })
}
