//! Runtime: runs the tasks of the Raft library, and blocking disk operations.
//!
//! In simulations, the module `simulation` replaces this module.

pub(crate) use openraft_rt_tokio::TokioRuntime as Runtime;
pub(crate) use tokio::task::spawn_blocking;
