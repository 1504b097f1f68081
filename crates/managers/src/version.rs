//! Version: what all managers of a cluster can read and apply.
//!
//! The cluster version is a part of the replicated [`State`](crate::state::State), and never falls.
//! A new command, a new field of a record or snapshot, and a new rule of `apply` each need a new
//! version. Name it in [`Command::needs`], and let `apply` choose its rule by the state's version.

use std::fmt;

use dui_kv::Change;
use dui_kv::kind::Kind;

use crate::state::Command;

/// The version of a cluster, or the newest one that a build of dui can take part in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterVersion(pub u32);

impl ClusterVersion {
    /// Elections and views.
    pub const FIRST: Self = Self(1);
    /// Consistent entries. No record names this version: the first write to them reaches it.
    pub const ENTRIES: Self = Self(2);
    /// Every manager announces its version, refuses what it cannot read whole, and compares its
    /// copy with the others.
    pub const ANNOUNCED: Self = Self(3);
    /// The store [adopts](dui_kv::Adoption) entries with their revisions.
    pub const ADOPTION: Self = Self(4);
    /// The store has [users and roles](dui_kv::Auth), and every manager enforces them.
    pub const USERS: Self = Self(5);
    /// The store has tokens, invitations and hosts.
    #[doc(hidden)]
    pub const ROSTER: Self = Self(6);
    /// The store has Consul's flags, sessions and locks.
    #[doc(hidden)]
    pub const SESSIONS: Self = Self(7);
    /// Each version of an entry has its time and its caller.
    #[doc(hidden)]
    pub const STAMPS: Self = Self(8);
    /// The newest version that this build knows.
    pub const NEWEST: Self = Self::STAMPS;

    /// The change as a leader of this version writes it. A write never waits for its stamp.
    #[doc(hidden)]
    pub fn stamp(self, change: Change, wall_ms: u64, caller: impl FnOnce() -> String) -> Change {
        match self >= Self::STAMPS {
            true => change.stamped(wall_ms, caller),
            false => change,
        }
    }

    /// The version that a state must name to hold this store.
    pub(crate) fn of_store(kv: &dui_kv::Store) -> Option<Self> {
        let parts = [
            (Self::STAMPS, kv.has_stamps()),
            (Self::SESSIONS, kv.has_consul()),
            (Self::ROSTER, kv.roster().is_used()),
            (Self::USERS, kv.auth().is_used()),
        ];
        parts
            .into_iter()
            .find_map(|(version, is_used)| is_used.then_some(version))
    }
}

impl fmt::Display for ClusterVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Command {
    /// The first version that knows this command, and the name of the feature that it belongs to.
    pub fn needs(&self) -> (ClusterVersion, &'static str) {
        match self {
            Command::Decide { .. }
            | Command::Elected { .. }
            | Command::View { .. }
            | Command::Demote { .. } => (ClusterVersion::FIRST, "elections and views"),
            Command::Kv(command) => match command.change.as_ref().map_or(Kind::Plain, Change::kind)
            {
                Kind::Plain => (ClusterVersion::ENTRIES, "consistent entries"),
                Kind::Adoption(_) => (ClusterVersion::ADOPTION, "migration with revisions"),
                Kind::Users(_) => (ClusterVersion::USERS, "users and roles"),
                Kind::Roster(_) => (
                    ClusterVersion::ROSTER,
                    "tokens and invitations in the cluster",
                ),
                Kind::Consul(_) => (ClusterVersion::SESSIONS, "Consul's keys and sessions"),
                Kind::Stamped(_) => (ClusterVersion::STAMPS, "times and callers of changes"),
            },
        }
    }
}
