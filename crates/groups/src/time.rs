//! Time: one manager's estimate of the time that all managers agree on. This time decides when
//! leases expire.
//!
//! A follower sets its clock to the timestamp of each command that it applies. The leader does not
//! do this, because a timestamp is already old when its command is applied. If the leader used
//! these timestamps, each command would set its clock back.

use std::sync::{Mutex, MutexGuard};

use dui_kv::Clock;
use dui_raft::state_machine::KvObserver;
use tokio::time::Instant;

/// The two clocks of one manager: one for use as a follower, and one for use as the leader.
#[derive(Debug)]
pub(crate) struct AgreedTime {
    started: Instant,
    clocks: Mutex<Clocks>,
}

#[derive(Debug, Default)]
struct Clocks {
    applied: Clock,
    /// The leader's clock. `None` if this manager does not lead.
    leading: Option<Clock>,
}

impl AgreedTime {
    pub(crate) fn new() -> Self {
        Self {
            started: Instant::now(),
            clocks: Mutex::default(),
        }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        let clocks = self.clocks();
        let clock = clocks.leading.unwrap_or(clocks.applied);
        clock.now_ms(self.started.elapsed())
    }

    /// Whether this manager leads, and has applied all commands of earlier leaders.
    pub(crate) fn leads(&self) -> bool {
        self.clocks().leading.is_some()
    }

    pub(crate) fn lead(&self) {
        let mut clocks = self.clocks();
        clocks.leading = Some(clocks.applied);
    }

    pub(crate) fn follow(&self) {
        self.clocks().leading = None;
    }

    fn clocks(&self) -> MutexGuard<'_, Clocks> {
        self.clocks.lock().expect("nothing panics with this lock")
    }
}

impl KvObserver for AgreedTime {
    fn applied(&self, agreed_ms: u64, _: bool) {
        let now = self.started.elapsed();
        self.clocks().applied.applied(agreed_ms, now);
    }
}
