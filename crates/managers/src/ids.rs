//! Ids: the id of a cluster, and the kind of a manager.

use std::fmt;

/// The id of a cluster. The proposal to create the cluster has the same id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ClusterId(pub u128);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// The kind of a manager: whether it has a data directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ManagerKind {
    /// Whether the manager has no data directory. Its id is then new at each start.
    pub ephemeral: bool,
}
