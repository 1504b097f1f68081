//! Setters: a method for each setting. A wrong value is noted, and refused at the start.

use std::fmt::Debug;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use dui_node::core::{ClusterName, Keyring, NodeName, Role};
use dui_node::kv::Level;
use dui_node::{PeerPlace, Place, Port, Provider};
use dui_services::catalog::{Definition, Subnet};

use super::allowed;
use super::fields::{Config, Program};
#[cfg(feature = "http")]
use super::http::Way;

/// # The node and its cluster
///
/// With port 0, the kernel chooses. On loopback, a default port that is taken moves to the next.
impl Config {
    /// Default: the name of a computer pioneer, or the host name for PID 1 of a container.
    pub fn name(mut self, name: NodeName) -> Self {
        self.node.name = Some(name);
        self
    }

    /// Default: a manager, which can vote and lead.
    pub fn role(mut self, role: Role) -> Self {
        self.node.role = role;
        self.chosen.insert("role");
        self
    }

    /// Up to 64 labels of the node, as with `--tag`.
    pub fn tags(
        mut self,
        tags: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>,
    ) -> Self {
        let pairs = tags
            .into_iter()
            .map(|(key, value)| (key.into(), value.into()));
        self.node.tags = pairs.collect();
        self
    }

    /// Nodes meet if they have the same cluster name and key. Default `dui`.
    pub fn cluster(mut self, name: ClusterName) -> Self {
        self.node.cluster = name;
        self.chosen.insert("cluster");
        self
    }

    /// Where all sockets listen. Default 127.0.0.1; beyond loopback, the node needs a key.
    pub fn bind(mut self, place: Place) -> Self {
        self.node.bind = place;
        self.chosen.insert("bind");
        self
    }

    /// The address at which other nodes reach this one, if it is not the bound one.
    pub fn advertise(mut self, place: Place) -> Self {
        self.node.advertise = Some(place);
        self
    }

    /// The UDP and TCP port for other nodes. Default 7781.
    pub fn peer_port(mut self, port: u16) -> Self {
        self.node.peer_port = chosen(port);
        self
    }

    /// The UDP port for beacons, which all nodes share. Default 7791.
    pub fn discovery_port(mut self, port: u16) -> Self {
        self.node.discovery_port = chosen(port);
        self.within("discovery-port", port, 1..=u16::MAX)
    }

    /// The ways to find other nodes. Default: multicast and broadcast.
    pub fn discovery(mut self, providers: impl IntoIterator<Item = Provider>) -> Self {
        self.node.discovery = providers.into_iter().collect();
        self
    }

    /// Other nodes to contact, besides those of [`Self::discovery`]. One that answers is enough.
    pub fn join(mut self, peers: impl IntoIterator<Item = PeerPlace>) -> Self {
        self.join = peers.into_iter().collect();
        self
    }

    /// Keeps the node apart from all others, as a test needs it: a random cluster name, ports of the
    /// kernel's choice, and no discovery. Nodes with a clone of the result can [join](Self::join).
    pub fn isolated(mut self) -> Self {
        let name = format!("isolated-{:016x}", RandomState::new().hash_one(()));
        self.node.cluster = name.parse().expect("it is a name");
        // It stays on loopback also after `init`, and can join with a token.
        self.chosen.insert("bind");
        let config = self.discovery([]).peer_port(0);
        #[cfg(feature = "http")]
        let config = config.client_port(0).health_port(0);
        config
    }

    /// Where the node keeps its id and its entries. Without it, each start makes a new node.
    pub fn data_dir(mut self, path: impl Into<PathBuf>) -> Self {
        self.node.data_dir = Some(path.into());
        self
    }

    /// How many managers create the cluster: 1 to 15. Only on loopback does one do so without it.
    pub fn expect(mut self, managers: u32) -> Self {
        self.node.expect = Some(managers);
        self.within("expect", managers, allowed::MANAGERS)
    }

    /// Lets managers without a data directory create a cluster beyond loopback.
    pub fn ephemeral(mut self, yes: bool) -> Self {
        self.node.ephemeral = yes;
        self
    }

    /// How many managers vote at most: an odd number up to 15. Default 5.
    pub fn voters_max(mut self, count: usize) -> Self {
        self.node.voters_max = count;
        let problem = format!("expected an odd number from 1 to 15, got {count}");
        self.note(
            "voters-max",
            (!allowed::is_voters_max(count)).then_some(problem),
        )
    }

    /// Where the node runs, such as a rack or a cloud's zone. The voters spread over the zones.
    pub fn zone(mut self, name: impl AsRef<str>) -> Self {
        let set = allowed::zone(name.as_ref()).map(|it| self.zone = Some(it));
        self.note("zone", set.err())
    }

    /// The [zone](Self::zone) in which the leader should be.
    pub fn leader_zone(mut self, name: impl AsRef<str>) -> Self {
        let set = allowed::zone(name.as_ref()).map(|it| self.leader_zone = Some(it));
        self.note("leader-zone", set.err())
    }

    /// How long the node serves on, unready, before it leaves. Default 0.
    pub fn drain(mut self, time: Duration) -> Self {
        self.drain = time;
        self.within("drain", time, allowed::WAIT)
    }

    /// How long a leaving node waits for the others to confirm. Default 8 s.
    pub fn leave_timeout(mut self, time: Duration) -> Self {
        self.node.leave_timeout = time;
        self.within("leave-timeout", time, allowed::WAIT)
    }
}

/// # Keys and rights
impl Config {
    /// The file with the cluster keys. The node follows its changes.
    pub fn key_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.key_file = Some(path.into());
        self.note("key", None)
    }

    /// The text of a key file in place of the file, as in `DUI_KEY`.
    pub fn key(mut self, text: &str) -> Self {
        self.key_file = None;
        self.problems.remove("key");
        match Keyring::parse(text) {
            Ok(keys) => self.node.keys = keys,
            Err((line, why)) => {
                _ = self
                    .problems
                    .insert("key", format!("DUI_KEY, line {line}: {why}"))
            }
        }
        self
    }

    /// The file with the managers' key, or on a worker its public half. The node follows its
    /// changes.
    pub fn managers_key_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.managers_key_file = Some(path.into());
        self
    }

    /// Allows an address beyond loopback without a key. Anybody there can then join and read.
    pub fn insecure(mut self, yes: bool) -> Self {
        self.node.insecure = yes;
        self
    }

    /// What this manager allows a worker's request without a token. Default: nothing with the
    /// managers' key or with users, and otherwise everything.
    pub fn forwarded_role(mut self, role: Level) -> Self {
        self.forwarded_role = Some(role);
        self
    }
}

/// # Entries
///
/// Give all nodes the same limits.
impl Config {
    /// The memory for consistent entries and their history. Default 2 GiB.
    pub fn quota_bytes(mut self, bytes: u64) -> Self {
        self.node.quota_bytes = bytes;
        self.within("quota-bytes", bytes, allowed::QUOTA_BYTES)
    }

    /// Keeps the alarm NOSPACE until a client clears it, as `--alarm-clears manual` does.
    pub fn manual_alarm(mut self, yes: bool) -> Self {
        self.node.manual_alarm = yes;
        self
    }

    /// Whether the leader removes old history by itself. Default `true`.
    pub fn compaction(mut self, automatic: bool) -> Self {
        self.node.compaction = automatic;
        self
    }

    /// The largest write of consistent entries: 1 KiB to 10 MiB. Default 1.5 MiB.
    pub fn max_request_bytes(mut self, bytes: usize) -> Self {
        self.max_request_bytes = bytes;
        self.within("max-request-bytes", bytes, allowed::request_bytes())
    }

    /// The most operations in a branch of a transaction: 16 to 10,000. Default 128.
    pub fn max_txn_ops(mut self, count: usize) -> Self {
        self.max_txn_ops = count;
        self.within("max-txn-ops", count, allowed::txn_ops())
    }

    /// How often an idle watch is told the revision, if it asks: 100 ms to a day. Default 10
    /// minutes.
    pub fn watch_progress_interval(mut self, every: Duration) -> Self {
        self.watch_progress_interval = every;
        self.within("watch-progress-interval", every, allowed::PROGRESS_INTERVAL)
    }

    /// The memory for shared entries: at least 1 MiB. Default 256 MiB.
    pub fn shared_memory(mut self, bytes: u64) -> Self {
        self.node.shared_bytes_max = bytes;
        self.within("shared-memory", bytes, allowed::MEMORY_BYTES)
    }

    /// The memory for deleted shared entries: at least 1 MiB. Default 128 MiB.
    pub fn tombstone_memory(mut self, bytes: u64) -> Self {
        self.node.tombstone_bytes_max = bytes;
        self.within("tombstone-memory", bytes, allowed::MEMORY_BYTES)
    }

    /// How long the node remembers a deletion: a minute to ten years. Default 30 days.
    pub fn tombstone_life(mut self, time: Duration) -> Self {
        self.node.tombstone_life = time;
        self.within("tombstone-life", time, allowed::TOMBSTONE_LIFE)
    }

    /// How far the clock may be ahead of the peers' for shared writes: 1 s to a day. Default 60 s.
    pub fn clock_ahead_max(mut self, time: Duration) -> Self {
        self.node.clock_ahead_max = time;
        self.within("clock-ahead-max", time, allowed::CLOCK_AHEAD)
    }

    /// The memory for requests and answers in progress: at least 1 MiB. Default 64 MiB.
    pub fn request_memory(mut self, bytes: u64) -> Self {
        self.node.request_bytes_max = bytes;
        self.within("request-memory", bytes, allowed::MEMORY_BYTES)
    }

    /// Keeps the cluster version from rising, so that the managers can return to the previous
    /// release. It has no effect on a worker, on a new cluster, or below cluster version 3.
    pub fn hold_version(mut self, yes: bool) -> Self {
        self.hold_version = yes;
        self
    }

    /// Where the node saves a backup at intervals.
    pub fn backup_dir(mut self, path: impl Into<PathBuf>) -> Self {
        self.backup_dir = Some(path.into());
        self
    }

    /// The time between two backups: 1 s to 31 days. Default 1 hour.
    pub fn backup_interval(mut self, every: Duration) -> Self {
        self.backup_interval = every;
        self.within("backup-interval", every, allowed::BACKUP_INTERVAL)
    }

    /// How many backups stay. Default 24.
    pub fn backup_keep(mut self, count: u32) -> Self {
        self.backup_keep = NonZeroU32::new(count).unwrap_or(NonZeroU32::MIN);
        self.within("backup-keep", count, allowed::COUNT)
    }
}

/// # Services and DNS
impl Config {
    /// The node's own instances, as `[[service]]` in a settings file. Their checks may reach any
    /// address.
    pub fn instances(mut self, instances: impl IntoIterator<Item = Definition>) -> Self {
        self.instances = instances.into_iter().collect();
        let problem = self.instances.iter().find_map(|it| {
            Some(format!(
                "the instance {}: {}",
                it.id(),
                it.validate_own().err()?
            ))
        });
        self.problems.remove("instances");
        self.problems.extend(problem.map(|it| ("instances", it)));
        self
    }

    /// What the checks of other instances may reach, besides this host.
    pub fn check_subnets(mut self, subnets: impl IntoIterator<Item = Subnet>) -> Self {
        self.check_subnets = subnets.into_iter().collect();
        self
    }

    /// What DNS and Consul's routes call the cluster. Default `dc1`.
    pub fn datacenter(mut self, name: impl AsRef<str>) -> Self {
        let set = allowed::datacenter(name.as_ref()).map(|it| self.datacenter = it);
        self.note("datacenter", set.err())
    }

    /// The UDP and TCP port for DNS. Without it, the node serves none.
    pub fn dns_port(mut self, port: u16) -> Self {
        self.dns_port = Some(port);
        self
    }

    /// The address for DNS, which asks for no token. Default 127.0.0.1.
    pub fn dns_bind(mut self, ip: IpAddr) -> Self {
        self.dns_bind = ip;
        self
    }

    /// How many answers one address gets by UDP in a second. Default 5,000.
    pub fn dns_rate(mut self, count: u32) -> Self {
        self.dns_rate = NonZeroU32::new(count).unwrap_or(NonZeroU32::MIN);
        self.within("dns-rate", count, allowed::COUNT)
    }

    /// The most instances in an answer. Default: all that fit.
    pub fn dns_records(mut self, count: u32) -> Self {
        self.dns_records = NonZeroU32::new(count);
        self.within("dns-records", count, allowed::COUNT)
    }

    /// The file with the token by which DNS looks up elections. The node follows its changes.
    pub fn dns_token_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.dns_token_file = Some(path.into());
        self
    }
}

/// # A cluster that keeps its own keys
///
/// The node then has a cluster key, the managers' key, tokens and TLS. By default it takes the
/// host's name, its network address, and the data directory of `dui init`. With a directory that is
/// set up, the same settings restart the node, and so does [`Self::data_dir`] alone. These need the
/// feature `http`.
#[cfg(feature = "http")]
impl Config {
    /// Founds a cluster, as `dui init` does. See [`Server::invite`](crate::Server::invite).
    pub fn init(mut self) -> Self {
        self.http.way = Some(Way::Init);
        self.note("join-token", None)
    }

    /// Joins a cluster with the token of an invitation, as `dui join` does.
    pub fn join_token(mut self, token: &str) -> Self {
        use dui_trust::join_token::{JoinToken, Kind};
        let problem = match token.parse::<JoinToken>() {
            Ok(join_token) if join_token.kind != Kind::Client => {
                self.http.way = Some(Way::Join(join_token));
                return self.note("join-token", None);
            }
            Ok(_) => "this token is for \"dui context add\"".into(),
            Err(bad) => bad.to_string(),
        };
        self.problems.insert(
            "join-token",
            format!("{problem}: copy the whole line that \"dui invite\" prints on a manager"),
        );
        self
    }

    /// For how long [`Self::join_token`] tries again while the cause can pass: up to a day, and 0 for
    /// a single try. Default 5 minutes. The start then fails with [`Error::Unconfirmed`](crate::Error::Unconfirmed).
    pub fn join_timeout(mut self, time: Duration) -> Self {
        self.http.join_timeout = time;
        self.within("join-timeout", time, allowed::WAIT)
    }

    /// How long the certificates last that this manager signs: 10 s to 800 days. Default 30 days.
    pub fn certificate_life(mut self, time: Duration) -> Self {
        self.http.certificate_life = time;
        self.within("certificate-life", time, allowed::CERTIFICATE_LIFE)
    }

    /// Names that lead to any node, such as that of a load balancer. This manager puts them into each
    /// certificate that it signs.
    pub fn tls_name(mut self, names: Vec<String>) -> Self {
        use dui_trust::certificate::tls_name;
        self.http.tls_names = names.iter().filter_map(|it| tls_name(it)).collect();
        let bad = names.iter().find(|it| tls_name(it).is_none());
        self.note(
            "tls-name",
            bad.map(|it| format!("a certificate cannot have the name '{it}'")),
        )
    }

    /// Founds a cluster with the other managers that have these secrets, or joins theirs.
    #[doc(hidden)]
    pub fn prepared(mut self, secrets: PathBuf) -> Self {
        self.http.way = Some(Way::Prepared(secrets));
        self
    }

    /// Like [`Self::init`], but the node waits for a backup.
    #[doc(hidden)]
    pub fn restoring(mut self, secrets: Option<PathBuf>) -> Self {
        self.http.way = Some(Way::Restore(secrets));
        self
    }
}

/// # The HTTP API
///
/// These need the feature `http`. The node follows the changes of all files.
#[cfg(feature = "http")]
impl Config {
    /// The port of the APIs and of the dashboard. Default 7777.
    pub fn client_port(mut self, port: u16) -> Self {
        self.http.client_port = chosen(port);
        self
    }

    /// One more client port, for etcd's clients, which expect 2379.
    pub fn etcd_port(mut self, port: u16) -> Self {
        self.http.etcd_port = Some(chosen(port));
        self
    }

    /// One more client port, for Consul's clients, which expect 8500.
    pub fn consul_port(mut self, port: u16) -> Self {
        self.http.consul_port = Some(chosen(port));
        self
    }

    /// The port of probes and metrics. Default 8888.
    pub fn health_port(mut self, port: u16) -> Self {
        self.http.health_port = chosen(port);
        self
    }

    /// The URL of this node in etcd's member list, such as `https://db1.example:2379`.
    pub fn advertise_client_url(mut self, url: impl AsRef<str>) -> Self {
        let url = url.as_ref().trim_end_matches('/');
        self.http.advertise_client_url = Some(url.into());
        let problem = format!("expected one URL with a port, got '{url}'");
        self.note(
            "advertise-client-url",
            (!allowed::is_client_url(url)).then_some(problem),
        )
    }

    /// The tokens that requests need. Without them, only this host is served. If the file is wrong
    /// at the start, the node runs, and refuses all clients.
    pub fn token_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.http.token_file = Some(path.into());
        self
    }

    /// The file with the token of the programs on this host that send none.
    pub fn default_token_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.http.default_token_file = Some(path.into());
        self
    }

    /// The PEM file with the certificate of the client port, which then uses TLS.
    pub fn tls_cert(mut self, path: impl Into<PathBuf>) -> Self {
        self.http.tls_cert = Some(path.into());
        self
    }

    /// The PEM file with the key of that certificate.
    pub fn tls_key(mut self, path: impl Into<PathBuf>) -> Self {
        self.http.tls_key = Some(path.into());
        self
    }

    /// The PEM file with the authorities whose certificates can stand for tokens.
    pub fn client_ca(mut self, path: impl Into<PathBuf>) -> Self {
        self.http.client_ca = Some(path.into());
        self
    }

    /// The DER or PEM file with the revocation lists of those authorities.
    pub fn client_crl(mut self, path: impl Into<PathBuf>) -> Self {
        self.http.client_crl = Some(path.into());
        self
    }

    /// Accepts TLS 1.2 besides 1.3, as `--tls-min-version 1.2` does.
    pub fn allow_tls12(mut self, yes: bool) -> Self {
        self.http.allow_tls12 = yes;
        self
    }

    /// Demands a token for `/metrics` too.
    pub fn metrics_token(mut self, yes: bool) -> Self {
        self.http.metrics_token = yes;
        self
    }

    /// Serves other hosts without a token. Each of them can then control the node.
    pub fn api_insecure(mut self, yes: bool) -> Self {
        self.http.api_insecure = yes;
        self
    }

    /// The most requests of one client in a second. Default: no limit.
    pub fn requests_per_second(mut self, count: u32) -> Self {
        self.http.requests_per_second = NonZeroU32::new(count);
        self.within("requests-per-second", count, allowed::COUNT)
    }

    /// The most open requests on one HTTP/2 connection. Default: as many as memory allows.
    pub fn max_concurrent_streams(mut self, count: u32) -> Self {
        self.http.max_concurrent_streams = NonZeroU32::new(count);
        self.within("max-concurrent-streams", count, allowed::COUNT)
    }
}

impl Config {
    #[doc(hidden)]
    pub fn program(self, program: Program) -> Self {
        Self { program, ..self }
    }

    fn within<T: PartialOrd + Debug>(
        self,
        flag: &'static str,
        value: T,
        range: RangeInclusive<T>,
    ) -> Self {
        let problem = || {
            format!(
                "expected {:?} to {:?}, got {value:?}",
                range.start(),
                range.end()
            )
        };
        self.note(flag, (!range.contains(&value)).then(problem))
    }

    fn note(mut self, flag: &'static str, problem: Option<String>) -> Self {
        match problem {
            Some(problem) => self.problems.insert(flag, format!("--{flag}: {problem}")),
            None => self.problems.remove(flag),
        };
        self
    }
}

fn chosen(number: u16) -> Port {
    Port {
        number,
        asked: true,
    }
}
