//! Signed: the parts of a packet that managers sign, and the proofs that travel with them.
//!
//! Proofs follow the packet as further items of field 56, which older nodes skip. A proof names its
//! statement by a prefix of the statement's hash, not by a position. So it serves every copy of the
//! statement, in a rumor or in a reconciliation, and any node can pass it on.

use prost::Message;

use super::encode::address;
use super::message::{Body, MemberInfo, MemberRecord, Subject};
use super::packet::Packet;
use super::proto;
use crate::id::{ClusterName, NodeId};
use crate::managers_key::{Signature, Statement};
use crate::types::{LeaderNews, MemberState, Role};

/// The size of a proof in a packet: a tag, a length, the prefix and the signature.
pub(crate) const PROOF_BYTES: usize = 3 + PREFIX_BYTES + Signature::BYTES;
const PREFIX_BYTES: usize = 8;

/// Something in gossip that only a manager may say.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub enum Signed<'a> {
    /// A manager's own record. The cookie and the message counter are left out, because they
    /// change within one incarnation.
    Member(&'a MemberInfo),
    /// A manager has left.
    Left(Subject),
    /// An operator has removed this id permanently.
    Forget(NodeId),
    /// The managers have agreed on this news.
    Leader(&'a LeaderNews),
}

/// A signature in a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proof {
    about: [u8; PREFIX_BYTES],
    signature: Signature,
}

impl<'a> Signed<'a> {
    /// Everything in `packet` for which a proof can exist.
    pub fn all_in(packet: &'a Packet) -> impl Iterator<Item = Self> {
        let rumors = packet
            .rumors
            .iter()
            .map(|rumor| Self::of_rumor(&rumor.body));
        let records = packet.members.records.iter().map(Self::of_record);
        let forgotten = packet.members.forgotten_ids.iter();
        let forgotten = forgotten.chain(&packet.meeting.forgotten).copied();
        let said = rumors.chain(records).flatten();
        said.filter(|signed| !signed.is_of_worker())
            .chain(packet.leader.iter().map(Self::Leader))
            .chain(forgotten.map(Self::Forget))
    }

    /// What a manager signs. The cluster name is part of it, in case two clusters share a key.
    pub fn statement(self, cluster: &ClusterName) -> Statement {
        let mut hasher = blake3::Hasher::new_derive_key("dui v1 signed gossip");
        let mut put = |field: &[u8]| {
            hasher.update(&(field.len() as u32).to_be_bytes());
            hasher.update(field);
        };
        put(cluster.as_str().as_bytes());
        match self {
            Self::Member(info) => {
                put(b"member");
                put(&info.id.to_bytes());
                put(&info.run.to_bytes());
                put(&info.incarnation.0.to_be_bytes());
                put(info.name.as_str().as_bytes());
                put(info.role.as_str().as_bytes());
                put(&address(info.address));
                put(info.version.as_bytes());
            }
            Self::Left(subject) => {
                put(b"left");
                put(&subject.id.to_bytes());
                put(&subject.incarnation.0.to_be_bytes());
            }
            Self::Forget(id) => {
                put(b"forget");
                put(&id.to_bytes());
            }
            Self::Leader(news) => {
                put(b"leader");
                put(&news.cluster_id.to_be_bytes());
                for number in [news.revision, news.term, news.elected_at, news.view] {
                    put(&number.to_be_bytes());
                }
                put(&[news.ephemeral.into()]);
                for id in [&news.leader].into_iter().chain(&news.voters) {
                    put(&id.to_bytes());
                }
            }
        }
        Statement(hasher.finalize().into())
    }

    /// What a rumor says. Accusations, events and entries are never signed.
    pub(crate) fn of_rumor(body: &'a Body) -> Option<Self> {
        match body {
            Body::Alive(info) => Some(Self::Member(info)),
            Body::Left(subject) => Some(Self::Left(*subject)),
            Body::Forget(subject) => Some(Self::Forget(subject.id)),
            Body::Leader(news) => Some(Self::Leader(news)),
            _ => None,
        }
    }

    pub(crate) fn of_record(record: &'a MemberRecord) -> Option<Self> {
        Self::of_member(&record.info, record.state)
    }

    /// What a member in this state has said last. The state *failed* is only an accusation.
    pub(crate) fn of_member(info: &'a MemberInfo, state: MemberState) -> Option<Self> {
        let (id, incarnation) = (info.id, info.incarnation);
        match state {
            MemberState::Alive | MemberState::Suspect => Some(Self::Member(info)),
            MemberState::Left => Some(Self::Left(Subject { id, incarnation })),
            MemberState::Failed => None,
        }
    }

    pub(crate) fn is_of_worker(self) -> bool {
        matches!(self, Self::Member(info) if info.role == Role::Worker)
    }
}

impl Proof {
    /// Offers `signature` for `statement`.
    pub fn new(statement: Statement, signature: Signature) -> Self {
        let about = std::array::from_fn(|at| statement.0[at]);
        Self { about, signature }
    }

    /// The proofs in the bytes of a packet. A proof of another length is skipped: it may belong to
    /// a later version.
    pub fn all_in(packet: &[u8]) -> Vec<Self> {
        let parse = |bytes: &Vec<u8>| {
            let (about, signature) = bytes.split_first_chunk()?;
            let (about, signature) = (*about, Signature::from_slice(signature)?);
            Some(Self { about, signature })
        };
        let raw = proto::Proofs::decode(packet).unwrap_or_default();
        raw.proofs.iter().filter_map(parse).collect()
    }

    /// The signature, if it is offered for `statement`. It is not verified yet.
    pub fn of(&self, statement: Statement) -> Option<Signature> {
        statement
            .0
            .starts_with(&self.about)
            .then_some(self.signature)
    }

    /// Adds this proof to the bytes of a packet.
    pub fn append_to(&self, packet: &mut Vec<u8>) {
        let proofs = vec![[&self.about[..], &self.signature.to_bytes()].concat()];
        packet.extend(proto::Proofs { proofs }.encode_to_vec());
    }
}
