//! The Raft group of the managers, run by the library openraft.
//!
//! [`group`] is one manager's part in the group. [`store`] is the manager's log on
//! disk. [`initial_snapshot`] writes the first state of a group that continues an
//! earlier group. No other crate uses openraft directly. `dui-managers` defines the
//! state that the group agrees on, and the decisions of its managers.
//!
//! With the feature `simulation`, which only `dui-groups` turns on, the behavior of a
//! group depends only on a random seed.

mod bugs;
mod codec;
pub mod group;
pub mod initial_snapshot;
mod lock;
pub mod past;
pub mod rpc;
#[cfg(not(feature = "simulation"))]
mod runtime;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod state_machine;
pub mod store;
mod types;

#[cfg(feature = "simulation")]
use simulation as runtime;
