//! Backup: the backups that a node makes by itself.

pub(crate) mod command;
mod files;
pub(crate) mod schedule;
mod title;

pub use files::backups_in;
pub use title::Title;
