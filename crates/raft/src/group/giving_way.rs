//! Giving way: a leader that is alive, but holds the group up, lets another manager lead.
//!
//! If its heartbeats arrive and its records do not, nobody calls an election. A handover cannot
//! work either, because no follower has the last record. So the leader *falls silent* for the time
//! of an election. If none succeeds, it goes on as before.
//!
//! Overload and thin links also hold commits up. But then the followers still confirm some bytes,
//! or say that they wait for their disks.
//!
//! A leader on a starved host hands over in the usual way. See `stops` for one that cannot wait.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use dui_core::NodeId;
use dui_core::mutex::lock;
use dui_managers::status::RaftStatus;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::Group;
use super::transfer::SYNCING_MAX;
use crate::bugs::CopyBug;
use crate::rpc::call::Question;

/// Counting looks ignores the time in which this manager itself stalls.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The node tests its links more often. To wait until a test has failed would cost locks.
const WIDE_FOR: Duration = Duration::from_millis(3_500);
/// For how long a host must be starved before it gives the lead away.
const STARVED_MAX: Duration = Duration::from_secs(10);

impl Group {
    /// Tells the group whether this process often has to wait for its host.
    #[doc(hidden)]
    pub fn set_starved(&self, is_starved: bool) {
        let since = &mut lock(&self.handicap).starved_since;
        *since = is_starved.then(|| since.unwrap_or_else(Instant::now));
    }

    /// Whether this manager should become the leader only if no other one can.
    #[doc(hidden)]
    pub fn shuns_lead(&self) -> bool {
        let it = *lock(&self.handicap);
        !self.raft.is_leader() && (it.is_starved() || it.rests())
    }

    /// Hands over if this leader has no majority without these voters, whose links drop large
    /// packets. Large requests then never reach it, so its log looks well.
    #[doc(hidden)]
    pub async fn leave_narrow_links(&self, narrow: &[NodeId]) {
        let status = self.watch_status().status();
        let rests = lock(&self.handicap).rests();
        let is_narrow = status.leads && !status.can_decide(|id| !narrow.contains(&id));
        let vouched = if is_narrow { Duration::ZERO } else { WIDE_FOR };
        lock(&self.handicap).wide_until = Some(Instant::now() + vouched);
        if !is_narrow || rests {
            return;
        }
        // No follower can take over while a record is stuck, and this manager would be elected again.
        let mut watch = self.watch_status();
        let flowing =
            async { while watch.status().committed < status.last && watch.changed().await {} };
        if timeout(self.network.append_timeout(), flowing)
            .await
            .is_ok()
        {
            lock(&self.handicap).gave_way = Some(Instant::now());
            self.step_aside("the links of this manager drop large packets")
                .await;
        }
    }

    pub(super) async fn give_way(&self) {
        let (mut stuck, mut committed, mut has_tried) = (Duration::ZERO, 0, false);
        let mut was_alone = false;
        loop {
            self.until_leading(true).await;
            let due = Instant::now() + LOOK_EVERY;
            sleep_until(due).await;
            let status = self.watch_status().status();
            let is_alone = self.network.peers.is_alone.load(Relaxed);
            let waits = status.committed == committed && (is_alone || committed < status.last);
            committed = status.committed;
            if !status.leads || !waits || CopyBug::StubbornLeader.is_made() {
                (stuck, has_tried, was_alone) = (Duration::ZERO, false, false);
                self.leave_starved_host(&status).await;
                continue;
            }
            // Followers that have just returned need time for their first record.
            let have_returned = std::mem::replace(&mut was_alone, is_alone) && !is_alone;
            stuck = if have_returned {
                Duration::ZERO
            } else {
                stuck + LOOK_EVERY
            };
            let halves = match (has_tried, is_alone) {
                (true, _) => 6,
                // An election timeout has passed already, and this silence ends if the followers
                // have only stalled for a moment.
                (false, true) => 2,
                (false, false) => 3,
            };
            let mut patience = self.network.append_timeout() * halves / 2;
            let is_wide = lock(&self.handicap)
                .wide_until
                .is_none_or(|at| Instant::now() < at);
            if is_wide && self.reports().iter().any(|it| it.1.is_starved.is_none()) {
                // An older manager does not say that it waits for its disk.
                patience = patience.max(SYNCING_MAX);
            }
            // While this manager was stopped, it could hear nothing.
            if stuck >= patience && self.is_in_the_way(&status, patience + due.elapsed()) {
                let reason = "the voters answer heartbeats, but get no records";
                self.fall_silent(&status, (!is_alone).then_some(reason))
                    .await;
                (stuck, has_tried) = (Duration::ZERO, true);
            }
        }
    }

    fn is_in_the_way(&self, status: &RaftStatus, patience: Duration) -> bool {
        let (me, peers) = (self.me(), &self.network.peers);
        let heard = peers.reports(patience);
        let advances = |id| {
            let has_all = status.matched.get(&id) >= Some(&status.last);
            has_all && heard.iter().any(|it| it.0 == id)
                || peers.advanced(id).is_some_and(|at| at.elapsed() < patience)
        };
        status.can_decide(|id| id != me)
            && !status
                .can_decide(|id| id == me || advances(id) && !CopyBug::NervousLeader.is_made())
    }

    /// Without a reason to resign, the silence ends as soon as a majority answers.
    pub(super) async fn fall_silent(&self, status: &RaftStatus, reason: Option<&str>) {
        if let Some(reason) = reason {
            tracing::warn!(
                target: "dui", event = "lead_resigned", term = status.term, reason,
                remedy = "run \"dui doctor\" on this node",
            );
            lock(&self.handicap).gave_way = Some(Instant::now());
        }
        self.network.peers.silences.fetch_add(1, Relaxed);
        self.update_campaigning();
        let mut watch = self.watch_status();
        let succeeded = async {
            while watch.status().leader.is_none_or(|id| id == self.me()) && watch.changed().await {}
        };
        tokio::select! {
            biased;
            // A follower waits for two election timeouts, and a vote may be split.
            _ = timeout(self.network.append_timeout() * 5 / 2, succeeded) => {}
            () = self.until_answered(status), if reason.is_none() => {}
        }
        self.network.peers.silences.fetch_sub(1, Relaxed);
        self.update_campaigning();
    }

    /// Waits until a majority answers a question that is no heartbeat. Voters that return may lack
    /// records, and then only this manager can lead them.
    async fn until_answered(&self, status: &RaftStatus) {
        loop {
            let others = status.voters.iter().filter(|id| **id != self.me());
            let asking = Vec::from_iter(others.map(|id| async move {
                let answer = timeout(LOOK_EVERY, self.ask(*id, Question::Digest)).await;
                answer.ok()??.digest.map(|_| *id)
            }));
            let answered = join_all(asking).await;
            if status.can_decide(|id| id == self.me() || answered.contains(&Some(id))) {
                return;
            }
            sleep(LOOK_EVERY).await;
        }
    }

    async fn leave_starved_host(&self, status: &RaftStatus) {
        let it = *lock(&self.handicap);
        if it.starved_since.is_none_or(|at| at.elapsed() < STARVED_MAX)
            || it.rests()
            || CopyBug::StubbornLeader.is_made()
        {
            return;
        }
        let reports = self.reports();
        let is_well = |id| {
            reports
                .iter()
                .any(|(of, it)| *of == id && it.is_fit && !it.is_starved())
        };
        if status.can_decide(is_well) || CopyBug::NervousLeader.is_made() {
            lock(&self.handicap).gave_way = Some(Instant::now());
            self.step_aside("the host of this manager is starved").await;
        }
    }
}
