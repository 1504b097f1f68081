//! Runtime: runs the tasks of the Raft library, and the work that waits for a disk.
//!
//! In simulations, the module `simulation` replaces this module.

// This import path of `TokioRuntime` is deprecated. It is still used, because the new path is in a
// crate that is not a direct dependency.
#[allow(deprecated)]
pub(crate) use openraft::impls::TokioRuntime as Runtime;
pub(crate) use tokio::task::spawn_blocking;
