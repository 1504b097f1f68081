//! Stops: a leader whose host stops it again and again [gives way](super::giving_way) within seconds.
//!
//! If no majority has answered for an election timeout, a leader refuses writes. So it may do that
//! whenever it wakes, while its heartbeats are still in time to prevent an election.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use dui_core::mutex::lock;
use dui_managers::status::RaftStatus;
use tokio::time::{Instant, sleep};

use super::Group;
use super::giving_way::{LOOK_EVERY, STARVED_MAX};
use crate::bugs::CopyBug;

/// A look that is later than this was held up by the host.
const LATE: Duration = Duration::from_millis(50);
const REASON: &str = "the host of this manager stops it again and again";

impl Group {
    pub(super) async fn leave_stopping_host(&self) {
        // The time of the stops in a row, and the term of the last attempt to give way.
        let (mut stopped, mut tried) = (Duration::ZERO, None);
        loop {
            self.until_leading(true).await;
            let slept = Instant::now();
            sleep(LOOK_EVERY).await;
            let (stop, status) = (slept.elapsed(), self.watch_status().status());
            let refuses = stop > self.election_timeout()
                || stop > LOOK_EVERY + LATE && self.network.peers.is_alone.load(Relaxed);
            if !status.leads || !refuses || CopyBug::StubbornLeader.is_made() {
                stopped = Duration::ZERO;
                continue;
            }
            // One stop is no reason, however long: all hosts may have shared it.
            stopped += stop.min(self.network.append_timeout());
            let mut patience = self.network.append_timeout() * 3 / 2;
            // Another leader would have needed a term of its own.
            let has_failed = tried.is_some_and(|term| status.term <= term + 1);
            if lock(&self.handicap).rests() && !has_failed {
                // By then, the others have noticed whether they are starved too.
                patience += STARVED_MAX;
            }
            if stopped >= patience && self.others_may_do_better(&status) {
                (stopped, tried) = (Duration::ZERO, Some(status.term));
                lock(&self.handicap).gave_way = Some(Instant::now());
                if !self.step_aside(REASON).await {
                    // After some seconds under such a leader, no follower is fit.
                    self.fall_silent(&status, Some(REASON)).await;
                }
            }
        }
    }

    /// Old reports count too, because a stopped leader may miss all answers.
    fn others_may_do_better(&self, status: &RaftStatus) -> bool {
        let reports = self.network.peers.reports(Duration::MAX);
        let is_starved = |id| reports.iter().any(|(of, it)| *of == id && it.is_starved());
        status.can_decide(|id| id != self.me() && !is_starved(id))
            || CopyBug::NervousLeader.is_made()
    }
}
