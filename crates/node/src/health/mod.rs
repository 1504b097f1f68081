//! Health: what is wrong with a node, as named conditions with a cause and a remedy.
//!
//! ```text
//! gather ─▶ facts ─▶ judge ─▶ conditions ─▶ probes, status, doctor, log, metrics
//!                      ▲          │
//!                      └─ memory ◀┘
//! ```
//!
//! A node is ready if no condition makes it unready. The rule behind all decisions is: *if a
//! restarted voter is ready, the next voter may be stopped.*
//!
//! [`Handle::health`](crate::Handle::health) waits neither for the disk nor for the network.
//! [`Handle::cluster_health`](crate::Handle::cluster_health) also asks the voters.

mod condition;
mod facts;
mod gather;
mod judge;
mod memory;
mod monitor;
mod survey;
#[cfg(test)]
mod tests;
mod watch;

pub use condition::{CONDITIONS, Condition, Health, Severity, StoreUse};
pub(crate) use judge::is_nearly_full;
pub(crate) use monitor::Monitor;
pub(crate) use survey::HealthService;
pub(crate) use watch::watch;
