//! Services on a running node: the I/O around [`dui_catalog`].
//!
//! New programs use the crate `dui`. What this crate has released keeps working.
//!
//! This crate follows the node's events, runs the checks, writes the shared entries, keeps the
//! registrations in the data directory, and serves DNS.
//!
//! ```
//! use dui_services::catalog::Definition;
//! use dui_services::{Options, Services};
//!
//! # async fn example(node: dui_node::Node) -> Result<(), Box<dyn std::error::Error>> {
//! let services = Services::start(node.handle(), Options::default()).await?;
//! // The instance is listed until `held` is dropped.
//! let held = services.hold(Definition::new("web", 8080)).await?;
//! services.ready().await?;
//! for db in services.look_up("db")?.iter().filter(|it| it.is_healthy()) {
//!     println!("{}:{}", db.address(), db.instance.port);
//! }
//! # Ok(())
//! # }
//! ```

mod checks;
mod dns;
mod follow;
mod grpc;
mod http;
mod job;
mod news;
mod options;
mod publish;
mod registry;
mod services;
mod state;
mod tls;
mod udp;

pub use dns::Dns;
#[doc(hidden)]
pub use dns::DnsToken;
pub use dui_catalog as catalog;
pub use options::{Options, Outcome, RunCommand};
pub use services::{Held, Services};
pub use state::Error;
