//! The logic of a cluster's managers, written as a state machine without I/O.
//!
//! [`manager::Manager`] is the state machine of one node. It combines the other modules.
//! [`bootstrap`] defines which managers may create a cluster. [`join`] decides which cluster a
//! manager joins. [`leadership`] decides what a leader does. [`state`] defines the data that the
//! managers replicate. [`rpc`] defines the requests between managers. This crate uses no clock,
//! socket, file or thread.

pub mod backup;
pub mod bootstrap;
mod bugs;
pub mod claims;
pub mod election_timeout;
mod fork;
pub mod ids;
pub mod join;
pub mod leadership;
pub mod manager;
pub mod polling;
pub mod readiness;
pub mod rpc;
#[doc(hidden)]
pub mod standing;
pub mod state;
pub mod status;
pub mod version;
pub mod voters;
#[doc(hidden)]
pub mod zones;
