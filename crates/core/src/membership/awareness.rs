//! Awareness: a score of this node's own health. A higher score means worse health.
//!
//! If a node gets too little CPU time, its peers seem slow. Three events raise the score:
//!
//! - A probe failed, and no relay sent a *nack* (a report that the target is silent). So the relays
//!   seem unreachable too.
//! - The node was suspected, and had to refute the suspicion.
//! - A timer of the node fired late, by more than the normal wait for an answer.
//!
//! Each answered probe lowers the score. Probe timeouts are multiplied by `1 + score`, so an
//! unhealthy node waits longer before it accuses a member.
//!
//! Source: Lifeguard (Dadgar et al., arXiv:1707.00788), section IV-A, "Local
//! Health Aware Probe". The third event is not from this paper.

use std::time::Duration;

/// The health score of this node. Lifeguard calls it the "local health multiplier".
#[derive(Debug)]
pub(crate) struct Awareness {
    score: u32,
    /// The highest score. At this score, probe timeouts are `1 + max` times their normal length.
    max: u32,
}

impl Awareness {
    /// Starts with the score 0, which means healthy. `max` is the highest possible score.
    pub(crate) fn new(max: u32) -> Self {
        Self { score: 0, max }
    }

    /// The score. 0 is healthy, and the highest score is the least healthy.
    pub(crate) fn score(&self) -> u32 {
        self.score
    }

    /// Raises the score. Call this when an event suggests that this node is slow.
    pub(crate) fn worse(&mut self) {
        self.score = (self.score + 1).min(self.max);
    }

    /// Lowers the score. Call this when an event suggests that this node is healthy.
    pub(crate) fn better(&mut self) {
        self.score = self.score.saturating_sub(1);
    }

    /// The timeout, multiplied by `1 + score`.
    pub(crate) fn scale(&self, timeout: Duration) -> Duration {
        timeout * (1 + self.score)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sick_node_waits_longer_and_a_well_one_does_not() {
        let mut health = Awareness::new(8);
        let unit = Duration::from_millis(100);
        assert_eq!(health.scale(unit), unit);
        for _ in 0..100 {
            health.worse();
        }
        assert_eq!(health.score(), 8);
        assert_eq!(health.scale(unit), unit * 9);
        for _ in 0..100 {
            health.better();
        }
        assert_eq!(health.score(), 0);
    }
}
