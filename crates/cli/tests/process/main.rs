//! Tests of the real binary on loopback.
//!
//! Each test has its own cluster name and its own ports. So tests can run at the
//! same time, and their nodes do not find one another.

#![allow(clippy::unwrap_used)]

mod asking;
mod backups;
mod bench;
mod browsing;
mod cluster;
mod completing;
mod composing;
mod config;
mod confirming;
mod consistent;
mod consul;
mod doctor;
mod embedding;
mod exporting;
mod following;
mod goodbye;
mod handling;
mod hardship;
mod health;
mod impostor;
mod leading;
mod locking;
mod lookup;
mod managers_key;
mod meeting;
mod migrating;
mod naming;
mod on_leader;
mod openssl;
mod outliving;
mod plumbing;
mod ports;
mod querying;
mod recovering;
mod rotation;
mod services;
mod sessions;
mod shared;
mod sim;
mod supervised;
mod terminal;
mod tls;
mod tokens;
mod up;
mod zones;
