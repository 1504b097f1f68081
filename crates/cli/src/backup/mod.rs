//! Backup: `dui backup` and `dui restore`.

mod input;
mod progress;
mod restore;
mod save;

pub(crate) use restore::{restore, restore_at};
pub(crate) use save::backup;
