//! Arguments: the command line of `dui`.
//!
//! The settings of `dui run` come from the table in [`crate::settings`]. The
//! arguments of `dui sim` and `dui bench` are in [`crate::sim`] and
//! [`crate::bench`].

mod access;
mod address;
mod brief;
mod consistent;
mod context;
mod doctor;
mod entries;
mod foreign;
mod help;
mod history;
mod keys;
mod locks;
mod lookups;
mod members;
mod migrate;
mod query;
mod rights;
mod service;
mod times;
mod values;
mod watch;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use dui_client::SharedChoice;
use dui_node::core::ClusterName;

#[cfg(feature = "measure")]
use crate::bench::LoadArgs;
use crate::settings::Flags;
#[cfg(feature = "measure")]
use crate::sim::SimArgs;
use crate::version::version;
pub(crate) use access::{
    CreateArgs, ExpelArgs, InviteArgs, InviteCommand, RevokeArgs, ShowArgs, TlsArgs, TlsCommand,
    TokenArgs, TokenCommand, TokenRights, UiArgs,
};
pub(crate) use address::{Address, Ask};
pub(crate) use consistent::{
    CompactArgs, GrantArgs, KeepAliveArgs, LeaseArgs, LeaseCommand, LeasesArgs, OneLeaseArgs,
    ReadConsistent, TxnArgs,
};
pub(crate) use context::{ContextAdd, ContextArgs, ContextCommand};
pub(crate) use doctor::DoctorArgs;
pub(crate) use entries::{
    DeleteArgs, Durability, ExportArgs, GetArgs, ImportArgs, ListArgs, MapFormat, PutArgs,
};
pub(crate) use history::{HistoryArgs, RevertArgs};
pub(crate) use keys::{KeysArgs, KeysCommand};
pub(crate) use locks::{ElectArgs, HoldArgs, LockArgs, LocksArgs};
pub(crate) use lookups::{EndpointsArgs, TimelineArgs, TopArgs};
pub(crate) use members::{Format, MembersArgs};
pub(crate) use migrate::{EtcdArgs, MigrateArgs, MigrateCommand};
pub(crate) use query::QueryArgs;
pub(crate) use rights::RightsArgs;
pub(crate) use service::{
    InstanceArgs, RunArgs as ServiceRunArgs, ServiceArgs, ServiceCommand, ServicesArgs,
};
pub(crate) use times::Times;
use values::{number, one_of};
pub(crate) use watch::WatchArgs;

/// Turns processes into a cluster.
///
/// Begin with `dui run` in two terminals. The two nodes find each other, and `dui
/// members` lists them. `dui up` starts three nodes at once. For a protected
/// cluster on several hosts, begin with `dui init`.
#[derive(Debug, Parser)]
#[command(name = "dui", version = version(), arg_required_else_help = true)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Parses the command line. If it is invalid, the process exits here.
///
/// A node needs only a few of the commands and flags, and defining all of them would slow down each
/// start. So the command line is parsed in up to two passes. The first pass defines only `run` and
/// the flags that the user typed. If that pass fails, a second pass defines all commands and flags.
/// `--help` also uses the second pass.
pub(crate) fn parse() -> Cli {
    node(std::env::args_os().skip(1).collect()).unwrap_or_else(|| {
        let matches = command().try_get_matches();
        let mut matches = matches.unwrap_or_else(|error| foreign::explained(error).exit());
        let parsed = Cli::from_arg_matches_mut(&mut matches);
        parsed.unwrap_or_else(|error| error.exit())
    })
}

/// The definition of the whole command line.
pub(crate) fn command() -> clap::Command {
    help::explained(Cli::command())
}

/// Parses the command line of `dui run`. Returns `None` for any other command, or if
/// the command line has an error.
fn node(typed: Vec<OsString>) -> Option<Cli> {
    typed.first().filter(|name| *name == "run")?;
    let command = StartArgs::augment_args(clap::Command::new("run"));
    let command = Flags::augment_with_typed(command, &typed);
    let matches = command.try_get_matches_from(typed);
    let args = RunArgs::from_arg_matches(&matches.ok()?).ok()?;
    let command = Command::Run(args);
    Some(Cli { command })
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Runs a node until it is stopped.
    Run(RunArgs),
    /// Founds a protected cluster, and runs its first manager.
    ///
    /// It makes all keys and a certificate authority, and prints the lines with which other hosts
    /// join. By default, the node takes the name and the network address of this host. Its data
    /// directory is /var/lib/dui for root, and otherwise ~/.local/state/dui. The same line restarts it.
    Init(InitArgs),
    /// Joins a protected cluster with a token, and runs a node.
    ///
    /// The token decides the role. The defaults are those of "dui init". The same line restarts the
    /// node, even after the token has expired.
    Join(JoinArgs),
    /// Prints a line with which new hosts join.
    Invite(InviteArgs),
    /// Shuts a host out for good, and changes the cluster key.
    ///
    /// The managers finish this by themselves, so you can interrupt the command, and repeat it.
    Expel(ExpelArgs),
    /// Starts several nodes on this machine, and shows them live.
    Up(UpArgs),
    /// Shows the state of a node and of its cluster.
    Status(StatusArgs),
    /// Lists the members of the cluster.
    Members(MembersArgs),
    /// Shows the leader. The exit code is 1 if there is none.
    Leader(LeaderArgs),
    /// Lists the numbered versions of the member list.
    ///
    /// The managers have agreed on each version.
    Views(ViewsArgs),
    /// Lists the managers, and which of them lead, vote or stand by.
    Managers(ManagersArgs),
    /// Explains why a member is alive, suspect, failed or left.
    Why(WhyArgs),
    /// Lists the latest changes of the members and of the leader.
    ///
    /// Each node keeps the last 512 changes that it has seen since its start.
    Timeline(TimelineArgs),
    /// Shows the busiest clients and the largest prefixes.
    ///
    /// On a terminal, the view is live.
    Top(TopArgs),
    /// Opens the dashboard in a browser, logged in.
    ///
    /// The command serves it on 127.0.0.1, and passes its requests on to the cluster. So the browser
    /// needs neither a token nor the cluster's CA.
    Ui(UiArgs),
    /// Lists the URLs at which clients reach the members.
    ///
    /// A member that does not answer within 2 s is left out.
    Endpoints(EndpointsArgs),
    /// Shows changes when they happen, or runs a command for each.
    Watch(WatchArgs),
    /// Publishes an event to every node.
    Event(EventArgs),
    /// Lists the latest events, at most 1,024.
    Events(EventsArgs),
    /// Asks all members, and shows their answers.
    ///
    /// On each node, the answer comes from the command that "dui run --handler" sets, or from
    /// another program. Exit code 1 means that no member answered.
    Query(QueryArgs),
    /// Writes a shared entry, which every node gets.
    ///
    /// With --consistent, writes a consistent entry. A majority of the managers must confirm this
    /// write.
    #[command(alias = "set")]
    Put(PutArgs),
    /// Prints the value of a shared entry, or of several.
    ///
    /// If the output goes to a pipe or a file, the bytes are unchanged. On a terminal, control
    /// characters are escaped, for example as `\u{1b}`.
    Get(GetArgs),
    /// Deletes a shared entry, or several, on every node.
    #[command(alias = "del")]
    Delete(DeleteArgs),
    /// Lists shared entries.
    #[command(alias = "ls")]
    List(ListArgs),
    /// Prints entries as lines of JSON, for `dui import`.
    Export(ExportArgs),
    /// Writes the entries of an export, a directory or a map.
    Import(ImportArgs),
    /// Runs several operations on consistent entries atomically.
    ///
    /// All operations have the same revision. So other clients see either all of
    /// the changes, or none.
    ///
    /// The transaction has three parts, and each ends with an empty line. The first part has the
    /// conditions. The second part has the operations that run if all conditions are true. The
    /// third part has the operations that run if a condition is false. A condition compares the
    /// version, create revision, mod revision, value or lease of a key, as in `mod("a") = "7"`. A
    /// key that does not exist has version 0. Operations are `put KEY VALUE`, `get KEY [END]` and
    /// `del KEY [END]`, with the flags of `etcdctl`, such as `--lease=ID` and `--prefix`.
    /// `etcdctl txn` reads the same format. You can also write the transaction as JSON, in the form
    /// of the HTTP API.
    ///
    /// Exit code 1 means that a condition was false.
    Txn(TxnArgs),
    /// Lists who has changed consistent entries, and when.
    History(HistoryArgs),
    /// Puts consistent entries back as they were.
    Revert(RevertArgs),
    /// Grants, renews and ends leases of consistent entries.
    ///
    /// A lease expires if it is not renewed in time. All entries that are attached to the lease are
    /// then deleted.
    Lease(LeaseArgs),
    /// Runs a command while no other process has the same lock.
    ///
    /// Processes on all hosts get the lock in the order in which they requested it. Your command
    /// gets a fencing token in the variable DUI_TOKEN_REVISION. This number is higher for each new
    /// holder of the lock. "dui lock" exits with the exit code of your command.
    ///
    /// If "dui lock" cannot reach any node for as long as --ttl, the lock expires, and another
    /// process can get it. Before the lock expires, your command gets SIGTERM, and then SIGKILL.
    /// When your command ends, its background processes are killed. Your command cannot read from a
    /// terminal.
    ///
    /// "etcdctl lock" uses the same locks.
    Lock(LockArgs),
    /// Runs a command while this process leads an election.
    ///
    /// "dui elect" works like "dui lock". In addition, the elected process publishes its --value,
    /// such as its address, for other processes to read.
    Elect(ElectArgs),
    /// Lists the locks, with their holders and waiting processes.
    Locks(LocksArgs),
    /// Lists the elections, with their leaders and candidates.
    Elections(LocksArgs),
    /// Registers instances of services at a node, and runs them.
    Service(ServiceArgs),
    /// Lists the instances of services, and why one is not healthy.
    Services(ServicesArgs),
    /// Moves data from another system to dui, or back.
    Migrate(MigrateArgs),
    /// Deletes old revisions of consistent entries.
    ///
    /// By default, the leader also deletes old revisions automatically. The leader keeps the
    /// revisions of the last hour, and at least the latest 10,000 revisions.
    Compact(CompactArgs),
    /// Makes a node leave its cluster.
    ///
    /// The process of the node continues to run until it is stopped.
    Leave(LeaveArgs),
    /// Removes a member permanently. Its id can never join again.
    ///
    /// Its host keeps the keys, and can come back with a new id. To shut it out, see "dui expel".
    Forget(ForgetArgs),
    /// Repairs a cluster after a large loss or a long separation.
    ///
    /// Use this command if most managers are permanently lost, or if parts of the cluster had no
    /// contact for weeks.
    Recover(RecoverArgs),
    /// Saves the entries, users and tokens of the cluster to a file.
    Backup(BackupArgs),
    /// Creates a cluster from a backup, or from a snapshot of etcd.
    ///
    /// Run this command on a manager that does not belong to a cluster yet.
    Restore(RestoreArgs),
    /// Checks whether a node is healthy. Exit code 1 if it is not.
    Health(HealthArgs),
    /// Simulates a cluster of thousands of nodes, in virtual time.
    #[cfg(feature = "measure")]
    Sim(SimArgs),
    /// Measures how fast a running cluster answers under load.
    ///
    /// All requests use the entries bench/key-0, bench/key-1 and so on. These entries are deleted
    /// at the end, even after Ctrl-C.
    ///
    /// Without --rate, each client sends its next request when the previous request is answered. If
    /// the node is slow for a moment, the clients send fewer requests, so the slow moment has
    /// little effect on the results. With --rate, requests are scheduled at fixed times, even if
    /// the node is slow. Each latency is measured from the scheduled time. Use --rate to measure
    /// the latencies that other programs would see.
    #[cfg(feature = "measure")]
    Bench(BenchArgs),
    /// Finds out why nodes do not find one another, and what to do.
    ///
    /// Exit code 1 means that something is wrong.
    ///
    /// If a node runs on this host, that node tests its connections to its peers. If no node runs
    /// here, this command examines the host itself. In that case, the command uses the settings
    /// that `dui run` would use, but does not join the cluster.
    Doctor(DoctorArgs),
    /// Shows the keys of the members, or makes a new one.
    ///
    /// The command shows only the fingerprints of keys. A node reads its key file again when the
    /// file changes. So you can change the key of a running cluster in three steps. First, add the
    /// new key as the last line of every key file. Second, move the new key to the first line of
    /// every key file. Third, remove the old key from every key file. This command shows which step
    /// is safe now. In a cluster of "dui init", "dui keys rotate" does all of this.
    Keys(KeysArgs),
    /// Gives names to the addresses of clusters.
    ///
    /// A context is a name for the addresses of a cluster. Commands send their requests to the
    /// nodes of the current context.
    Context(ContextArgs),
    /// Makes, lists and revokes tokens for the HTTP API.
    Token(TokenArgs),
    /// Shows the role and the keys of this client.
    Rights(RightsArgs),
    /// Prints the cluster's CA, or makes certificates to try TLS out.
    Tls(TlsArgs),
    /// Prints a completion script for a shell.
    Completions {
        /// The shell.
        shell: Shell,
    },
    /// Prints the manual page, or writes all of them.
    Man {
        /// Writes dui.1 and a page for each command into this directory.
        #[arg(long, value_name = "DIR")]
        dir: Option<PathBuf>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    #[command(flatten)]
    pub(crate) flags: Flags,
    #[command(flatten)]
    pub(crate) start: StartArgs,
}

#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Begins with the contents of this backup, or snapshot of etcd.
    #[arg(long, value_name = "FILE")]
    pub(crate) restore: Option<PathBuf>,
    /// Only writes the secrets of a new cluster, a line for its workers, and its CA to this
    /// directory. --join must name the managers. Existing files stay.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["restore", "secrets", "systemd", "print_config"])]
    pub(crate) prepare: Option<PathBuf>,
    /// The file of --prepare, or of "dui backup --secrets". All managers can start with it, in any
    /// order; --expect is their number. With --restore, the workers and clients of the lost cluster
    /// go on; without it, all hosts must join again.
    #[arg(long, value_name = "FILE")]
    pub(crate) secrets: Option<PathBuf>,
    /// With --restore: leaves out the shared entries of the backup.
    #[arg(long, requires = "restore")]
    pub(crate) no_shared: bool,
    /// Hands the node to dui.service, with these flags, and ends. Installs that service if needed. Needs root.
    #[arg(long, conflicts_with_all = ["config", "print_config", "data-dir"])]
    pub(crate) systemd: bool,
    #[command(flatten)]
    pub(crate) run: RunArgs,
}

#[derive(Debug, Args)]
pub(crate) struct JoinArgs {
    /// The token, which begins with "dui1.". "-" reads it from stdin.
    #[arg(env = "DUI_JOIN_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,
    /// File with the token.
    #[arg(long, env = "DUI_JOIN_TOKEN_FILE", value_name = "FILE")]
    pub(crate) join_token_file: Option<PathBuf>,
    /// Hands the node to dui.service, with these flags, and ends. Installs that service if needed. Needs root.
    #[arg(long, conflicts_with_all = ["config", "print_config", "data-dir"])]
    pub(crate) systemd: bool,
    #[command(flatten)]
    pub(crate) run: RunArgs,
}

/// Arguments of `dui run` that are not settings.
#[derive(Debug, Args)]
pub(crate) struct StartArgs {
    /// TOML file with settings. Its keys are the names of the flags, without the leading dashes.
    #[arg(long, env = "DUI_CONFIG", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Prints all settings and their sources, and does not start a node.
    #[arg(long)]
    pub(crate) print_config: bool,
    /// Id of the parent process. When the parent exits, the node leaves its cluster.
    #[arg(long, hide = true, value_name = "PID")]
    pub(crate) parent: Option<i32>,
}

#[derive(Debug, Args)]
pub(crate) struct UpArgs {
    /// Number of nodes, 1 to 50.
    #[arg(long, default_value_t = 3, value_parser = number::<u16, 1, 50>)]
    pub(crate) nodes: u16,
    /// Name of the cluster [default: a new one that no other node uses].
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<ClusterName>,
}

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Shows a line for each node of the cluster. Each node reports its own state.
    #[arg(long)]
    pub(crate) cluster: bool,
    /// Exits with 1 unless the verdict is that the cluster is healthy.
    #[arg(long)]
    pub(crate) check: bool,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct LeaderArgs {
    #[command(subcommand)]
    pub(crate) command: Option<LeaderCommand>,
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
    /// Shows the leader again after each change.
    #[arg(long)]
    pub(crate) watch: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LeaderCommand {
    /// Makes another manager the leader, and waits until it leads.
    Move(MoveArgs),
}

#[derive(Debug, Args)]
pub(crate) struct MoveArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// The new leader: its name, its id, or at least the first 4 digits of its id. If several
    /// members have this name, the command selects the member that is alive.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) node: String,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ViewsArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Prints JSON, in the form of the HTTP API. With --watch, prints one line for each version of
    /// the member list.
    #[arg(long)]
    pub(crate) json: bool,
    /// Keeps running, and shows each new version of the member list.
    #[arg(long)]
    pub(crate) watch: bool,
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct ManagersArgs {
    #[command(subcommand)]
    pub(crate) command: Option<ManagersCommand>,
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ManagersCommand {
    /// Allows a demoted manager to vote again, as soon as the cluster needs another voter.
    Promote(VoterArgs),
    /// Makes a manager stop voting. Another manager votes in its place.
    Demote(VoterArgs),
}

#[derive(Debug, Args)]
pub(crate) struct VoterArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// The manager: its name, its id, or at least the first 4 digits of its id. If several members
    /// have this name, the command selects the member that is alive.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) node: String,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct WhyArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// The member: its name, its id, or at least the first 4 digits of its id. If several members
    /// have this name, the command selects the member that is alive.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) node: String,
    #[command(flatten)]
    pub(crate) times: Times,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct EventArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Name of the event, 1 to 128 bytes.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: String,
    /// Payload of the event, at most 8 KiB. "-" reads it from stdin.
    #[arg(
        default_value = "",
        hide_default_value = true,
        allow_hyphen_values = true
    )]
    pub(crate) payload: String,
    #[command(flatten)]
    pub(crate) times: Times,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct EventsArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Shows only events with this name.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: Option<String>,
    #[command(flatten)]
    pub(crate) times: Times,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
    /// Also shows new events when they arrive.
    #[arg(long)]
    pub(crate) watch: bool,
}

#[derive(Debug, Args)]
pub(crate) struct LeaveArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Waits until the node has left. Without this flag, the command ends when the
    /// node begins to leave.
    #[arg(long)]
    pub(crate) wait: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ForgetArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// The member: its name, its id, or at least the first 4 digits of its id. If several members
    /// have this name, the command selects the member that has failed or left.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) node: String,
    /// Removes the member even if it is alive. Its process then stops with exit code 78. With this
    /// flag, you can also remove an id that is not in the member list. In that case, pass the whole
    /// id.
    #[arg(long)]
    pub(crate) force: bool,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct HealthArgs {
    /// Address of the node's health port [default: http://127.0.0.1:8888].
    #[arg(long, env = "DUI_HEALTH_ADDR", value_name = "URL")]
    pub(crate) addr: Option<String>,
    /// Checks whether the main loop of the node runs. This is the default.
    #[arg(long, conflicts_with = "ready")]
    pub(crate) live: bool,
    /// Checks whether the node can take work, and prints the reasons if it cannot. If a restarted
    /// manager is ready, the next one may be stopped.
    #[arg(long)]
    pub(crate) ready: bool,
}

#[derive(Debug, Args)]
#[command(group(
    ArgGroup::new("what").required(true).args(["shared", "quorum", "reset", "abandon_bootstrap"])
))]
pub(crate) struct RecoverArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Decides which shared entries to keep after two parts of the cluster had no contact for
    /// longer than --tombstone-life. "keep" merges the entries of both parts, so deleted entries
    /// may come back. Use "keep" on one node. "discard" replaces the entries of this node with the
    /// entries of the other part. Use "discard" on every node of one part.
    #[arg(
        long,
        value_name = "CHOICE",
        value_parser = one_of::<SharedChoice>(&["keep", "discard"]),
    )]
    pub(crate) shared: Option<SharedChoice>,
    /// Creates a new cluster from the data of this manager. Use this flag if most voting managers
    /// are permanently lost, and use it on only one manager. To choose that manager, run
    /// `dui managers` on each remaining manager, and read the column MATCHED in that manager's own
    /// row. Choose the manager with the highest number, because it has the longest log. The command
    /// asks you to confirm.
    #[arg(long)]
    pub(crate) quorum: bool,
    /// With --quorum: creates the cluster even if most voting managers are alive.
    #[arg(long, requires = "quorum", conflicts_with_all = ["shared", "reset", "abandon_bootstrap"])]
    pub(crate) force: bool,
    /// Removes this manager from its cluster permanently. Restart the manager afterwards. It then
    /// has a new id. The command asks you to confirm.
    #[arg(long)]
    pub(crate) reset: bool,
    /// Cancels an unfinished attempt to create a cluster, so that the managers can try again.
    #[arg(long, alias = "abandon-founding")]
    pub(crate) abandon_bootstrap: bool,
    /// Does not ask you to confirm.
    #[arg(long)]
    pub(crate) yes: bool,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// File for the backup. "-" writes to stdout. An existing file is replaced only after the new
    /// backup is complete.
    pub(crate) file: PathBuf,
    /// Saves nothing, but checks that FILE is a whole backup or snapshot of etcd. Needs no node.
    #[arg(long)]
    pub(crate) verify: bool,
    /// Saves the secrets of a cluster of "dui init" instead, which no backup has. They never change.
    /// Run this on the host of a manager.
    #[arg(long, conflicts_with = "verify")]
    pub(crate) secrets: bool,
    /// Saves nothing, but lists the backups in the directory FILE. Needs no node.
    #[arg(long, conflicts_with_all = ["verify", "secrets"])]
    pub(crate) list: bool,
    /// Copies this backup, or the newest in this directory, instead of making one. Needs no node.
    #[arg(long, value_name = "PATH", conflicts_with_all = ["verify", "secrets", "list"])]
    pub(crate) from: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// File of `dui backup` or `etcdctl snapshot save`. "-" reads it from stdin. A directory stands
    /// for its newest backup.
    pub(crate) file: PathBuf,
    /// The revisions of the new cluster begin above this one. Pass it if clients have seen higher
    /// revisions than a restore gives, such as those with 16 digits.
    #[arg(long, value_name = "REVISION")]
    pub(crate) min_revision: Option<u64>,
    /// Accepts a backup of a cluster with another name. The copy gets the name in the node's
    /// --cluster, so it never meets the original.
    #[arg(long)]
    pub(crate) rename: bool,
    /// Leaves out the shared entries of the backup.
    #[arg(long)]
    pub(crate) no_shared: bool,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[cfg(feature = "measure")]
#[derive(Debug, Args)]
pub(crate) struct BenchArgs {
    #[command(flatten)]
    pub(crate) load: LoadArgs,
    /// Measures consistent entries in place of shared entries.
    #[arg(long, conflicts_with_all = ["ack", "timeout"])]
    pub(crate) consistent: bool,
    #[command(flatten)]
    pub(crate) durability: Durability,
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Prints the results as JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

#[cfg(test)]
mod tests;
