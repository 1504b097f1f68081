//! Format: how commands and the agreed state are encoded.
//!
//! The encoding is Protocol Buffers, but nothing unknown is skipped: a manager that skipped a field
//! would hold another state than its peers. The crate `dui-raft` adds its own fields to the same
//! messages, so the two crates must use different field numbers. A number is never reused.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::iter;
use std::sync::Arc;

use dui_core::NodeId;
use prost::Message;

use super::command::{Command, Gone, VIEW_CHANGES_MAX, ViewMember};
use super::{Election, State, View};
use crate::bootstrap::Decision;
use crate::ids::ClusterId;
use crate::version::ClusterVersion;

/// The maximum number of members in a view that lists all members.
const MEMBERS_MAX: usize = 65_536;

/// A decoding error: the bytes are invalid, or a newer version of dui has written them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no record of the managers' log: {0}")]
pub struct BadRecord(pub &'static str);

impl BadRecord {
    /// The bytes hold something that this version would have to skip.
    pub const UNKNOWN: Self = Self(dui_kv::BadSnapshot::UNKNOWN.0);
}

/// Decodes a message that dui has encoded, and skips nothing. A skipped field, at any depth, leaves
/// the message shorter than its bytes.
///
/// # Errors
/// [`BadRecord`], if this version cannot read the whole message.
pub fn whole<M: Message + Default>(bytes: &[u8]) -> Result<M, BadRecord> {
    let message = M::decode(bytes).map_err(|_| BadRecord("not readable"))?;
    match message.encoded_len() < bytes.len() {
        true => Err(BadRecord::UNKNOWN),
        false => Ok(message),
    }
}

/// Decodes a cluster version. 0 stands for none.
///
/// # Errors
/// [`BadRecord::UNKNOWN`], if this build cannot take part in a cluster of that version.
pub fn version_in(version: u32) -> Result<Option<ClusterVersion>, BadRecord> {
    match ClusterVersion(version) {
        ClusterVersion(0) => Ok(None),
        version if version > ClusterVersion::NEWEST => Err(BadRecord::UNKNOWN),
        version => Ok(Some(version)),
    }
}

/// The Protocol Buffers messages.
pub(crate) mod proto {
    use prost::Message;

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct Command {
        #[prost(message, optional, tag = "3")]
        pub(crate) decide: Option<Decide>,
        #[prost(message, optional, tag = "4")]
        pub(crate) elected: Option<Elected>,
        #[prost(message, optional, tag = "5")]
        pub(crate) view: Option<Change>,
        #[prost(message, optional, tag = "6")]
        pub(crate) demote: Option<Demote>,
        /// An encoded [`dui_kv::Command`].
        #[prost(bytes = "bytes", optional, tag = "7")]
        pub(crate) kv: Option<prost::bytes::Bytes>,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct Decide {
        #[prost(bool, tag = "1")]
        pub(crate) created: bool,
        #[prost(uint64, tag = "2")]
        pub(crate) base: u64,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct Elected {
        #[prost(bytes = "vec", tag = "1")]
        pub(crate) leader: Vec<u8>,
        #[prost(uint64, tag = "2")]
        pub(crate) term: u64,
        #[prost(uint64, tag = "3")]
        pub(crate) above: u64,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct Change {
        #[prost(message, repeated, tag = "1")]
        pub(crate) joined: Vec<ViewMember>,
        #[prost(message, repeated, tag = "2")]
        pub(crate) gone: Vec<Gone>,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct Demote {
        #[prost(bytes = "vec", tag = "1")]
        pub(crate) manager: Vec<u8>,
        #[prost(bool, tag = "2")]
        pub(crate) demoted: bool,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct ViewMember {
        #[prost(bytes = "vec", tag = "1")]
        pub(crate) id: Vec<u8>,
        #[prost(string, tag = "2")]
        pub(crate) name: String,
        #[prost(string, tag = "3")]
        pub(crate) address: String,
        #[prost(bool, tag = "4")]
        pub(crate) manager: bool,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct Gone {
        #[prost(bytes = "vec", tag = "1")]
        pub(crate) id: Vec<u8>,
        #[prost(bool, tag = "2")]
        pub(crate) left: bool,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct View {
        #[prost(uint64, tag = "1")]
        pub(crate) number: u64,
        #[prost(uint64, tag = "2")]
        pub(crate) revision: u64,
        #[prost(message, optional, tag = "3")]
        pub(crate) change: Option<Change>,
    }

    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct State {
        /// The decision on the bootstrap proposal. 0: undecided, 1: created, 2: abandoned.
        #[prost(uint32, tag = "3")]
        pub(crate) decision: u32,
        #[prost(uint64, tag = "4")]
        pub(crate) revision: u64,
        #[prost(message, optional, tag = "5")]
        pub(crate) elected: Option<Elected>,
        #[prost(uint64, tag = "6")]
        pub(crate) elected_at: u64,
        #[prost(message, repeated, tag = "7")]
        pub(crate) members: Vec<ViewMember>,
        #[prost(message, repeated, tag = "8")]
        pub(crate) views: Vec<View>,
        #[prost(message, optional, tag = "9")]
        pub(crate) demoted: Option<Ids>,
        /// The ids of the cluster's predecessors, concatenated. Each id has 16 bytes.
        #[prost(bytes = "vec", tag = "20")]
        pub(crate) origins: Vec<u8>,
        /// The parts of a snapshot of the consistent entries. The list is empty if no command has
        /// ever changed these entries. The module `loading` decodes the parts.
        #[prost(bytes = "vec", repeated, tag = "21")]
        pub(crate) kv: Vec<Vec<u8>>,
        /// The cluster version; 0 until a record has named one.
        #[prost(uint32, tag = "22")]
        pub(crate) version: u32,
    }

    /// The concatenated ids, 16 bytes each.
    #[derive(Clone, PartialEq, Message)]
    pub(crate) struct Ids {
        #[prost(bytes = "vec", tag = "1")]
        pub(crate) ids: Vec<u8>,
    }
}

// --- ids ---

/// Encodes ids by concatenating their bytes.
pub fn ids_out(ids: impl IntoIterator<Item = NodeId>) -> Vec<u8> {
    ids.into_iter().flat_map(|id| id.to_bytes()).collect()
}

/// Decodes one id.
///
/// # Errors
/// [`BadRecord`], if the length is wrong.
pub fn id_in(bytes: &[u8]) -> Result<NodeId, BadRecord> {
    NodeId::from_slice(bytes).ok_or(BadRecord("an id that is not 16 bytes"))
}

/// Decodes concatenated ids.
///
/// # Errors
/// The same as for [`id_in`].
pub fn ids_in(bytes: &[u8]) -> Result<Vec<NodeId>, BadRecord> {
    bytes.chunks(16).map(id_in).collect()
}

/// Encodes cluster ids by concatenating their bytes.
pub fn clusters_out(clusters: &[ClusterId]) -> Vec<u8> {
    clusters.iter().flat_map(|id| id.0.to_be_bytes()).collect()
}

/// Decodes the id of one cluster.
///
/// # Errors
/// [`BadRecord`], if the length is wrong.
pub fn cluster_in(bytes: &[u8]) -> Result<ClusterId, BadRecord> {
    let id = bytes
        .try_into()
        .map_err(|_| BadRecord("no id of a cluster"))?;
    Ok(ClusterId(u128::from_be_bytes(id)))
}

pub(crate) fn clusters_in(bytes: &[u8]) -> Result<Vec<ClusterId>, BadRecord> {
    bytes.chunks(16).map(cluster_in).collect()
}

// --- commands ---

impl Command {
    /// Encodes the command, as part of a record of the log.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.encode_to(&mut bytes);
        bytes
    }

    /// Appends the result of [`Self::encode`] to `bytes`.
    pub fn encode_to(&self, bytes: &mut Vec<u8>) {
        let mut out = proto::Command::default();
        match self {
            Command::Decide { decision, base } => {
                let created = *decision == Decision::Created;
                let base = *base;
                out.decide = Some(proto::Decide { created, base });
            }
            Command::Elected {
                leader,
                term,
                above,
            } => {
                out.elected = Some(proto::Elected {
                    leader: ids_out([*leader]),
                    term: *term,
                    above: *above,
                });
            }
            Command::View { joined, gone } => out.view = Some(change_out(joined, gone)),
            Command::Demote { manager, demoted } => {
                let (manager, demoted) = (ids_out([*manager]), *demoted);
                out.demote = Some(proto::Demote { manager, demoted });
            }
            Command::Kv(command) => return prost::encoding::message::encode(7, command, bytes),
        }
        bytes.extend(out.encode_to_vec());
    }

    /// The length of [`Self::encode`].
    pub fn encoded_len(&self) -> usize {
        match self {
            Command::Kv(command) => prost::encoding::message::encoded_len(7, command),
            other => other.encode().len(),
        }
    }

    /// Decodes the command in a record of the log. Returns `None` if the record has no
    /// command.
    ///
    /// # Errors
    /// [`BadRecord`], if there are two commands, or an invalid one.
    pub fn decode(bytes: &[u8]) -> Result<Option<Self>, BadRecord> {
        Self::decode_from(bytes)
    }

    /// The same as [`Self::decode`]. A shared buffer saves a copy.
    ///
    /// # Errors
    /// [`BadRecord`].
    pub fn decode_from(bytes: impl prost::bytes::Buf) -> Result<Option<Self>, BadRecord> {
        let record = proto::Command::decode(bytes).map_err(|_| BadRecord("not readable"))?;
        let mut commands = Vec::new();
        if let Some(decide) = &record.decide {
            let decision = match decide.created {
                true => Decision::Created,
                false => Decision::Abandoned,
            };
            let base = decide.base;
            commands.push(Command::Decide { decision, base });
        }
        if let Some(elected) = &record.elected {
            commands.push(Command::Elected {
                leader: id_in(&elected.leader)?,
                term: elected.term,
                above: elected.above,
            });
        }
        if let Some(view) = &record.view {
            let (joined, gone) = change_in(view)?;
            commands.push(Command::View { joined, gone });
        }
        if let Some(demote) = &record.demote {
            let (manager, demoted) = (id_in(&demote.manager)?, demote.demoted);
            commands.push(Command::Demote { manager, demoted });
        }
        if let Some(kv) = record.kv {
            let kv = dui_kv::Command::read(&kv).ok_or(BadRecord("not readable"))?;
            if kv.change.is_none() {
                return Err(BadRecord::UNKNOWN);
            }
            commands.push(Command::Kv(kv));
        }
        match commands.len() {
            0 | 1 => Ok(commands.pop()),
            _ => Err(BadRecord("two commands in one record")),
        }
    }
}

fn change_out(joined: &[ViewMember], gone: &[Gone]) -> proto::Change {
    let gone = gone.iter().map(|gone| proto::Gone {
        id: ids_out([gone.id]),
        left: gone.left,
    });
    proto::Change {
        joined: joined.iter().map(member_out).collect(),
        gone: gone.collect(),
    }
}

fn change_in(change: &proto::Change) -> Result<(Vec<ViewMember>, Vec<Gone>), BadRecord> {
    if change.joined.len().max(change.gone.len()) > VIEW_CHANGES_MAX {
        return Err(BadRecord("a view with too many changes"));
    }
    let gone = change.gone.iter().map(|gone| {
        let (id, left) = (id_in(&gone.id)?, gone.left);
        Ok(Gone { id, left })
    });
    let joined = change.joined.iter().map(member_in);
    Ok((
        joined.collect::<Result<_, _>>()?,
        gone.collect::<Result<_, _>>()?,
    ))
}

fn member_out(member: &ViewMember) -> proto::ViewMember {
    proto::ViewMember {
        id: ids_out([member.id]),
        name: member.name.clone(),
        address: member.address.clone(),
        manager: member.manager,
    }
}

fn member_in(member: &proto::ViewMember) -> Result<ViewMember, BadRecord> {
    Ok(ViewMember {
        id: id_in(&member.id)?,
        name: member.name.clone(),
        address: member.address.clone(),
        manager: member.manager,
    })
}

// --- views ---

pub(crate) fn view_out(view: &View) -> proto::View {
    proto::View {
        number: view.number,
        revision: view.revision,
        change: Some(change_out(&view.joined, &view.gone)),
    }
}

pub(crate) fn view_in(view: &proto::View) -> Result<View, BadRecord> {
    let change = view.change.as_ref().ok_or(BadRecord("a view of nothing"))?;
    let (joined, gone) = change_in(change)?;
    Ok(View {
        number: view.number,
        revision: view.revision,
        joined,
        gone,
    })
}

/// Decodes the members of a view that lists all members.
pub(crate) fn members_in(view: &proto::View) -> Result<Vec<ViewMember>, BadRecord> {
    let change = view.change.as_ref().ok_or(BadRecord("a view of nothing"))?;
    if change.joined.len() > MEMBERS_MAX {
        return Err(BadRecord("a view with too many members"));
    }
    change.joined.iter().map(member_in).collect()
}

// --- the state ---

impl State {
    /// Encodes the state, as part of a snapshot.
    pub fn encode(&self) -> Vec<u8> {
        let pieces: Vec<_> = self.pieces().collect();
        pieces.concat()
    }

    /// Returns the same bytes as [`Self::encode`], split into pieces. The consistent entries are
    /// encoded lazily, one piece at a time.
    pub fn pieces(&self) -> impl Iterator<Item = Vec<u8>> + Send + use<> {
        /// The tag of `proto::State::kv`.
        const KV: u32 = 21;
        let parts = self.has_kv().then(|| self.kv.snapshot().in_field(KV));
        iter::once(self.without_kv().encode_to_vec()).chain(parts.into_iter().flatten())
    }

    fn without_kv(&self) -> proto::State {
        let elected = self.election.map(|election| proto::Elected {
            leader: ids_out([election.leader]),
            term: election.term,
            above: 0,
        });
        proto::State {
            decision: match self.decision {
                None => 0,
                Some(Decision::Created) => 1,
                Some(Decision::Abandoned) => 2,
            },
            revision: self.revision,
            elected,
            elected_at: self.election.map_or(0, |election| election.revision),
            members: self.members.values().map(member_out).collect(),
            views: self.views().map(view_out).collect(),
            demoted: Some(proto::Ids {
                ids: ids_out(self.demoted.iter().copied()),
            }),
            origins: clusters_out(&self.origins),
            kv: Vec::new(),
            version: self.version.map_or(0, |version| version.0),
        }
    }

    /// Decodes the state. The consistent entries come from `kv`, and all other
    /// fields come from `bytes`.
    pub(super) fn decode_with(kv: dui_kv::Store, bytes: &[u8]) -> Result<Self, BadRecord> {
        let state: proto::State = whole(bytes)?;
        let election = state.elected.as_ref().map(|elected| {
            Ok(Election {
                leader: id_in(&elected.leader)?,
                term: elected.term,
                revision: state.elected_at,
            })
        });
        let members = state.members.iter().map(member_in);
        let members = members.map(|member| member.map(|member| (member.id, member)));
        let members: BTreeMap<_, _> = members.collect::<Result<_, BadRecord>>()?;
        let demoted = state.demoted.as_ref().map_or(&[][..], |ids| &ids.ids);
        let demoted: BTreeSet<_> = ids_in(demoted)?.into_iter().collect();
        let views = state.views.iter().map(|view| view_in(view).map(Arc::new));
        let views: VecDeque<_> = views.collect::<Result<_, _>>()?;
        Ok(State {
            decision: match state.decision {
                0 => None,
                1 => Some(Decision::Created),
                2 => Some(Decision::Abandoned),
                _ => return Err(BadRecord("a decision that there is not")),
            },
            revision: state.revision,
            election: election.transpose()?,
            members: members.into(),
            demoted: demoted.into(),
            views: views.into(),
            origins: clusters_in(&state.origins)?.into(),
            version: version_in(state.version)?,
            kv,
        })
    }
}
