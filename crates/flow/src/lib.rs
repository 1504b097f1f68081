//! Flow: shares out connections, open files, memory and time.
//!
//! This crate is a part of `dui`, and promises no interface of its own.

#[doc(hidden)]
pub mod allowance;
#[doc(hidden)]
pub mod budget;
#[doc(hidden)]
pub mod buffer;
#[doc(hidden)]
pub mod client_shares;
#[doc(hidden)]
pub mod connections;
#[doc(hidden)]
pub mod descriptors;
mod fair_queue;
#[doc(hidden)]
pub mod ledger;
#[doc(hidden)]
pub mod memory_lane;
#[doc(hidden)]
pub mod pace;
mod pass_turns;
#[doc(hidden)]
pub mod passes;
#[doc(hidden)]
pub mod peer_port;
#[doc(hidden)]
pub mod priority;
#[doc(hidden)]
pub mod rounds;
#[doc(hidden)]
pub mod turns;
