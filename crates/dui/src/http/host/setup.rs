//! Setup: founds a cluster or joins one, and completes the settings from what the host has.
//!
//! [`Host::find`] runs before the ports are opened, and [`Host::settle`] after that. So a mistake
//! in the settings uses up no invitation.

use std::env;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use dui_api::trust::{Credentials, JoinToken, Kind, Secrets, TlsKey, digest, id_of, pem, random};
use dui_client::Error;
use dui_node::core::{ManagersKeys, NodeName, Role};
use dui_node::kv::roster::{self, Standing, TokenList};
use dui_node::{Location, PeerPlace, Place, Port, Reserved};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::home::CA_FILE;
use super::host_file::{Chosen, HostFile, keyring, read_secrets};
use super::managers;
use crate::config::{Config, PAPERS, TOKEN_FILE, Way, has_file};

/// For how long a join tries again, as during an election.
const JOIN_MAX: Duration = Duration::from_secs(8);
const JOIN_PAUSE: Duration = Duration::from_millis(200);

/// Members refuse a node whose clock is further ahead. It would store an incarnation from the future,
/// and so stay refused after its clock is set.
const CLOCK_OFF_MAX: Duration = Duration::from_hours(24);

/// A data directory with papers, or one that is to get them. It is locked.
pub(crate) struct Host {
    dir: PathBuf,
    reserved: Reserved,
    host_file: Option<HostFile>,
    /// The peers that the operator has named.
    peers: Vec<PeerPlace>,
}

/// A host that has its grant.
pub(crate) struct Settled {
    pub(super) host_file: HostFile,
    pub(super) credentials: Credentials,
    /// Only just after a join.
    pub(super) token_list: Option<TokenList>,
    pub(crate) managers_keys: ManagersKeys,
}

/// The data directory of `dui init` and `dui join`, if they are given none.
fn default_dir() -> Result<PathBuf, String> {
    let variable = |name| {
        env::var_os(name)
            .map(PathBuf::from)
            .filter(|it| it.is_absolute())
    };
    let of_root = || nix::unistd::geteuid().is_root().then(|| "/var/lib".into());
    let state = variable("XDG_STATE_HOME")
        .or_else(of_root)
        .or_else(|| Some(variable("HOME")?.join(".local/state")));
    Ok(state
        .ok_or("this user has no home directory: pass --data-dir")?
        .join("dui"))
}

impl Host {
    /// `None` if the operator keeps the keys. Otherwise sets what the choice of an address needs.
    pub(crate) async fn find(config: &mut Config) -> Result<Option<Self>, String> {
        if config.node.data_dir.is_none() && config.http.way.is_none() {
            return Ok(None);
        }
        let mut own = config.clone();
        let host;
        (host, *config) = apart(move || Ok((Self::open(&mut own)?, own))).await?;
        Ok(host)
    }

    fn open(config: &mut Config) -> Result<Option<Self>, String> {
        if !config.is_enrolled()? {
            return Ok(None);
        }
        refuse_own_keys(config)?;
        let dir = config.node.data_dir.clone().map_or_else(default_dir, Ok)?;
        let reserved = Reserved::open(&dir).map_err(|error| error.to_string())?;
        let host_file = HostFile::read(&dir)?;
        if host_file.is_none()
            && (reserved.has_cluster || config.http.way.is_none())
            && has_file(&dir, TOKEN_FILE)?
        {
            return Err(format!(
                "data directory {} has lost its keys: put back a copy of its file {PAPERS}, however old, or join again with an empty directory",
                dir.display()
            ));
        }
        let host_file = usable(host_file, config.http.way.as_ref(), reserved.has_cluster);
        let host_file =
            host_file.map_err(|why| format!("data directory {} {why}", dir.display()))?;
        let granted = host_file.as_ref().and_then(|it| it.credentials.as_ref());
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
        // Until the grant is there: the route to a manager chooses the address, which needs a key.
        config.join.extend(ways);
        config.node.keys = keyring(&[random()?.into()])?;
        config.node.data_dir = Some(dir.clone());
        if let Some(host_file) = &host_file {
            recall(&host_file.chosen, config);
            config.join.extend(peers_of(host_file));
        }
        Ok(Some(Self {
            dir,
            reserved,
            host_file,
            peers,
        }))
    }

    /// Gets a grant if the host has none, stores it, and sets the keys and the names.
    pub(crate) async fn settle(
        mut self,
        config: &mut Config,
        location: &Location,
    ) -> Result<Settled, String> {
        let said = roster::Host {
            name: config
                .node
                .name
                .clone()
                .unwrap_or_else(host_name)
                .to_string(),
            ip: location.advertise().to_string(),
            ..roster::Host::default()
        };
        let mut host_file = match (self.host_file.take(), config.http.join_token()) {
            (Some(host_file), _) if host_file.credentials.is_some() => host_file,
            (begun, Some(join_token)) => {
                self.join(begun, join_token, said, config, location).await?
            }
            (_, None) => {
                let config = config.clone();
                apart(move || found(&config, said)).await?
            }
        };
        let token_list = host_file
            .credentials
            .as_mut()
            .and_then(|it| it.token_list.take());
        let credentials = host_file.credentials.clone().unwrap_or_default();
        host_file.chosen = chosen(config);
        self.store(&host_file).await?;

        if config.chosen.contains("cluster") && config.node.cluster.as_str() != credentials.cluster
        {
            return Err(format!(
                "this host belongs to the cluster '{}': leave out --cluster",
                credentials.cluster
            ));
        }
        set_role(config, credentials.standing.host.is_manager)?;
        let node = &mut config.node;
        node.cluster = credentials
            .cluster
            .parse()
            .map_err(|why| format!("the name of the cluster: {why}"))?;
        node.name = node
            .name
            .take()
            .or_else(|| credentials.standing.host.name.parse().ok());
        // Once the cluster exists, a manager that has lost its log must not found another.
        node.expect = (!host_file.is_listed && !host_file.restores).then_some(1);
        // Before the restore, this manager cannot know which keys an expelled host has.
        if host_file.is_listed || !host_file.restores {
            node.keys = keyring(&credentials.keys)?;
        }
        config.join = self.peers.into_iter().chain(peers_of(&host_file)).collect();
        let managers_keys = ManagersKeys::parse(&credentials.managers_key).map_err(|it| it.1)?;
        Ok(Settled {
            host_file,
            credentials,
            token_list,
            managers_keys,
        })
    }

    async fn join(
        &self,
        begun: Option<HostFile>,
        join_token: &JoinToken,
        said: roster::Host,
        config: &Config,
        location: &Location,
    ) -> Result<HostFile, String> {
        let mut may_be_listed = begun.is_some();
        let mut host_file =
            begun.map_or_else(|| HostFile::new(join_token.pin.unwrap_or_default()), Ok)?;
        self.store(&host_file).await?;
        let mut join_request = host_file.join_request(said)?;
        (join_request.invitation, join_request.may_rename) =
            (join_token.secret.into(), config.node.name.is_none());
        join_request.cluster = config
            .chosen
            .contains("cluster")
            .then(|| config.node.cluster.to_string());
        let until = Instant::now() + JOIN_MAX;
        let credentials = loop {
            let errors = match managers::ask(
                &join_token.addresses,
                &host_file.pin,
                location.bind().ip(),
                &join_request,
            )
            .await
            {
                Ok(credentials) => break credentials,
                Err(errors) => errors,
            };
            may_be_listed |= errors
                .iter()
                .any(|it| it.may_pass() && !matches!(it, Error::Unreachable { .. }));
            if errors.iter().any(Error::may_pass) && Instant::now() < until {
                sleep(JOIN_PAUSE).await;
                continue;
            }
            let (is_final, files) = (errors.iter().any(managers::is_final), self.reserved.files());
            if is_final || !may_be_listed {
                _ = spawn_blocking(move || files.remove(PAPERS)).await;
            }
            let remedy = if is_final {
                ""
            } else {
                "\nrun the same line again when this host reaches a manager with a leader, or get a new one from \"dui invite\""
            };
            return Err(format!(
                "cannot join: {}{remedy}",
                managers::explain(&errors)
            ));
        };
        let off = Duration::from_millis(credentials.made_ms.abs_diff(now_ms()));
        if off > CLOCK_OFF_MAX {
            let hours = off.as_secs() / 3_600;
            return Err(format!(
                "cannot join: this host and the manager differ by {hours} h: set the clock that is wrong, and run the same line again"
            ));
        } else if off > config.node.clock_ahead_max {
            tracing::warn!(
                target: "dui", event = "clock_differs", by_s = off.as_secs(),
                remedy = "set the clock of this host or of the manager: the ends of tokens and certificates depend on it",
            );
        }
        host_file.managers.extend(
            credentials
                .token_list
                .iter()
                .flat_map(|it| it.managers.clone()),
        );
        (host_file.credentials, host_file.is_listed) = (Some(credentials), true);
        Ok(host_file)
    }

    /// Writes only what differs, so a full disk does not prevent a restart.
    async fn store(&self, host_file: &HostFile) -> Result<(), String> {
        let (files, host_file, dir) = (self.reserved.files(), host_file.clone(), self.dir.clone());
        let write = move |dir: &Path| {
            if HostFile::read(dir).ok().flatten().as_ref() != Some(&host_file) {
                host_file.write(&files)?;
            }
            let derived = host_file.credentials.iter().flat_map(|it| {
                [
                    (CA_FILE, pem("CERTIFICATE", &it.ca)),
                    (TOKEN_FILE, host_file.local_token() + "\n"),
                ]
            });
            for (name, text) in derived {
                if !files
                    .read(name, 4 << 10)
                    .is_ok_and(|it| it.as_deref() == Some(text.as_bytes()))
                {
                    files.replace(name, text.into())?;
                }
            }
            std::io::Result::Ok(())
        };
        apart(move || {
            write(&dir).map_err(|why| {
                format!(
                    "cannot write to data directory {}: {why}; run the same line again when it \
                     works",
                    dir.display()
                )
            })
        })
        .await
    }
}

/// The papers with which this start goes on. The error continues "data directory DIR".
fn usable(
    host_file: Option<HostFile>,
    way: Option<&Way>,
    has_cluster: bool,
) -> Result<Option<HostFile>, String> {
    const OTHER: &str = "belongs to another cluster: pass another --data-dir, or remove this one if that cluster no longer needs it";
    let Some(host_file) = host_file else {
        return if has_cluster {
            Err(OTHER.into())
        } else {
            Ok(None)
        };
    };
    let is_bound = host_file.is_listed || has_cluster;
    let host = host_file.credentials.as_ref().map(|it| &it.standing.host);
    let problem = match (way, host) {
        (None, None) => "has a join that did not finish: run the line with \"dui join\" again",
        (Some(Way::Join(join_token)), _)
            if join_token.pin.is_some_and(|it| it == *host_file.pin) =>
        {
            match host {
                Some(host) if host.is_manager != (join_token.kind == Kind::Manager) => {
                    "has a node of the other role: restart it with \"dui run --data-dir\", or pass another --data-dir"
                }
                _ => return Ok(Some(host_file)),
            }
        }
        (Some(_), _) if !is_bound => return Ok(None),
        (Some(Way::Join(_)), _) => OTHER,
        (Some(_), Some(host)) if !host.invitation.is_empty() => {
            "has joined a cluster: restart its node with \"dui run --data-dir\", or pass another --data-dir for a new cluster"
        }
        (Some(Way::Restore(_)), _) if !host_file.restores => {
            "has a cluster: a restore needs an empty one"
        }
        _ => return Ok(Some(host_file)),
    };
    Err(problem.into())
}

/// The papers of the first manager, which grants them to itself.
fn found(config: &Config, said: roster::Host) -> Result<HostFile, String> {
    let saved = match &config.http.way {
        Some(Way::Restore(Some(path))) => read_secrets(path)?,
        _ => Credentials {
            cluster: config.node.cluster.to_string(),
            ..Credentials::default()
        },
    };
    let has_saved_secrets = saved.secrets.is_some();
    let secrets = saved.secrets.map_or_else(Secrets::generate, Ok)?;
    let host_file = HostFile::new(digest(secrets.ca()))?;
    let host = roster::Host {
        id: id_of(&host_file.secret),
        is_manager: true,
        joined_ms: now_ms(),
        ..said
    };
    let key = TlsKey::read(&host_file.tls_key)?.public();
    Ok(HostFile {
        credentials: Some(secrets.credentials(
            saved.cluster,
            Standing {
                host,
                ..saved.standing
            },
            &key,
            config.http.certificate_life,
        )?),
        restores: matches!(config.http.way, Some(Way::Restore(_))),
        has_saved_secrets,
        ..host_file
    })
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

fn peers_of(host_file: &HostFile) -> impl Iterator<Item = PeerPlace> {
    let own = id_of(&host_file.secret);
    let others = host_file.managers.iter().filter(move |it| it.id != own);
    others
        .filter_map(roster::Host::peer_address)
        .map(PeerPlace::from)
}

pub(super) fn host_name() -> NodeName {
    let name = nix::unistd::gethostname()
        .ok()
        .and_then(|it| it.to_str()?.parse().ok());
    name.unwrap_or_else(|| "host".parse().expect("it is a name"))
}

fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}

async fn apart<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    spawn_blocking(work)
        .await
        .map_err(|error| error.to_string())?
}
