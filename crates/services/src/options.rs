//! Options: what a program decides about the services of its node.

use std::pin::Pin;
use std::time::Duration;

use dui_catalog::{Definition, Status, Targets};

/// The result of a check: its status, and why it does not pass. Every node learns the reason.
pub type Outcome = (Status, String);

/// Runs the command of a check, for at most the given time.
pub type RunCommand = fn(String, Duration) -> Pin<Box<dyn Future<Output = Outcome> + Send>>;

/// The options of [`Services::start`](crate::Services::start).
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Options {
    /// The instances of the node's own configuration. Their checks may reach any address.
    pub instances: Vec<Definition>,
    /// Where the checks of all other instances may go.
    pub targets: Targets,
    /// Without it, a check with a command is critical.
    pub run_command: Option<RunCommand>,
    /// What Consul's routes and DNS call the cluster: a DNS label. Default: `dc1`.
    #[doc(hidden)]
    pub datacenter: Option<String>,
}
