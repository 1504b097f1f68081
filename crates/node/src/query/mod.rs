//! Query: lets a program send queries to other nodes, where other programs answer them.
//!
//! A node sends a separate request to each member, all at the same time, and waits for the answers
//! until a deadline. Nodes store neither queries nor answers. Each query has a name. A program
//! registers either for one name or for all names. On each node, only one program receives the
//! query. If the sender cannot reach a member, a voter passes the query on.

mod ask;
mod desk;
mod proxy;
mod service;
mod wire;

use std::time::Duration;

pub use ask::{Answer, NoAnswer, Queries};
pub(crate) use desk::Desk;
pub use desk::Query;
pub(crate) use proxy::ProxyService;
pub(crate) use service::QueryService;
pub(crate) use wire::with_fallback_query;

/// The maximum payload size of a query or an answer, in bytes.
pub const QUERY_BYTES_MAX: usize = 8 << 10;
/// The maximum length of a query's name, in bytes.
const NAME_BYTES_MAX: usize = 128;
/// The longest time that a node waits for answers.
pub const QUERY_TIME_MAX: Duration = Duration::from_secs(60);

/// The name of a query. A node that serves the API answers it with the URL of its client port.
/// A leader that does not answer it hands over to a manager that does.
pub const CLIENT_URL_QUERY: &str = "dui/client-url";
/// If [`CLIENT_URL_QUERY`] has this payload, a node without the API sends the payload back.
pub(crate) const NO_API: &[u8] = b"no API";
