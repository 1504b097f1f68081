//! Entries: the arguments of the commands for shared entries.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};
use dui_client::Ack;

use super::address::Ask;
use super::consistent::{DeleteConsistent, PutConsistent, ReadConsistent};
use super::times::Times;
use super::values::{ack, duration, number};

/// How many members must store a write before the command ends.
#[derive(Debug, Args)]
pub(crate) struct Durability {
    /// Waits until this many members have stored the write durably. "all" waits for
    /// all members.
    #[arg(long, value_name = "N|all", value_parser = ack)]
    pub(crate) ack: Option<Ack>,
    /// Longest wait for --ack, at most 60s [default: 5s].
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) timeout: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct PutArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Key of the entry. It has 1 to 1,024 bytes, and can contain slashes.
    pub(crate) key: String,
    /// Value of the entry, at most 1 MiB. "-" reads it from stdin.
    #[arg(allow_hyphen_values = true, required_unless_present = "file")]
    pub(crate) value: Option<String>,
    /// Reads the value from a file. "-" reads it from stdin.
    #[arg(long, value_name = "FILE", conflicts_with = "value")]
    pub(crate) file: Option<PathBuf>,
    /// Type of the value, such as application/json. It is stored with the value.
    #[arg(long, value_name = "TYPE")]
    pub(crate) content_type: Option<String>,
    /// How long the entry exists, such as 30s or 12h.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) ttl: Option<Duration>,
    #[command(flatten)]
    pub(crate) consistent: PutConsistent,
    #[command(flatten)]
    pub(crate) durability: Durability,
    #[command(flatten)]
    pub(crate) times: Times,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Key of the entry.
    #[arg(required_unless_present = "prefix")]
    pub(crate) key: Option<String>,
    /// Prints all entries whose keys begin with this text, each with its key.
    #[arg(long, value_name = "PREFIX", conflicts_with = "key")]
    pub(crate) prefix: Option<String>,
    #[command(flatten)]
    pub(crate) consistent: ReadConsistent,
    /// Prints JSON, in the form of the HTTP API. With --prefix, prints one object per line.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Key of the entry.
    #[arg(required_unless_present = "prefix")]
    pub(crate) key: Option<String>,
    /// Deletes all entries whose keys begin with this text.
    #[arg(
        long,
        value_name = "PREFIX",
        conflicts_with = "key",
        value_parser = NonEmptyStringValueParser::new()
    )]
    pub(crate) prefix: Option<String>,
    #[command(flatten)]
    pub(crate) consistent: DeleteConsistent,
    #[command(flatten)]
    pub(crate) durability: Durability,
    #[command(flatten)]
    pub(crate) times: Times,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Lists only entries whose keys begin with this text. A terminal shows the entries of the
    /// nodes themselves only for "dui/".
    #[arg(default_value = "", hide_default_value = true)]
    pub(crate) prefix: String,
    /// Lists at most this many entries.
    #[arg(long, value_name = "N", value_parser = number::<usize, 0, { i64::MAX }>)]
    pub(crate) limit: Option<usize>,
    /// Prints only the keys, one per line.
    #[arg(long, conflicts_with = "rev")]
    pub(crate) keys_only: bool,
    /// Prints only keys, and one line for each group of keys that have this text after the prefix.
    /// With "/", the groups are like folders.
    #[arg(long, value_name = "TEXT", conflicts_with = "rev", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) separator: Option<String>,
    /// Prints only the keys that contain this text, in upper or lower case.
    #[arg(long, value_name = "TEXT", conflicts_with_all = ["rev", "separator"])]
    pub(crate) contains: Option<String>,
    /// Prints only the number of entries.
    #[arg(long, conflicts_with_all = ["rev", "limit", "keys_only", "separator", "contains"])]
    pub(crate) count: bool,
    #[command(flatten)]
    pub(crate) consistent: ReadConsistent,
    #[command(flatten)]
    pub(crate) times: Times,
    /// Prints one JSON object per line.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Prints only entries whose keys begin with this text.
    #[arg(default_value = "", hide_default_value = true)]
    pub(crate) prefix: String,
    /// Prints consistent entries, as they are at one revision.
    #[arg(long)]
    pub(crate) consistent: bool,
    /// Reads this backup or snapshot of etcd, without a cluster. "-" reads it from stdin.
    #[arg(long, value_name = "BACKUP")]
    pub(crate) from: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum MapFormat {
    Yaml,
    Json,
    Toml,
}

#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// File with the output of `dui export`, `etcdctl get -w json` or `consul kv export`. Or, with
    /// --prefix, a map in YAML, JSON or TOML, or a directory with a file for each key. "-" reads stdin.
    pub(crate) file: PathBuf,
    /// Puts this text before the names of a map or a directory. The keys of an export must have it.
    #[arg(long, value_name = "PREFIX")]
    pub(crate) prefix: Option<String>,
    /// Makes the consistent entries with the prefix equal to the source: writes what differs, and
    /// removes what the source lacks.
    #[arg(long, requires = "prefix", conflicts_with_all = ["ack", "timeout"])]
    pub(crate) sync: bool,
    /// Lets --sync remove most keys of the prefix, or of a folder in it.
    #[arg(long, requires = "sync")]
    pub(crate) allow_mass_removal: bool,
    /// The format of a map whose file name does not tell it.
    #[arg(long, value_name = "FORMAT", conflicts_with = "from")]
    pub(crate) format: Option<MapFormat>,
    /// Prints the difference, checks the limits, and changes nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Starts the import at this line number. Use this flag to continue after an error.
    #[arg(long, value_name = "LINE", default_value_t = 1, conflicts_with_all = ["prefix", "sync", "dry_run"])]
    pub(crate) from: u64,
    /// Writes consistent entries. An entry with a ttl gets a lease.
    #[arg(long, conflicts_with_all = ["ack", "timeout"])]
    pub(crate) consistent: bool,
    #[command(flatten)]
    pub(crate) durability: Durability,
}
