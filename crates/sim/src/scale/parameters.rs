//! Parameters: the settings of a simulation that measures a large cluster.

use std::time::Duration;

use dui_core::Tuning;

use crate::network::Latency;

/// The settings of a simulation.
#[derive(Clone, Debug)]
pub struct Scale {
    /// Number of nodes that start at the same time.
    pub nodes: usize,
    /// Whether the nodes know one another from the start. If not, they join through the first node.
    pub acquainted: bool,
    /// The seed of all random numbers.
    pub seed: u64,
    /// One-way delay of each packet.
    pub latency: Latency,
    /// Packets lost, per million.
    pub loss_ppm: u32,
    /// Number of events that are published, one after another.
    pub events: usize,
    /// How long the cluster stays idle after all events have been published.
    pub idle: Duration,
    /// Number of overloaded nodes. After the start of the cluster, they stall again and again.
    pub stalled: usize,
    /// Number of members that are killed, one after another.
    pub kill: usize,
    /// Number of members that leave, one after another.
    pub leave: usize,
    /// Number of nodes that join at the same time, at the end.
    pub join: usize,
    /// Whether other nodes get evidence that a process has died: an ICMP error, a TCP reset or a
    /// closed stream. If `false`, the simulation kills a process by cutting the power of its host.
    pub evidence: bool,
    /// Whether packets are encrypted.
    pub sealed: bool,
    /// CPU time for each input of a node.
    pub input_cost: Duration,
    /// Additional CPU time for each member that a node learns of.
    pub merge_cost: Duration,
    /// Time between two probes.
    pub probe_interval: Duration,
    /// The tuning constants of the protocol.
    pub tuning: Tuning,
}

impl Default for Scale {
    fn default() -> Self {
        Self {
            nodes: 100,
            acquainted: false,
            seed: 1,
            latency: Latency::Constant(Duration::from_millis(1)),
            loss_ppm: 0,
            events: 10,
            idle: Duration::from_secs(10),
            stalled: 0,
            kill: 1,
            leave: 1,
            join: 1,
            evidence: true,
            sealed: true,
            input_cost: Duration::from_micros(5),
            merge_cost: Duration::from_micros(20),
            probe_interval: Duration::from_secs(1),
            tuning: Tuning::default(),
        }
    }
}
