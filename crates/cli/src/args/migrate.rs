//! Migrate: the arguments of `dui migrate`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueHint};

use super::address::{Address, Ask};

#[derive(Debug, Args)]
pub(crate) struct MigrateArgs {
    #[command(subcommand)]
    pub(crate) command: MigrateCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MigrateCommand {
    /// Moves the keys of etcd into the consistent entries, or back.
    ///
    /// Your programs can continue to write while the command copies all keys. After that, the
    /// command copies each new change, and prints a message. When you see this message, stop your
    /// programs. Then stop this command with Ctrl-C or SIGTERM. The command copies the last changes
    /// and the leases, and reports that your programs can use the destination. At the end,
    /// the command compares the source with the destination.
    ///
    /// Keys keep their revisions, and leases their ids and remaining time. Without
    /// --prefix, users and roles move too. This needs the role admin. If the command is
    /// interrupted, run it again to resume the migration.
    Etcd(EtcdArgs),
}

#[derive(Debug, Args)]
pub(crate) struct EtcdArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Client address of etcd 3.4 or later, such as http://10.0.0.7:2379. Separate
    /// the addresses of several members by commas.
    #[arg(value_name = "URL", required = true, value_delimiter = ',')]
    pub(crate) url: Vec<String>,
    /// Reverses the direction: moves the consistent entries from dui to etcd. They get new
    /// revisions there.
    #[arg(long)]
    pub(crate) back: bool,
    /// Moves only keys that begin with this text.
    #[arg(
        long,
        value_name = "PREFIX",
        default_value = "",
        hide_default_value = true
    )]
    pub(crate) prefix: String,
    /// Replaces the existing entries of the destination. Keys that exist only in the destination
    /// are deleted.
    #[arg(long)]
    pub(crate) replace: bool,
    /// PEM file with the certificate authority (CA) that signed the certificate of etcd.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) etcd_ca_file: Option<OsString>,
    /// PEM file with a client certificate for etcd.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "etcd_key")]
    pub(crate) etcd_cert: Option<OsString>,
    /// PEM file with the key of --etcd-cert.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "etcd_cert")]
    pub(crate) etcd_key: Option<OsString>,
    /// User with which to log in to etcd. It must be allowed to read all keys. Only root can move
    /// the users.
    #[arg(
        long,
        value_name = "NAME[:PASSWORD]",
        env = "DUI_ETCD_USER",
        hide_env_values = true
    )]
    pub(crate) etcd_user: Option<String>,
    /// File with the password of --etcd-user.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "etcd_user")]
    pub(crate) etcd_password_file: Option<PathBuf>,
    /// Prints one JSON object per line.
    #[arg(long)]
    pub(crate) json: bool,
}

impl EtcdArgs {
    /// The files that a client of etcd needs for TLS.
    pub(crate) fn files(&self) -> Address {
        Address {
            addr: Vec::new(),
            ca_file: self.etcd_ca_file.clone(),
            client_cert: self.etcd_cert.clone(),
            client_key: self.etcd_key.clone(),
        }
    }
}
