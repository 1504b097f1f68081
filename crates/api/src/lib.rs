//! The HTTP API of a dui node: JSON, Server-Sent Events, OpenAPI, health and metrics. The crate
//! also serves etcd's API, over gRPC and JSON.
//!
//! New programs use the crate `dui`. What this crate has released keeps working.
//!
//! There are two routers. [`client_router`] serves the routes that control the node,
//! and refuses unauthorized clients. [`health_router`] answers the probes of
//! orchestrators, and its responses contain no secrets. Both routers use the node
//! through its [`Handle`](dui_node::Handle), and store nothing themselves.
//!
//! ```no_run
//! # async fn example(handle: dui_node::Handle) -> std::io::Result<()> {
//! let listener = tokio::net::TcpListener::bind("127.0.0.1:7777").await?;
//! let app = dui_api::App::new(handle, dui_api::Settings {
//!     open: false,
//!     metrics_token: false,
//!     insecure: false,
//!     requests_per_second: None,
//!     max_concurrent_streams: None,
//!     client_address: listener.local_addr()?,
//!     health_address: "127.0.0.1:8888".parse().expect("an address"),
//!     drain: std::time::Duration::ZERO,
//! });
//! let stop = async { tokio::signal::ctrl_c().await.unwrap_or_default() };
//! dui_api::serve(listener, dui_api::client_router(app), stop).await;
//! # Ok(())
//! # }
//! ```

mod access;
mod app;
mod backups;
mod consistent;
mod consul;
mod control;
mod etcd;
mod exchange;
mod indexes;
mod log_limit;
mod metrics;
mod queries;
mod requests;
mod route;
mod routes;
mod server;
mod services;
mod shared;
#[doc(hidden)]
pub mod tasks;
#[doc(hidden)]
pub mod trust;
mod ui;
mod wakers;
mod watch;

pub use access::auth::{BadLine, BadPrefixes, BadToken, Role, Token, Tokens, UnknownRole};
pub use app::{App, Settings, WATCHERS_MAX};
#[doc(hidden)]
pub use consistent::history::history_page;
#[doc(hidden)]
pub use consul::files::ConsulFiles;
pub use control::doctor::diagnosis;
#[doc(hidden)]
pub use exchange::key_text::key_text;
pub use log_limit::LogLimit;
pub use routes::{client_router, health_router};
pub use server::port::Port;
pub use server::serve::{serve, serve_moving};
pub use server::tls::{BadTls, Tls};
pub use services::access::service_prefix;
pub use shared::TTL_MAX;
#[doc(inline)]
pub use tasks::tell_status;
