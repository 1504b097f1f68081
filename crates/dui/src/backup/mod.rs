//! Backup: the backups that a node makes by itself.

pub(crate) mod command;
pub(crate) mod schedule;
mod title;

pub use title::Title;
