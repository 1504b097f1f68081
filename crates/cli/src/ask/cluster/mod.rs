//! Cluster: the commands of the group "See the cluster".

pub(super) mod endpoints;
pub(super) mod leader;
pub(super) mod managers;
pub(super) mod members;
pub(super) mod status;
pub(super) mod timeline;
pub(super) mod top;
pub(super) mod views;
pub(super) mod watch;
pub(super) mod why;
