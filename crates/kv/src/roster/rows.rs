//! Rows: what the roster holds, as it is stored and sent. Times are Unix times in ms.

use core::net::SocketAddr;

use prost::Message;

use super::rotation::Rotation;
use crate::kind::Kind;
use crate::request::{Change, DeleteRangeRequest};

/// A token of the API.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Token {
    #[prost(string, tag = "1")]
    pub name: String,
    /// The role, the hash and the limits, as a line of a token file.
    #[prost(string, tag = "2")]
    pub line: String,
    #[prost(uint64, tag = "3")]
    pub created_ms: u64,
    #[prost(uint64, optional, tag = "4")]
    pub expires_ms: Option<u64>,
}

/// The right to join.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Invitation {
    /// A hash of the secret.
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(bool, tag = "2")]
    pub is_manager: bool,
    #[prost(uint64, tag = "3")]
    pub created_ms: u64,
    /// A revocation moves it forward, but never before a join that the invitation has admitted.
    #[prost(uint64, tag = "4")]
    pub expires_ms: u64,
    #[prost(uint32, optional, tag = "5")]
    pub uses_max: Option<u32>,
    #[prost(uint32, tag = "6")]
    pub uses: u32,
    #[prost(bool, tag = "7")]
    pub is_revoked: bool,
    /// Further names for the certificates of its hosts.
    #[prost(string, repeated, tag = "8")]
    pub tls_names: Vec<String>,
}

/// A data directory that has joined. Its node can get a new id, but the host keeps its own.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Host {
    /// A hash of the host's own secret.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The name at the time of the join. A thief cannot hide behind another.
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(bool, tag = "3")]
    pub is_manager: bool,
    /// Empty for the manager that has founded or restored the cluster alone. See also [`Self::PREPARED`].
    #[prost(string, tag = "4")]
    pub invitation: String,
    #[prost(uint64, tag = "5")]
    pub joined_ms: u64,
    #[prost(string, repeated, tag = "6")]
    pub tls_names: Vec<String>,
    /// The id of its node. Empty until that has run.
    #[prost(string, tag = "7")]
    pub node: String,
    #[prost(string, tag = "8")]
    pub ip: String,
    #[prost(uint32, tag = "9")]
    pub client_port: u32,
    #[prost(uint32, tag = "10")]
    pub peer_port: u32,
}

/// What the roster said when a host last asked. Managers seal it, and the host shows it next time.
/// So a roster from a backup learns what has happened since.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Standing {
    #[prost(message, required, tag = "1")]
    pub host: Host,
    #[prost(uint64, tag = "2")]
    pub step: u64,
    /// The ids of the hosts that were expelled last.
    #[prost(string, repeated, tag = "3")]
    pub expelled: Vec<String>,
    /// The oldest revoked invitations. A roster that begins anew has the first one open again.
    #[prost(message, repeated, tag = "4")]
    pub revoked: Vec<Revoked>,
}

/// The end of an invitation. A host that has used it later did so in another life of the cluster.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Revoked {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(uint64, tag = "2")]
    pub ended_ms: u64,
}

/// The part of the roster that every node keeps.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TokenList {
    #[prost(message, repeated, tag = "1")]
    pub tokens: Vec<Token>,
    #[prost(uint64, tag = "2")]
    pub step: u64,
    #[prost(message, repeated, tag = "3")]
    pub managers: Vec<Host>,
}

/// A change of the roster. In a snapshot: the change that turns an empty roster into the present one.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Patch {
    /// The revision after the change.
    #[prost(uint64, tag = "1")]
    pub revision: u64,
    /// Names new secrets of the cluster. All earlier hosts and invitations end.
    #[prost(string, optional, tag = "2")]
    pub authority: Option<String>,
    #[prost(message, optional, tag = "3")]
    pub rotation: Option<Rotation>,
    #[prost(message, repeated, tag = "4")]
    pub tokens: Vec<Token>,
    #[prost(message, repeated, tag = "5")]
    pub invitations: Vec<Invitation>,
    #[prost(message, repeated, tag = "6")]
    pub hosts: Vec<Host>,
    #[prost(string, repeated, tag = "7")]
    pub expelled: Vec<String>,
    #[prost(string, repeated, tag = "8")]
    pub removed_tokens: Vec<String>,
    #[prost(string, repeated, tag = "9")]
    pub removed_invitations: Vec<String>,
    #[prost(string, repeated, tag = "10")]
    pub removed_hosts: Vec<String>,
}

impl Token {
    pub fn is_valid(&self, now_ms: u64) -> bool {
        self.expires_ms.is_none_or(|end| now_ms < end)
    }
}

impl Invitation {
    /// Why no further host can join with it.
    pub fn flaw(&self, now_ms: u64) -> Option<&'static str> {
        match self.uses_max {
            _ if self.is_revoked => Some("was revoked"),
            Some(most) if self.uses >= most => Some("is used up"),
            _ => (now_ms >= self.expires_ms).then_some("has expired"),
        }
    }
}

impl Host {
    /// Stands for the invitation of a manager that has brought the secrets along.
    pub const PREPARED: &str = "secrets";

    pub fn is_prepared(&self) -> bool {
        self.invitation == Self::PREPARED
    }

    pub fn client_address(&self) -> Option<SocketAddr> {
        self.at(self.client_port)
    }

    pub fn peer_address(&self) -> Option<SocketAddr> {
        self.at(self.peer_port)
    }

    fn at(&self, port: u32) -> Option<SocketAddr> {
        let port = u16::try_from(port).ok().filter(|it| *it != 0)?;
        Some(SocketAddr::new(self.ip.parse().ok()?, port))
    }
}

impl TokenList {
    /// Names the contents. A revision would not do: it comes again after a restore.
    pub fn edition(&self) -> [u8; 32] {
        blake3::hash(&self.encode_to_vec()).into()
    }
}

impl Patch {
    /// The change for the log: one [of users](crate::AuthChange::to_change), marked by `prev_kv`.
    pub fn to_change(&self) -> Change {
        Change::Delete(DeleteRangeRequest {
            key: Vec::new(),
            range_end: self.encode_to_vec(),
            prev_kv: true,
        })
    }
}

impl Change {
    /// Whether this change comes from [`Patch::to_change`].
    #[doc(hidden)]
    pub fn is_roster(&self) -> bool {
        matches!(self.kind(), Kind::Roster(_))
    }
}
