//! Diagnosis: turns the results of an examination into findings and remedies.
//!
//! An examination ([`crate::peer`]) uses streams, beacons, and packets of several lengths to test
//! the connection to each known peer. The examination also asks each peer to test the opposite
//! direction. This module evaluates the results. It needs no clock and no network, so a test can
//! check each rule separately.

mod judge;
mod peers;
#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests;
mod text;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

pub use judge::diagnose;

use crate::types::{Cause, MemberState, Refusal};
use crate::wire::{Way, Ways};

/// The results of an examination: a test of the connections between this node and its peers.
#[derive(Clone, Debug, PartialEq)]
pub struct Examination {
    /// Our own peer address, as advertised.
    pub own: SocketAddr,
    /// `true` if a running node made the examination, and `false` if a separate diagnostic process
    /// made it. Only a running node has a member list. Each peer that answers is expected to be in
    /// that list.
    pub member: bool,
    /// The examined peers.
    pub peers: Vec<PeerSeen>,
    /// How many peers are missing from `peers` because the length of that list is limited.
    pub left_out: usize,
    /// The reasons why recent messages from other dui nodes were refused.
    pub refusals: Vec<Refusal>,
    /// The links (multicast, broadcast) on which any packet has arrived. This includes packets from
    /// other clusters.
    pub heard: Ways,
}

impl Examination {
    /// Whether a peer belongs to a cluster that is intentionally separate from
    /// ours.
    ///
    /// Three conditions must hold: (1) The peer's cluster has a different name. (2) The peer is in
    /// no member list, and no discovery provider has found the peer. (3) Another node of our own
    /// cluster answers. If no node of our cluster answers, this node itself might have a wrong
    /// cluster name or key.
    pub fn is_foreign(&self, peer: &PeerSeen) -> bool {
        let other_name = match &peer.refusal {
            Some(Refusal::OtherCluster { .. }) => true,
            Some(Refusal::OtherKey { .. } | Refusal::NotSealed { .. }) => {
                peer.turned_away.is_some_and(|told| !told.same_name)
            }
            _ => false,
        };
        other_name && !peer.expected && self.has_friends()
    }

    /// Whether a node with a different cluster key first appeared while the examination was
    /// running. Such a node must also be examined, to find out whether its cluster is intentionally
    /// separate from ours.
    pub fn has_late_stranger(&self) -> bool {
        let mut examined = vec![self.own.ip()];
        examined.extend(self.peers.iter().map(|peer| peer.address.ip()));
        let for_keys = self.refusals.iter().filter(|it| is_for_key(it));
        let mut senders = for_keys.filter_map(Refusal::from);
        self.left_out == 0 && senders.any(|from| !examined.contains(&from.ip()))
    }

    /// Removes an item from `refusals` if the refused message used the key of an intentionally
    /// separate cluster. Such refusals are not a problem. This method compares keys and not
    /// addresses, because an examination cannot find all nodes of the other cluster. At any moment,
    /// only some nodes of that cluster send beacons.
    pub fn drop_explained(&mut self) {
        let foreign = self.peers.iter().filter(|peer| self.is_foreign(peer));
        let refusals = foreign.filter_map(|peer| peer.refusal.as_ref());
        let for_keys = refusals.filter(|it| is_for_key(it));
        let keys: Vec<Cause<'_>> = for_keys.map(Refusal::cause).collect();
        self.refusals.retain(|it| !keys.contains(&it.cause()));
    }

    /// Whether a peer of our own cluster has answered.
    pub(super) fn has_friends(&self) -> bool {
        let mut peers = self.peers.iter();
        peers.any(|peer| peer.refusal.is_none() && peer.answered())
    }
}

fn is_for_key(refusal: &Refusal) -> bool {
    matches!(refusal.cause(), Cause::Key(_))
}

/// The results for one peer.
#[derive(Clone, Debug, PartialEq)]
pub struct PeerSeen {
    /// The peer's address.
    pub address: SocketAddr,
    /// The peer's name, if the peer is a member.
    pub name: Option<String>,
    /// The peer's state as this node sees it, if the peer is a member.
    pub state: Option<MemberState>,
    /// Whether the peer is in a member list, or a discovery provider has found the peer. Such a
    /// peer should answer.
    pub expected: bool,
    /// The transports that delivered our messages to the peer, according to the peer.
    pub there: Ways,
    /// The transports over which the peer's messages reached us.
    pub back: Ways,
    /// The links (multicast, broadcast) on which the peer listens. The set is empty until
    /// the peer has answered.
    pub links: Ways,
    /// The result of our attempt to open a stream to the peer.
    pub stream: StreamSeen,
    /// Whether a packet was answered with the ICMP message *port unreachable*.
    pub refused: bool,
    /// Whether the local operating system refused to send a packet.
    pub denied: bool,
    /// Whether packets arrive in one direction only. This node receives packets from the peer. But
    /// our packets to the peer's address are refused or get no answer.
    pub speaks: bool,
    /// The peer's wall clock minus ours, in ms.
    pub clock_ahead_ms: Option<i64>,
    /// Our address as the peer sees it.
    pub seen: Option<SocketAddr>,
    /// Why we refuse the peer, or the peer refuses us.
    pub refusal: Option<Refusal>,
    /// What the peer reported when it refused our key.
    pub turned_away: Option<TurnedAway>,
}

/// The answer with which a peer has refused this node because the cluster keys differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TurnedAway {
    /// The transports over which this answer came: [`Way::Packet`], [`Way::Stream`].
    pub by: Ways,
    /// Whether the peer's cluster seems to have the same name as ours.
    pub same_name: bool,
}

/// The result of opening a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamSeen {
    /// No stream was opened yet.
    Untried,
    /// The stream was connected, and the peer answered.
    Answered,
    /// The stream was connected, but the peer did not complete the handshake, or did not answer.
    Silent,
    /// The connection attempt received a TCP reset. Either no process listens on the port, or a
    /// firewall rejects connections.
    Refused,
    /// The connection was not made in time.
    Broken,
}

/// Facts about this host that the core cannot find out by itself, because the core does no I/O.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Local {
    /// The network of our interface.
    pub network: Option<Network>,
    /// The size in bytes of the largest IP packet that our interface can send.
    pub mtu: Option<u32>,
    /// Each configured discovery provider, with its error if it does not work.
    pub providers: Vec<Provider>,
    /// The ports that are already in use. A new node cannot listen on these ports.
    pub taken: Vec<Taken>,
    /// Other problems with settings or addresses that would prevent a node from starting.
    pub unusable: Vec<String>,
    /// Checks that were not made, each with the reason.
    pub skipped: Vec<(&'static str, String)>,
}

/// The status of one discovery provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Provider {
    /// The name of the provider, such as `multicast` or `static`.
    pub name: String,
    /// The names, addresses or file that the provider uses.
    pub detail: String,
    /// The error that prevents the provider from working, if any.
    pub error: Option<String>,
}

/// A port that another program uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Taken {
    /// The purpose of the port: `peer`, `client`, `health` or `discovery`.
    pub what: &'static str,
    /// The address on which a new node would try to listen.
    pub address: SocketAddr,
    /// The program that uses the port, in the form `python3 (pid 42)`.
    pub holder: Option<String>,
}

/// An IP network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network {
    /// An IP address in the network. It does not matter which one.
    pub address: IpAddr,
    /// Number of leading bits that all addresses of the network share.
    pub prefix: u32,
}

impl Network {
    /// Whether an address belongs to the network.
    pub fn contains(self, other: IpAddr) -> bool {
        let bits = |ip: IpAddr| match ip {
            IpAddr::V4(ip) => u128::from(u32::from(ip)) << 96,
            IpAddr::V6(ip) => u128::from(ip),
        };
        let differs = bits(self.address) ^ bits(other);
        self.address.is_ipv4() == other.is_ipv4() && differs.leading_zeros() >= self.prefix
    }
}

/// The largest acceptable difference between the wall clock of one node and the wall clocks of the
/// other nodes.
pub const CLOCK_OFF: Duration = Duration::from_secs(60);

/// The result: problems, facts and checks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Diagnosis {
    /// The problems, most important first. Empty if there are none.
    pub findings: Vec<Finding>,
    /// Facts that an operator may want to know. They are not problems.
    pub notes: Vec<Finding>,
    /// All checks, including the skipped checks.
    pub checks: Vec<Check>,
}

/// A problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The kind of the problem.
    pub code: Code,
    /// What the finding is about: addresses, a name or a port.
    pub subject: String,
    /// The observation that led to the finding.
    pub detail: String,
    /// The advice for the operator.
    pub remedy: String,
}

/// One check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    /// The name of the check, such as `sockets`, `names` or `udp`.
    pub name: &'static str,
    /// The peers or things that this check was about.
    pub subject: String,
    /// The result.
    pub state: CheckState,
    /// The observation, or the reason why the check was skipped.
    pub detail: String,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckState {
    /// No problem was found.
    Ok,
    /// There is a finding.
    Wrong,
    /// The check was not possible.
    Skipped,
}

impl CheckState {
    /// `ok`, `wrong` or `skipped`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Wrong => "wrong",
            Self::Skipped => "skipped",
        }
    }
}

macro_rules! codes {
    ($($name:ident = $word:literal, $check:literal: $doc:literal;)*) => {
        /// Kinds of findings. Their string forms are stable, because programs
        /// match on them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Code { $(#[doc = $doc] $name,)* }

        impl Code {
            /// Every code, the most informative first.
            pub const ALL: &'static [Self] = &[$(Self::$name),*];

            /// The string for this code in JSON.
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$name => $word),* }
            }

            /// The name of the check that reports findings with this code.
            pub fn check(self) -> &'static str {
                match self { $(Self::$name => $check),* }
            }
        }
    };
}

codes! {
    Configuration = "configuration", "sockets": "A setting, key or address cannot work.";
    PortTaken = "port_taken", "sockets": "Another program has a port.";
    NameUnresolved = "name_unresolved", "names": "A name has no address.";
    FileUnreadable = "file_unreadable", "names": "A list of peers cannot be read.";
    OtherCluster = "other_cluster", "cluster": "Same key, another cluster name.";
    OtherKey = "other_key", "key": "Another cluster key, or none.";
    OtherVersion = "other_version", "version": "Another version of the wire format.";
    UdpBlocked = "udp_blocked", "udp": "Packets do not get through.";
    TcpBlocked = "tcp_blocked", "tcp": "Streams do not get through.";
    Mtu = "mtu", "packet_size": "Short packets get through, long ones do not.";
    MulticastBlocked = "multicast_blocked", "multicast": "Multicast does not get through.";
    BroadcastBlocked = "broadcast_blocked", "broadcast": "Broadcast does not get through.";
    ClockOff = "clock_off", "clock": "A wall clock is far from the others.";
    Nat = "nat", "address": "Others see this node at another address.";
    NotRunning = "not_running", "answers": "Nobody listens there.";
    Unreachable = "unreachable", "answers": "Neither packets nor streams get an answer.";
    Unknown = "unknown", "answers": "Something is wrong, and it is none of the above.";
}

/// The transports that reach all hosts on the local network: multicast and broadcast. The code
/// calls these transports *links*.
pub(crate) const LINKS: [Way; 2] = [Way::Multicast, Way::Broadcast];
