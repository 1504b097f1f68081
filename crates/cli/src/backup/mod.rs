//! Backup: `dui backup` and `dui restore`, and the backups that a node makes by itself.

mod input;
mod restore;
mod save;
mod schedule;
mod title;

pub(crate) use restore::restore;
pub(crate) use save::backup;
pub(crate) use schedule::Schedule;
