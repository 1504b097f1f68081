//! Polling: how often a manager asks others for their status.
//!
//! A manager may have to wait for another manager, for example until an expected manager has
//! started. The manager cannot know how long this will take. So it asks often at first, and then
//! less and less often. The interval between two requests is a quarter of the time since the last
//! change in the cluster. The interval is at least 10 ms and at most 1 s. In a minute without a
//! change, the manager sends about 80 requests.
//!
//! ```text
//!   change · 10 · 20 · 30 · 40 · 50 · 62 · 78 · … · 4,000 · 5,000 · 6,000 ms
//! ```
//!
//! This module reads no clock: the caller passes the current time.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_core::NodeId;

use crate::rpc::ManagerStatus;

/// Time between two requests to one manager, just after a change in the cluster.
const WAIT_MIN: Duration = Duration::from_millis(10);
/// Time between two requests to one manager, after a long time without a change.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// The divisor for the polling interval. The interval is the time since the last change in the
/// cluster, divided by this number.
const PART: u32 = 4;
/// How long a manager's answer is kept. The time starts at the last request to that manager.
const KEPT: Duration = Duration::from_secs(60);

/// This manager's latest requests for the status of other managers, and the answers.
#[derive(Debug, Default)]
pub struct Polling {
    /// The time of the last change in the cluster.
    changed: Duration,
    asked: BTreeMap<NodeId, Asked>,
}

/// The last request to a manager, and the answer.
#[derive(Debug)]
struct Asked {
    at: Duration,
    status: Option<ManagerStatus>,
}

impl Polling {
    /// How long to wait until the manager `id` may be asked again. If the result is
    /// zero, the caller must ask now.
    pub fn ask(&mut self, now: Duration, id: NodeId) -> Duration {
        self.asked
            .retain(|other, asked| *other == id || now.saturating_sub(asked.at) < KEPT);
        let Some(asked) = self.asked.get_mut(&id) else {
            let asked = Asked {
                at: now,
                status: None,
            };
            self.asked.insert(id, asked);
            // The first request to a manager counts as a change, so the next requests
            // follow quickly.
            self.changed = now;
            return Duration::ZERO;
        };
        let unchanged = asked.at.saturating_sub(self.changed);
        let due = asked.at + (unchanged / PART).clamp(WAIT_MIN, WAIT_MAX);
        let wait = due.saturating_sub(now);
        if wait.is_zero() {
            asked.at = now;
        }
        wait
    }

    /// Stores the status of the manager `id`. `status` is `None` if the manager did not
    /// answer. A status that differs from the previous one counts as a change.
    pub fn handle(&mut self, now: Duration, id: NodeId, status: Option<&ManagerStatus>) {
        if let Some(asked) = self.asked.get_mut(&id)
            && asked.status.as_ref() != status
        {
            asked.status = status.cloned();
            self.changed = now;
        }
    }

    /// Records that something has changed in the cluster. Other managers may know more
    /// about the change, so they are asked more often for a while.
    pub fn note_change(&mut self, now: Duration) {
        self.changed = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BO: NodeId = NodeId(2);
    const TICK: Duration = Duration::from_millis(1);

    fn status(fresh: bool) -> ManagerStatus {
        ManagerStatus {
            expect: 3,
            fresh,
            member: None,
            ephemeral: false,
            sees: vec![BO],
            log: None,
        }
    }

    /// Simulates requests for the time `span`. Each answer arrives after a
    /// millisecond. Returns the times of the requests.
    fn ask_for(
        polling: &mut Polling,
        from: Duration,
        span: Duration,
        status: &ManagerStatus,
    ) -> Vec<Duration> {
        let mut asked = Vec::new();
        let mut now = from;
        while now < from + span {
            if polling.ask(now, BO).is_zero() {
                asked.push(now);
                polling.handle(now + TICK, BO, Some(status));
            }
            now += TICK;
        }
        asked
    }

    #[test]
    fn questions_become_rare_while_nothing_changes() {
        let mut polling = Polling::default();
        let minute = Duration::from_secs(60);
        let asked = ask_for(&mut polling, Duration::ZERO, minute, &status(true));
        assert!((60..90).contains(&asked.len()), "{}", asked.len());
        let first = asked.iter().filter(|at| **at <= Duration::from_millis(100));
        assert!(first.count() >= 6, "{asked:?}");
        let waits = asked.windows(2).map(|two| two[1] - two[0]);
        assert!(waits.max() <= Some(WAIT_MAX));
    }

    #[test]
    fn after_a_change_managers_are_asked_at_once() {
        let minute = Duration::from_secs(60);
        let mut polling = Polling::default();
        ask_for(&mut polling, Duration::ZERO, minute, &status(true));
        polling.note_change(minute);
        let again = ask_for(&mut polling, minute, minute, &status(true));
        assert!(again[1] - again[0] <= WAIT_MIN, "{again:?}");
        // An answer that differs from the previous answer also counts as a change.
        let other = ask_for(&mut polling, 2 * minute, minute, &status(false));
        assert!(other[1] - other[0] <= WAIT_MIN, "{other:?}");
        // A manager that was never asked before may be asked at once.
        assert!(polling.ask(3 * minute, NodeId(3)).is_zero());
        assert_eq!(polling.ask(3 * minute, NodeId(3)), WAIT_MIN);
    }
}
