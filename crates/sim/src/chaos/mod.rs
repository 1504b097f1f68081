//! Chaos: injects random faults into random clusters, and checks that all nodes
//! agree after the faults have ended.
//!
//! A seed determines a [`Plan`]: a cluster and a list of faults. A [`Stage`] executes ("plays") the
//! plan and runs every checker. After the last fault, all nodes must agree within `agreed_within`,
//! and must still agree 6 s later. After that, each newly published event must reach all nodes
//! without delay. If a run violates a rule, `shrink` removes nodes and faults that are not
//! necessary for the violation. The output is one command that runs the reduced case again.

mod act;
mod case;
mod fault;
mod plan;
mod shrink;
mod stage;

use std::time::Duration;

pub use case::Case;
pub use fault::Fault;
pub use plan::Plan;
pub use shrink::shrink;
pub use stage::{Played, Stage};

/// The combined statistics of many runs.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tally {
    /// Number of runs.
    pub seeds: u64,
    /// The total number of nodes in all runs.
    pub nodes: u64,
    /// The total number of faults in all runs.
    pub faults: u64,
    /// The total virtual time of all runs.
    pub virtual_time: Duration,
    /// The total number of inputs that the nodes handled.
    pub inputs: u64,
    /// The time from the last fault until all nodes agreed, in the run that needed the longest.
    pub agreed_after_max: Duration,
    /// The seed of the run that needed `agreed_after_max`.
    pub slowest_seed: u64,
}

impl Tally {
    /// Adds a run.
    pub fn add(&mut self, seed: u64, played: &Played) {
        self.seeds += 1;
        self.nodes += played.nodes as u64;
        self.faults += played.faults as u64;
        self.virtual_time += played.virtual_time;
        self.inputs += played.inputs;
        if played.agreed_after > self.agreed_after_max {
            self.agreed_after_max = played.agreed_after;
            self.slowest_seed = seed;
        }
    }
}
