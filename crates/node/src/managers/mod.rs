//! Managers: connects this node to the Raft consensus of the managers.
//!
//! This module runs on every node, including workers. Only managers take part in the bootstrap and
//! in the Raft group. The leader sends the decisions of the group to all other nodes by gossip. The
//! decision logic is in the crate `dui-managers`. This module gives that logic access to the disk,
//! the network and the clock.

mod hold;
mod lead;
mod leader;
mod loopback_lock;
#[cfg(test)]
pub(crate) mod pair;
mod raft_service;
pub(crate) mod record_file;
mod recover;
mod runner;
mod saved_shared;
pub(crate) mod serving;
mod state;
mod view_history;
pub(crate) mod zones;

pub use dui_managers::manager::NotDone;

pub(crate) use leader::follow_leader;
pub(crate) use raft_service::RaftService;
pub use recover::Recovered;
pub(crate) use runner::Runner;
pub(crate) use state::{Copies, ManagersState};
pub use state::{GroupInfo, LeaderState, LeaderStatus, Views};
