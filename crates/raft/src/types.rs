//! Types: the type parameters of the Raft library.
//!
//! A Raft id is a node id. An id is never reused: a manager that starts without its old
//! data gets a new id. The Raft configuration contains no addresses. Each request is sent
//! to the current address of the node with that id.

use std::fmt;

use dui_core::NodeId;
use dui_managers::ids::ManagerKind;
use dui_managers::state::{Command, Outcome};
use dui_managers::version::ClusterVersion;
use openraft::EntryPayload;

use crate::runtime::Runtime;

/// A node id, in the form that the Raft library requires.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RaftId(pub NodeId);

impl fmt::Display for RaftId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for RaftId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl From<u64> for RaftId {
    fn from(id: u64) -> Self {
        Self(NodeId(id.into()))
    }
}

/// What a leader proposes in a record of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Proposal {
    /// Changes the agreed state.
    Command(Command),
    /// Raises the cluster version.
    Version(ClusterVersion),
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Command(command) => command.fmt(f),
            Self::Version(version) => write!(f, "cluster version {version}"),
        }
    }
}

/// The first cluster version that knows this record.
pub(crate) fn version_of(entry: &Entry) -> ClusterVersion {
    match &entry.payload {
        EntryPayload::Normal(Proposal::Command(command)) => command.needs().0,
        EntryPayload::Normal(Proposal::Version(version)) => *version,
        EntryPayload::Blank | EntryPayload::Membership(_) => ClusterVersion::FIRST,
    }
}

openraft::declare_raft_types!(
    /// The type configuration that dui passes to openraft.
    pub Types:
        D = Proposal,
        R = Outcome,
        NodeId = RaftId,
        Node = ManagerKind,
        AsyncRuntime = Runtime,
);

pub(crate) type Vote = openraft::type_config::alias::VoteOf<Types>;
pub(crate) type LogId = openraft::type_config::alias::LogIdOf<Types>;
pub(crate) type Entry = openraft::type_config::alias::EntryOf<Types>;
pub(crate) type Membership = openraft::Membership<RaftId, ManagerKind>;
pub(crate) type StoredMembership = openraft::type_config::alias::StoredMembershipOf<Types>;
pub(crate) type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<Types>;
