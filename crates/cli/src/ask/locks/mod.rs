//! Locks: the commands of the group "Do something in one place at a time".

pub(super) mod held;
mod holder;
mod job_store;
pub(super) mod list;
mod runs;
mod shared_tie;
mod slot;
