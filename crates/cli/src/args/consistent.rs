//! Consistent entries: the flags that select them, and the commands that exist only
//! for them.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};

use super::address::Ask;
use super::values::{duration, number};

/// The flags of `dui put` for consistent entries.
#[derive(Debug, Args)]
pub(crate) struct PutConsistent {
    /// Writes a consistent entry. The command waits until a majority of the managers has stored the
    /// entry.
    #[arg(long, conflicts_with_all = ["content_type", "ttl", "ack", "timeout"])]
    pub(crate) consistent: bool,
    /// With --consistent: writes only if the entry still has this revision.
    #[arg(
        long,
        value_name = "REVISION",
        requires = "consistent",
        value_parser = number::<u64, 1, { i64::MAX }>
    )]
    pub(crate) if_revision: Option<u64>,
    /// With --consistent: writes only if the entry does not exist.
    #[arg(long, requires = "consistent", conflicts_with = "if_revision")]
    pub(crate) if_absent: bool,
    /// With --consistent: deletes the entry when this lease ends. "dui lease grant"
    /// creates leases.
    #[arg(long, value_name = "ID", requires = "consistent")]
    pub(crate) lease: Option<String>,
    /// With --consistent: writes only if the lock is still held. Use this flag inside a command
    /// that "dui lock" or "dui elect" runs.
    #[arg(long, requires = "consistent")]
    pub(crate) guarded: bool,
}

/// The flags of `dui delete` for consistent entries.
#[derive(Debug, Args)]
pub(crate) struct DeleteConsistent {
    /// Deletes consistent entries. With --prefix, deletes all matching entries in one revision.
    #[arg(long, conflicts_with_all = ["ack", "timeout"])]
    pub(crate) consistent: bool,
    /// With --consistent: deletes only if the entry still has this revision.
    #[arg(
        long,
        value_name = "REVISION",
        requires = "consistent",
        conflicts_with = "prefix",
        value_parser = number::<u64, 1, { i64::MAX }>
    )]
    pub(crate) if_revision: Option<u64>,
    /// With --consistent: deletes only if the lock is still held. Use this flag inside a command
    /// that "dui lock" or "dui elect" runs.
    #[arg(long, requires = "consistent", conflicts_with = "prefix")]
    pub(crate) guarded: bool,
}

/// The flags of `dui get` for consistent entries.
#[derive(Debug, Args)]
pub(crate) struct ReadConsistent {
    /// Reads consistent entries. The result includes all earlier writes.
    #[arg(long)]
    pub(crate) consistent: bool,
    /// With --consistent: reads the state at this revision. Revisions are kept for
    /// an hour.
    #[arg(
        long,
        value_name = "REVISION",
        requires = "consistent",
        value_parser = number::<u64, 1, { i64::MAX }>
    )]
    pub(crate) rev: Option<u64>,
    /// With --consistent: any manager can answer from its own copy, which may be
    /// old. This also works without a leader.
    #[arg(long, requires = "consistent")]
    pub(crate) stale: bool,
}

#[derive(Debug, Args)]
pub(crate) struct TxnArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// File with the transaction. "-" reads it from stdin.
    #[arg(default_value = "-")]
    pub(crate) file: PathBuf,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct CompactArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// The oldest revision to keep. Older revisions can no longer be read.
    #[arg(value_parser = number::<u64, 1, { i64::MAX }>)]
    pub(crate) revision: u64,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct LeaseArgs {
    #[command(subcommand)]
    pub(crate) command: LeaseCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LeaseCommand {
    /// Creates a lease, and prints its id.
    Grant(GrantArgs),
    /// Keeps renewing a lease until you stop this command.
    KeepAlive(KeepAliveArgs),
    /// Ends a lease, and deletes its entries.
    Revoke(OneLeaseArgs),
    /// Shows the remaining time and the first 100 keys of a lease, without renewing it.
    Show(OneLeaseArgs),
    /// Lists the leases, in the order in which they expire.
    List(LeasesArgs),
}

#[derive(Debug, Args)]
pub(crate) struct GrantArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// How long the lease exists after each renewal, such as 30s; at least 2s.
    #[arg(value_parser = duration)]
    pub(crate) ttl: Duration,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct KeepAliveArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// The id of the lease.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) id: String,
    /// Renews the lease only once.
    #[arg(long)]
    pub(crate) once: bool,
    /// Prints JSON, in the form of the HTTP API. Without --once, prints one line for each renewal.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct OneLeaseArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// The id of the lease.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) id: String,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct LeasesArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}
