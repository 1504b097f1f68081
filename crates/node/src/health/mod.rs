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
//! [`Handle::cluster_health`](crate::Handle::cluster_health) also asks the voters, and the leader
//! adds what its patrol has found at the other members.

mod condition;
mod duty;
mod facts;
mod failures;
mod gather;
mod judge;
mod memory;
mod monitor;
mod patrol;
pub(crate) mod pulse;
mod survey;
#[cfg(test)]
mod tests;
mod visits;
mod watch;

#[doc(hidden)]
pub use condition::Kind;
pub use condition::{CONDITIONS, Condition, Health, Severity, StoreUse, TOP};
#[doc(hidden)]
pub use duty::{Duty, Task};
pub(crate) use judge::is_nearly_full;
pub(crate) use monitor::Monitor;
pub(crate) use survey::HealthService;
pub(crate) use visits::{patrol, ring, test_own_links};
pub(crate) use watch::watch;
