//! Locks: the commands of the group "Do something in one place at a time".

mod cooldown;
pub(super) mod held;
mod holder;
pub(super) mod list;
mod runs;
mod slot;
