//! Members: which members `dui members` lists, and in which format.

use clap::{Args, ValueEnum};
use dui_client::{MemberState, Role};

use super::address::Ask;
use super::values::{one_of, role, tag};

#[derive(Debug, Args)]
pub(crate) struct MembersArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// The form of the output.
    #[arg(
        short = 'o',
        long,
        value_name = "FORMAT",
        value_enum,
        default_value_t = Format::Table,
        hide_default_value = true,
        conflicts_with = "json"
    )]
    pub(crate) output: Format,
    /// Prints JSON, in the form of the HTTP API, as -o json does.
    #[arg(long)]
    pub(crate) json: bool,
    /// Shows the list again after each change.
    #[arg(long)]
    pub(crate) watch: bool,
    /// Shows only members in these states, separated by commas.
    #[arg(
        long,
        value_name = "STATE",
        value_delimiter = ',',
        value_parser = one_of::<MemberState>(&MemberState::ALL.map(MemberState::as_str)),
    )]
    pub(crate) state: Vec<MemberState>,
    /// Shows only members with this role.
    #[arg(long, value_name = "ROLE", value_parser = role())]
    pub(crate) role: Option<Role>,
    /// Shows only members with this tag. If you repeat the flag, members must have all of the tags.
    #[arg(long, value_name = "KEY=VALUE", value_parser = tag)]
    pub(crate) tag: Vec<(String, String)>,
    /// Shows only members whose name matches this pattern. `*` means any text, and `?` means one
    /// character.
    #[arg(long, value_name = "PATTERN")]
    pub(crate) name: Option<String>,
}

/// The forms in which `dui members` prints the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// A table for people; * marks the node that has answered.
    Table,
    /// The same table, with ids, versions and tags.
    Wide,
    /// One name per line.
    Name,
    /// JSON, in the form of the HTTP API.
    Json,
    /// One line of JSON for each member.
    Jsonl,
}

impl MembersArgs {
    /// Returns the output format that the flags select.
    pub(crate) fn format(&self) -> Format {
        if self.json { Format::Json } else { self.output }
    }
}
