//! Leader: who waits at the leader of the managers, and when a lease ends.
//!
//! ```text
//!   write ───▶ write_queue: a turn, by cost ─▶ rights ─▶ space ─┐
//!   renew ───▶ renewal_queue: a turn, a batch every 20 ms ──────┼─▶ + agreed time ─▶ rounds ─▶ Raft log
//!   upkeep ──▶ policy: expiry, compaction, the quota ───────────┘     (lease_clock)
//! ```
//!
//! A client that renews in time keeps its lease. Three safeguards see to that, and `dui-groups` shows
//! that each one is needed:
//!
//! - A new leader *sets the clock back* by the time in which there was no leader.
//! - A leader *pauses* the clock while it has no majority.
//! - A lease is *spared* while its renewal is under way.
//!
//! The crate reads no clock of the system, and owns no thread. `lease_clock`, `policy`, `room` and
//! `round_plan` get the time as an argument. The rest asks its [`Shell`], and waits by the timers of the runtime. So a
//! node and the simulator run the same code.
//!
//! This crate is a part of `dui`, and promises no interface of its own.

mod author;
mod bugs;
mod error;
mod lease_clock;
mod policy;
mod renew;
mod renewal_queue;
mod room;
mod round_plan;
mod rounds;
mod shell;
mod state;
mod upkeep;
mod write;
mod write_queue;

#[cfg(feature = "simulation")]
#[doc(hidden)]
pub use bugs::Omission;
#[doc(hidden)]
pub use {
    author::Author, error::Error, policy::Policy, shell::Shell, state::Leader, upkeep::Leadership,
    write::Writer,
};
