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
use super::giving_way::LOOK_EVERY;
use super::remote::APPEND_TIMEOUT_MIN;
use crate::bugs::CopyBug;

/// A look that is later than this was held up by the host.
const LATE: Duration = Duration::from_millis(50);
const REASON: &str = "the host of this manager stops it again and again";

impl Group {
    /// Followers look too, so that a leader knows who shares its stops.
    pub(super) async fn leave_stopping_host(&self) {
        // The time of the stops in a row, also of those before this manager's election.
        let (mut stopped, mut was_late) = (Duration::ZERO, false);
        loop {
            let slept = Instant::now();
            sleep(LOOK_EVERY).await;
            let (stop, status) = (slept.elapsed(), self.watch_status().status());
            let (is_late, is_long) = (stop > LOOK_EVERY + LATE, stop > self.election_timeout());
            lock(&self.handicap).stops = is_long || is_late && was_late;
            was_late = is_late;
            let is_alone = status.leads && self.network.peers.is_alone.load(Relaxed);
            let refuses = is_long || is_late && is_alone;
            // Load follows the lead, and a handover adds to it.
            if !refuses || !self.network.transport.is_held_up() || CopyBug::StubbornLeader.is_made()
            {
                stopped = Duration::ZERO;
                continue;
            }
            // One stop is no reason, however long: all hosts may have shared it.
            let stop_max = APPEND_TIMEOUT_MIN.max(self.election_timeout());
            stopped += stop.min(stop_max);
            if status.leads && stopped >= stop_max * 3 / 2 && self.others_may_do_better(&status) {
                stopped = Duration::ZERO;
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
        let is_ill = |id| {
            let mut own = reports.iter().filter(|(of, _)| *of == id);
            id == self.me() || own.any(|(_, it)| it.is_starved() || it.disk_hangs)
        };
        let could_lead = |id| !is_ill(id) && status.matched.get(&id) >= Some(&status.committed);
        status.voters.iter().copied().any(could_lead)
            || status.can_decide(|id| !is_ill(id))
            || CopyBug::NervousLeader.is_made()
    }
}
