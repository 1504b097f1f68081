//! Table: defines all settings. After `=>` stands the method of [`Config`] that gets the value.

use std::net::IpAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use dui::Config;
use dui_node::PeerPlace;
use dui_node::core::{ClusterName, NodeName, Role};
use dui_node::kv::Level;
use dui_services::catalog::Subnet;

use super::argument::Argument;
use super::etcd::{
    BackupInterval, CertificateLife, ClientUrl, MinVersion, ProgressInterval, RequestBytes, TxnOps,
};
use super::service::{Datacenter, Zone};
use super::source::{Raw, Sourced};
use super::value::{
    AdvertiseAddress, Ahead, AlarmClears, BindAddress, Compaction, Discovery, Expected, Life,
    LogFormat, LogLevel, PortNumber, Quota, Shape, SharedPort, Size, Tagged, Value, Voters,
};

/// The definition of one setting.
pub(crate) struct Setting {
    /// The name of the flag, without the leading dashes. It is also the key in the settings file.
    pub(crate) name: &'static str,
    /// The word that stands for the value in the help text, such as `DURATION`.
    pub(super) placeholder: &'static str,
    /// The default, as a user would write it. Empty if there is none.
    pub(super) default: &'static str,
    /// The help text. It has one or more sentences.
    pub(super) help: &'static str,
    pub(super) shape: Shape,
    pub(super) expected: &'static str,
    /// The list of allowed values. Empty if the setting is not limited to a fixed list.
    pub(super) words: &'static [&'static str],
    /// Checks whether a string is a valid value.
    pub(super) check: fn(&str) -> Result<(), String>,
}

impl Setting {
    /// The environment variable of this setting.
    pub(super) fn variable(&self) -> String {
        format!("DUI_{}", self.name.to_ascii_uppercase().replace('-', "_"))
    }

    pub(super) fn find(name: &str) -> Option<&'static Setting> {
        TABLE.iter().find(|setting| setting.name == name)
    }
}

macro_rules! settings {
    ($($name:literal $field:ident: $type:ty = $default:literal, $placeholder:literal $(=> $method:ident)?, $help:literal;)*) => {
        /// The values of all settings.
        #[derive(Clone, Debug)]
        pub(crate) struct Settings {
            $(pub(crate) $field: Sourced<$type>,)*
        }

        /// The definitions of all settings, in the order of the help text and of
        /// the documentation.
        pub(crate) const TABLE: &[Setting] = &[$(Setting {
            name: $name,
            placeholder: $placeholder,
            default: $default,
            help: $help,
            shape: <$type as Value>::SHAPE,
            expected: <$type as Value>::EXPECTED,
            words: <$type as Value>::WORDS,
            check: |text| <$type as Value>::parse(text).map(drop),
        },)*];

        impl Settings {
            /// Parses the values of all settings. If some values are not valid, returns an error
            /// for each of them.
            pub(super) fn parse(raw: &Raw) -> Result<Self, Vec<String>> {
                let mut problems = Vec::new();
                $(let $field = raw.parse::<$type>($name, &mut problems);)*
                match ($($field,)*) {
                    ($(Some($field),)*) if problems.is_empty() => Ok(Self { $($field,)* }),
                    _ => Err(problems),
                }
            }

            /// Passes on only what the user has set, because a default port may move.
            pub(super) fn config(&self) -> Config {
                let mut config = Config::new();
                $($(if self.$field.asked() && let Some(it) = self.$field.value.clone().plain() {
                    config = config.$method(it);
                })?)*
                config
            }

            /// The names of the settings that have another value in `other`.
            pub(super) fn differences(&self, other: &Self) -> Vec<&'static str> {
                let all = [$(($name, self.$field.value != other.$field.value)),*];
                all.into_iter().filter_map(|(name, differs)| differs.then_some(name)).collect()
            }
        }
    };
}

settings! {
    "name" name: Option<NodeName> = "", "NAME" => name,
        "Readable name of this node. The default is the name of a computer pioneer, such as \
         tony-hoare-ad5e. If the node is PID 1 of a container, the default is the container's \
         host name.";
    "role" role: Role = "manager", "ROLE" => role,
        "Only managers vote, lead and store the consistent entries. In a cluster of `dui init`, they \
         also hold its secrets and admit hosts. A worker forwards requests for consistent entries, \
         leases and locks to them. There, a request without a token gets the managers' \
         --forwarded-role, which is none after `dui init`.";
    "tag" tag: Tagged = "", "KEY=VALUE" => tags,
        "A label of this node. `dui members` and the API show the tags. To set several tags, \
         repeat the flag or separate the tags with commas. A comma belongs to the value unless \
         another KEY= follows. The tags are stored in the shared \
         entry dui/tags/ID.";
    "cluster" cluster: ClusterName = "dui", "NAME" => cluster,
        "Name of the cluster. Nodes find each other if they have the same cluster name and \
         cluster key.";
    "bind" bind: BindAddress = "127.0.0.1", "ADDR" => bind,
        "The address on which all sockets listen. An IP address can include its interface, as in \
         fe80::1%eth0. With a subnet such as 10.77.0.0/24, the node uses this machine's address in \
         that subnet. With an interface name, the node uses the address of that interface. With \
         \"auto\", the node chooses an address by the rules of --advertise. With a subnet, an \
         interface name or auto, the node switches to the new address when the machine's address \
         changes. Any address other than loopback requires a cluster key.";
    "advertise" advertise: Option<AdvertiseAddress> = "", "ADDR" => advertise,
        "The address that other nodes use to reach this node. Set it if it differs from the \
         address of --bind. The value is an IP address, a subnet, an interface or a host name. If \
         --bind is auto, 0.0.0.0 or ::, the node by default uses the first of these addresses \
         that exists: (1) the address in POD_IP, (2) an address of this machine that a dns: name \
         in --discovery resolves to, (3) the source address that the kernel uses to reach a known \
         peer, (4) the only suitable address of this machine.";
    "client-port" client_port: PortNumber = "7777", "PORT" => client_port,
        "TCP port of the HTTP API. On loopback, if the default port is in use, the node uses the \
         next free port.";
    "etcd-port" etcd_port: Option<PortNumber> = "", "PORT" => etcd_port,
        "An additional TCP port that works like the client port. It is for etcd clients, which \
         expect port 2379. Both ports serve etcd's API.";
    "consul-port" consul_port: Option<PortNumber> = "", "PORT" => consul_port,
        "An additional TCP port that works like the client port. It is for Consul's clients, which \
         expect port 8500. Both ports serve Consul's routes.";
    "advertise-client-url" advertise_client_url: Option<ClientUrl> = "", "URL" => advertise_client_url,
        "The URL under which etcd's member list shows this node, such as https://db1.example:2379. \
         Set it if the certificate has a host name and no IP address. The default has the node's \
         IP address and its client port.";
    "peer-port" peer_port: PortNumber = "7781", "PORT" => peer_port,
        "UDP and TCP port for other nodes. On loopback, if the default port is in use, the node \
         uses the next free port.";
    "discovery-port" discovery_port: SharedPort = "7791", "PORT" => discovery_port,
        "UDP port for beacons. All nodes on a machine share this port.";
    "health-port" health_port: PortNumber = "8888", "PORT" => health_port,
        "TCP port of /healthz, /readyz, /startupz and /metrics. On loopback, if the default port \
         is in use, the node uses the next free port.";
    "dns-port" dns_port: Option<PortNumber> = "", "PORT" => dns_port,
        "UDP and TCP port on which the node answers DNS queries for services, usually 8600. \
         Without it, the node serves no DNS.";
    "dns-bind" dns_bind: IpAddr = "127.0.0.1", "IP" => dns_bind,
        "The address of --dns-port. DNS has no tokens, so every host that reaches it sees all \
         healthy instances.";
    "dns-rate" dns_rate: NonZeroU32 = "5000", "N" => dns_rate,
        "Maximum number of DNS answers per second by UDP to one remote address. Beyond it, the \
         client is told to use TCP.";
    "dns-records" dns_records: Option<NonZeroU32> = "", "N" => dns_records,
        "Maximum number of instances in a DNS answer, chosen at random. Without it, an answer has \
         all that fit, and tells the client if there are more.";
    "dns-token-file" dns_token_file: Option<PathBuf> = "", "FILE" => dns_token_file,
        "File with the token with which DNS asks the managers for the leaders of elections. A \
         worker needs it if the managers serve no worker without a token.";
    "datacenter" datacenter: Datacenter = "dc1", "NAME" => datacenter,
        "What Consul's routes and DNS call this cluster. Use the same name on all nodes.";
    "consul-dir" consul_dir: Option<PathBuf> = "", "DIR",
        "Directory with Consul's JSON files of services and checks, such as /etc/consul.d. SIGHUP \
         reads it again.";
    "check-subnets" check_subnets: Vec<Subnet> = "", "LIST" => check_subnets,
        "Subnets that the checks of registered instances may reach, besides the addresses of this \
         host. To set several, repeat the flag or separate them with commas.";
    "discovery" discovery: Discovery = "multicast,broadcast", "LIST" => discovery,
        "Methods to find other nodes, separated by commas. The node uses all listed methods at \
         the same time. The values are multicast, broadcast, dns:NAME[:PORT], \
         static:HOST[:PORT],…, file:PATH, or none.";
    "join" join: Vec<PeerPlace> = "", "HOST[:PORT]" => join,
        "Addresses or host names of other nodes. The node uses them in addition to --discovery. \
         To set several addresses, repeat the flag or separate the addresses with commas. One \
         reachable node is enough.";
    "data-dir" data_dir: Option<PathBuf> = "", "DIR" => data_dir,
        "Directory in which the node stores its id, its known peers and the shared entries, so \
         that they survive a restart. Without a data directory, the node has a new id at every \
         start.";
    "expect" expect: Expected = "", "N" => expect,
        "Number of managers that create the cluster, including this manager. Use the same value \
         on all of these managers (usually 3). On loopback, the first manager creates the cluster \
         alone. On any other address, the cluster has no leader unless you set this flag.";
    "ephemeral" ephemeral: bool = "false", "" => ephemeral,
        "Allows managers without --data-dir to create a cluster on an address other than loopback. \
         If a majority of these managers is down at the same time, the cluster loses its \
         replicated state, including all consistent entries.";
    "voters-max" voters_max: Voters = "5", "N" => voters_max,
        "Maximum number of managers that vote. The number must be odd and at most 15. The other \
         managers are stand-bys, which replace lost voters.";
    "zone" zone: Option<Zone> = "", "NAME" => zone,
        "Where this node runs, such as a rack or a cloud's zone. The voters spread over the zones, \
         and lookups can prefer near instances. It also sets the tag `zone`.";
    "leader-zone" leader_zone: Option<Zone> = "", "NAME" => leader_zone,
        "The zone in which the leader should be. Use the same name on all managers.";
    "quota-bytes" quota_bytes: Quota = "2GiB", "SIZE" => quota_bytes,
        "Memory limit for the consistent entries and their history. A number without a unit means \
         bytes, and 0 means the default. Above the limit, the cluster refuses all changes except \
         deletes and compactions, until there is space again. The cluster uses the leader's value, \
         so set the same value on all managers.";
    "alarm-clears" alarm_clears: AlarmClears = "auto", "HOW" => manual_alarm,
        "How the alarm NOSPACE is cleared. The cluster raises this alarm when it reaches the limit \
         of --quota-bytes. With \"auto\", the alarm clears when there is space again. With \
         \"manual\", the alarm stays until a client clears it, as in etcd. Use the same value on \
         all managers.";
    "compaction" compaction: Compaction = "auto", "HOW" => compaction,
        "How old history of the consistent entries is deleted. With \"auto\", the leader deletes \
         it, but keeps the last hour, and at least the last 10,000 revisions. If the history uses \
         a quarter of --quota-bytes, the leader keeps less history. With \"off\", history is \
         deleted only when a client requests a compaction.";
    "max-request-bytes" max_request_bytes: RequestBytes = "1536KiB", "SIZE" => max_request_bytes,
        "The largest write of consistent entries, up to 10MiB. A number without a unit means \
         bytes. Use the same value on all nodes.";
    "max-txn-ops" max_txn_ops: TxnOps = "128", "N" => max_txn_ops,
        "Maximum number of conditions in a transaction, and of operations in each of its \
         branches, up to 10000. Use the same value on all nodes.";
    "watch-progress-interval" watch_progress_interval: ProgressInterval = "10m", "DURATION" => watch_progress_interval,
        "How often an idle watch of consistent entries is told the current revision, if it has \
         asked for that. kubeadm uses 5s. Use the same value on all managers.";
    "backup-dir" backup_dir: Option<PathBuf> = "", "DIR" => backup_dir,
        "Directory into which this node saves a backup at intervals, as `dui backup` does. A worker \
         can do this only if the --forwarded-role of the managers is admin. Choose another disk than that of --data-dir.";
    "backup-interval" backup_interval: BackupInterval = "1h", "DURATION" => backup_interval,
        "Time between two backups in --backup-dir.";
    "backup-keep" backup_keep: NonZeroU32 = "24", "N" => backup_keep,
        "How many backups of the current cluster stay in --backup-dir. The node removes older \
         ones after it has saved a new one.";
    "backup-command" backup_command: Option<String> = "", "COMMAND",
        "Shell command that runs after each backup in --backup-dir, with the path of the file in \
         DUI_BACKUP_FILE. Use it to copy the file to another place. It may take one \
         --backup-interval, but at least a minute. If it fails, the node reports a condition and \
         tries again.";
    "hold-version" hold_version: bool = "false", "" => hold_version,
        "Keeps the cluster version from rising, so that an upgrade can be taken back. Set it on \
         all managers, and restart them without it to finish the upgrade. It has no effect on a \
         worker, on a new cluster, or below cluster version 3.";
    "shared-memory" shared_memory: Size = "256MiB", "SIZE" => shared_memory,
        "Memory limit for shared entries. Above the limit, writes fail with status 507. Every \
         node stores all entries, so use the same value on all nodes.";
    "tombstone-memory" tombstone_memory: Size = "128MiB", "SIZE" => tombstone_memory,
        "Memory limit for the records of deleted and expired entries. Each record uses about 100 \
         bytes. Above the limit, two kinds of requests fail with status 507: deletes, and writes \
         that have a ttl. Other writes still succeed. Use the same value on all nodes.";
    "tombstone-life" tombstone_life: Life = "30d", "DURATION" => tombstone_life,
        "How long a node remembers that a shared entry was deleted. If two nodes had no contact \
         for longer than this time, they exchange no entries until an operator decides which \
         entries to keep (`dui recover --shared`).";
    "clock-ahead-max" clock_ahead_max: Ahead = "60s", "DURATION" => clock_ahead_max,
        "How far this node's clock may be ahead of its peers' clocks. If the clock is further \
         ahead, the node writes no shared entries and publishes no events. A wrong clock can \
         shorten a ttl by at most this duration.";
    "request-memory" request_memory: Size = "64MiB", "SIZE" => request_memory,
        "Memory for the requests and responses in progress. Large responses can use half of this \
         size, and large writes a quarter; further ones wait. Open requests and requests from \
         other nodes can use this size besides; further client requests get status 503.";
    "key-file" key_file: Option<PathBuf> = "", "FILE" => key_file,
        "File with the cluster keys, one base64 key per line. The node encrypts with the first \
         key, and can decrypt with every key. A running node reloads the file when the file \
         changes. Instead of using a file, you can put the key itself in DUI_KEY.";
    "managers-key-file" managers_key_file: Option<PathBuf> = "", "FILE" => managers_key_file,
        "File with the managers' key, without which every member can act as a manager. Managers \
         get the file of `dui keys generate --managers`, and workers that of `dui keys public`. A \
         running node reloads the file when the file changes.";
    "insecure" insecure: bool = "false", "" => insecure,
        "Allows the node to bind an address other than loopback without a cluster key. Anybody on \
         that network can then read everything and join the cluster.";
    "token-file" token_file: Option<PathBuf> = "", "FILE" => token_file,
        "File with the tokens of the HTTP API. Each line has the form role:name:hash, as printed \
         by `dui token generate`. If this flag is set, every request needs a token, and other \
         hosts can use the API. The node reloads the file when the file changes.";
    "forwarded-role" forwarded_role: Option<Level> = "", "ROLE" => forwarded_role,
        "On a manager: the role of a request that a worker forwards without a valid token. One of \
         \"none\", \"read\", \"write\" and \"admin\". The default is \"none\" if the node demands \
         the managers' proof or users are enabled, and otherwise \"admin\". Use the same value on \
         all managers.";
    "default-token-file" default_token_file: Option<PathBuf> = "", "FILE" => default_token_file,
        "File with a token of `dui token create`. Programs that send no token to 127.0.0.1 get its \
         rights, whichever user runs them. Web pages do not. The node reloads the file when it changes.";
    "tls-cert" tls_cert: Option<PathBuf> = "", "FILE" => tls_cert,
        "PEM file with the certificate for the client port. If this flag is set, the client port \
         uses TLS. Put any intermediate CA certificates after the node's certificate. The node \
         reloads the files of --tls-cert, --tls-key and --client-ca when they change.";
    "tls-key" tls_key: Option<PathBuf> = "", "FILE" => tls_key,
        "PEM file with the private key for the certificate in --tls-cert.";
    "client-ca" client_ca: Option<PathBuf> = "", "FILE" => client_ca,
        "PEM file with the certificate authorities that sign client certificates. A client can \
         then present a certificate instead of a token. The line role:NAME:cert in --token-file \
         sets the role of the client named NAME.";
    "client-crl" client_crl: Option<PathBuf> = "", "FILE" => client_crl,
        "DER or PEM file with revocation lists of the authorities in --client-ca. The node refuses \
         the certificates in them, and reloads the file when it changes.";
    "tls-min-version" tls_min_version: MinVersion = "1.3", "VERSION" => allow_tls12,
        "The oldest version of TLS that the client port accepts: 1.2 or 1.3. You can also write \
         TLS1.2 or TLS1.3, as for etcd.";
    "certificate-life" certificate_life: CertificateLife = "30d", "DURATION" => certificate_life,
        "In a cluster of `dui init`: how long the certificates last that this manager signs. Nodes \
         renew them by themselves. Use the same value on all managers.";
    "tls-name" tls_name: Vec<String> = "", "HOST" => tls_name,
        "In a cluster of `dui init`: names that lead to any node, such as that of a load balancer. \
         This manager puts them into the certificates of all nodes. Use the same on all managers.";
    "join-timeout" join_timeout: Duration = "5m", "DURATION" => join_timeout,
        "For how long `dui join` tries again while no manager admits this host, and the cause can \
         pass.";
    "metrics-token" metrics_token: bool = "false", "" => metrics_token,
        "Requires a token from --token-file for requests to /metrics. The other endpoints of the \
         health port need no token.";
    "api-insecure" api_insecure: bool = "false", "" => api_insecure,
        "Opens the HTTP API to other hosts without a token. Every host that reaches the port can \
         then control this node.";
    "requests-per-second" requests_per_second: Option<NonZeroU32> = "", "N" => requests_per_second,
        "Maximum number of requests per second from one client. The limit applies per token. If \
         the node uses no tokens, the limit applies per remote host. Requests above the limit get \
         status 429. Without this flag, there is no limit.";
    "max-concurrent-streams" max_concurrent_streams: Option<NonZeroU32> = "", "N" => max_concurrent_streams,
        "Maximum number of open requests on one HTTP/2 connection. The limit also applies to \
         etcd's JSON gateway, for all its clients together. Without this flag, only \
         --request-memory limits the number of open requests.";
    "handler" handler: Option<String> = "", "COMMAND",
        "A command that answers the queries (`dui query`) that this node receives. The node runs \
         the command with `sh -c` for each query. The payload is on stdin, and the name of the \
         query is in DUI_QUERY. If the command ends with exit code 0, its output is the answer.";
    "leave-timeout" leave_timeout: Duration = "8s", "DURATION" => leave_timeout,
        "The longest time that a leaving node waits for other nodes to confirm that it has left.";
    "drain" drain: Duration = "0s", "DURATION" => drain,
        "How long the node continues to serve requests before it leaves. During this time, the \
         node reports that it is not ready. For Kubernetes, 5s is a good value.";
    "log-format" log_format: LogFormat = "text", "FORMAT",
        "Format of the logs: text for people, or json for programs. With \"json\", each line is \
         one object. Logs go to stderr.";
    "log-level" log_level: LogLevel = "info", "LEVEL",
        "The lowest severity that the node logs: error, warn, info, debug or trace.";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_default_is_a_value_of_its_setting() {
        for setting in TABLE {
            assert_eq!((setting.check)(setting.default), Ok(()), "{}", setting.name);
        }
    }

    #[test]
    fn flags_variables_and_keys_have_the_same_names() {
        let port = Setting::find("client-port").expect("it is in the table");
        assert_eq!(port.variable(), "DUI_CLIENT_PORT");
        assert!(TABLE.iter().all(|setting| !setting.name.contains('_')));
    }
}
