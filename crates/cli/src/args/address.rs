//! Address: the node that a command uses, and the files that the command needs for
//! TLS.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, ValueHint};

/// The heading of the address flags in the help. These flags come last in the help, because most
/// users need none of them.
const HEADING: &str = "Which node to ask";

/// The address of a node, and the files for TLS.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Address {
    /// Address of the client port of the node. You can pass several addresses, separated by commas.
    /// The command uses the first node that answers. An address without a port has the port 7777
    /// [default: http://127.0.0.1:7777, or else another node on this host].
    #[arg(
        long,
        env = "DUI_ADDR",
        value_name = "URL",
        value_delimiter = ',',
        help_heading = HEADING
    )]
    pub(crate) addr: Vec<String>,
    /// PEM file with the certificate authority (CA) that signed the certificate of the node. An
    /// address without a scheme then uses TLS, unless it is on loopback.
    #[arg(
        long,
        env = "DUI_CA_FILE",
        value_name = "FILE",
        value_hint = ValueHint::FilePath,
        help_heading = HEADING
    )]
    pub(crate) ca_file: Option<OsString>,
    /// PEM file with a client certificate, for a node that accepts certificates instead of tokens.
    #[arg(
        long,
        env = "DUI_CLIENT_CERT",
        value_name = "FILE",
        value_hint = ValueHint::FilePath,
        help_heading = HEADING
    )]
    pub(crate) client_cert: Option<OsString>,
    /// PEM file with the key of --client-cert.
    #[arg(
        long,
        env = "DUI_CLIENT_KEY",
        value_name = "FILE",
        value_hint = ValueHint::FilePath,
        help_heading = HEADING
    )]
    pub(crate) client_key: Option<OsString>,
}

/// The address of a node, and the token for it.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Ask {
    #[command(flatten)]
    pub(crate) address: Address,
    /// Uses the addresses of this context. "dui context add" creates contexts.
    #[arg(long, env = "DUI_CONTEXT", value_name = "NAME", help_heading = HEADING)]
    pub(crate) context: Option<String>,
    /// File with the API token, if the node requires a token. You can also set DUI_TOKEN to the
    /// token itself [env: DUI_TOKEN_FILE].
    #[arg(long, value_name = "FILE", help_heading = HEADING)]
    pub(crate) token_file: Option<PathBuf>,
    /// Logs in as this user. The password comes from --password-file, DUI_PASSWORD or the terminal
    /// [env: DUI_USER].
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    pub(crate) user: Option<String>,
    /// File with the password of --user.
    #[arg(long, env = "DUI_PASSWORD_FILE", value_name = "FILE", value_hint = ValueHint::FilePath, help_heading = HEADING)]
    pub(crate) password_file: Option<OsString>,
}
