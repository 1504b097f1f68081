//! Roster: who may use a cluster and who may be part of it: tokens, invitations and hosts.
//!
//! It is a part of the [`Store`](crate::Store), so it is replicated and in every backup. It has
//! hashes, and no secret. The leader turns an [`Edit`] into a [`Patch`], and all managers only
//! apply patches. So a change of the rules needs no new cluster version.

mod rotation;
mod rows;
mod rules;
mod state;

pub use rotation::{PATIENCE, Rotation, keys_at};
pub use rows::{Host, Invitation, Patch, Revoked, Standing, Token, TokenList};
pub use rules::{Edit, Refused, Retired, Target, Visit, World};
pub use state::Roster;
