//! Bugs: deliberate mistakes. Tests switch them on, to show that the simulation finds
//! such mistakes.
//!
//! The code of each mistake is next to the correct code. Without the feature `simulation`,
//! [`Bug::is_made`] is always `false`, and the compiler removes the mistakes.

#[cfg(feature = "simulation")]
use std::cell::Cell;

#[cfg(feature = "simulation")]
thread_local! {
    /// The deliberate bug that is switched on, if any. A thread-local value is enough, because a
    /// simulation runs on one thread.
    static MADE: Cell<Option<Bug>> = const { Cell::new(None) };
    static MADE_IN_COPY: Cell<Option<CopyBug>> = const { Cell::new(None) };
}

/// A deliberate bug that a simulation can switch on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(feature = "simulation"), allow(unreachable_pub))]
pub enum Bug {
    /// Before a read, a leader does not ask the other voters whether it is still the leader.
    SkippedReadIndex,
    /// A write to the Raft log is reported as durable before it is synced to disk.
    EarlyAcknowledgement,
}

/// A deliberate bug in the care for a manager's copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(feature = "simulation"), allow(unreachable_pub))]
#[non_exhaustive]
pub enum CopyBug {
    /// A log that has lost its tail is opened as if a crash had cut it.
    TrustedTail,
    /// A manager votes before its repair is complete.
    ForgetfulVote,
    /// A manager keeps a copy that a majority contradicts.
    IgnoredHash,
    /// A leader sends its state without comparing it first.
    UncheckedSnapshot,
    /// A manager is ready as soon as it hears a leader.
    HastyReadiness,
    /// A leader takes every manager for as new as itself.
    AssumedVersion,
    /// A leader looks only at its own disk.
    IgnoredDisks,
    /// A leader refuses deletions too when the store is full.
    RefusedDeletion,
    /// A follower reads before it has applied the read index.
    UnappliedRead,
    /// A leader takes itself and the follower that asks for a majority, in a group of any size.
    MinorityRead,
    /// A leader takes one response for an acknowledgement of all records in flight.
    AcknowledgedWindow,
    /// A leader sends a large record in one request, however thin the link is.
    FloodedLink,
    /// A leader takes a follower that waits for its disk for one that does not answer.
    IgnoredSync,
    /// A leader keeps the lead while its heartbeats arrive, whatever else fails.
    StubbornLeader,
    /// A leader gives way although no other one would do better.
    NervousLeader,
    /// A leader takes the refusals of its probes for progress.
    ProbingLeader,
    /// A leader raises the version although another manager holds it.
    IgnoredHold,
}

impl CopyBug {
    /// The same as [`Bug::make`].
    #[cfg(feature = "simulation")]
    pub fn make(bug: Option<Self>) {
        MADE_IN_COPY.set(bug);
    }

    pub(crate) fn is_made(self) -> bool {
        #[cfg(feature = "simulation")]
        let made = MADE_IN_COPY.get();
        #[cfg(not(feature = "simulation"))]
        let made = None;
        made == Some(self)
    }
}

impl Bug {
    /// Enables this deliberate bug for all Raft groups on the current thread. `None` disables all
    /// bugs.
    #[cfg(feature = "simulation")]
    pub fn make(bug: Option<Self>) {
        MADE.set(bug);
    }

    /// Whether this mistake is switched on.
    pub(crate) fn is_made(self) -> bool {
        #[cfg(feature = "simulation")]
        let made = MADE.get();
        #[cfg(not(feature = "simulation"))]
        let made = None;
        made == Some(self)
    }
}
