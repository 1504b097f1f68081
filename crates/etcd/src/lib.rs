//! The API of etcd on a dui node: gRPC, and JSON as in etcd's gateway.
//!
//! Every node serves this API, so a client can use any node. [`Etcd`] translates its requests to
//! the node's [service](dui_node::service), which finds the leader. The crate `dui-api` implements
//! the client port. The port checks the client's [`Access`], and then calls this crate:
//!
//! ```text
//!   client port ─ /etcdserverpb.KV/Put ─▶ Etcd::grpc ─┐
//!               ─ /v3/kv/put ───────────▶ Etcd::json ─┼▶ Service
//!               ─ /v1/consistent ─────────────────────┘
//! ```

mod auth;
mod backup;
mod caller;
mod calls;
mod client_urls;
mod cluster;
mod codec;
mod direct;
mod election;
mod error;
mod gateway;
mod grpc;
mod gzip;
mod handled;
mod health;
mod kv;
mod leaderless;
mod lease;
mod lock;
mod maintenance;
mod memory;
mod methods;
mod older;
mod once;
mod proto;
mod range_stream;
mod reply;
mod service;
mod snapshot;
mod tunnels;
mod unary;
mod watch;

pub use caller::Caller;
pub use codec::Responses;
pub use dui_node::service::{Looked, Queue, Queues, Shown, Standing, Wanted, lock_key};
pub use error::{Problem, status};
pub use gateway::in_json;
pub use handled::{Handled, HandledCalls, MethodId};
pub use lock::{LIST, LOOK, WAIT};
pub use memory::overloaded;
pub use methods::{Access, Length};
pub use reply::Claimed;
pub use service::{ClientPort, Etcd, Login, Settings};
pub use snapshot::{BadSnapshot, SnapshotContent, SnapshotFile, is_snapshot};
