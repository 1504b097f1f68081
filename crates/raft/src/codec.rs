//! Codec: encodes the records of the managers' log. It also encodes the data that the Raft library
//! stores with these records.
//!
//! The encoding is Protocol Buffers. A record is one message. Some of its fields are defined here,
//! and the fields of a [`Command`] are defined in `dui-managers`. The decoder refuses a record
//! with an unknown field, at any depth. If it skipped the field, managers of different versions
//! could have different states.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Buf;
use dui_core::NodeId;
use dui_managers::ids::ManagerKind;
use dui_managers::state::Command;
use dui_managers::state::format::{BadRecord, id_in, ids_in, ids_out, version_in};
use openraft::EntryPayload;
use prost::Message;

use crate::types::{Entry, LogId, Membership, RaftId, StoredMembership, Vote, raise_to, raised_by};

/// The fields of a record. A field number is never reused for another meaning.
pub(crate) mod proto {
    use prost::Message;

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct Vote {
        #[prost(uint64, tag = "1")]
        pub(crate) term: u64,
        #[prost(bytes = "vec", tag = "2")]
        pub(crate) node: Vec<u8>,
        #[prost(bool, tag = "3")]
        pub(crate) committed: bool,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct LogId {
        #[prost(uint64, tag = "1")]
        pub(crate) term: u64,
        #[prost(bytes = "vec", tag = "2")]
        pub(crate) node: Vec<u8>,
        #[prost(uint64, tag = "3")]
        pub(crate) index: u64,
    }

    /// A record of the log. The field numbers 3 to 14 are reserved for commands.
    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct Entry {
        #[prost(message, optional, tag = "1")]
        pub(crate) id: Option<LogId>,
        #[prost(message, optional, tag = "2")]
        pub(crate) membership: Option<Membership>,
        /// Set if the record intentionally has no command.
        #[prost(bool, tag = "15")]
        pub(crate) blank: bool,
        /// The new cluster version; 0 in all other records.
        #[prost(uint32, tag = "16")]
        pub(crate) version: u32,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct Membership {
        #[prost(message, repeated, tag = "1")]
        pub(crate) configs: Vec<Ids>,
        #[prost(message, optional, tag = "2")]
        pub(crate) nodes: Option<Ids>,
        /// The managers in `nodes` that have no disk.
        #[prost(message, optional, tag = "3")]
        pub(crate) ephemeral: Option<Ids>,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct StoredMembership {
        #[prost(message, optional, tag = "1")]
        pub(crate) id: Option<LogId>,
        #[prost(message, optional, tag = "2")]
        pub(crate) membership: Option<Membership>,
    }

    /// A list of node ids. The ids are concatenated, 16 bytes each.
    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct Ids {
        #[prost(bytes = "vec", tag = "1")]
        pub(crate) ids: Vec<u8>,
    }
}

// --- encoding ---

pub(crate) fn vote_out(vote: &Vote) -> proto::Vote {
    let leader = vote.leader_id();
    proto::Vote {
        term: leader.term,
        node: ids_out([leader.node_id.0]),
        committed: vote.is_committed(),
    }
}

pub(crate) fn log_id_out(id: &LogId) -> proto::LogId {
    proto::LogId {
        term: id.leader_id.term,
        node: ids_out([id.leader_id.node_id.0]),
        index: id.index,
    }
}

/// Encodes a record of the log.
pub(crate) fn encode_entry(entry: &Entry) -> Vec<u8> {
    let mut out = proto::Entry {
        id: Some(log_id_out(&entry.log_id)),
        ..proto::Entry::default()
    };
    let command = match &entry.payload {
        EntryPayload::Normal(command) if let Some(version) = raised_by(command) => {
            out.version = version.0;
            None
        }
        EntryPayload::Normal(command) => Some(command),
        EntryPayload::Membership(membership) => {
            out.membership = Some(membership_out(membership));
            None
        }
        EntryPayload::Blank => {
            out.blank = true;
            None
        }
    };
    let mut bytes = Vec::with_capacity(out.encoded_len() + command.map_or(0, Command::encoded_len));
    out.encode_raw(&mut bytes);
    if let Some(command) = command {
        command.encode_to(&mut bytes);
    }
    bytes
}

fn membership_out(membership: &Membership) -> proto::Membership {
    let ids = |ids: &mut dyn Iterator<Item = RaftId>| proto::Ids {
        ids: ids_out(ids.map(|id| id.0)),
    };
    let configs = membership.get_joint_config().iter();
    let nodes = || membership.nodes();
    let ephemeral = nodes().filter(|(_, kind)| kind.ephemeral);
    proto::Membership {
        configs: configs.map(|of| ids(&mut of.iter().copied())).collect(),
        nodes: Some(ids(&mut nodes().map(|(id, _)| *id))),
        ephemeral: Some(ids(&mut ephemeral.map(|(id, _)| *id))),
    }
}

pub(crate) fn stored_membership_out(stored: &StoredMembership) -> proto::StoredMembership {
    proto::StoredMembership {
        id: stored.log_id().as_ref().map(log_id_out),
        membership: Some(membership_out(stored.membership())),
    }
}

// --- decoding ---

pub(crate) fn vote_in(vote: &proto::Vote) -> Result<Vote, BadRecord> {
    let node = RaftId(id_in(&vote.node)?);
    Ok(if vote.committed {
        Vote::new_committed(vote.term, node)
    } else {
        Vote::new(vote.term, node)
    })
}

pub(crate) fn log_id_in(id: &proto::LogId) -> Result<LogId, BadRecord> {
    let leader = openraft::impls::leader_id_adv::LeaderId {
        term: id.term,
        node_id: RaftId(id_in(&id.node)?),
    };
    Ok(LogId::new(leader, id.index))
}

/// Decodes a record of the log.
pub(crate) fn decode_entry(bytes: impl Buf + Clone) -> Result<Entry, BadRecord> {
    let length = bytes.remaining();
    let entry = proto::Entry::decode(bytes.clone()).map_err(|_| BadRecord("not readable"))?;
    let id = entry.id.as_ref().ok_or(BadRecord("an entry without id"))?;
    let membership = entry.membership.as_ref().map(membership_in).transpose()?;
    let command = Command::decode_from(bytes)?;
    if entry.encoded_len() + command.as_ref().map_or(0, Command::encoded_len) < length {
        return Err(BadRecord::UNKNOWN);
    }
    let payload = match (membership, command, version_in(entry.version)?, entry.blank) {
        (Some(membership), None, None, false) => EntryPayload::Membership(membership),
        (None, Some(command), None, false) => EntryPayload::Normal(command),
        (None, None, Some(version), false) => EntryPayload::Normal(raise_to(version)),
        (None, None, None, true) => EntryPayload::Blank,
        _ => return Err(BadRecord::UNKNOWN),
    };
    let log_id = log_id_in(id)?;
    Ok(Entry { log_id, payload })
}

fn membership_in(membership: &proto::Membership) -> Result<Membership, BadRecord> {
    let configs = membership.configs.iter().map(|of| {
        let ids = ids_in(&of.ids)?.into_iter().map(RaftId);
        Ok(ids.collect::<BTreeSet<_>>())
    });
    let configs = configs.collect::<Result<Vec<_>, _>>()?;
    let list = |ids: &Option<proto::Ids>| ids_in(ids.as_ref().map_or(&[], |ids| &ids.ids));
    let nodes = list(&membership.nodes)?;
    let ephemeral = list(&membership.ephemeral)?;
    let kind = |id: &NodeId| ManagerKind {
        ephemeral: ephemeral.contains(id),
    };
    let nodes = nodes.into_iter().map(|id| (RaftId(id), kind(&id)));
    let nodes: BTreeMap<RaftId, ManagerKind> = nodes.collect();
    if configs.is_empty() && nodes.is_empty() {
        return Ok(Membership::default());
    }
    Membership::new(configs, nodes).map_err(|_| BadRecord("an impossible membership"))
}

pub(crate) fn stored_membership_in(
    stored: &proto::StoredMembership,
) -> Result<StoredMembership, BadRecord> {
    let id = stored.id.as_ref().map(log_id_in).transpose()?;
    let membership = stored.membership.as_ref().map(membership_in).transpose()?;
    Ok(StoredMembership::new(id, membership.unwrap_or_default()))
}
