//! Clock: a clock that keeps running while the machine is suspended.
//!
//! A lease can expire while the machine of its holder is suspended. Tokio's clock stops
//! during a suspend. With that clock, the holder would learn too late that the lease
//! has expired. Only Linux has a clock that keeps running during a suspend.

use std::time::Duration;

use tokio::time::sleep;

/// The longest time between two readings of the clock during a sleep. After a suspend, a
/// timer may fire late by up to this time.
const TICK: Duration = Duration::from_millis(500);

/// The time since an arbitrary moment.
#[cfg(target_os = "linux")]
pub(crate) fn now() -> Duration {
    use nix::time::{ClockId, clock_gettime};
    let now = clock_gettime(ClockId::CLOCK_BOOTTIME);
    now.expect("CLOCK_BOOTTIME exists since Linux 2.6.39")
        .into()
}

/// The time since an arbitrary moment.
#[cfg(not(target_os = "linux"))]
pub(crate) fn now() -> Duration {
    use std::sync::OnceLock;
    use std::time::Instant;
    static BEGAN: OnceLock<Instant> = OnceLock::new();
    BEGAN.get_or_init(Instant::now).elapsed()
}

/// Waits until [`now`] has reached this time.
pub(crate) async fn sleep_until(at: Duration) {
    loop {
        let left = at.saturating_sub(now());
        if left.is_zero() {
            return;
        }
        sleep(left.min(TICK)).await;
    }
}
