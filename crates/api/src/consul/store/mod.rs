//! Store: Consul's routes for keys, transactions and sessions. They translate to [`dui_kv::consul`].

mod array;
mod call;
pub(crate) mod keys;
pub(crate) mod reaper;
pub(crate) mod sessions;
pub(crate) mod txn;
mod wire;

pub(crate) use wire::{has, refuse};
