//! Common: what the commands of several groups share.

pub(super) mod client;
pub(super) mod confirm;
pub(super) mod heir;
pub(super) mod heritage;
mod login;
pub(super) mod names;
pub(super) mod past;
pub(super) mod patience;
pub(super) mod phrases;
pub(super) mod plan;
pub(super) mod progress;
pub(super) mod scope;
pub(super) mod size;
pub(super) mod value;
