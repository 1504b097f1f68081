//! Host: the addresses, ports and resources of the machine on which a node runs.

pub(crate) mod binding;
pub(crate) mod free_space;
pub(crate) mod holder;
pub(crate) mod host_ip;
pub(crate) mod interfaces;
pub(crate) mod links;
pub(crate) mod names;
pub(crate) mod place;
pub(crate) mod ports;
pub(crate) mod sizing;
pub(crate) mod udp;
