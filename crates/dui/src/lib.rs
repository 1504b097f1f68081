//! A whole dui node inside your program. `dui run` is flags, signals and [`Server::start`]: make
//! the same call, and you get the same node.
//!
//! ```
//! use dui::{Config, Server};
//!
//! fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     dui::runtime()?.block_on(async {
//!         let config = Config::new().name("ann".parse()?);
//! #       let config = config.isolated();
//!         let server = Server::start(config).await?;
//!         server.ready().await?;
//!         for member in server.members().await? {
//!             println!("{} is at {}", member.name, member.address);
//!         }
//!         Ok(server.shutdown().await?)
//!     })
//! }
//! ```
//!
//! Start this program twice, or beside `dui run`, and the nodes form a cluster on loopback.
//! [`Config`] has the settings of `dui run`, with their defaults. Any tokio runtime with time and
//! I/O will do in place of [`runtime`]. Do not block it: a silent node is soon called failed.
//!
//! # Consistent entries and locks
//!
//! A majority of the managers agrees on each change. The calls work on every node.
//!
//! ```
//! # use std::time::Duration;
//! # dui::runtime()?.block_on(async {
//! # let server = dui::Server::start(dui::Config::new().isolated()).await?;
//! # server.ready().await?;
//! let store = server.consistent();
//! let mut changes = store.watch("reports/").await?;
//!
//! let lock = store.lock("nightly", Duration::from_secs(10)).await?;
//! // This write fails if the lock was lost, even if the program has not noticed yet.
//! lock.put("reports/today", "done").await?;
//! lock.release().await?;
//!
//! assert_eq!(changes.next().await?.change.fields().value, b"done");
//! # Ok::<_, Box<dyn std::error::Error>>(()) })?;
//! # Ok::<_, Box<dyn std::error::Error>>(())
//! ```
//!
//! # Shared entries and events
//!
//! They spread by gossip, and need no leader. Of two writes to a key, the later one wins.
//!
//! ```
//! # dui::runtime()?.block_on(async {
//! # let server = dui::Server::start(dui::Config::new().isolated()).await?;
//! server.shared().put("colour", "green").await?;
//! assert!(server.shared().get("colour").await?.is_some_and(|it| it.value() == b"green"));
//!
//! let mut events = server.events();
//! server.publish("deploy", "v2").await?;
//! while let Some(event) = events.next().await {
//!     if let dui::Event::Published(event) = event {
//!         assert_eq!(event.name, "deploy");
//!         break;
//!     }
//! }
//! # Ok::<_, Box<dyn std::error::Error>>(()) })?;
//! # Ok::<_, Box<dyn std::error::Error>>(())
//! ```
//!
//! # Services
//!
//! ```
//! # dui::runtime()?.block_on(async {
//! # let server = dui::Server::start(dui::Config::new().isolated()).await?;
//! use dui::services::Definition;
//!
//! // Every node lists the instance, also in DNS, until `held` is dropped.
//! let held = server.services().hold(Definition::new("web", 8080)).await?;
//! server.services().ready().await?;
//! assert_eq!(server.services().look_up("web")?[0].instance.port, 8080);
//! # Ok::<_, Box<dyn std::error::Error>>(()) })?;
//! # Ok::<_, Box<dyn std::error::Error>>(())
//! ```
//!
//! # A protected cluster
//!
//! The first node makes all keys and a certificate authority. The others need only a token.
//!
//! ```
//! # use std::time::Duration;
//! # use dui::{Config, Role, Server};
//! # #[cfg(feature = "http")]
//! # dui::runtime()?.block_on(async {
//! # let (one, other) = (tempfile::tempdir()?, tempfile::tempdir()?);
//! # let [here, there] = [&one, &other].map(|it| Config::new().isolated().data_dir(it.path()));
//! let first = Server::start(here.init()).await?;
//! first.ready().await?;
//! let token = first.invite(Role::Worker, Duration::from_secs(600)).await?;
//!
//! // On another host:
//! let worker = Server::start(there.join_token(&token)).await?;
//! worker.ready().await?;
//! # Ok::<_, Box<dyn std::error::Error>>(()) })?;
//! # Ok::<_, Box<dyn std::error::Error>>(())
//! ```
//!
//! # What is left to your program
//!
//! A node touches nothing that belongs to the whole process, so a process can run several.
//!
//! - **Signals.** Call [`Server::shutdown`] for SIGTERM, and [`Server::reload`] for SIGHUP. End
//!   the program if [`Server::stopped`] returns.
//! - **The log.** The node emits `tracing` events whose targets begin with `dui`.
//! - **Open files.** Each node derives its limits on connections from the whole soft limit.
//! - **Core dumps.** The keys are in memory. `dui run` turns dumps off with `PR_SET_DUMPABLE`.
//! - **Commands.** The node starts no process, so a service cannot be checked by a command.
//!
//! # Without the HTTP API
//!
//! With `default-features = false`, the node has no client port and no health port, and so no
//! tokens, TLS, dashboard or metrics. All else stays, also DNS and scheduled backups.

mod address;
mod catalog;
mod config;
mod error;
mod events;
#[cfg_attr(not(feature = "http"), path = "no_http.rs")]
mod http;
mod rotation;
mod server;
mod shared;
mod start;
mod tasks;

// For the binary `dui`. None of this is promised.
#[doc(hidden)]
pub mod backup;
#[doc(hidden)]
pub mod files;
#[doc(hidden)]
pub mod reload;
#[cfg(feature = "http")]
#[doc(hidden)]
pub use http::{host, owner};
#[doc(hidden)]
pub use {config::Program, config::allowed, start::ALWAYS};

pub use config::Config;
pub use dui_node::core::{
    ClusterName, Entry, Member, MemberState, NodeId, NodeName, Role, UserEvent,
};
pub use dui_node::health::{Condition, Health, Severity};
pub use dui_node::kv::Level;
pub use dui_node::{PeerPlace, Place, Provider};
pub use error::Error;
pub use events::{Event, Events};
pub use server::{Server, runtime};
pub use shared::Shared;

/// The types of [`Server::consistent`]. The requests are those of etcd.
pub mod consistent {
    pub use dui_node::kv::{
        Body, Change, CompactionRequest, Compare, CompareResult, CompareTarget, DeleteRangeRequest,
        Error as Refusal, Event, KeyValue, LeaseTtl, Operand, Operation, PutRequest, Range,
        RangeRequest, Record, RequestOp, Response, TxnRequest, WatchCreateRequest,
    };
    pub use dui_node::service::{
        Announced, Error, Lease, LeaseList, LeaseState, Lock, Renewed, Service, TxnOutcome, Watch,
    };
}

/// The types of [`Server::services`].
pub mod services {
    pub use dui_services::catalog::{
        Catalog, Check, Definition, Instance, Listed, Node, Status, Subnet,
    };
    pub use dui_services::{Error, Held, Services};
}
