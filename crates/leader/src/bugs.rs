//! Bugs: each one leaves out a safeguard, to show that the simulation would miss it.
//!
//! Without the feature `simulation`, no bug is ever made, and the compiler removes the checks.

#[cfg(feature = "simulation")]
thread_local! {
    /// A simulation runs on one thread.
    static MADE: std::cell::Cell<Option<Omission>> = const { std::cell::Cell::new(None) };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(feature = "simulation"), allow(unreachable_pub))]
pub enum Omission {
    /// A new leader counts the time in which there was none.
    Setback,
    /// A leader counts the time in which it had no majority.
    Pause,
    /// The clock stays paused when the majority is back.
    Resumption,
    /// A lease expires although its renewal is under way.
    Sparing,
    /// An urgent write waits behind its client's other writes.
    Priority,
}

impl Omission {
    /// Applies to all leaders on this thread.
    #[cfg(feature = "simulation")]
    pub fn make(omission: Option<Self>) {
        MADE.set(omission);
    }

    pub(crate) fn is_made(self) -> bool {
        #[cfg(feature = "simulation")]
        let made = MADE.get();
        #[cfg(not(feature = "simulation"))]
        let made = None;
        made == Some(self)
    }
}
