//! Sources: chooses the voter that serves the watches of a node without a copy.
//!
//! Each node ranks the voters in a random order of its own, and takes the first one that works. So
//! the watches of many workers spread evenly, and the loss of a voter moves only its share.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Mutex;
use std::time::Duration;

use dui_core::NodeId;
use dui_core::mutex::lock;
use tokio::time::Instant;

#[derive(Default)]
pub(crate) struct Sources {
    order: RandomState,
    /// Until when a voter is avoided.
    failed: Mutex<BTreeMap<NodeId, Instant>>,
}

impl Sources {
    pub(crate) fn avoid(&self, voter: NodeId, time: Duration) {
        lock(&self.failed).insert(voter, Instant::now() + time);
    }

    pub(crate) fn choose(&self, voters: Vec<NodeId>) -> Option<NodeId> {
        let mut failed = lock(&self.failed);
        failed.retain(|_, until| Instant::now() < *until);
        let voters = voters.into_iter().filter(|id| !failed.contains_key(id));
        voters.min_by_key(|id| self.order.hash_one(id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn workers_spread_over_the_voters_and_only_those_of_a_failed_one_move() {
        let (voters, mut counts) = ([0, 1, 2].map(NodeId), [0; 3]);
        for _ in 0..3_000 {
            let worker = Sources::default();
            let choose = || worker.choose(voters.into()).expect("two voters work");
            let first = choose();
            counts[first.0 as usize] += 1;
            worker.avoid(voters[0], Duration::from_secs(1));
            assert_eq!(choose() != first, first == voters[0]);
            tokio::time::advance(Duration::from_secs(1)).await;
            assert_eq!(choose(), first);
        }
        assert!(counts.iter().all(|count| *count > 750), "{counts:?}");
    }
}
