//! Service: consistent entries, leases, watches, locks and elections, on any node.
//!
//! A [`Service`] finds the node that can carry out a request, and repeats the request while that is
//! safe. It never executes a write twice. gRPC, the JSON gateway and `/v1` translate to it.
//!
//! ```
//! # use std::time::Duration;
//! # async fn example(node: dui_node::Handle) -> Result<(), dui_node::service::Error> {
//! let service = node.service();
//! let lock = service.lock("nightly", Duration::from_secs(10)).await?;
//! lock.put("report", "done").await?;
//! lock.release().await?;
//! assert!(service.get("report").await?.is_some());
//! # Ok(())
//! # }
//! ```

mod access;
#[doc(hidden)]
pub mod consul;
mod decode;
mod download;
mod entries;
mod error;
mod forward;
mod gathering;
mod history;
#[doc(hidden)]
pub mod incident;
mod keeper;
mod leases;
mod listed;
mod lock;
#[doc(hidden)]
pub mod maintenance;
mod reply;
mod report;
mod rights;
#[doc(hidden)]
pub mod roster;
mod route;
mod share;
mod state;
mod tie_list;
mod ties;
#[doc(hidden)]
pub mod top;
mod watch;

pub use access::Service;
pub use entries::{TxnOutcome, is_read_only};
pub use error::Error;
#[doc(hidden)]
pub use error::Limit;
pub use forward::method::Method;
pub use forward::older::{Client, Items, OlderLeader};
pub(crate) use forward::scout::find_ways;
pub(crate) use forward::serve::serve;
pub use keeper::Lease;
pub use leases::{LeaseId, LeaseList, LeaseQuery, LeaseState, RENEWALS_MAX, Renewed};
pub use lock::election::{Announced, Campaign, Elected};
pub use lock::held_lock::Lock;
#[doc(hidden)]
pub use lock::holding;
pub use lock::queue::{Place, lock_key};
pub use lock::rounds::{Standing, Wanted};
pub use lock::shown::{Looked, Queue, Queues, Shown};
#[doc(hidden)]
pub use lock::{entry::Entered, queue::is_stray, rounds::Round};
pub use reply::{Encoded, Reply};
pub use rights::accounts::{AccountQuery, Accounts};
pub use rights::identity::{Granted, Identity, Sender};
pub use rights::login::LoggedIn;
pub use rights::rules::Doorkeeper;
pub(crate) use state::State;
pub use watch::messages::{WatchRequest, Watched};
pub use watch::resuming::Watch;
pub use watch::session::WatchReply;
