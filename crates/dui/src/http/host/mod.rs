//! Host: a data directory that `dui init` or `dui join` has set up.
//!
//! `setup` fills it, and completes the settings from it. `keeper` keeps it current while the node
//! runs. `home` lets the commands on this host find it.

pub mod home;
mod keeper;
mod managers;
mod papers;
mod setup;

pub(crate) use keeper::Keeper;
pub use papers::{awaits_backup, saved_secrets};
pub(crate) use setup::{Host, Settled};
