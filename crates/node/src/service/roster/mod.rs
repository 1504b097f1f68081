//! Roster: reads and changes the tokens, invitations and hosts of the cluster, on any node.

mod call;
mod fetch;
mod rollout;
pub(super) mod spread;

pub(super) use call::Ask;
pub use call::{Answer, Wish};
pub(crate) use fetch::TokenListService;
pub(crate) use rollout::roll_out;
