//! Past: whether a manager has run a group before. The manager needs this information when it
//! starts its Raft group.
//!
//! A manager that forgets its vote can vote twice. So if a manager has written a log
//! before, it must not start with an empty log. If a group is restarted in the same
//! process and its files are missing, the group continues from the data in memory.

use dui_disk::Directory;
use tokio::sync::watch;

use crate::state_machine::{Agreed, pieces};
use crate::store::{self, LogStore, Opened, StoreError};

/// Whether a manager has run a Raft group before. See the [module](self).
#[derive(Clone, Debug)]
pub enum Past {
    /// As far as the manager knows, it has never run the group. So the manager is allowed to create
    /// a new log.
    Unknown,
    /// The group has written a log before, so this log must exist.
    Written,
    /// The group ran earlier in this process, and has stopped.
    Stopped(StoppedGroup),
}

/// The state that a group had in memory when it stopped.
#[derive(Clone, Debug)]
pub struct StoppedGroup {
    pub(crate) log: LogStore,
    pub(crate) agreed: watch::Receiver<Agreed>,
}

impl Past {
    /// Opens the store of the group in this directory.
    pub(crate) fn open(self, dir: Directory) -> Result<Opened, StoreError> {
        match self {
            Past::Unknown => store::open(dir),
            Past::Written => store::open_written(dir),
            Past::Stopped(StoppedGroup { log, agreed }) => {
                let agreed = agreed.borrow().clone();
                match agreed.is_emptied {
                    true => store::open_written(dir),
                    false => store::open_again(dir, &log, || pieces(&agreed)),
                }
            }
        }
    }
}
