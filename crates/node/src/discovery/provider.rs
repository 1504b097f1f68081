//! Provider: the trait for discovery methods, and the data that they need about their node.

use std::net::SocketAddr;
use std::task::{Context, Poll};

use crate::host::host_ip::HostIp;

/// What a provider has found.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Find {
    /// A received beacon. Its bytes are in the buffer that was passed to `poll_find`.
    Beacon {
        /// The provider that has received the beacon.
        provider: &'static str,
        /// The address of the sender.
        from: SocketAddr,
        /// The length of the beacon in the buffer.
        length: usize,
    },
    /// All addresses that a provider knows now.
    Candidates {
        /// The provider that has found the addresses.
        provider: &'static str,
        /// Peer addresses.
        addresses: Vec<SocketAddr>,
    },
}

/// A discovery method, which finds the addresses of other nodes.
pub(crate) trait Provider: Send + std::fmt::Debug {
    /// Sends a beacon to all nodes that this provider can reach. A provider that only looks up
    /// addresses does nothing.
    fn announce(&mut self, beacon: &[u8]);

    /// Called when interfaces or addresses of this machine have changed.
    fn network_changed(&mut self);

    /// Called when the node's address has changed. Providers that do not use the node's
    /// address do nothing.
    fn moved(&mut self, _here: HostIp) {}

    /// Returns what the provider has found next. The bytes of a beacon are written to `buffer`. If
    /// there is nothing yet, registers the waker, as `Stream::poll_next` does. Nothing is lost if
    /// the caller stops polling and starts again later.
    fn poll_find(&mut self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<Find>;
}

/// The facts about the local node that a provider needs for looking up addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Situation {
    /// `true` if the node knows no other nodes. In that case, DNS names are looked up more often.
    pub(crate) alone: bool,
    /// The address of the node.
    pub(super) here: HostIp,
}
