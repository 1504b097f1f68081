//! Tests the responses, the effects and the errors of the API on real nodes.

#![allow(clippy::unwrap_used)]

mod browsing;
mod callers;
mod certificates;
mod consistent;
mod etcd;
mod functions;
mod http2;
mod keys;
mod large;
mod leading;
mod limits;
mod locking;
mod metrics;
mod nodes;
mod paging;
mod pressing;
mod proxies;
mod querying;
mod recovering;
mod refusals;
mod revoking;
mod rights;
mod services;
mod shared;
mod story;
mod strangers;
mod tls;
mod tokens;
mod watching;
