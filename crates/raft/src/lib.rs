//! The Raft group of the managers, run by the library openraft.
//!
//! [`group`] runs Raft on one manager. [`store`] is the manager's log on disk. [`initial_snapshot`]
//! writes the first state of a group that continues an earlier group. No other crate uses openraft
//! directly. `dui-managers` defines the state that the group agrees on, and the decisions of its
//! managers.
//!
//! The feature `simulation` makes a group deterministic: its behavior depends only on a random
//! seed. Only `dui-groups` enables this feature.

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
