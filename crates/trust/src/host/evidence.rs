//! Evidence: why a manager with prepared secrets must not found a cluster, although it has none.
//!
//! Such a manager still joins a cluster that it finds, and takes a restore. A founding needs all
//! expected managers, so one that knows better stops it.

use crate::bugs::{self, Bug};

/// What a manager sees around it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Evidence {
    /// Whether its directory for backups has any.
    pub has_backups: bool,
    /// How many managers its settings name: the entries of `--join`, or else their addresses.
    pub named: usize,
    /// Whether this host is one of those.
    pub is_named: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bar {
    /// The cluster has had an earlier life, and an empty one would hide its loss.
    Backups,
    /// The named managers can make a cluster without this one, and may have done so.
    Outsider,
}

impl Evidence {
    /// `founders` is the number of managers that make a cluster.
    pub fn bar(self, founders: u32) -> Option<Bar> {
        let is_outsider = !self.is_named && self.named >= founders as usize;
        if self.has_backups && !bugs::has(Bug::IgnoresBackups) {
            Some(Bar::Backups)
        } else {
            (is_outsider && !bugs::has(Bug::OutsiderFounds)).then_some(Bar::Outsider)
        }
    }
}
