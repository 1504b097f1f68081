//! Clock: a clock that keeps running while the machine is suspended.
//!
//! A lease can expire while the machine of its holder is suspended. Tokio's clock stops during a
//! suspend. With Tokio's clock, the holder would learn too late that the lease has expired. So on
//! Linux, this module uses `CLOCK_BOOTTIME`. On other systems, it uses the standard clock, which
//! might stop during a suspend.

use std::time::Duration;

use tokio::time::sleep;

/// The longest time that `sleep_until` sleeps before it reads the clock again. After the machine
/// was suspended, `sleep_until` can return late by up to this time.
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
