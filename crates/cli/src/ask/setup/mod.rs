//! Setup: the commands of the group "Set up programs and hosts" that ask a node.

pub(super) mod access;
mod certificate;
pub(super) mod rights;
