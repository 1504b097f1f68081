//! Runtime: runs the tasks of the Raft library, and blocking disk operations.
//!
//! In simulations, the module `simulation` replaces this module.

// This import path of `TokioRuntime` is deprecated. But the new path is in a crate that is not a
// direct dependency, so this code keeps the old path.
#[allow(deprecated)]
pub(crate) use openraft::impls::TokioRuntime as Runtime;
pub(crate) use tokio::task::spawn_blocking;
