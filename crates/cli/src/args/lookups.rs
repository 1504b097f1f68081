//! Lookups: the arguments of `dui timeline`, `dui top` and `dui endpoints`.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use dui_client::Role;

use super::address::Ask;
use super::times::Times;
use super::values::role;

#[derive(Debug, Args)]
pub(crate) struct TimelineArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    #[command(flatten)]
    pub(crate) times: Times,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct TopArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Prints JSON once, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct EndpointsArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Shows only this member: its name, its id, or at least the first 4 digits of its id.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) node: Option<String>,
    /// Shows only members with this role.
    #[arg(long, value_name = "ROLE", value_parser = role())]
    pub(crate) role: Option<Role>,
    /// Prints JSON, in the form of the HTTP API.
    #[arg(long)]
    pub(crate) json: bool,
}
