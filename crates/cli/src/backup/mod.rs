//! Backup: `dui backup` and `dui restore`.

pub(crate) mod command;
mod directory;
mod input;
mod progress;
mod restore;
mod save;

pub(crate) use input::{Contents, contents};
pub(crate) use restore::{restore, restore_at};
pub(crate) use save::backup;
