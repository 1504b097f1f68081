//! Issuer: a manager gives a host its keys and its certificate.
//!
//! ```text
//!   request ─ verify ─▶ Pending ─┬─ confirmed: the leader's verdict ─────────▶ credentials
//!                                └─ unconfirmed: this manager's own copy ────▶ credentials
//! ```
//!
//! A request needs neither a token nor the cluster key, so a host that has missed a rotation can
//! send it. Without a leader, a known host still gets what this manager has: managers with different
//! keys could not elect one otherwise.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use dui_core::{NodeId, NodeName};
use dui_kv::roster::{Edit, Host, Refused, Standing, TokenList, Visit};

use crate::bugs::{self, Bug};
use crate::certificate::{CannotSign, Certificate, Validity, names_of, tls_name};
use crate::messages::{Credentials, JoinRequest};
use crate::secrets::{Secrets, id_of, id_of_invitation};

/// Istio's sidecar passes each connection on from one of these. A proxy that uses 127.0.0.1 may serve
/// anybody, so a worker's word about its address does not count there.
const SIDECAR: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(127, 0, 0, 6)),
    IpAddr::V6(Ipv6Addr::from_bits(6)),
];
/// The size of a public key of P-256.
const KEY_BYTES: usize = 65;
/// How long a renewal waits for the leader. After that, the host gets unconfirmed credentials.
const RENEWAL_WAIT: Duration = Duration::from_secs(3);
/// A join has no such way out. If it gave up early, it would lose its place behind other joins.
const JOIN_WAIT: Duration = Duration::from_secs(8);

#[derive(Clone, Debug)]
pub struct Issuer {
    pub secrets: Secrets,
    /// The name of the cluster.
    pub cluster: String,
    pub certificate_life: Duration,
    /// Names that lead to any node, so each certificate has them.
    pub common_names: Vec<String>,
    /// Draws a serial number, and calls `ca::sign`.
    pub sign: fn(&Secrets, &Certificate) -> Result<Vec<u8>, CannotSign>,
}

/// A verified request that waits for the verdict of a roster.
#[derive(Debug)]
pub struct Pending<'a> {
    issuer: &'a Issuer,
    visit: Visit,
    tls_key: Vec<u8>,
}

/// What a roster says about a visit: the standing of the host after it.
pub type RosterAnswer = Result<Option<Standing>, Refused>;

/// Why a host gets no credentials.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("this route is only for \"dui join\"")]
    Malformed,
    #[error(
        "this cluster has not made the invitation: run \"dui invite\" on a manager for a new line"
    )]
    ForeignInvitation,
    #[error("the invitation is for the cluster '{0}': leave out --cluster")]
    OtherCluster(String),
    #[error("{}", .0.why)]
    Roster(Refused),
    #[error("the roster has just changed: try again")]
    Overtaken,
    #[error("this manager reaches no leader ({0}): start a majority of the managers")]
    NoLeader(String),
    #[error(transparent)]
    CannotSign(#[from] CannotSign),
}

impl Issuer {
    /// Keeps of a request only what this manager can vouch for. `from` is `None` for its own.
    pub fn verify(
        &self,
        request: JoinRequest,
        from: Option<IpAddr>,
    ) -> Result<Pending<'_>, Refusal> {
        let (id, said) = (id_of(&request.secret), request.host);
        let sealed = self.secrets.unseal(&request.seal);
        let mut standing = sealed.filter(|it| it.host.id == id);
        if let Some(standing) = &mut standing {
            standing.revoked.retain(|_| !bugs::has(Bug::ForgetsRevoked));
            if bugs::has(Bug::TrustsOtherLife) {
                standing.host.joined_ms = 0;
            }
        }
        let invitation = self.secrets.invitation_id(&request.invitation);
        if standing.is_none() && invitation.is_none() {
            return Err(Refusal::ForeignInvitation);
        }
        // A manager could sign any certificate itself.
        let is_manager = standing.as_ref().is_some_and(|it| it.host.is_manager);
        let advertised = said.ip.parse::<IpAddr>().ok();
        let is_claimed = !is_manager
            && from.is_some_and(|it| SIDECAR.contains(&it))
            && advertised.is_some_and(|it| !it.is_loopback());
        let ip = if is_manager || is_claimed {
            advertised
        } else {
            from
        };
        let name = said.name.parse::<NodeName>();
        let (Some(ip), Ok(name), KEY_BYTES) = (ip, name, request.tls_key.len()) else {
            return Err(Refusal::Malformed);
        };
        if request.cluster.is_some_and(|it| it != self.cluster) {
            return Err(Refusal::OtherCluster(self.cluster.clone()));
        }
        let node = said.node.parse::<NodeId>();
        let host = Host {
            id,
            name: name.to_string(),
            invitation: invitation.unwrap_or_default(),
            node: node.map(|it| it.to_string()).unwrap_or_default(),
            ip: ip.to_string(),
            tls_names: said
                .tls_names
                .iter()
                .filter_map(|it| tls_name(it))
                .collect(),
            ..said
        };
        let is_prepared = standing.as_ref().is_some_and(|it| it.host.is_prepared());
        Ok(Pending {
            issuer: self,
            visit: Visit {
                authority: id_of(self.secrets.ca()),
                first_invitation: is_prepared
                    .then(|| id_of_invitation(&self.secrets.first_invitation())),
                host,
                standing,
                may_rename: request.may_rename,
                has_restored: request.has_restored,
                seen_at: from.filter(|_| is_claimed).map(|it| it.to_string()),
            },
            tls_key: request.tls_key,
        })
    }

    /// Credentials that no leader has confirmed.
    pub(crate) fn issue(
        &self,
        standing: Standing,
        tls_key: Vec<u8>,
        wall_ms: u64,
    ) -> Result<Credentials, CannotSign> {
        let (secrets, host, life) = (&self.secrets, &standing.host, self.certificate_life);
        let certificate = Certificate {
            host: host.id.clone(),
            names: names_of(host)
                .into_iter()
                .chain(self.common_names.clone())
                .collect(),
            key: tls_key,
            validity: Validity {
                made_ms: wall_ms,
                life,
            },
        };
        Ok(Credentials {
            cluster: self.cluster.clone(),
            seal: secrets.seal(&standing),
            keys: secrets.cluster_keys(standing.step),
            managers_key: secrets.managers_key(host.is_manager),
            ca: secrets.ca.clone(),
            certificate: (self.sign)(secrets, &certificate)?,
            life_ms: life.as_millis() as u64,
            made_ms: wall_ms,
            secrets: host.is_manager.then(|| secrets.clone()),
            token_list: None,
            standing,
        })
    }
}

impl Pending<'_> {
    /// What a roster is to decide.
    pub fn edit(&self) -> Edit {
        Edit::Visit(self.visit.clone().into())
    }

    /// Whether the host has had credentials before.
    pub fn is_renewal(&self) -> bool {
        self.visit.standing.is_some()
    }

    /// How long to wait for the leader's verdict. `None` means not to ask.
    ///
    /// Until this manager `is_listed`, the roster may lack the first invitation, or still have those
    /// of a backup.
    pub fn patience(&self, knows_leader: bool, is_listed: bool) -> Option<Duration> {
        let is_manager = self.visit.standing.iter().any(|it| it.host.is_manager);
        match (self.is_renewal(), knows_leader) {
            _ if !is_listed && !is_manager && !bugs::has(Bug::AdmitsEarly) => None,
            (true, false) => None,
            (false, true) => Some(JOIN_WAIT),
            (true, true) | (false, false) => Some(RENEWAL_WAIT),
        }
    }

    pub fn confirmed(
        self,
        verdict: RosterAnswer,
        mut token_list: TokenList,
        wall_ms: u64,
    ) -> Result<Credentials, Refusal> {
        let standing = verdict.map_err(Refusal::Roster)?;
        let mut standing = standing.ok_or(Refusal::Overtaken)?;
        if bugs::has(Bug::SharesFirstKey) && !self.is_renewal() {
            standing.step = 0;
        }
        // A running node has them, and they could keep a new key from passing a slow link.
        token_list.tokens.retain(|_| !self.is_renewal());
        Ok(Credentials {
            token_list: Some(token_list),
            ..self.issuer.issue(standing, self.tls_key, wall_ms)?
        })
    }

    /// No leader has answered, because of `why`. `of_copy` asks this manager's copy of the roster,
    /// if it has one. `step` is that of the keys on this manager's disk.
    pub fn unconfirmed(
        self,
        why: String,
        of_copy: impl FnOnce(&Edit) -> RosterAnswer,
        step: u64,
        wall_ms: u64,
    ) -> Result<Credentials, Refusal> {
        let (edit, sealed) = (self.edit(), self.visit.standing);
        let Some(sealed) = sealed.filter(|_| !bugs::has(Bug::NeedsLeader)) else {
            return Err(Refusal::NoLeader(why));
        };
        let of_copy = of_copy(&edit).map_err(Refusal::Roster)?;
        // Only a roster gives a worker a step, because it has all expulsions before that step.
        let mut standing = if sealed.host.is_manager || bugs::has(Bug::TrustsSeal) {
            let known = of_copy.unwrap_or(sealed);
            Standing {
                step: known.step.max(step),
                ..known
            }
        } else {
            of_copy.ok_or(Refusal::NoLeader(why))?
        };
        if self.visit.seen_at.is_none() {
            standing.host.ip = self.visit.host.ip;
        }
        Ok(self.issuer.issue(standing, self.tls_key, wall_ms)?)
    }
}

impl Refusal {
    /// The error code of the API.
    pub fn code(&self) -> &str {
        match self {
            Self::Malformed => "bad_request",
            Self::ForeignInvitation | Self::OtherCluster(_) => "bad_invitation",
            Self::Roster(refused) => &refused.code,
            Self::Overtaken => "not_done",
            Self::NoLeader(_) => "no_leader",
            Self::CannotSign(_) => "internal",
        }
    }
}
