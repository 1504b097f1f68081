//! Alarm: the timer that wakes the driver at the core's next deadline, with a single
//! wake-up.
//!
//! A tokio timer often wakes the thread twice, because tokio groups timers into slots of 64 ms. The
//! first wake-up is at the start of the slot, and the second is at the deadline. Wake-ups cause
//! most of the CPU time of an idle node. To avoid the extra wake-up, this module uses a kernel
//! timer (`timerfd_create(2)`) with the same clock as the core.

use std::io;
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::time::Duration;

use dui_core::Mono;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use crate::clock;
use crate::host::udp;

/// A one-shot timer: each time that it is set, it fires one time.
#[derive(Debug)]
pub(crate) struct Alarm {
    timer: AsyncFd<Timer>,
    /// The deadline to which the kernel timer is set. It is `None` after [`Self::rings`] has
    /// returned.
    set_for: Option<Mono>,
}

#[derive(Debug)]
struct Timer(TimerFd);

impl AsRawFd for Timer {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_fd().as_raw_fd()
    }
}

impl Alarm {
    /// Creates an alarm that is not set.
    ///
    /// # Errors
    /// If the process has no free file descriptor.
    pub(crate) fn new() -> io::Result<Self> {
        let timer = TimerFd::new(ClockId::CLOCK_BOOTTIME, TimerFlags::TFD_CLOEXEC)?;
        Ok(Self {
            timer: udp::watched(Timer(timer), Interest::READABLE)?,
            set_for: None,
        })
    }

    /// Sets a new deadline. If the deadline has passed, the alarm fires at once. The
    /// deadline is rounded up to a millisecond, so that timers with similar deadlines share
    /// a wake-up.
    pub(crate) fn set(&mut self, at: Mono) {
        let ms = u64::try_from(at.as_nanos().div_ceil(1_000_000));
        let at = Duration::from_millis(ms.unwrap_or(u64::MAX));
        if self.set_for.replace(at) != Some(at) {
            // Use a relative time, because libfaketime (a library that fakes the clock in tests)
            // would shift an absolute time. Wait at least 1 ns, because zero would disarm the
            // timer.
            let wait = at
                .saturating_sub(clock::mono())
                .max(Duration::from_nanos(1));
            let (once, relative) = (Expiration::OneShot(wait.into()), TimerSetTimeFlags::empty());
            let set = self.timer.get_ref().0.set(once, relative);
            set.expect("the descriptor is a timer, and the time is valid");
        }
    }

    /// Waits until the deadline. This function can also return early, at a deadline from an earlier
    /// call of `set`. Safe to cancel.
    ///
    /// # Errors
    /// If the runtime stops.
    pub(crate) async fn rings(&mut self) -> io::Result<()> {
        // There is no need to read from the timer's descriptor, because setting a new deadline
        // resets the timer.
        self.timer.readable().await?.clear_ready();
        self.set_for = None;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use tokio::time::timeout;

    use super::*;
    use crate::clock::mono;

    const SOON: Duration = Duration::from_millis(20);
    const DEADLINE: Duration = Duration::from_secs(30);

    #[tokio::test]
    async fn an_alarm_rings_once_and_not_before_its_latest_time() {
        let mut alarm = Alarm::new().unwrap();
        alarm.set(mono() + DEADLINE * 2);
        let at = mono() + SOON;
        alarm.set(at);
        timeout(DEADLINE, alarm.rings()).await.unwrap().unwrap();
        assert!(mono() >= at);
        assert!(timeout(SOON, alarm.rings()).await.is_err());

        alarm.set(Mono::MAX);
        assert!(timeout(SOON, alarm.rings()).await.is_err());
    }

    #[tokio::test]
    async fn an_alarm_rings_each_time_that_it_is_set_for_the_past() {
        let mut alarm = Alarm::new().unwrap();
        for at in [Mono::ZERO, Mono::ZERO, mono()] {
            alarm.set(at);
            timeout(DEADLINE, alarm.rings()).await.unwrap().unwrap();
        }
    }
}
