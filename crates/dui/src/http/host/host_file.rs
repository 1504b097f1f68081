//! Papers: all that a host has from its cluster. They are one file, so a crash leaves no half.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dui_api::Tls;
use dui_api::trust::{Credentials, JoinRequest, TlsKey, digest, id_of, pem, random};
use dui_node::core::Keyring;
use dui_node::core::keyring::Key;
use dui_node::kv::roster::Host;
use dui_node::{SmallFiles, limited};
use prost::Message;

use crate::config::PAPERS;
use crate::files::access::{others_write, permissions, unreadable};
use crate::files::text_file;

const MAGIC: &[u8] = b"duihost1";
const BYTES_MAX: u64 = 1 << 20;
const SECRETS_START: &str = "dui-secrets1.";

#[derive(Clone, PartialEq, Eq, Message)]
#[prost(skip_debug)]
pub(super) struct HostFile {
    /// Identifies the host to the managers, also after its certificate has expired.
    #[prost(bytes = "vec", tag = "1")]
    pub(super) secret: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) tls_key: Vec<u8>,
    /// The digest of the CA's certificate.
    #[prost(bytes = "vec", tag = "3")]
    pub(super) pin: Vec<u8>,
    /// `None` until a manager has answered.
    #[prost(message, optional, tag = "4")]
    pub(super) credentials: Option<Credentials>,
    #[prost(message, repeated, tag = "5")]
    pub(super) managers: Vec<Host>,
    /// Whether the host has ever been in the roster.
    #[prost(bool, tag = "6")]
    pub(super) is_listed: bool,
    /// Whether its cluster comes from a backup.
    #[prost(bool, tag = "7")]
    pub(super) restores: bool,
    #[prost(bool, tag = "8")]
    pub(super) has_saved_secrets: bool,
    #[prost(message, required, tag = "9")]
    pub(super) chosen: Chosen,
}

/// The settings by which others know the node. A later start needs no flags for them.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct Chosen {
    #[prost(string, optional, tag = "1")]
    pub(super) name: Option<String>,
    #[prost(string, optional, tag = "2")]
    pub(super) bind: Option<String>,
    #[prost(string, optional, tag = "3")]
    pub(super) advertise: Option<String>,
    #[prost(uint32, optional, tag = "4")]
    pub(super) peer_port: Option<u32>,
    #[prost(uint32, optional, tag = "5")]
    pub(super) client_port: Option<u32>,
    #[prost(uint32, optional, tag = "6")]
    pub(super) health_port: Option<u32>,
}

impl HostFile {
    pub(super) fn new(pin: [u8; 16]) -> Result<Self, String> {
        Ok(Self {
            secret: random()?.into(),
            tls_key: TlsKey::generate()?,
            pin: pin.into(),
            ..Self::default()
        })
    }

    /// This waits for the disk.
    pub(super) fn read(dir: &Path) -> Result<Option<Self>, String> {
        let path = dir.join(PAPERS);
        let place = path.display();
        let failed = |error| format!("cannot read {place}: {}", unreadable(&path, &error));
        let file = match File::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            file => file.map_err(failed)?,
        };
        if permissions(&file.metadata().map_err(failed)?).is_some_and(others_write) {
            return Err(format!(
                "other users can write {place}, which has the keys of this node: run chmod 600 {place}"
            ));
        }
        let mut bytes = Vec::new();
        limited(file, BYTES_MAX)
            .read_to_end(&mut bytes)
            .map_err(failed)?;
        let host_file = bytes.strip_prefix(MAGIC).and_then(verified);
        host_file.map(Some).ok_or_else(|| {
            format!(
                "{place} is damaged, or of a newer dui: put back a copy of this file, however \
                 old, or join again with an empty data directory"
            )
        })
    }

    /// This waits for the disk.
    pub(super) fn write(&self, files: &SmallFiles) -> io::Result<()> {
        files.replace(PAPERS, [MAGIC, &with_check(self)].concat())
    }

    pub(super) fn join_request(&self, host: Host) -> Result<JoinRequest, String> {
        Ok(JoinRequest {
            secret: self.secret.clone(),
            seal: self
                .credentials
                .iter()
                .flat_map(|it| it.seal.clone())
                .collect(),
            tls_key: TlsKey::read(&self.tls_key)?.public(),
            has_restored: self.restores && !self.is_listed,
            host,
            ..JoinRequest::default()
        })
    }

    /// The token for the commands on this host. No other node knows it.
    pub(super) fn local_token(&self) -> String {
        format!(
            "local.{}",
            id_of(&blake3::derive_key("dui local token", &self.secret))
        )
    }

    pub(super) fn tls(&self, credentials: &Credentials, allows_tls12: bool) -> Result<Tls, String> {
        // The CA comes along for those who know only its digest.
        let chain =
            pem("CERTIFICATE", &credentials.certificate) + &pem("CERTIFICATE", &credentials.ca);
        Tls::issued(
            chain.as_bytes(),
            pem("PRIVATE KEY", &self.tls_key).as_bytes(),
            allows_tls12,
        )
    }
}

pub(super) fn keyring(keys: &[Vec<u8>]) -> Result<Keyring, String> {
    let keys: Result<_, _> = keys.iter().map(|it| Key::from_slice(it)).collect();
    keys.and_then(Keyring::new)
        .map_err(|error| error.to_string())
}

/// Whether `dui init --restore` has not finished in this data directory.
pub fn awaits_backup(dir: &Path) -> bool {
    matches!(HostFile::read(dir), Ok(Some(host_file)) if !host_file.is_listed)
}

/// The text of a file with the secrets in a manager's data directory.
pub fn saved_secrets(dir: &Path) -> Result<String, String> {
    let credentials = HostFile::read(dir)?
        .and_then(|it| it.credentials)
        .filter(|it| it.secrets.is_some());
    let Credentials {
        cluster,
        standing,
        secrets,
        ..
    } = credentials.ok_or("only managers have the secrets: run this on the host of one")?;
    let digits = STANDARD.encode(with_check(&Credentials {
        cluster,
        standing,
        secrets,
        ..Credentials::default()
    }));
    Ok(format!(
        "# For \"dui init --restore BACKUP --secrets FILE\". Whoever reads this owns the cluster.\n{SECRETS_START}{digits}\n"
    ))
}

/// The inverse of [`saved_secrets`].
pub(super) fn read_secrets(path: &Path) -> Result<Credentials, String> {
    let place = path.display();
    let text = File::open(path).and_then(|it| text_file::read(it, BYTES_MAX));
    let text =
        text.map_err(|error| format!("cannot read {place}: {}", unreadable(path, &error)))?;
    let lines = text
        .split(['\n', '\r'])
        .filter(|it| !it.trim_start().starts_with('#'));
    let word: String = lines.flat_map(str::split_whitespace).collect();
    let credentials = word
        .strip_prefix(SECRETS_START)
        .and_then(|it| verified(&STANDARD.decode(it).ok()?));
    credentials
        .ok_or_else(|| format!("{place} is damaged, or is no file of \"dui backup --secrets\""))
}

fn with_check(message: &impl Message) -> Vec<u8> {
    let bytes = message.encode_to_vec();
    [&digest(&bytes)[..], &bytes].concat()
}

fn verified<M: Message + Default>(bytes: &[u8]) -> Option<M> {
    let (check, body) = bytes.split_first_chunk()?;
    (*check == digest(body)).then(|| M::decode(body).ok())?
}
