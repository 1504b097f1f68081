//! Host: a data directory that `dui init` or `dui join` has set up. This is the I/O of
//! `dui_trust::host`.
//!
//! `setup` fills the directory, and completes the settings from it. `renewer` keeps it current while
//! the node runs. `home` lets the commands on this host find it.

mod evidence;
mod founding;
pub mod home;
mod host_file;
mod join;
mod managers;
mod renewer;
mod setup;

pub(super) use evidence::weigh_evidence;
pub use founding::prepare;
pub use host_file::{awaits_backup, saved_secrets};
pub(crate) use renewer::Renewer;
pub(crate) use setup::{Host, Settled};
