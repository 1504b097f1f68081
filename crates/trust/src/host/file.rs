//! File: all that a host has from its cluster. It is one file, so a crash leaves no half.

use std::collections::BTreeSet;
use std::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dui_kv::roster::{Host, Standing};
use prost::Message;

use crate::bugs::{self, Bug};
use crate::certificate::CannotSign;
use crate::issuer::Issuer;
use crate::join_token::{JoinToken, Kind};
use crate::messages::{Credentials, JoinRequest};
use crate::secrets::{digest, id_of, verified, with_check};

const MAGIC: &[u8] = b"duihost1";
const SECRETS_START: &str = "dui-secrets1.";
/// How many URLs with a name are kept, and how many with an IP address.
const ADDRESSES_MAX: usize = 8;

#[derive(Clone, PartialEq, Eq, Message)]
#[prost(skip_debug)]
pub struct HostFile {
    /// Identifies the host to the managers, also after its certificate has expired.
    #[prost(bytes = "vec", tag = "1")]
    pub secret: Vec<u8>,
    /// PKCS #8.
    #[prost(bytes = "vec", tag = "2")]
    pub tls_key: Vec<u8>,
    /// The digest of the CA's certificate.
    #[prost(bytes = "vec", tag = "3")]
    pub pin: Vec<u8>,
    /// `None` until a manager has answered.
    #[prost(message, optional, tag = "4")]
    pub credentials: Option<Credentials>,
    #[prost(message, repeated, tag = "5")]
    pub managers: Vec<Host>,
    /// Whether the host has ever been in the roster.
    #[prost(bool, tag = "6")]
    pub is_listed: bool,
    /// Whether its cluster comes from a backup.
    #[prost(bool, tag = "7")]
    pub restores: bool,
    #[prost(bool, tag = "8")]
    pub has_saved_secrets: bool,
    #[prost(message, required, tag = "9")]
    pub chosen: Chosen,
    /// The URLs to which the operator has sent this host. A name outlasts the managers' addresses.
    #[prost(string, repeated, tag = "10")]
    pub addresses: Vec<String>,
}

/// The settings by which others know the node. A later start needs no flags for them.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Chosen {
    #[prost(string, optional, tag = "1")]
    pub name: Option<String>,
    #[prost(string, optional, tag = "2")]
    pub bind: Option<String>,
    #[prost(string, optional, tag = "3")]
    pub advertise: Option<String>,
    #[prost(uint32, optional, tag = "4")]
    pub peer_port: Option<u32>,
    #[prost(uint32, optional, tag = "5")]
    pub client_port: Option<u32>,
    #[prost(uint32, optional, tag = "6")]
    pub health_port: Option<u32>,
}

/// The command with which a node starts.
#[derive(Clone, Copy, Debug)]
pub enum Start<'a> {
    Run,
    Init,
    /// With the pin of its secrets, if it has some and their file is still there.
    Restore(Option<[u8; 16]>),
    /// With secrets that have this pin.
    Prepared([u8; 16]),
    Join(&'a JoinToken),
}

/// Why a command cannot use a data directory. The text continues "data directory DIR".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Mismatch {
    #[error(
        "belongs to another cluster: pass another --data-dir, or remove this one if that cluster no longer needs it"
    )]
    OtherCluster,
    #[error(
        "has other secrets than the file of --secrets: pass the file with which it was set up. For a new cluster with these secrets, empty the directory"
    )]
    OtherSecrets,
    #[error("has a join that did not finish: run the line with \"dui join\" again")]
    Unfinished,
    #[error(
        "has a node of the other role: restart it with \"dui run --data-dir\", or pass another --data-dir"
    )]
    OtherRole,
    #[error(
        "has joined a cluster: restart its node with \"dui run --data-dir\", or pass another --data-dir for a new cluster"
    )]
    Joined,
    #[error("has a cluster: a restore needs an empty one")]
    NotEmpty,
}

impl HostFile {
    /// A host that has asked nobody yet. `secret` is random.
    pub fn new(secret: [u8; 32], tls_key: Vec<u8>, pin: [u8; 16]) -> Self {
        Self {
            secret: secret.into(),
            tls_key,
            pin: pin.into(),
            ..Self::default()
        }
    }

    /// `None` if the bytes are damaged, or of a newer format.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.strip_prefix(MAGIC).and_then(verified)
    }

    /// The file with which a start goes on, if any. `has_cluster` is true if the directory has Raft files.
    pub fn resume(
        found: Option<Self>,
        start: Start<'_>,
        has_cluster: bool,
    ) -> Result<Option<Self>, Mismatch> {
        let Some(file) = found else {
            return if has_cluster {
                Err(Mismatch::OtherCluster)
            } else {
                Ok(None)
            };
        };
        match (start, file.credentials.as_ref().map(|it| &it.standing.host)) {
            (Start::Run, None) => Err(Mismatch::Unfinished),
            (Start::Run, Some(_)) => Ok(Some(file)),
            (Start::Join(token), host) if token.pin.is_some_and(|it| it == *file.pin) => {
                match host.is_some_and(|it| it.is_manager != (token.kind == Kind::Manager)) {
                    true => Err(Mismatch::OtherRole),
                    false => Ok(Some(file)),
                }
            }
            // A restore that did not finish must not keep the host apart.
            (Start::Prepared(pin), Some(host))
                if pin == *file.pin && (has_cluster || !file.awaits_backup()) =>
            {
                if host.is_manager {
                    Ok(Some(file))
                } else {
                    Err(Mismatch::OtherRole)
                }
            }
            _ if !file.is_listed && !has_cluster => Ok(None),
            (Start::Prepared(pin) | Start::Restore(Some(pin)), _) if pin != *file.pin => {
                Err(Mismatch::OtherSecrets)
            }
            (Start::Join(_) | Start::Prepared(_), _) => Err(Mismatch::OtherCluster),
            (_, Some(host)) if !host.invitation.is_empty() => Err(Mismatch::Joined),
            (Start::Restore(_), _) if !file.restores => Err(Mismatch::NotEmpty),
            (Start::Init | Start::Restore(_), _) => Ok(Some(file)),
        }
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        [MAGIC, &with_check(self)].concat()
    }

    /// The id of the host in the roster.
    pub fn id(&self) -> String {
        id_of(&self.secret)
    }

    /// The token for the commands on this host. No other node knows it.
    pub fn local_token(&self) -> String {
        let secret = blake3::derive_key("dui local token", &self.secret);
        format!("local.{}", id_of(&secret))
    }

    /// Whether this manager has brought the secrets along.
    pub fn is_prepared(&self) -> bool {
        self.credentials
            .as_ref()
            .is_some_and(|it| it.standing.host.is_prepared())
    }

    /// Whether it also waits for others with the same secrets.
    pub fn is_waiting(&self) -> bool {
        self.is_prepared() && !self.is_listed && !self.restores
    }

    /// How many new managers, with this one, found a cluster. With prepared secrets, that takes all
    /// that are `expected`: one that is missing may have a cluster already.
    ///
    /// Once the cluster exists, a manager that has lost its log must not found another.
    pub fn founders(&self, expected: u32) -> Option<u32> {
        let needs_all = self.is_prepared() && !bugs::has(Bug::FoundsAlone);
        (!self.is_listed && !self.restores).then_some(if needs_all { expected } else { 1 })
    }

    /// Until its restore is done, a manager cannot know which keys an expelled host has. So it uses none
    /// of its cluster.
    pub fn awaits_backup(&self) -> bool {
        !self.is_listed && self.restores
    }

    pub fn other_managers(&self) -> impl Iterator<Item = &Host> {
        let own = self.id();
        self.managers.iter().filter(move |it| it.id != own)
    }

    /// The word of a file with the secrets. `None` on a worker.
    pub fn saved_secrets(&self) -> Option<String> {
        let own = self.credentials.clone().filter(|it| it.secrets.is_some())?;
        Some(secrets_word(own))
    }

    /// Makes this host a manager that issues its first credentials itself. `earlier` is the
    /// standing that was saved with the secrets.
    pub fn found(
        &mut self,
        issuer: &Issuer,
        earlier: Standing,
        said: Host,
        public_key: Vec<u8>,
        wall_ms: u64,
    ) -> Result<(), CannotSign> {
        let host = Host {
            id: self.id(),
            is_manager: true,
            joined_ms: wall_ms,
            ..said
        };
        let standing = Standing { host, ..earlier };
        self.pin = digest(issuer.secrets.ca()).into();
        self.credentials = Some(issuer.issue(standing, public_key, wall_ms)?);
        Ok(())
    }

    /// Adds the URLs of a token, and the `hosts` of `--join`. Those have no client port, so they get
    /// that of the managers, or `own_port` if no manager is known yet.
    pub fn remember(&mut self, urls: &[String], hosts: &[String], own_port: u16) {
        let of_urls = urls.iter().filter_map(|it| Some(split(it)?.1));
        let of_managers = self
            .managers
            .iter()
            .filter_map(|it| Some(it.client_address()?.port()));
        let mut ports: BTreeSet<_> = of_urls.chain(of_managers).collect();
        if ports.is_empty() && own_port != 0 {
            ports.insert(own_port);
        }
        let guessed = hosts.iter().flat_map(|host| {
            ports.iter().map(move |port| match host.contains(':') {
                true => format!("https://[{host}]:{port}"),
                false => format!("https://{host}:{port}"),
            })
        });
        let earlier = std::mem::take(&mut self.addresses);
        let (mut names, mut ips) = (0, 0);
        for url in urls.iter().cloned().chain(guessed).chain(earlier) {
            let is_ip = split(&url).is_some_and(|it| it.0.parse::<IpAddr>().is_ok());
            let count = if is_ip { &mut ips } else { &mut names };
            if *count < ADDRESSES_MAX && !self.addresses.contains(&url) {
                *count += 1;
                self.addresses.push(url);
            }
        }
    }

    /// An expelled manager still has a certificate, so its address must not stay.
    pub(super) fn set_managers(&mut self, managers: &[Host]) {
        let gone = self
            .managers
            .iter()
            .filter(|old| managers.iter().all(|it| it.id != old.id));
        for at in gone.filter_map(Host::client_address) {
            self.addresses.retain(|url| *url != format!("https://{at}"));
        }
        self.managers = managers.into();
    }

    pub(super) fn request(&self, said: Host, public_key: Vec<u8>) -> JoinRequest {
        let seal = self.credentials.as_ref().map(|it| it.seal.clone());
        JoinRequest {
            secret: self.secret.clone(),
            seal: seal.unwrap_or_default(),
            tls_key: public_key,
            has_restored: self.awaits_backup(),
            host: said,
            ..JoinRequest::default()
        }
    }
}

/// Keeps only what a new manager needs.
pub fn secrets_word(own: Credentials) -> String {
    let saved = Credentials {
        cluster: own.cluster,
        standing: own.standing,
        secrets: own.secrets,
        ..Credentials::default()
    };
    format!("{SECRETS_START}{}", STANDARD.encode(with_check(&saved)))
}

/// The inverse of [`secrets_word`]. It ignores white space, and lines that begin with `#`.
pub fn read_secrets(text: &str) -> Option<Credentials> {
    let lines = text.split(['\n', '\r']);
    let lines = lines.filter(|it| !it.trim_start().starts_with('#'));
    let word: String = lines.flat_map(str::split_whitespace).collect();
    verified(&STANDARD.decode(word.strip_prefix(SECRETS_START)?).ok()?)
}

/// The host and the port of a URL.
pub fn split(url: &str) -> Option<(&str, u16)> {
    let (host, port) = url.split_once("//")?.1.rsplit_once(':')?;
    Some((
        host.trim_matches(['[', ']']),
        port.trim_end_matches('/').parse().ok()?,
    ))
}
