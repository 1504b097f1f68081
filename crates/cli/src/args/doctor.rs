//! Doctor: the arguments of `dui doctor`.

use std::path::PathBuf;

use clap::Args;

use super::address::Address;
use crate::settings::Flags;

#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    // `Ask` cannot be used here, because both `Ask` and `flags` define `--token-file`.
    #[command(flatten)]
    pub(crate) address: Address,
    /// Asks a node of this context [default: the current context, unless you pass settings].
    #[arg(long, env = "DUI_CONTEXT", value_name = "NAME")]
    pub(crate) context: Option<String>,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
    /// Also writes a .tar.gz for a bug report. It has no secret and no value of an entry.
    #[arg(long, value_name = "FILE")]
    pub(crate) report: Option<PathBuf>,
    /// TOML file with settings, as for `dui run`.
    #[arg(long, env = "DUI_CONFIG", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) flags: Flags,
}
