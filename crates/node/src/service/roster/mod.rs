//! Roster: reads and changes the tokens, invitations and hosts of the cluster, on any node.

mod call;
mod herald;
pub(super) mod spread;

pub(super) use call::Ask;
pub use call::{Answer, Wish};
pub use herald::QUERY;
pub(crate) use herald::herald;
pub use spread::Progress;
