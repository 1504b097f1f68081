//! Runtime: runs the tasks of the Raft library, and the work that waits for a disk.
//!
//! In simulations, the module `simulation` replaces this module.

// This name is deprecated, but its replacement is in a crate that is not used here.
#[allow(deprecated)]
pub(crate) use openraft::impls::TokioRuntime as Runtime;
pub(crate) use tokio::task::spawn_blocking;
