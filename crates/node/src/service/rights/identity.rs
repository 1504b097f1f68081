//! Identity: what a client has shown to its node, and the verdict on it.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_flow::client_shares::Consumer;
use dui_flow::priority::Priority;
use dui_kv::{Auth, AuthError, Level, Rights};
use prost::Message;

use crate::streams::Tunnel;

/// A token file allows 64 prefixes of 256 bytes, which are sent as four keys each.
const SENT_BYTES_MAX: usize = 96 << 10;
/// No token is longer. A longer text is cut, so it stays wrong.
const TOKEN_CHARS_MAX: usize = 4_096;

/// On whose behalf a request is made. The default is the program that runs the node.
#[derive(Clone)]
pub struct Identity {
    kind: Kind,
    name: Option<Arc<str>>,
    /// The most that the client's node allows. Managers can only lower it.
    limit: Rights,
    token: Option<String>,
    certificate: Option<String>,
    address: Option<IpAddr>,
    via: Option<Via>,
}

/// How the client's node has admitted the client. Nodes send the numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
enum Kind {
    Program = 0,
    Anonymous = 1,
    Admitted = 2,
    Unknown = 3,
}

/// The node that has forwarded a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Via {
    pub(crate) node: NodeId,
    /// Whether that node has proven the managers' key.
    pub(crate) is_proven: bool,
    /// Whether that node only passes on the request of a third one, and does not answer for it.
    pub(crate) is_relay: bool,
}

/// A client that the managers know, with its rights.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Granted {
    /// The name of its token or user. `None` if the client has shown neither.
    pub name: Option<Arc<str>>,
    /// What it may do.
    pub rights: Rights,
    /// Whether the name is that of a user. A token can have the same name.
    pub(in crate::service) is_user: bool,
}

impl Granted {
    /// A client with a name.
    pub fn new(name: Arc<str>, rights: Rights) -> Self {
        let name = Some(name);
        Self {
            name,
            rights,
            is_user: false,
        }
    }
}

/// What a manager knows when it judges a client.
pub(crate) trait Knowledge {
    /// The line of this token in the manager's token file.
    fn token(&self, secret: &str) -> Option<Granted>;
    fn is_manager(&self, via: Via) -> bool;
    /// What a call gets that another node forwards without a valid credential.
    fn forwarded_role(&self, auth: &Auth) -> Level;
}

#[derive(Message)]
struct Sent {
    #[prost(string, tag = "1")]
    client: String,
    #[prost(enumeration = "Kind", tag = "2")]
    kind: i32,
    #[prost(string, optional, tag = "3")]
    name: Option<String>,
    #[prost(bytes = "vec", optional, tag = "4")]
    limit: Option<Vec<u8>>,
    #[prost(string, optional, tag = "5")]
    token: Option<String>,
    #[prost(string, optional, tag = "6")]
    certificate: Option<String>,
    #[prost(bytes = "vec", tag = "7")]
    address: Vec<u8>,
    #[prost(bool, tag = "8")]
    is_relay: bool,
    #[prost(uint32, optional, tag = "9")]
    timeout_ms: Option<u32>,
    #[prost(enumeration = "Priority", tag = "10")]
    priority: i32,
}

/// How the leader treats a forwarded request among the others.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Treatment {
    /// Whose limits apply.
    pub(crate) client: Option<Consumer>,
    /// An older release does not send it.
    pub(crate) timeout: Option<Duration>,
    pub(crate) priority: Priority,
}

impl Default for Identity {
    fn default() -> Self {
        Self::PROGRAM
    }
}

impl Identity {
    pub(crate) const PROGRAM: Self = Self {
        kind: Kind::Program,
        name: None,
        limit: Rights::ALL,
        token: None,
        certificate: None,
        address: None,
        via: None,
    };

    /// A client of a node that demands no token.
    pub fn anonymous() -> Self {
        Self {
            kind: Kind::Anonymous,
            ..Self::PROGRAM
        }
    }

    /// A client that this node's token file admits.
    pub fn admitted(Granted { name, rights, .. }: Granted) -> Self {
        Self {
            kind: Kind::Admitted,
            name,
            limit: rights,
            ..Self::PROGRAM
        }
    }

    /// A client that has no rights unless the managers know its token or its certificate.
    pub fn unknown() -> Self {
        Self {
            kind: Kind::Unknown,
            ..Self::PROGRAM
        }
    }

    /// Adds the token that the client has sent.
    #[must_use]
    pub fn with_token(self, token: &str) -> Self {
        let token = Some(token[..token.floor_char_boundary(TOKEN_CHARS_MAX)].into());
        Self { token, ..self }
    }

    /// Adds the name in a certificate that this node has verified. While users are enabled, the
    /// client is the user of that name. Only the word of a manager counts for that.
    #[must_use]
    pub fn with_certificate(self, name: &str) -> Self {
        let certificate = Some(name.into());
        Self {
            certificate,
            ..self
        }
    }

    /// Adds the client's address, for the log and for the limits on logins.
    #[must_use]
    pub fn at(self, address: Option<IpAddr>) -> Self {
        Self { address, ..self }
    }

    /// The client's address, as its node reports it.
    pub fn address(&self) -> Option<IpAddr> {
        self.address
    }

    /// The node that has forwarded the request.
    pub fn forwarder(&self) -> Option<NodeId> {
        self.via.map(|via| via.node)
    }

    /// The name in the token file of the client's node.
    pub(crate) fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    pub(crate) fn via(&self) -> Option<Via> {
        self.via
    }

    /// Whether the verdict depends on users, which a stale copy may not have yet.
    pub(crate) fn may_be_user(&self) -> bool {
        self.certificate.is_some() || self.token.as_deref().is_some_and(Auth::is_login)
    }

    /// Whether a leader that checks nothing may serve this client.
    pub(crate) fn needs_no_check(&self) -> bool {
        self.kind != Kind::Unknown && self.limit.has_all_keys()
    }

    /// Decides who the client is, and what it may do.
    pub(crate) fn judge(
        &self,
        auth: &Auth,
        manager: &impl Knowledge,
    ) -> Result<Granted, AuthError> {
        let is_vouched = || self.via.is_none_or(|via| manager.is_manager(via));
        let user = |(name, rights): (&Arc<str>, &Rights)| Granted {
            is_user: true,
            ..Granted::new(name.clone(), rights.clone())
        };
        let is_admitted = self.kind == Kind::Admitted;
        let known = match (&self.token, &self.certificate) {
            (Some(_), _) if is_admitted && is_vouched() => None,
            (Some(token), _) if auth.is_enabled() && Auth::is_login(token) => {
                Some(user(auth.logged_in(token).ok_or(AuthError::WrongToken)?))
            }
            (Some(token), _) => manager.token(token),
            (None, Some(name)) if auth.is_enabled() && is_vouched() => {
                Some(user(auth.rights_of(name).ok_or(AuthError::Forbidden)?))
            }
            (None, _) => None,
        };
        let refusal = match self.token {
            Some(_) => AuthError::WrongToken,
            None => AuthError::NoUser,
        };
        let is_user = known.as_ref().is_some_and(|it| it.is_user);
        let (name, rights) = match (known, self.kind) {
            (Some(Granted { name, rights, .. }), _) => (name, rights),
            (None, Kind::Unknown) => return Err(refusal),
            (None, Kind::Anonymous) if auth.is_enabled() => return Err(refusal),
            _ if is_vouched() => (self.name.clone(), Rights::ALL),
            // A wrong token gains nothing over no token, which the sender could also have sent.
            _ => match manager.forwarded_role(auth) {
                Level::None => return Err(refusal),
                level => (None, level.into()),
            },
        };
        let rights = rights.within(&self.limit);
        Ok(Granted {
            name,
            rights,
            is_user,
        })
    }

    /// What another node needs to judge the request, and to let it take its turn.
    pub(crate) fn encode(&self, treatment: Treatment) -> Vec<u8> {
        let sent = Sent {
            client: treatment
                .client
                .as_ref()
                .map(Consumer::to_label)
                .unwrap_or_default(),
            kind: self.kind.into(),
            name: self.name.as_deref().map(str::to_owned),
            limit: (self.limit != Rights::ALL).then(|| self.limit.encode()),
            token: self.token.clone(),
            certificate: self.certificate.clone(),
            address: match self.address {
                Some(IpAddr::V4(ip)) => ip.octets().into(),
                Some(IpAddr::V6(ip)) => ip.octets().into(),
                None => Vec::new(),
            },
            is_relay: self.via.is_some(),
            timeout_ms: treatment
                .timeout
                .map(|it| it.as_millis().try_into().unwrap_or(u32::MAX)),
            priority: treatment.priority.into(),
        };
        sent.encode_to_vec()
    }

    /// The inverse of [`Self::encode`]. An older release sends no bytes, like a program. Bytes that
    /// are not readable stand for a client without rights.
    pub(crate) fn decode(bytes: &[u8], sender: Sender) -> (Self, Treatment) {
        let sent = (bytes.len() <= SENT_BYTES_MAX).then(|| Sent::decode(bytes).ok());
        let sent = sent.flatten().unwrap_or_else(|| Sent {
            kind: Kind::Unknown.into(),
            ..Sent::default()
        });
        let v4 = <[u8; 4]>::try_from(&sent.address[..]).map(IpAddr::from);
        let v6 = <[u8; 16]>::try_from(&sent.address[..]).map(IpAddr::from);
        let identity = Self {
            kind: sent.kind.try_into().unwrap_or(Kind::Unknown),
            name: sent.name.map(Arc::from),
            limit: sent.limit.map_or(Rights::ALL, |it| Rights::decode(&it)),
            token: sent.token,
            certificate: sent.certificate,
            address: v4.or(v6).ok(),
            via: Some(Via {
                is_relay: sent.is_relay,
                ..sender.0
            }),
        };
        let treatment = Treatment {
            client: Consumer::from_label(&sent.client),
            timeout: sent.timeout_ms.map(|ms| Duration::from_millis(ms.into())),
            priority: sent.priority.try_into().unwrap_or_default(),
        };
        (identity, treatment)
    }
}

/// The node at the other end of a tunnel, with what it has proven.
#[derive(Clone, Copy, Debug)]
pub struct Sender(Via);

impl From<&Tunnel> for Sender {
    fn from(tunnel: &Tunnel) -> Self {
        Self(Via {
            node: tunnel.peer(),
            is_proven: tunnel.peer_is_manager(),
            is_relay: false,
        })
    }
}

/// Does not show the token.
impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity")
            .field("kind", &self.kind)
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
