//! Rights: the arguments of `dui rights`.

use clap::Args;

use super::address::Ask;

#[derive(Debug, Args)]
pub(crate) struct RightsArgs {
    #[command(flatten)]
    pub(crate) ask: Ask,
    /// Prints JSON.
    #[arg(long)]
    pub(crate) json: bool,
}
