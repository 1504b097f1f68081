//! Setup: founds a cluster or joins one, and completes the settings from what the host has.
//!
//! [`Host::find`] runs before the ports are opened, and [`Host::settle`] after that. So a mistake
//! in the settings uses up no invitation.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use dui_api::trust::now;
use dui_node::core::{ManagersKeys, NodeName, Role};
use dui_node::kv::roster::{self, TokenList};
use dui_node::{Location, PeerPlace, Place, Port, Reserved, StorageError};
use dui_trust::ca;
use dui_trust::certificate::pem;
use dui_trust::host::file::{Chosen, Start};
use dui_trust::host::join::{self, Wish};
use dui_trust::host::{HostFile, Join};
use dui_trust::join_token::{JoinToken, Kind};
use dui_trust::messages::Credentials;
use tokio::task::spawn_blocking;

use super::founding::{
    catch_up, expected, found, may_be_second, new_file, pin_of, random_keys, text,
};
use super::home::CA_FILE;
use super::host_file;
use super::managers::Managers;
use crate::config::{Config, HOST_FILE, TOKEN_FILE, Way, has_file};
use crate::error::NotStarted;

/// A data directory with the file of a host, or one that is to get it. It is locked.
pub(crate) struct Host {
    dir: PathBuf,
    reserved: Reserved,
    file: Option<HostFile>,
    /// The peers that the operator has named.
    peers: Vec<PeerPlace>,
    is_waiting: bool,
}

/// A host that has its credentials.
pub(crate) struct Settled {
    pub(super) host_file: HostFile,
    pub(super) credentials: Credentials,
    /// Only just after a join.
    pub(super) token_list: Option<TokenList>,
    pub(crate) managers_keys: ManagersKeys,
    /// The names and addresses by which the operator has named the managers.
    pub(super) named: Vec<String>,
}

impl Host {
    /// `None` if the operator keeps the keys. Otherwise sets what the choice of an address needs.
    pub(crate) async fn find(config: &mut Config) -> Result<Option<Self>, NotStarted> {
        if config.node.data_dir.is_none() && config.http.way.is_none() {
            return Ok(None);
        }
        let mut own = config.clone();
        let host;
        (host, *config) = apart(move || Ok((Self::open(&mut own)?, own))).await?;
        Ok(host)
    }

    fn open(config: &mut Config) -> Result<Option<Self>, NotStarted> {
        if !config.is_enrolled()? {
            return Ok(None);
        }
        refuse_own_keys(config)?;
        let dir = config.node.data_dir.clone();
        let dir = dir.map_or_else(Config::default_host_dir, Ok)?;
        let reserved = Reserved::open(&dir)?;
        let file = host_file::read(&dir)?;
        if file.is_none()
            && (reserved.has_cluster || config.http.way.is_none())
            && has_file(&dir, TOKEN_FILE)?
        {
            return Err(format!(
                "data directory {} has lost its keys: put back a copy of its file {HOST_FILE}, however old, or join again with an empty directory",
                dir.display()
            ).into());
        }
        let start = match &config.http.way {
            None => Start::Run,
            Some(Way::Init) => Start::Init,
            // The same line restarts the node, also if the file is gone by then.
            Some(Way::Restore(path)) => Start::Restore(match path {
                Some(path) if file.is_some() && is_gone(path) => None,
                path => path.as_deref().map(pin_of).transpose()?,
            }),
            Some(Way::Prepared(path)) => Start::Prepared(pin_of(path)?),
            Some(Way::Join(token)) => Start::Join(token),
        };
        let file = HostFile::resume(file, start, reserved.has_cluster);
        let file = file.map_err(|why| format!("data directory {} {why}", dir.display()))?;
        let granted = file.as_ref().and_then(|it| it.credentials.as_ref());
        let is_invited = config
            .http
            .join_token()
            .is_none_or(|it| it.kind == Kind::Manager);
        set_role(
            config,
            granted.map_or(is_invited, |it| it.standing.host.is_manager),
        )?;

        let peers = config.join.clone();
        let urls = config
            .http
            .join_token()
            .into_iter()
            .flat_map(|it| &it.addresses);
        let ways: Vec<PeerPlace> = urls
            .filter_map(|it| it.rsplit("//").next()?.parse().ok())
            .collect();
        let is_home =
            |it: &PeerPlace| matches!(it.host, dui_node::Host::Address(ip) if ip.is_loopback());
        if !config.chosen.contains("bind") {
            config.node.bind = match ways.iter().any(is_home) {
                true => IpAddr::from(Ipv4Addr::LOCALHOST).into(),
                false => Place::Auto,
            };
        }
        // Until the credentials are there: the route to a manager chooses the address, which needs a key.
        config.join.extend(ways);
        config.node.keys = random_keys()?;
        config.node.data_dir = Some(dir.clone());
        if let Some(file) = &file {
            recall(&file.chosen, config);
            config.join.extend(peers_of(file));
        }
        let is_prepared = matches!(config.http.way, Some(Way::Prepared(_)));
        Ok(Some(Self {
            is_waiting: file.as_ref().map_or(is_prepared, HostFile::is_waiting),
            dir,
            reserved,
            file,
            peers,
        }))
    }

    /// Whether this manager has prepared secrets, and is in no roster yet. It must settle before its
    /// ports are open, or two such managers would wait for each other's answer.
    pub(crate) fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    /// Gets credentials if the host has none, stores them, and sets the keys and the names.
    pub(crate) async fn settle(
        mut self,
        config: &mut Config,
        location: &Location,
    ) -> Result<Settled, NotStarted> {
        let name = config.node.name.clone().unwrap_or_else(host_name);
        let said = roster::Host {
            name: name.to_string(),
            ip: location.advertise().to_string(),
            ..roster::Host::default()
        };
        let is_new = self.file.as_ref().is_none_or(|it| it.credentials.is_none());
        let (mut file, token_list) = match (self.file.take(), config.http.join_token()) {
            (Some(file), _) if !is_new => (file, None),
            (begun, Some(token)) => {
                let (file, token_list) = self.join(begun, token, said, config, location).await?;
                (file, Some(token_list))
            }
            (_, None) => {
                let config = config.clone();
                (apart(move || Ok(found(&config, said)?)).await?, None)
            }
        };
        // Only now, so that a refused line changes nothing.
        if is_new {
            let reserved = self.reserved.clone();
            apart(move || Ok(reserved.renew_id()?)).await?;
        }
        file.chosen = chosen(config);
        self.remember(&mut file, config);
        self.store(&file).await?;
        if self.is_waiting
            && let Some(current) = catch_up(file.clone()).await
        {
            file = current;
            self.store(&file).await?;
        }
        let credentials = file.credentials.clone().unwrap_or_default();

        if config.chosen.contains("cluster") && config.node.cluster.as_str() != credentials.cluster
        {
            let cluster = &credentials.cluster;
            return Err(format!(
                "this host belongs to the cluster '{cluster}': leave out --cluster"
            )
            .into());
        }
        set_role(config, credentials.standing.host.is_manager)?;
        let (node, cluster) = (&mut config.node, credentials.cluster.parse());
        node.cluster = cluster.map_err(|why| format!("the name of the cluster: {why}"))?;
        node.name = node
            .name
            .take()
            .or_else(|| credentials.standing.host.name.parse().ok());
        node.expect = file.founders(expected(node.expect, self.peers.len()));
        if let Some(founders) = node
            .expect
            .filter(|it| file.is_prepared() && 2 * *it as usize <= self.peers.len())
        {
            let named = self.peers.len();
            return Err(format!("with --expect {founders}, the {named} managers of --join could make two clusters: pass the number of all managers").into());
        }
        if !file.awaits_backup() {
            node.keys = credentials.keyring().map_err(text)?;
        }
        if let Some(founders) = node.expect.filter(|_| file.is_prepared())
            && may_be_second(
                founders,
                config.named_hosts(&self.peers),
                location.advertise(),
            )
            .await
        {
            config.node.expect = None;
        }
        let named = config.named_hosts(&self.peers);
        config.join = self.peers.into_iter().chain(peers_of(&file)).collect();
        let managers_keys = ManagersKeys::parse(&credentials.managers_key).map_err(|it| it.1)?;
        Ok(Settled {
            host_file: file,
            credentials,
            token_list,
            managers_keys,
            named,
        })
    }

    async fn join(
        &self,
        begun: Option<HostFile>,
        token: &JoinToken,
        host: roster::Host,
        config: &Config,
        location: &Location,
    ) -> Result<(HostFile, TokenList), NotStarted> {
        let is_resumed = begun.is_some();
        let mut file = begun.map_or_else(|| new_file(token.pin.unwrap_or_default()), Ok)?;
        self.remember(&mut file, config);
        self.store(&file).await?;
        let wish = Wish {
            invitation: token.secret,
            host,
            may_rename: config.node.name.is_none(),
            cluster: config
                .chosen
                .contains("cluster")
                .then(|| config.node.cluster.to_string()),
            timeout: config.http.join_timeout,
        };
        let public_key = ca::public_key(&file.tls_key).map_err(text)?;
        let (managers, random) = (
            Managers::new(file.pin.clone(), None),
            getrandom::u64().unwrap_or_default(),
        );
        let join = Join::new(now().mono, file, is_resumed, public_key, wish, random);
        // Without `--bind`, the interface that reaches the managers may come while the join waits.
        let source = Some(location.bind().ip()).filter(|_| config.node.bind != Place::Auto);
        let error = match super::join::run(join, managers, source).await {
            Ok(joined) => {
                warn_of_clock(&joined.0, config);
                return Ok(joined);
            }
            Err(error) => error,
        };
        if !error.keeps_file() {
            let files = self.reserved.files();
            _ = spawn_blocking(move || files.remove(HOST_FILE)).await;
        }
        Err(match error {
            join::Error::TimedOut { .. } => NotStarted::unanswered(text(error)),
            _ => text(error).into(),
        })
    }

    /// Keeps the ways to the managers that this start knows.
    fn remember(&self, file: &mut HostFile, config: &Config) {
        let urls = config.http.join_token().map_or(&[][..], |it| &it.addresses);
        file.remember(
            urls,
            &config.named_hosts(&self.peers),
            config.http.client_port.number,
        );
    }

    /// Writes only what differs, so a full disk does not prevent a restart.
    async fn store(&self, file: &HostFile) -> Result<(), NotStarted> {
        let (files, file, dir) = (self.reserved.files(), file.clone(), self.dir.clone());
        let write = move |dir: &Path| {
            let stored = host_file::read(dir).ok().flatten();
            // A file of a former user is written anew.
            let is_private = |name| match files.make_private(name) {
                Ok(is_own) => is_own,
                Err(error) if error.kind() == ErrorKind::NotFound => true,
                Err(error) => {
                    tracing::warn!(target: "dui", event = "storage_failed", file = name, %error);
                    true
                }
            };
            if !is_private(HOST_FILE) || stored.as_ref() != Some(&file) {
                let written = files.replace(HOST_FILE, file.to_bytes());
                // The renewer stores the addresses later.
                let addresses = file.addresses.clone();
                if stored.is_none_or(|it| HostFile { addresses, ..it } != file) {
                    written?;
                } else if let Err(error) = written {
                    tracing::warn!(target: "dui", event = "storage_failed", file = HOST_FILE, %error);
                }
            }
            let derived = file.credentials.iter().flat_map(|it| {
                [
                    (CA_FILE, pem("CERTIFICATE", &it.ca)),
                    (TOKEN_FILE, file.local_token() + "\n"),
                ]
            });
            for (name, text) in derived {
                if !is_private(name)
                    || !files
                        .read(name, 4 << 10)
                        .is_ok_and(|it| it.as_deref() == Some(text.as_bytes()))
                {
                    files.replace(name, text.into())?;
                }
            }
            std::io::Result::Ok(())
        };
        apart(move || {
            write(&dir).map_err(|why| match why.kind() {
                ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
                    StorageError::Full { dir }.into()
                }
                _ => format!(
                    "cannot write to data directory {}: {why}; run the same line again when it \
                     works",
                    dir.display()
                )
                .into(),
            })
        })
        .await
    }
}

fn warn_of_clock(file: &HostFile, config: &Config) {
    let made_ms = file.credentials.as_ref().map_or(0, |it| it.made_ms);
    let off = Duration::from_millis(made_ms.abs_diff(now().wall_ms));
    if off > config.node.clock_ahead_max {
        tracing::warn!(
            target: "dui", event = "clock_differs", by_s = off.as_secs(),
            remedy = "set the clock of this host or of the manager: the ends of tokens and certificates depend on it",
        );
    }
}

fn refuse_own_keys(config: &Config) -> Result<(), String> {
    let flags = [
        ("--key-file", config.key_file.is_some()),
        ("DUI_KEY", config.node.keys.primary().is_some()),
        ("--managers-key-file", config.managers_key_file.is_some()),
        ("--insecure", config.node.insecure),
        ("--api-insecure", config.http.api_insecure),
    ];
    flags.iter().find(|it| it.1).map_or(Ok(()), |(flag, _)| {
        Err(format!(
            "a host of \"dui init\" or \"dui join\" gets its keys and tokens from its cluster: \
             leave out {flag}"
        ))
    })
}

fn set_role(config: &mut Config, is_manager: bool) -> Result<(), String> {
    let role = if is_manager {
        Role::Manager
    } else {
        Role::Worker
    };
    if config.chosen.contains("role") && config.node.role != role {
        return Err(format!(
            "this host can only be a {}: leave out --role. \"dui invite --role\" decides the role of a new host",
            role.as_str()
        ));
    }
    config.node.role = role;
    Ok(())
}

fn chosen(Config { node, http, .. }: &Config) -> Chosen {
    let port = |it: Port| it.asked.then_some(it.number.into());
    Chosen {
        name: node.name.as_ref().map(ToString::to_string),
        bind: Some(node.bind.to_string()),
        advertise: node.advertise.as_ref().map(ToString::to_string),
        peer_port: port(node.peer_port),
        client_port: port(http.client_port),
        health_port: port(http.health_port),
    }
}

/// Fills in the settings that this start does not have.
fn recall(
    earlier: &Chosen,
    Config {
        node, http, chosen, ..
    }: &mut Config,
) {
    node.name = node
        .name
        .take()
        .or_else(|| earlier.name.as_ref()?.parse().ok());
    // The two belong together: a new `--bind` must not inherit the old `--advertise`.
    if !chosen.contains("bind")
        && let Some(Ok(bind)) = earlier.bind.as_deref().map(str::parse)
    {
        node.bind = bind;
        node.advertise = node
            .advertise
            .take()
            .or_else(|| earlier.advertise.as_ref()?.parse().ok());
    }
    let ports = [
        (&mut node.peer_port, earlier.peer_port),
        (&mut http.client_port, earlier.client_port),
        (&mut http.health_port, earlier.health_port),
    ];
    for (port, earlier) in ports {
        if !port.asked
            && let Some(Ok(number)) = earlier.map(u16::try_from)
        {
            *port = Port {
                number,
                asked: true,
            };
        }
    }
}

fn peers_of(file: &HostFile) -> impl Iterator<Item = PeerPlace> {
    let addresses = file.other_managers().filter_map(roster::Host::peer_address);
    addresses.map(PeerPlace::from)
}

pub(super) fn host_name() -> NodeName {
    let name = nix::unistd::gethostname()
        .ok()
        .and_then(|it| it.to_str()?.parse().ok());
    name.unwrap_or_else(|| "host".parse().expect("it is a name"))
}

async fn apart<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, NotStarted> + Send + 'static,
) -> Result<T, NotStarted> {
    spawn_blocking(work)
        .await
        .map_err(|error| error.to_string())?
}

/// A link counts as gone with its target. Whoever reads the file reports other errors.
fn is_gone(path: &std::path::Path) -> bool {
    path.metadata()
        .is_err_and(|it| it.kind() == std::io::ErrorKind::NotFound)
}
