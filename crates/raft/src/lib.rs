//! The Raft group of the managers, run by the library openraft.
//!
//! [`group`] runs Raft on one manager. [`store`] is the manager's log on disk. [`initial_snapshot`]
//! writes the first state of a new group that takes over the data of an earlier group. No other
//! crate uses openraft directly. `dui-managers` defines the replicated state of the group, and the
//! decisions of the managers.
//!
//! The feature `simulation` makes a group deterministic: its behavior depends only on a random
//! seed. Only `dui-groups` enables this feature.

mod bugs;
mod checkpoints;
mod codec;
pub mod group;
pub mod initial_snapshot;
pub mod past;
#[cfg(any(test, feature = "fuzzing"))]
pub mod readback;
mod record;
pub mod repair;
pub mod rpc;
#[cfg(not(feature = "simulation"))]
mod runtime;
#[cfg(feature = "simulation")]
pub mod simulation;
pub mod space;
pub mod state_machine;
pub mod store;
mod transport;
mod types;
mod waiting;

#[cfg(feature = "simulation")]
use simulation as runtime;
