//! Backup: `dui backup` and `dui restore`.

mod input;
mod progress;
mod restore;
mod save;

pub(crate) use restore::restore;
pub(crate) use save::backup;
