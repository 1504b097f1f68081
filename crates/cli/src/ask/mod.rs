//! Ask: the commands that send requests to a running node.
//!
//! Each command prints the answer as a table for people, or as JSON for programs. Each folder is a
//! group of `dui --help`. No group imports another one: what they share is in `common`.

mod cluster;
mod common;
mod consistent;
mod data;
mod locks;
mod nodes;
mod operation;
mod setup;

pub(crate) use cluster::endpoints::endpoints;
pub(crate) use cluster::leader::leader;
pub(crate) use cluster::managers::managers;
pub(crate) use cluster::members::{Marks, members, table};
pub(crate) use cluster::status::status;
pub(crate) use cluster::timeline::timeline;
pub(crate) use cluster::top::top;
pub(crate) use cluster::views::views;
pub(crate) use cluster::watch::watch;
pub(crate) use cluster::why::why;
pub(crate) use common::client::{client, client_at, client_of_one, client_of_owner, given};
pub(crate) use common::heir::inherited;
pub(crate) use common::heritage::Heritage;
pub(crate) use common::patience::patiently;
pub(crate) use consistent::compact::compact;
pub(crate) use consistent::history::history;
pub(crate) use consistent::lease::lease;
pub(crate) use consistent::revert::revert;
pub(crate) use consistent::txn::txn;
#[cfg(feature = "measure")]
pub(crate) use data::entries::write_options;
pub(crate) use data::entries::{delete, get, list, put};
pub(crate) use data::events::{event, events};
pub(crate) use data::export::export;
pub(crate) use data::import::import;
pub(crate) use data::query::query;
pub(crate) use locks::held::{elect, lock};
pub(crate) use locks::list::{elections, locks};
pub(crate) use nodes::health::health;
pub(crate) use nodes::leave::leave;
pub(crate) use operation::expel::{expel, rotate};
pub(crate) use operation::forget::forget;
pub(crate) use operation::keys::keys;
pub(crate) use operation::recover::recover;
pub(crate) use setup::access::{ca, create_token, invite, revoke_token, tokens};
pub(crate) use setup::rights::rights;
