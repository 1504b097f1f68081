//! Tuning: the protocol parameters that could also have other values.
//!
//! Every node uses [`Tuning::default`]. The simulator also uses other values,
//! to measure their effects. `docs/tuning.md` shows the results.

use std::time::Duration;

/// Constants of the protocol.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Tuning {
    /// Number of rings on which both neighbours get a rumor in full. A member
    /// sends the rumor to each of them, except to the sender.
    pub full_rings: usize,
    /// Number of further rings, on which the successor gets only the id of the
    /// rumor.
    pub repair_rings: usize,
    /// Delay before the first repair. Each further delay is twice as long.
    pub repair_first: Duration,
    /// If many rumors come at once, they wait this long and are then sent
    /// together.
    pub storm_batch: Duration,
    /// Time between the steps of a probe, if the round trip is short.
    pub probe_unit: Duration,
    /// Number of members to ask for an indirect probe. SWIM calls it k.
    pub relays: usize,
    /// If a suspicion has several accusers, it lasts at least this long.
    pub suspicion_min: Duration,
    /// If a suspicion has only one accuser, it lasts `suspicion_min` multiplied by this
    /// factor.
    pub suspicion_max_times: u32,
    /// Number of further accusers that shorten a suspicion to the minimum.
    pub accusers: usize,
    /// Highest score of the node's awareness. 0 turns awareness off.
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
            // With less than 2.8 s, a process that stops for 3 s would be
            // declared failed before it can refute.
            suspicion_min: Duration::from_millis(3_200),
            suspicion_max_times: 2,
            accusers: 3,
            awareness_max: 8,
            witnesses: 2,
        }
    }
}
