//! Data: the commands of the group "Share entries, events and queries".

mod consistent;
pub(super) mod entries;
pub(super) mod events;
pub(super) mod export;
pub(super) mod import;
mod key_list;
mod prefix;
pub(super) mod query;
