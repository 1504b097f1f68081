//! Keys: the arguments of `dui keys`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::address::Ask;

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
    /// Changes the cluster key on all nodes of a cluster of "dui init".
    Rotate(Ask),
    /// Makes a new cluster key: 32 random bytes in base64.
    Generate {
        /// Makes a managers' key instead. Give the result only to managers, as their
        /// --managers-key-file.
        #[arg(long)]
        managers: bool,
        /// Adds the line "proof optional", with which a running cluster adopts the managers' key.
        #[arg(long, requires = "managers")]
        optional: bool,
        /// Writes the key to a new file. Only its owner can read the file.
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Makes the --managers-key-file of the workers from that of the managers.
    Public {
        /// The file of the managers. The default is stdin.
        file: Option<PathBuf>,
        /// Writes the result to a new file.
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
}
