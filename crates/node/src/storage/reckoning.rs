//! Reckoning: estimates the current time without the wall clock. The estimate shows whether the
//! wall clock has jumped while the node was stopped.
//!
//! `CLOCK_BOOTTIME` counts the time since the machine booted. Unlike the wall clock, it cannot be
//! set. The node stores the value of this clock together with the Unix time. So if the node starts
//! again and the machine has not rebooted, the node can calculate the right Unix time.

use serde::{Deserialize, Serialize};

use dui_core::Mono;

use crate::clock;

/// A value of `CLOCK_BOOTTIME`, and the Unix time at that moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reckoning {
    /// The id that the kernel has assigned to this boot of the machine.
    pub(crate) boot: String,
    /// The value of `CLOCK_BOOTTIME`, in ms.
    pub(crate) at_ms: u64,
    /// The time, in ms since the Unix epoch.
    pub(crate) ms: u64,
}

impl Reckoning {
    /// Creates a `Reckoning` for the current boot of the machine. Returns `None` if the kernel
    /// provides no boot id.
    pub(crate) fn of((at, ms): (Mono, u64)) -> Option<Self> {
        Some(Self {
            boot: clock::boot()?,
            at_ms: at.as_millis() as u64,
            ms,
        })
    }

    /// Estimates the current Unix time, in ms. Returns `None` if the machine has rebooted since
    /// this value was created.
    pub(crate) fn now_ms(&self) -> Option<u64> {
        self.at(&clock::boot()?, clock::mono())
    }

    fn at(&self, boot: &str, now: Mono) -> Option<u64> {
        let now_ms = now.as_millis() as u64;
        // `now_ms` can be less than `at_ms` if this process runs in a different time namespace,
        // where the clock has a different offset. In that case, the result is `None`.
        let elapsed_ms = now_ms.checked_sub(self.at_ms).filter(|_| self.boot == boot);
        elapsed_ms.map(|elapsed_ms| self.ms.saturating_add(elapsed_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reckoning_counts_within_its_boot() {
        let reckoning = Reckoning {
            boot: "one".into(),
            at_ms: 5_000,
            ms: 1_000_000,
        };
        assert_eq!(reckoning.at("one", Mono::from_secs(7)), Some(1_002_000));
        assert_eq!(reckoning.at("two", Mono::from_secs(7)), None);
        assert_eq!(reckoning.at("one", Mono::from_secs(4)), None);
    }

    #[test]
    fn this_kernel_names_its_boot() {
        let reckoning = Reckoning::of((clock::mono(), 1_000_000));
        let now_ms = reckoning.and_then(|reckoning| reckoning.now_ms());
        assert!(now_ms.is_some_and(|ms| ms >= 1_000_000), "{now_ms:?}");
    }
}
