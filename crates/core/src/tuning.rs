//! Tuning: the adjustable parameters of the protocol.
//!
//! Every node uses [`Tuning::default`]. The simulator also uses other values,
//! to measure their effects. `docs/internals/tuning.md` shows the results.

use std::time::Duration;

/// Constants of the protocol.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Tuning {
    /// Number of gossip rings that carry complete rumors. A ring is a circular order of all
    /// members. On each ring, a member has two neighbours and forwards rumors to them. It does not
    /// send a rumor back to the sender.
    pub full_rings: usize,
    /// Number of additional gossip rings that repair the loss of rumors. On these rings, a member
    /// sends only the id of a rumor to the next member. If that member lacks the rumor, it requests
    /// the rumor.
    pub repair_rings: usize,
    /// How long a member waits after a rumor arrives, before it sends the rumor's id on the first
    /// repair ring. This time doubles for each further repair ring.
    pub repair_first: Duration,
    /// The base delay for batching rumors. If many rumors arrive at once, a node collects
    /// them for this time (or a multiple of it), and then sends them together.
    pub storm_batch: Duration,
    /// The time between two steps of a probe. It applies if the round-trip time is short.
    pub probe_unit: Duration,
    /// Number of members to ask for an indirect probe. SWIM calls it k.
    pub relays: usize,
    /// The shortest suspicion timeout. It applies if enough nodes report that they suspect the
    /// member.
    pub suspicion_min: Duration,
    /// The longest suspicion timeout, as a multiple of `suspicion_min`. It applies if only one node
    /// suspects the member.
    pub suspicion_max_times: u32,
    /// The suspicion timeout drops to `suspicion_min` when this many other nodes have confirmed the
    /// first suspicion.
    pub accusers: usize,
    /// Highest value of the awareness score (Lifeguard's local health multiplier). 0
    /// turns awareness off.
    pub awareness_max: u32,
    /// Number of other members that have to confirm a crash.
    pub witnesses: usize,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            full_rings: 3,
            repair_rings: 6,
            repair_first: Duration::from_millis(10),
            storm_batch: Duration::from_millis(20),
            probe_unit: Duration::from_millis(100),
            relays: 3,
            // If `suspicion_min` were below 2.8 s, a process that pauses for 3 s would be
            // declared failed before it can refute the suspicion.
            suspicion_min: Duration::from_millis(3_200),
            suspicion_max_times: 2,
            accusers: 3,
            awareness_max: 8,
            witnesses: 2,
        }
    }
}
