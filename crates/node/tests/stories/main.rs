//! Tests of whole nodes. Several nodes run in one process, and use real sockets on
//! loopback.

#![allow(clippy::unwrap_used)]

mod agreement;
mod bad_input;
mod cluster;
mod consistent;
mod forgetting;
mod intruder;
mod lasting;
mod lies;
mod managers_key;
mod queries;
mod recovery;
mod rotation;
mod service;
mod shared;
mod stuck;
mod town;
mod withdrawals;
