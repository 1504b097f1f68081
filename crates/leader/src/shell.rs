//! Shell: what a leader needs from the program around it.

use std::fmt::Debug;

use dui_core::Mono;
use futures_util::future::BoxFuture;

/// The clocks and the tasks of a node, or of a simulated process.
pub trait Shell: Debug + Send + Sync + 'static {
    /// A monotonic time that goes on while the machine sleeps.
    fn now(&self) -> Mono;

    /// The milliseconds since the Unix epoch. They stamp a change, and decide nothing.
    fn wall_ms(&self) -> u64;

    /// Runs `task` for as long as the node runs. The runtime of a caller may end sooner.
    fn spawn(&self, task: BoxFuture<'static, ()>);
}
