//! Pulse: finds out whether the host lets this process run.
//!
//! A thread that only sleeps wakes on time, however busy the other threads are. If it is late most of
//! the time, the whole process waits: for a hypervisor, for swap, or for a signal. Round trips would
//! not tell that from load, or from a leader that an operator has placed far away.

use std::sync::Once;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

/// A CPU limit that a busy node runs into makes fewer than half of the wake-ups this late.
const LATE: Duration = Duration::from_millis(60);

/// One bit for each of the last 32 wake-ups: whether it was late.
static LATE_BITS: AtomicU32 = AtomicU32::new(0);

/// The first call starts the thread, which all nodes of a process share.
pub(super) fn is_starved() -> bool {
    static START: Once = Once::new();
    START.call_once(|| _ = thread::Builder::new().name("dui-pulse".into()).spawn(feel));
    LATE_BITS.load(Relaxed).count_ones() > u32::BITS / 2
}

fn feel() {
    // The pauses differ, so that they keep step with no rhythm of the host.
    for step in (0..32).cycle() {
        let (began, pause) = (
            Instant::now(),
            Duration::from_millis(200 + step * 13 % 32 * 13),
        );
        thread::sleep(pause);
        let is_late = began.elapsed() > pause + LATE;
        LATE_BITS.store(LATE_BITS.load(Relaxed) << 1 | u32::from(is_late), Relaxed);
    }
}
