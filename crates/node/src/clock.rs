//! Clock: the only place where the node gets the time and random bytes from the operating system.
//!
//! The core gets the time and the random bytes as arguments. The core's timers use
//! `CLOCK_BOOTTIME`, which continues while the machine sleeps. So the core notices that the machine
//! has slept. The timers of tokio use `CLOCK_MONOTONIC`, which stops while the machine sleeps. So
//! after a sleep, such a timer may fire too late, but never too early. The [alarm](crate::event_loop::alarm) of
//! the core uses the core's clock.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dui_core::{Mono, Now};
use nix::time::{ClockId, clock_gettime};
use tokio::time::Instant;

/// Reads the monotonic clock and the wall clock, and returns both times for the core.
pub(crate) fn now() -> Now {
    Now {
        mono: mono(),
        wall_ms: wall_ms(),
    }
}

/// The time since the machine booted, including the time that it slept.
pub(crate) fn mono() -> Mono {
    clock_gettime(ClockId::CLOCK_BOOTTIME)
        .map(Duration::from)
        .expect("CLOCK_BOOTTIME exists since Linux 2.6.39")
}

/// Returns the milliseconds since the Unix epoch, or 0 if the clock is set to a time before the
/// epoch.
pub(crate) fn wall_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| {
            u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
        })
}

/// The id of this boot of the machine; `None` if there is no `/proc`.
pub fn boot() -> Option<String> {
    let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    Some(id.trim().into()).filter(|id: &String| !id.is_empty())
}

/// Converts a time of the core's clock to a tokio `Instant`. `None` becomes a time in the
/// far future.
pub(crate) fn instant_of(at: Option<Mono>) -> Instant {
    const FAR: Duration = Duration::from_secs(24 * 3600);
    let wait = at.map_or(FAR, |at| at.saturating_sub(mono()).min(FAR));
    Instant::now() + wait
}

/// 32 random bytes from the system.
///
/// # Errors
/// If the kernel cannot provide random bytes. Without random bytes, a nonce would not be safe.
pub(crate) fn entropy() -> Result<[u8; 32], getrandom::Error> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed)?;
    Ok(seed)
}

/// 128 random bits from the system, for a new id.
pub(crate) fn fresh_u128() -> Result<u128, getrandom::Error> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes)?;
    Ok(u128::from_be_bytes(bytes))
}
