//! Leader feed: reports each change of the leader to a watch.
//!
//! A node can report a different leader for three reasons: an announcement from the managers, a
//! member failure, or a timeout on a manager. The feed compares the current leader with the last
//! leader that it has sent. This comparison runs after every event that can change the leader. The
//! comparison also runs once a second, because timeouts produce no events.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use dui_client::Leader;
use dui_node::LeaderStatus;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

use crate::app::App;
use crate::control::convert;
use crate::exchange::ask::ask;

/// How often the feed checks whether the leader has changed. Events can trigger additional checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Reports each change of the leader to one client.
#[derive(Debug)]
pub(super) struct LeaderFeed {
    /// A hash of the leader, the term and the cluster id that were last sent to the client. Each
    /// event id contains this hash. So when a client resumes, the feed can check whether the client
    /// already knows the current leader.
    pub(super) fingerprint: Option<u64>,
    /// Whether the leader may have changed since the last check.
    pub(super) due: bool,
    checks: Interval,
}

impl LeaderFeed {
    /// Creates the feed for a new client. The client gets a `reset` first.
    pub(super) fn fresh() -> Self {
        let mut checks = interval_at(Instant::now() + CHECK_INTERVAL, CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            fingerprint: None,
            due: false,
            checks,
        }
    }

    /// Creates the feed for a client that resumes an earlier watch. `fingerprint`
    /// identifies the leader that the client knows.
    pub(super) fn resumed(fingerprint: Option<u64>) -> Self {
        Self {
            fingerprint,
            due: true,
            ..Self::fresh()
        }
    }

    /// Forgets which leader was sent last.
    pub(super) fn reset(&mut self) {
        self.fingerprint = None;
        self.due = true;
    }

    /// Waits until the next check.
    pub(super) async fn wait(&mut self) {
        self.checks.tick().await;
        self.due = true;
    }

    /// Returns the current leader if it differs from the leader that was last sent to the client.
    /// Returns `Some(None)` if there is no change, and `None` if the node does not answer.
    pub(super) async fn next(&mut self, app: &App) -> Option<Option<Leader>> {
        if !std::mem::take(&mut self.due) {
            return Some(None);
        }
        let leadership = ask(app.handle().leader()).await.ok()?;
        let fingerprint = Some(fingerprint(&leadership));
        if fingerprint == self.fingerprint {
            return Some(None);
        }
        self.fingerprint = fingerprint;
        Some(Some(convert::leader(&leadership)))
    }
}

/// Hashes the leader, the term and the cluster id. Two hashes are comparable only if
/// the same process has computed them.
fn fingerprint(leadership: &LeaderStatus) -> u64 {
    let leader = leadership.leader.as_ref().map(|leader| leader.id.0);
    let news = leadership.news.as_ref();
    let news = news.map(|news| (news.cluster_id, news.term));
    let mut hasher = DefaultHasher::new();
    (leader, news).hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use dui_node::LeaderState;
    use dui_node::core::{LeaderNews, NodeId};

    use super::*;

    #[test]
    fn only_another_leader_term_or_cluster_is_news() {
        let led = |cluster_id, term, view| LeaderStatus {
            state: LeaderState::Electing,
            leader: None,
            news: Some(LeaderNews {
                cluster_id,
                revision: 7,
                leader: NodeId(1),
                term,
                elected_at: 4,
                view,
                voters: Vec::new(),
                ephemeral: true,
            }),
            why: None,
        };
        let first = fingerprint(&led(1, 1, 1));
        assert_eq!(fingerprint(&led(1, 1, 2)), first);
        assert_ne!(fingerprint(&led(1, 2, 1)), first);
        assert_ne!(fingerprint(&led(2, 1, 1)), first);
    }
}
