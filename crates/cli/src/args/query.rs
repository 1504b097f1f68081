//! Query: the arguments of `dui query`.

use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use super::address::Ask;
use super::values::{duration, tag};

#[derive(Debug, Args)]
pub(crate) struct QueryArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Name of the query, 1 to 128 bytes.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: String,
    /// Payload of the query, at most 8 KiB. "-" reads it from stdin.
    #[arg(
        default_value = "",
        hide_default_value = true,
        allow_hyphen_values = true
    )]
    pub(crate) payload: String,
    /// Asks only members with this tag. If you repeat the flag, members must have all of the tags.
    #[arg(long, value_name = "KEY=VALUE", value_parser = tag)]
    pub(crate) tag: Vec<(String, String)>,
    /// Longest wait for answers, at most 60s.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration)]
    pub(crate) timeout: Duration,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}
