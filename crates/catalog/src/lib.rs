//! The catalog of services: which instances run where, and which of them are healthy.
//!
//! Each node is the [`Owner`] of the instances that are registered at it, and publishes each as one
//! shared entry. Every node joins all such entries with its member list in a [`Catalog`], and
//! answers from that. An [`Agent`] is both halves of one node.
//!
//! ```text
//! Definition ─▶ Owner ─▶ shared entry ─▶ (gossip) ─▶ Catalog ─▶ Listed ─▶ DNS, HTTP
//! check results ──┘                    members ───────┘
//! ```
//!
//! The crate is pure: it reads no clock and does no I/O. `dui-services` runs it on a real node.

mod agent;
mod catalog;
mod check;
mod check_state;
mod definition;
pub mod dns;
mod duration;
mod news;
mod owner;
mod record;
#[doc(hidden)]
pub mod sessions;
mod targets;

pub use agent::{Agent, Publication};
pub use catalog::{Catalog, Listed, Node, Presence};
pub use check::{Check, Probe, Target};
pub use definition::{Definition, Invalid};
pub use duration::parse_duration;
pub use news::News;
pub use owner::{Amendments, Origin, Owner, Refused, Registered, Saved, Serial};
pub use record::{CheckResult, ENTRY_LIFE, Instance, PREFIX, Status, TaggedAddress};
pub use targets::{Forbidden, Subnet, Targets};
