//! Ask: the commands that send requests to a running node.
//!
//! Each command prints the answer as a table for people, or as JSON for programs.

mod acts;
mod client;
mod cluster;
mod consistent;
mod entries;
mod events;
mod export;
mod follow;
mod handlers;
mod held;
mod import;
mod keys;
mod known_entries;
mod leader;
mod lease;
mod locks;
mod managers;
mod managers_keys;
mod members;
mod names;
mod prefix;
mod progress;
mod query;
mod recover;
mod size;
mod source;
mod status;
mod told;
mod txn;
mod value;
mod views;
mod watch;
mod why;

pub(crate) use acts::{forget, health, leave};
pub(crate) use client::{client, client_at, client_of_one, given};
pub(crate) use consistent::compact;
pub(crate) use entries::{delete, get, list, put, write_options};
pub(crate) use events::{event, events};
pub(crate) use export::export;
pub(crate) use held::{elect, lock};
pub(crate) use import::import;
pub(crate) use keys::keys;
pub(crate) use leader::leader;
pub(crate) use lease::lease;
pub(crate) use locks::{elections, locks};
pub(crate) use managers::managers;
pub(crate) use members::{Marks, members, table};
pub(crate) use query::query;
pub(crate) use recover::recover;
pub(crate) use status::status;
pub(crate) use txn::txn;
pub(crate) use views::views;
pub(crate) use watch::watch;
pub(crate) use why::why;
