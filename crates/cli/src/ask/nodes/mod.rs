//! Nodes: the commands of the group "Run nodes" that ask a node.

pub(super) mod health;
pub(super) mod leave;
