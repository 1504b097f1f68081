//! Leader: what the leader of the managers does for the consistent entries.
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
