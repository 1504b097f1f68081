//! Arguments: the command line of `dui`.
//!
//! The settings of `dui run` come from the table in [`crate::settings`]. The
//! arguments of `dui sim` and `dui bench` are in [`crate::sim`] and
//! [`crate::bench`].

mod address;
mod consistent;
mod context;
mod entries;
mod foreign;
mod help;
mod locks;
mod members;
mod migrate;
mod query;
mod times;
mod values;
mod watch;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use dui_api::Role;
use dui_client::SharedChoice;
use dui_node::core::ClusterName;

use crate::bench::LoadArgs;
use crate::settings::Flags;
use crate::sim::SimArgs;
use crate::version::version;
pub(crate) use address::{Address, Ask};
pub(crate) use consistent::{
    CompactArgs, GrantArgs, KeepAliveArgs, LeaseArgs, LeaseCommand, LeasesArgs, ReadConsistent,
    RevokeArgs, TxnArgs,
};
pub(crate) use context::{ContextAdd, ContextArgs, ContextCommand};
pub(crate) use entries::{
    DeleteArgs, Durability, ExportArgs, GetArgs, ImportArgs, ListArgs, PutArgs,
};
pub(crate) use locks::{ElectArgs, HoldArgs, LockArgs, LocksArgs};
pub(crate) use members::{Format, MembersArgs};
pub(crate) use migrate::{EtcdArgs, MigrateArgs, MigrateCommand};
pub(crate) use query::QueryArgs;
pub(crate) use times::Times;
use values::{number, one_of};
pub(crate) use watch::WatchArgs;

/// Turns processes into a cluster.
///
/// Begin with `dui run` in two terminals. The two nodes find each other, and `dui
/// members` lists them. `dui up` starts three nodes at once. On a network, nodes
/// also need a cluster key: `dui keys generate`.
#[derive(Debug, Parser)]
#[command(name = "dui", version = version(), arg_required_else_help = true)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Parses the command line. If it is invalid, the process exits here.
///
/// A node needs only a few of the commands and flags, and defining all of them would slow down
/// each start. So the first pass defines only `run` and the flags that the user typed. If that
/// pass fails, a second pass defines all commands and flags. `--help` also uses the second pass.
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
    /// Shows changes when they happen, or runs a command for each.
    Watch(WatchArgs),
    /// Publishes an event to every node.
    Event(EventArgs),
    /// Lists the latest events, at most 1,024.
    Events(EventsArgs),
    /// Asks all members, and shows their answers.
    ///
    /// On each node, the command of "dui run --handler" or another program answers.
    /// Exit code 1 means that there is no answer.
    Query(QueryArgs),
    /// Writes a shared entry, which every node gets.
    ///
    /// With --consistent, writes a consistent entry. A majority of the managers
    /// agrees on it.
    #[command(alias = "set")]
    Put(PutArgs),
    /// Prints the value of a shared entry, or of several.
    ///
    /// A program gets the bytes unchanged. On a terminal, some characters would
    /// have an effect. They are shown in a form such as `\u{1b}`.
    Get(GetArgs),
    /// Deletes a shared entry, or several, on every node.
    #[command(alias = "del")]
    Delete(DeleteArgs),
    /// Lists shared entries.
    #[command(alias = "ls")]
    List(ListArgs),
    /// Prints shared entries as lines of JSON, for `dui import`.
    Export(ExportArgs),
    /// Writes the shared entries from the output of `dui export`.
    Import(ImportArgs),
    /// Does several operations on consistent entries at once.
    ///
    /// All operations have the same revision. So other clients see either all of
    /// the changes, or none.
    ///
    /// The transaction has three parts, and each ends with an empty line. The first
    /// part has the conditions. The second part has the operations if all
    /// conditions are true. The third part has the operations if a condition is
    /// false. A condition compares the version, create revision, mod revision,
    /// value or lease of a key, as in `mod("a") = "7"`. A key that does not exist
    /// has version 0. Operations are `put KEY VALUE`, `get KEY` and `del KEY`, with
    /// `--lease=ID` or `--prefix`. `etcdctl txn` reads the same format. The file
    /// can also contain JSON, in the form of the HTTP API.
    ///
    /// Exit code 1 means that a condition was false.
    Txn(TxnArgs),
    /// Grants, renews and ends leases of consistent entries.
    ///
    /// A lease ends when nobody renews it. Then its entries are deleted.
    Lease(LeaseArgs),
    /// Runs a command while no other process has the same lock.
    ///
    /// Processes on all hosts get the lock in the order in which they asked for it.
    /// The command gets a fencing token in DUI_TOKEN_REVISION. Each later process
    /// that gets the lock has a higher token. The exit code is that of the command.
    ///
    /// If no node can be reached for too long, another process may get the lock.
    /// Before that, the command gets SIGTERM, and then SIGKILL. When the command
    /// ends, its processes in the background are killed. The command cannot read
    /// from a terminal.
    ///
    /// "etcdctl lock" uses the same locks.
    Lock(LockArgs),
    /// Runs a command while this process leads an election.
    ///
    /// It works like "dui lock". In addition, the leader announces its --value to
    /// all others, for example an address.
    Elect(ElectArgs),
    /// Lists the locks, and the processes that have or want them.
    Locks(LocksArgs),
    /// Lists the elections, with their leaders and candidates.
    Elections(LocksArgs),
    /// Moves data from another system to dui, or back.
    Migrate(MigrateArgs),
    /// Deletes old revisions of consistent entries.
    ///
    /// The leader also does this by itself. It keeps the revisions of the last
    /// hour, and at least 10,000.
    Compact(CompactArgs),
    /// Makes a node leave its cluster.
    ///
    /// The process of the node continues to run until it is stopped.
    Leave(LeaveArgs),
    /// Removes a member for good. Its id can never come back.
    Forget(ForgetArgs),
    /// Repairs a cluster after a large loss or a long separation.
    ///
    /// Use it if most managers are lost, or if parts of the cluster were separated
    /// for weeks.
    Recover(RecoverArgs),
    /// Saves what the managers have agreed on to a file.
    Backup(BackupArgs),
    /// Creates a cluster from a backup.
    ///
    /// Run it on a manager that belongs to no cluster yet.
    Restore(RestoreArgs),
    /// Checks whether a node is healthy. Exit code 1 if it is not.
    Health(HealthArgs),
    /// Simulates a cluster of thousands of nodes, in virtual time.
    Sim(SimArgs),
    /// Measures how fast a running cluster answers under load.
    ///
    /// All requests use the entries bench/key-0, bench/key-1 and so on. These
    /// entries are deleted at the end, also after ^C.
    ///
    /// Without --rate, each client sends its next request when it has an answer. If
    /// the node is slow for a moment, the clients send fewer requests, so the slow
    /// moment has little effect on the results. With --rate, requests are due at
    /// fixed times, even if the node is slow. Latencies count from these times. Use
    /// this to find out what other programs would see.
    Bench(BenchArgs),
    /// Finds out why nodes do not find one another, and what to do.
    ///
    /// Exit code 1 means that something is wrong.
    ///
    /// If a node runs on this host, it tests its connections to its peers. If no
    /// node runs here, this command examines the host itself. Then it uses the
    /// settings that `dui run` would have, and does not join the cluster.
    Doctor(DoctorArgs),
    /// Shows the cluster keys of the members, or makes a new one.
    ///
    /// The command shows only the fingerprints of keys. A node reads its key file
    /// again when the file changes. So you can change the key of a running cluster
    /// in three steps. First, add the new key as the last line of every key file.
    /// Then make it the first line everywhere. Then remove the old key everywhere.
    /// This command shows which step is safe now.
    Keys(KeysArgs),
    /// Gives names to the addresses of clusters.
    ///
    /// Commands use the nodes of the current context.
    Context(ContextArgs),
    /// Makes tokens for the HTTP API.
    Token(TokenArgs),
    /// Makes certificates for the HTTP API, to try TLS out.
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

/// Arguments of `dui run` that are not settings.
#[derive(Debug, Args)]
pub(crate) struct StartArgs {
    /// TOML file with settings. Its keys are the names of the flags, without
    /// dashes.
    #[arg(long, env = "DUI_CONFIG", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Prints all settings and their sources, and does not start a node.
    #[arg(long)]
    pub(crate) print_config: bool,
    /// Id of the parent process. When the parent ends, the node leaves.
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
    /// The manager that must lead: its name, its id, or at least the first 4 digits
    /// of its id. If several members have the name, the one that is alive is meant.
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
    /// Prints JSON, in the form of the HTTP API. With --watch, prints one version a
    /// line.
    #[arg(long)]
    pub(crate) json: bool,
    /// Also shows each new version when the managers have agreed on it.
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
    /// Allows a demoted manager to vote again, when there are fewer voters than
    /// allowed.
    Promote(VoterArgs),
    /// Takes the vote of a manager away. Another manager votes in its place.
    Demote(VoterArgs),
}

#[derive(Debug, Args)]
pub(crate) struct VoterArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// The manager: its name, its id, or at least the first 4 digits of its id. If
    /// several members have the name, the one that is alive is meant.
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
    /// The member: its name, its id, or at least the first 4 digits of its id. If
    /// several members have the name, the one that is alive is meant.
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
    /// The member: its name, its id, or at least the first 4 digits of its id. If
    /// several members have the name, the one that failed or left is meant.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) node: String,
    /// Removes the member even if it is alive. Its process then stops with exit
    /// code 78. Also removes an id that no member has, if you pass the whole id.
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
    /// Checks whether the node is ready. A ready node is not leaving, and has found
    /// another node or has searched for long enough. If it was started with
    /// --expect, it also knows a leader.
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
    /// For two sides that were separated for longer than --tombstone-life. keep:
    /// the entries of both sides stay, and entries that one side has deleted may
    /// come back. Use it on one node. discard: this node deletes its entries, and
    /// gets the entries of the other side. Use it on every node of one side.
    #[arg(
        long,
        value_name = "CHOICE",
        value_parser = one_of::<SharedChoice>(&["keep", "discard"]),
    )]
    pub(crate) shared: Option<SharedChoice>,
    /// For a cluster that has lost most of its voting managers for good. This
    /// manager creates a new cluster from its own data. Use it on only one manager:
    /// the one that shows the highest MATCHED for itself in `dui managers`. The command
    /// asks you to confirm.
    #[arg(long)]
    pub(crate) quorum: bool,
    /// With --quorum: creates the cluster even if most voting managers are alive.
    #[arg(long, requires = "quorum", conflicts_with_all = ["shared", "reset", "abandon_bootstrap"])]
    pub(crate) force: bool,
    /// This manager leaves its cluster for good. After that, start it again, and it
    /// is a new node. The command asks you to confirm.
    #[arg(long)]
    pub(crate) reset: bool,
    /// This manager gives up its proposal to create a cluster, at once.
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
    /// File for the backup. "-" writes to stdout. If the file exists, it is
    /// replaced after the new one is complete.
    pub(crate) file: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// File with the output of `dui backup`. "-" reads it from stdin.
    pub(crate) file: PathBuf,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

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

#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    // This is not an `Ask`, because the settings also contain `--token-file`.
    #[command(flatten)]
    pub(crate) address: Address,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
    /// TOML file with settings, as for `dui run`.
    #[arg(long, env = "DUI_CONFIG", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) flags: Flags,
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct KeysArgs {
    #[command(subcommand)]
    pub(crate) command: Option<KeysCommand>,
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum KeysCommand {
    /// Makes a new cluster key: 32 random bytes in base64.
    Generate {
        /// Writes the key to a new file. Only its owner can read the file.
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct TokenArgs {
    #[command(subcommand)]
    pub(crate) command: TokenCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Makes a new token, and the line for the token files of nodes.
    ///
    /// The command prints two lines. The first line has only a hash of the token.
    /// Add it to the file of `dui run --token-file` on every node. The second line
    /// is the token: give it to the client. Commands read it from the file that
    /// --token-file names.
    Generate {
        /// What the client can do. read: read the state of the cluster. write: also
        /// change shared entries and publish events. admin: do everything.
        #[arg(long, value_parser = one_of::<Role>(&Role::ALL.map(Role::as_str)))]
        role: Role,
        /// Name of the client. The log of the node shows it.
        #[arg(long)]
        name: String,
        /// Writes the token to a new file, which only its owner can read. Then only
        /// the line for nodes is printed.
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct TlsArgs {
    #[command(subcommand)]
    pub(crate) command: TlsCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TlsCommand {
    /// Makes an authority, a certificate for nodes and one for a client. They are
    /// valid for a year.
    ///
    /// The command writes them to new files, which only their owner can read. It
    /// prints a command for a node and one for a client that use them. The key of
    /// the authority is not stored, so nobody can sign more certificates with it.
    /// For a longer time, use certificates of your own authority.
    SelfSigned {
        /// Host name or IP address of the nodes, as clients use it. You can repeat
        /// it, or separate several by commas. The names of this host are always
        /// included.
        #[arg(
            long = "name",
            value_name = "HOST",
            required = true,
            value_delimiter = ','
        )]
        names: Vec<String>,
        /// Directory for the files. It is created if it is missing.
        #[arg(long, value_name = "DIR", default_value = "dui-tls")]
        out: PathBuf,
    },
}

#[cfg(test)]
mod tests;
