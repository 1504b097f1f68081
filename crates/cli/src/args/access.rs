//! Access: the arguments of the commands for tokens, invitations and certificates.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use dui_api::Role;

use super::address::Ask;
use super::times::Times;
use super::values::{duration, number, one_of, size};

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct InviteArgs {
    #[command(subcommand)]
    pub(crate) command: Option<InviteCommand>,
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// The role of the new hosts. A manager gets all secrets of the cluster.
    #[arg(long, default_value = "worker", value_parser = ["worker", "manager"])]
    pub(crate) role: String,
    /// How long hosts can join with the line.
    #[arg(long, default_value = "24h", value_name = "DURATION", value_parser = duration)]
    pub(crate) ttl: Duration,
    /// How many hosts can join with the line [default: any number].
    #[arg(long, value_name = "N", value_parser = number::<u32, 1, 1_000_000>)]
    pub(crate) uses: Option<u32>,
    /// A host name or IP address for their certificates, besides their own address. Repeat it for more.
    #[arg(long, value_name = "HOST")]
    pub(crate) tls_name: Vec<String>,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum InviteCommand {
    /// Lists the invitations with which a host can still join.
    #[command(alias = "ls")]
    List(ShowArgs),
    /// Ends an invitation. The hosts that have joined with it stay.
    Revoke(RevokeArgs),
    /// Lists the hosts that have joined, whether their nodes run or not.
    Hosts(ShowArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ShowArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    #[command(flatten)]
    pub(crate) times: Times,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct RevokeArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// As in the first column of the list, or the secret itself.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) which: String,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ExpelArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// The host: its name, the id of its node, or at least the first 4 digits of that id.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) node: String,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct TokenArgs {
    #[command(subcommand)]
    pub(crate) command: TokenCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Makes a token that the cluster keeps, and that all nodes accept.
    ///
    /// The command prints the token. On stderr, it adds a line that gives another machine a context
    /// with this token. The cluster keeps only a hash, so neither can be shown again.
    Create(CreateArgs),
    /// Lists the tokens that the cluster keeps.
    #[command(alias = "ls")]
    List(ShowArgs),
    /// Ends a token and its open requests, and names the nodes that may not know yet.
    Revoke(RevokeArgs),
    /// Makes a new token, and a line to add to each node's token file.
    ///
    /// The command prints two lines. The first line contains a hash of the token, but not the token
    /// itself. On every node, add this line to the token file (`dui run --token-file`). The second
    /// line is the token: give it to the client. To use the token with a dui command, store it in a
    /// file, and pass that file with --token-file.
    Generate {
        #[command(flatten)]
        rights: TokenRights,
        /// Writes the token to a new file, which only its owner can read. The command then prints
        /// only the line for the token files of the nodes.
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
    /// Prints the certificate of the cluster's own authority, for programs such as curl and etcdctl.
    ///
    /// The cluster's administrators can have it sign any name. So add it neither to a browser nor to
    /// the authorities of your system. "dui ui" shows the dashboard without it.
    Ca(Ask),
    /// Makes a certificate authority, a node certificate and a client certificate, valid for a
    /// year.
    ///
    /// The command writes the certificates to new files, which only their owner can read. It also
    /// prints two example commands that use these files: one for a node, and one for a client. The
    /// key of the authority is not stored, so nobody can sign more certificates with it. For
    /// long-term use, get certificates from your own certificate authority.
    SelfSigned {
        /// Host name or IP address that clients use to reach the nodes. You can repeat the flag, or
        /// separate several names by commas. localhost, 127.0.0.1 and ::1 are always included.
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

#[derive(Debug, Args)]
pub(crate) struct TokenRights {
    /// What the client can do. read: read the state of the cluster. write: also
    /// change shared entries and publish events. admin: do everything.
    #[arg(long, value_parser = one_of::<Role>(&Role::ALL.map(Role::as_str)))]
    pub(crate) role: Role,
    /// Name of the client. This name appears in the logs of the nodes.
    #[arg(long)]
    pub(crate) name: String,
    /// Limits the token to the keys that begin with this text. Repeat it for more prefixes.
    #[arg(long)]
    pub(crate) prefix: Vec<String>,
    /// Limits the token to this service, or with '*' to all. Repeat it for more, or combine it with --prefix.
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) service: Vec<String>,
    /// Like --prefix, but only for reading. '' stands for all keys.
    #[arg(long, value_name = "PREFIX")]
    pub(crate) read_prefix: Vec<String>,
    /// Like --service, but only for lookups.
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) read_service: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    #[command(flatten)]
    pub(crate) rights: TokenRights,
    /// Limits the size of the consistent entries with its prefixes, such as 100MiB.
    #[arg(long, value_name = "SIZE", value_parser = size, requires = "prefix")]
    pub(crate) quota: Option<u64>,
    /// How long the token lasts [default: until it is revoked].
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) ttl: Option<Duration>,
    /// Writes the token to a new file, which only its owner can read, and prints no secret.
    #[arg(long, value_name = "FILE", conflicts_with = "json")]
    pub(crate) out: Option<PathBuf>,
    /// Gives the token as a client certificate: writes client.pem, client.key and ca.pem to this directory.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["json", "out"])]
    pub(crate) certificate: Option<PathBuf>,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct UiArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// The port on 127.0.0.1 [default: any free one].
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
    /// Only prints the link.
    #[arg(long)]
    pub(crate) no_open: bool,
}
