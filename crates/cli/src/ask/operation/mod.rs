//! Operation: the commands of the group "Operate the cluster" that ask a node.

pub(super) mod expel;
pub(super) mod forget;
pub(super) mod keys;
mod managers_keys;
pub(super) mod recover;
