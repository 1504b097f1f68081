//! Fields: what a configuration holds, and its defaults.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::time::Duration;

use dui_node::core::Role;
use dui_node::kv::{Level, Limits};
use dui_node::{Options, PeerPlace, Port};
use dui_services::RunCommand;
use dui_services::catalog::{Definition, Subnet};

use super::backup_command::BackupCommand;
#[cfg(feature = "http")]
use super::http::HttpConfig;

/// The file in the data directory of a host that `dui init` or `dui join` has set up.
pub(crate) const HOST_FILE: &str = "host.papers";
/// The token for the commands of such a host.
pub(crate) const TOKEN_FILE: &str = "local.token";

/// The settings of a node.
///
/// A method does the same as the flag of `dui run` with its name, or the flag that it mentions.
/// A later call replaces an earlier one. [`Server::start`](crate::Server::start)
/// refuses wrong values, and names them all.
///
/// ```
/// let config = dui::Config::new()
///     .bind("10.0.0.0/24".parse()?)
///     .join(["seed.example".parse()?])
///     .key_file("/etc/shop/cluster.key")
///     .data_dir("/var/lib/shop/dui")
///     .expect(3);
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct Config {
    pub(crate) node: Options,
    pub(crate) join: Vec<PeerPlace>,
    pub(crate) key_file: Option<PathBuf>,
    pub(crate) managers_key_file: Option<PathBuf>,
    pub(crate) forwarded_role: Option<Level>,
    pub(crate) max_request_bytes: usize,
    pub(crate) max_txn_ops: usize,
    pub(crate) watch_progress_interval: Duration,
    pub(crate) drain: Duration,
    pub(crate) backup_dir: Option<PathBuf>,
    pub(crate) backup_interval: Duration,
    pub(crate) backup_keep: NonZeroU32,
    pub(crate) backup_command: Option<BackupCommand>,
    pub(crate) hold_version: bool,
    pub(crate) instances: Vec<Definition>,
    pub(crate) check_subnets: Vec<Subnet>,
    pub(crate) datacenter: String,
    pub(crate) zone: Option<String>,
    pub(crate) leader_zone: Option<String>,
    pub(crate) dns_port: Option<u16>,
    pub(crate) dns_bind: IpAddr,
    pub(crate) dns_rate: NonZeroU32,
    pub(crate) dns_records: Option<NonZeroU32>,
    pub(crate) dns_token_file: Option<PathBuf>,
    #[cfg(feature = "http")]
    pub(crate) http: HttpConfig,
    pub(crate) program: Program,
    /// See [`Config::waiting`].
    pub(crate) on_wait: Option<fn(&str)>,
    /// Which of the settings were set that have another default on an enrolled host.
    pub(crate) chosen: BTreeSet<&'static str>,
    /// What is wrong with single values, by the name of their setting.
    pub(super) problems: BTreeMap<&'static str, String>,
}

/// What only the program that owns the process can know or do.
#[derive(Clone, Copy, Debug)]
pub struct Program {
    /// The version that `dui status` shows.
    pub build: &'static str,
    pub run_command: Option<RunCommand>,
    /// Gets the name of the node, just before the node sends its first packet.
    pub on_name: fn(&str),
}

impl Default for Config {
    fn default() -> Self {
        Self {
            node: Options::default(),
            join: Vec::new(),
            key_file: None,
            managers_key_file: None,
            forwarded_role: None,
            max_request_bytes: Limits::default().request_bytes(),
            max_txn_ops: Limits::default().operations(),
            watch_progress_interval: Duration::from_mins(10),
            drain: Duration::ZERO,
            backup_dir: None,
            backup_interval: Duration::from_hours(1),
            backup_keep: NonZeroU32::new(24).expect("it is not 0"),
            backup_command: None,
            hold_version: false,
            instances: Vec::new(),
            check_subnets: Vec::new(),
            datacenter: "dc1".into(),
            zone: None,
            leader_zone: None,
            dns_port: None,
            dns_bind: Ipv4Addr::LOCALHOST.into(),
            dns_rate: NonZeroU32::new(5_000).expect("it is not 0"),
            dns_records: None,
            dns_token_file: None,
            #[cfg(feature = "http")]
            http: HttpConfig::default(),
            program: Program {
                build: env!("CARGO_PKG_VERSION"),
                run_command: None,
                on_name: |_| {},
            },
            on_wait: None,
            problems: BTreeMap::new(),
            chosen: BTreeSet::new(),
        }
    }
}

impl Config {
    /// The settings of `dui run` without flags: a manager on loopback, without a data directory.
    pub fn new() -> Self {
        Self::default()
    }

    /// Finds all values that are wrong, alone or together.
    #[doc(hidden)]
    pub fn check(&self) -> Result<(), Vec<String>> {
        let lacks_zone =
            self.leader_zone.is_some() && self.zone.is_none() && self.node.role == Role::Manager;
        let lacks_zone = lacks_zone.then(|| "a manager with --leader-zone needs --zone too".into());
        let lacks_dir = self.backup_command.is_some() && self.backup_dir.is_none();
        let lacks_dir = lacks_dir.then(|| "--backup-command needs --backup-dir too".into());
        let problems = self
            .problems
            .values()
            .cloned()
            .chain(lacks_zone)
            .chain(lacks_dir);
        #[cfg(feature = "http")]
        let problems = problems.chain(
            self.http
                .conflicts(|| self.is_enrolled() != Ok(false))
                .map(String::from),
        );
        match problems.collect::<Vec<_>>() {
            none if none.is_empty() => Ok(()),
            problems => Err(problems),
        }
    }

    /// Whether the node gets its keys from its cluster. This waits for the disk.
    #[doc(hidden)]
    pub fn is_enrolled(&self) -> Result<bool, String> {
        #[cfg(feature = "http")]
        if self.http.way.is_some() {
            return Ok(true);
        }
        let Some(dir) = &self.node.data_dir else {
            return Ok(false);
        };
        // A node that has lost the file of its host must not start without protection.
        Ok(has_file(dir, HOST_FILE)? || (has_file(dir, TOKEN_FILE)? && has_file(dir, "bulletin")?))
    }

    /// The ports of HTTP, with their names.
    #[doc(hidden)]
    pub fn tcp_ports(&self) -> impl Iterator<Item = (&'static str, Port)> {
        #[cfg(feature = "http")]
        return self.http.ports();
        #[cfg(not(feature = "http"))]
        std::iter::empty()
    }
}

/// A directory that cannot be entered has no files. The start reports that, with its remedy.
pub(crate) fn has_file(dir: &Path, name: &str) -> Result<bool, String> {
    let is_shut = |error: io::Error| {
        matches!(
            error.kind(),
            ErrorKind::PermissionDenied | ErrorKind::NotADirectory
        )
    };
    let path = dir.join(name);
    match path.try_exists() {
        Ok(exists) => Ok(exists),
        Err(_) if dir.join(".").try_exists().is_err_and(is_shut) => Ok(false),
        Err(error) => Err(format!(
            "cannot tell whether {} exists: {error}: check --data-dir and its disk",
            path.display()
        )),
    }
}
