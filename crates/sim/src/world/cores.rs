//! Cores: the CPU cores that many processes of one machine share.
//!
//! Usually each host has its own CPU. If the simulation has a fixed number of shared cores, a
//! process must wait for a free core. Then the process reads all input that has arrived in the
//! meantime. If its timer has expired, the process also handles the timer. If more processes
//! compete for the cores, each process waits longer, and then has more input to read.

use std::time::Duration;

use crate::queue::Ns;

/// The CPU cores that all processes of a world share.
#[derive(Clone, Debug)]
pub struct Cores {
    /// For each CPU core, the time at which it becomes free.
    free_at: Vec<Ns>,
    /// CPU time for a switch to another process.
    switch: Ns,
    /// CPU time spent so far.
    spent: Ns,
}

impl Cores {
    /// Creates `count` idle CPU cores. `switch` is the CPU time for one switch to another process.
    pub fn new(count: usize, switch: Duration) -> Self {
        assert!(count > 0, "somebody has to compute");
        Self {
            free_at: vec![0; count],
            switch: switch.as_nanos() as Ns,
            spent: 0,
        }
    }

    /// CPU time that all processes have used so far.
    pub fn spent(&self) -> Duration {
        Duration::from_nanos(self.spent)
    }

    /// When the next process can begin to run.
    pub(super) fn free_at(&self) -> Ns {
        self.free_at.iter().copied().min().unwrap_or_default()
    }

    /// Occupies the first free core for `cost` plus the time of one switch. Returns the
    /// time at which this core is free again.
    pub(super) fn take(&mut self, now: Ns, cost: Ns) -> Ns {
        let cost = cost + self.switch;
        self.spent += cost;
        let first = self.free_at.iter_mut().min_by_key(|at| **at);
        let first = first.expect("there is a core");
        *first = now.max(*first) + cost;
        *first
    }
}
