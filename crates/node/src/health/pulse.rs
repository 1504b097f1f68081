//! Pulse: finds out whether the host lets this process run.
//!
//! A thread that only sleeps wakes on time, however busy the other threads are. If it is late most of
//! the time, the whole process waits: for a hypervisor, for swap, or for a signal. Round trips would
//! not tell that from load, or from a leader that an operator has placed far away.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Mutex, Once};
use std::thread;
use std::time::{Duration, Instant};

use dui_core::mutex::lock;

/// A CPU limit that a busy node runs into makes fewer than half of the wake-ups this late.
const LATE: Duration = Duration::from_millis(60);

/// One bit for each of the last 32 wake-ups: whether it was late.
static LATE_BITS: AtomicU32 = AtomicU32::new(0);
/// When the next wake-up is due.
static DUE: Mutex<Option<Instant>> = Mutex::new(None);

/// The first call starts the thread, which all nodes of a process share.
pub(super) fn is_starved() -> bool {
    static START: Once = Once::new();
    START.call_once(|| _ = thread::Builder::new().name("dui-pulse".into()).spawn(feel));
    LATE_BITS.load(Relaxed).count_ones() > u32::BITS / 2
}

/// Whether the latest wake-up was late. After a stop, the caller may run before the thread does.
pub(crate) fn is_held_up() -> bool {
    let is_overdue = lock(&DUE).is_some_and(|at| at.elapsed() > LATE);
    is_overdue || LATE_BITS.load(Relaxed) & 1 == 1
}

fn feel() {
    // The pauses differ, so that they keep step with no rhythm of the host.
    for step in (0..32).cycle() {
        let pause = Duration::from_millis(200 + step * 13 % 32 * 13);
        let due = Instant::now() + pause;
        *lock(&DUE) = Some(due);
        thread::sleep(pause);
        let is_late = due.elapsed() > LATE;
        LATE_BITS.store(LATE_BITS.load(Relaxed) << 1 | u32::from(is_late), Relaxed);
    }
}
