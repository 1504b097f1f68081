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

/// Ids from this one on stand for cluster versions. A random id does not begin with 96 set bits.
const VERSION_IDS: u128 = u128::MAX << u32::BITS;

/// The record that raises the cluster version, as it is held in memory.
///
/// Programs that read the log match on [`Command`] exhaustively, so it cannot get a variant. They
/// see a command without an effect. Files and messages have a field of its own for the version.
pub(crate) fn raise_to(version: ClusterVersion) -> Command {
    Command::Demote {
        manager: NodeId(VERSION_IDS + u128::from(version.0)),
        demoted: false,
    }
}

/// The inverse of [`raise_to`].
pub(crate) fn raised_by(command: &Command) -> Option<ClusterVersion> {
    let Command::Demote {
        manager,
        demoted: false,
    } = command
    else {
        return None;
    };
    let version = manager.0.checked_sub(VERSION_IDS)?;
    version.try_into().ok().map(ClusterVersion)
}

/// The first cluster version that knows this record.
pub(crate) fn version_of(entry: &Entry) -> ClusterVersion {
    match &entry.payload {
        EntryPayload::Normal(command) => raised_by(command).unwrap_or(command.needs().0),
        EntryPayload::Blank | EntryPayload::Membership(_) => ClusterVersion::FIRST,
    }
}

openraft::declare_raft_types!(
    /// The type configuration that dui passes to openraft.
    pub Types:
        D = Command,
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
