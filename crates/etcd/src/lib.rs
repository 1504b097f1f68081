//! The API of etcd on a dui node: gRPC, and JSON as in etcd's gateway.
//!
//! Every node serves this API, so a client can use any node. [`Etcd`] finds the node that can carry
//! out a request. That is either the local node or the leader. The crate `dui-api` implements the
//! client port. The port checks the client's [`Access`], and then passes the request to this crate:
//!
//! ```text
//!   client port ─ /etcdserverpb.KV/Put ─▶ Etcd::grpc ─┐
//!               ─ /v3/kv/put ───────────▶ Etcd::json ─┼▶ the entries, here or at the leader
//!               ─ /v1/consistent ───────▶ Etcd::unary ┘
//! ```

mod auth;
mod backup;
mod caller;
mod calls;
mod cluster;
mod codec;
mod direct;
mod election;
mod error;
mod gateway;
mod grpc;
mod health;
mod kv;
mod leaderless;
mod lease;
mod lock;
mod maintenance;
mod memory;
mod methods;
mod once;
mod proto;
mod reply;
mod service;
mod snapshot;
mod tunnels;
mod unary;
mod watch;

pub use caller::Caller;
pub use codec::Responses;
pub use error::Problem;
pub use gateway::in_json;
pub use lock::queue::lock_key;
pub use lock::rounds::{Standing, WAIT, Wanted};
pub use lock::shown::{LIST, LOOK, Looked, Queue, Queues, Shown};
pub use memory::overloaded;
pub use methods::{Access, Length};
pub use reply::Claimed;
pub use service::{ClientPort, Etcd, Login, Settings};
