//! Stops: a leader whose host stops it again and again [gives way](super::giving_way) within seconds.
//!
//! Each step of a write may wait for the next wake-up, so locks end, while the heartbeats are still
//! in time to prevent an election.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use dui_core::mutex::lock;
use dui_managers::status::RaftStatus;
use tokio::time::{Instant, sleep};

use super::Group;
use super::giving_way::LOOK_EVERY;
use crate::bugs::CopyBug;

/// A look that is later than this was held up, by the host or by other tasks.
const LATE: Duration = Duration::from_millis(50);
/// Such a stop is long whatever the election timeout is: slow disks stretch that, but not a lock.
const STOP_MAX: Duration = Duration::from_millis(1_200);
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
            let is_late = stop > LOOK_EVERY + LATE;
            let is_long = stop > self.election_timeout().min(STOP_MAX);
            lock(&self.handicap).stops = is_long || is_late && was_late;
            was_late = is_late;
            let is_alone = status.leads && self.network.peers.is_alone.load(Relaxed);
            let harms = is_long || is_late && is_alone;
            // Load follows the lead, and a handover adds to it.
            if !harms || !self.network.transport.is_held_up() || CopyBug::StubbornLeader.is_made() {
                stopped = Duration::ZERO;
                continue;
            }
            // One stop is no reason, however long: all hosts may have shared it.
            stopped += stop.min(STOP_MAX);
            if status.leads && stopped >= STOP_MAX * 3 / 2 && self.others_may_do_better(&status) {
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
