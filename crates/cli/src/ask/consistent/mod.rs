//! Consistent: the commands of the group "Work with consistent entries".

pub(super) mod compact;
pub(super) mod history;
pub(super) mod lease;
pub(super) mod revert;
mod then;
pub(super) mod txn;
