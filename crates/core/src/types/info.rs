//! Info: status information and counters that a node provides for display.

use std::net::SocketAddr;

use super::histogram::Histogram;
use super::member::Member;
use crate::id::{ClusterName, NodeId};
use crate::keyring::KeyFingerprint;

/// The facts that a node knows about itself.
#[derive(Clone, Debug, PartialEq)]
pub struct SelfInfo {
    /// This node as others see it.
    pub member: Member,
    /// The name of the cluster.
    pub cluster: ClusterName,
    /// The fingerprint of the key with which this node encrypts, or `None` if it has no cluster
    /// key.
    pub key: Option<KeyFingerprint>,
    /// The health score of this node: 0 is healthy, and 8 is the least healthy.
    pub awareness: u32,
    /// The fingerprint of this node's view of the members.
    pub view: u64,
    /// Whether this node has begun to leave.
    pub leaving: bool,
}

/// One line in the history of a member, for `dui why`.
#[derive(Clone, Debug, PartialEq)]
pub struct WhyEntry {
    /// The time of the event according to this node's wall clock, in ms since the Unix epoch.
    pub at_ms: u64,
    /// The kind of the event: `probe_timeout`, `accused`, `refused`,
    /// `stream_ended`, `suspected`, `refuted`, `failed`, `left`, `alive` and
    /// others.
    pub what: &'static str,
    /// The node that reported the event. It is `None` if this node has observed the event
    /// itself.
    pub by: Option<NodeId>,
    /// Human-readable details.
    pub detail: String,
}

/// The reasons for the state of a member, as far as this node knows them.
#[derive(Clone, Debug, PartialEq)]
pub struct Why {
    /// The member.
    pub member: Member,
    /// The current health score of this node. 0 is healthy.
    pub awareness: u32,
    /// The latest 16 events, the oldest first.
    pub story: Vec<WhyEntry>,
}

macro_rules! counters {
    (
        $about:literal $type:ident { $($name:ident: $doc:literal),* $(,)? }
        $(with $part:ident: $of:ident = $said:literal)*
    ) => {
        #[doc = $about]
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct $type {
            $(#[doc = $doc] pub $name: u64,)*
            $(#[doc = $said] pub $part: $of,)*
        }

        impl $type {
            /// All counters with their names and help texts, for metrics.
            pub fn list(&self) -> Vec<(&'static str, &'static str, u64)> {
                vec![$((stringify!($name), $doc, self.$name)),*]
            }
        }
    };
}

counters! {
    "Counters since the start."
    Counters {
        packets_sent: "Packets sent.",
        bytes_sent: "Bytes sent in packets, without IP and UDP headers.",
        packets_received: "Packets received.",
        bytes_received: "Bytes received in packets, without IP and UDP headers.",
        frames_received: "Stream frames received.",
        beacons_sent: "Beacons sent.",
        beacons_received: "Beacons received.",
        rumors_originated: "Rumors originated.",
        rumors_new: "Rumors received that were new.",
        rumors_duplicate: "Rumors received again.",
        rumors_sent: "Rumors sent in full.",
        rumor_ids_sent: "Ids of rumors sent, so that nodes can pull the rumors that they lack.",
        rumors_pulled: "Rumors pulled after a digest showed them missing.",
        probes_sent: "Probes sent.",
        probes_failed: "Probes without an answer.",
        suspicions: "Members that became suspect.",
        failures: "Members that failed.",
        refutations: "Suspicions about this node that it has refuted.",
        leader_changes: "Elections that this node has learned of.",
        shared_writes: "Writes of shared entries that this node has accepted from its clients.",
        reconciliations: "Reconciliations of views or event logs begun.",
    }
    with dropped: Dropped = "Packets that were not acted on."
    with round_trips: Histogram = "Times between a probe and its answer, if the first ping was answered."
}

counters! {
    "Packets that were not acted on, by the reason."
    Dropped {
        malformed: "Truncated, garbled or over a bound.",
        version: "A wire version that we do not speak.",
        key: "Sealed with a key that we do not have.",
        cluster: "From another cluster.",
        replay: "Seen before (replayed or duplicated).",
        unreachable: "Port unreachable errors that match no recently sent packet.",
        unproven: "The sender had not yet proved that it is live.",
        rate: "Over the rate allowed for one peer.",
    }
}

/// Sizes of the tables that can grow because of messages from other nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Holdings {
    /// Number of members in any state.
    pub members: usize,
    /// Number of stored rumors, which other nodes can still request.
    pub rumors: usize,
    /// Total size of the stored rumors, in bytes.
    pub rumor_bytes: usize,
    /// Number of windows that detect duplicate rumors. There is one window for each process that
    /// has created rumors.
    pub windows: usize,
    /// Number of user events.
    pub events: usize,
    /// Number of open streams, both incoming and outgoing.
    pub streams: usize,
    /// Number of probes that wait for an answer.
    pub probes: usize,
}

/// The results of discovery, for `GET /v1/discovery`.
#[derive(Clone, Debug, PartialEq)]
pub struct DiscoveryInfo {
    /// One entry for each discovery provider that has found an address or received a beacon.
    pub providers: Vec<ProviderInfo>,
    /// The addresses of missing nodes. Each address belongs to a known peer or comes from a
    /// provider, but no live member has this address.
    pub lost: Vec<SocketAddr>,
}

/// The results of one provider.
#[derive(Clone, Debug, PartialEq)]
pub struct ProviderInfo {
    /// The name of the provider, such as `multicast` or `static`.
    pub name: &'static str,
    /// Number of different addresses that the provider has found.
    pub found: usize,
    /// Number of beacons or address lists that this provider has delivered.
    pub heard: u64,
    /// When this provider last delivered a beacon or an address list, in ms since the Unix epoch.
    pub last_ms: Option<u64>,
    /// Whether this provider has found another node. Either the provider has received a beacon, or
    /// it has reported the address of a member.
    pub answered: bool,
}
