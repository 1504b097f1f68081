//! Confirming: limits how often a node asks about unconfirmed leader news, and how
//! often it logs such news.

use std::time::Duration;

use dui_core::LeaderNews;

use crate::ids::ClusterId;

/// The time between two requests to confirm the node's current leader news. If the node cannot use
/// the news until then, the time begins at `AGAIN_SOON`, and doubles.
const AGAIN_SOON: Duration = Duration::from_millis(50);
const AGAIN: Duration = Duration::from_secs(5);
/// The shortest time between two warnings about unconfirmed news.
const REPORT_AGAIN: Duration = Duration::from_secs(60);

/// The state of this node's requests to confirm leader news.
#[derive(Debug, Default)]
pub(crate) struct Confirming {
    /// Whether a request to confirm leader news is in progress.
    pub(crate) asking: bool,
    /// The time of the last request to confirm the node's current leader news.
    held_asked: Option<Duration>,
    held_pause: Duration,
    reported: Option<Duration>,
}

impl Confirming {
    /// Returns how long this node must wait before the next request to confirm its current leader
    /// news. If the result is zero, the caller must ask now.
    pub(crate) fn ask_about_held(&mut self, now: Duration, is_usable: bool) -> Duration {
        let pause = if is_usable { AGAIN } else { self.held_pause };
        let due = self.held_asked.map_or(now, |at| at + pause);
        let wait = due.saturating_sub(now);
        if wait.is_zero() {
            self.held_asked = Some(now);
            self.held_pause = (self.held_pause * 2).clamp(AGAIN_SOON, AGAIN);
        }
        wait
    }

    /// Logs that no manager has confirmed the leader news `claim`. Logs at most one such message
    /// per minute.
    pub(crate) fn report(&mut self, now: Duration, claim: &LeaderNews) {
        if self.reported.is_some_and(|at| now < at + REPORT_AGAIN) {
            return;
        }
        self.reported = Some(now);
        tracing::warn!(
            target: "dui", event = "leader_news_not_confirmed",
            cluster_id = %ClusterId(claim.cluster_id), revision = claim.revision,
            id = %claim.leader, term = claim.term,
            remedy = "a node sent news of a leader that no manager confirms, so this node keeps \
                      to the news that it had before. If that leader exists, check that this node \
                      reaches its peer port by TCP. If not, a node with the cluster key lies or \
                      has a fault",
        );
    }
}
