//! Contexts: the arguments of `dui context`.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand, ValueHint};

#[derive(Debug, Args)]
pub(crate) struct ContextArgs {
    #[command(subcommand)]
    pub(crate) command: ContextCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ContextCommand {
    /// Stores addresses under a name, with the files for a token and for TLS.
    Add(ContextAdd),
    /// Selects the context that later commands use.
    Use {
        /// Name of the context. If you pass no name, commands use the nodes of this host again.
        name: Option<String>,
    },
    /// Lists the contexts; * marks the current one.
    #[command(alias = "ls")]
    List {
        /// Prints one JSON object.
        #[arg(long)]
        json: bool,
    },
    /// Removes a context.
    #[command(alias = "rm")]
    Remove {
        /// Name of the context.
        name: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ContextAdd {
    /// Name of the context. If a context has this name, it is replaced.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: String,
    /// The word that "dui token create" prints for this command. It has the addresses, the token
    /// and the authority. The context is then used at once.
    #[arg(conflicts_with = "token_file")]
    pub(crate) token: Option<String>,
    /// Addresses of client ports, separated by commas. Commands use the first node that answers.
    #[arg(
        long,
        value_name = "URL",
        value_delimiter = ',',
        required_unless_present = "token"
    )]
    pub(crate) addr: Vec<String>,
    /// File with the token.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) token_file: Option<PathBuf>,
    /// PEM file with the certificate authority (CA) that signed the certificates of the nodes.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) ca_file: Option<PathBuf>,
    /// PEM file with a client certificate.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "client_key")]
    pub(crate) client_cert: Option<PathBuf>,
    /// PEM file with the key of --client-cert.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires = "client_cert")]
    pub(crate) client_key: Option<PathBuf>,
}
