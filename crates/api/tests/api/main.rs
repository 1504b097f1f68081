//! Tests of the API on real nodes: its answers, its effects and its errors.

#![allow(clippy::unwrap_used)]

mod callers;
mod certificates;
mod consistent;
mod etcd;
mod examples;
mod http2;
mod keys;
mod leading;
mod limits;
mod locking;
mod metrics;
mod nodes;
mod pressing;
mod querying;
mod recovering;
mod refusals;
mod shared;
mod story;
mod strangers;
mod tls;
mod tokens;
mod watching;
