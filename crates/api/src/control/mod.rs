//! Control: the routes that show and operate the node and its cluster.

pub(crate) mod cluster;
pub(crate) mod convert;
pub(crate) mod doctor;
pub(crate) mod endpoints;
pub(crate) mod events;
pub(crate) mod health;
pub(crate) mod keys;
pub(crate) mod leader;
pub(crate) mod managers;
mod managers_keys;
pub(crate) mod members;
pub(crate) mod recover;
pub(crate) mod report;
pub(crate) mod resolve;
pub(crate) mod rights;
pub(crate) mod status;
pub(crate) mod timeline;
pub(crate) mod top;
pub(crate) mod verdict;
pub(crate) mod views;
