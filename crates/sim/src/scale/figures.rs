//! Figures: the measurements from the simulation of a large cluster.

use std::time::Duration;

use super::Scale;

/// The results of a simulation. All durations are in virtual time. Each list of
/// durations is sorted.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Figures {
    /// Number of nodes that started at the same time.
    pub nodes: usize,
    /// The seed.
    pub seed: u64,
    /// The duration of the simulation, in virtual time.
    pub virtual_time: Duration,
    /// For each node: the time from the start of the cluster until this node saw all others.
    pub join: Vec<Duration>,
    /// For each node that joined in the last stage: the time from its start
    /// until it saw all others.
    pub newcomers: Vec<Duration>,
    /// For each event and each receiving node: the time from the publication until this node
    /// received the event.
    pub spread: Vec<Duration>,
    /// For each event: the time from its publication until all nodes had received it.
    pub spread_last: Vec<Duration>,
    /// For each remaining node: the time from the death of a member until this node reported the
    /// member as failed.
    pub detect: Vec<Duration>,
    /// For each remaining node: how long this node needed to learn that a member had left. The time
    /// starts with the member's request to leave.
    pub leave: Vec<Duration>,
    /// The number of healthy members that some node wrongly reported as failed. Each incarnation of
    /// a member counts separately.
    pub false_failed: usize,
    /// The number of overloaded members that some node reported as failed. Each incarnation of a
    /// member counts separately.
    pub stalled_failed: usize,
    /// The number of healthy members that some node wrongly suspected. Each incarnation of a member
    /// counts separately.
    pub false_suspected: usize,
    /// The number of overloaded members that some node suspected. Each incarnation of a member
    /// counts separately.
    pub stalled_suspected: usize,
    /// For each node and each event: how many times the node sent the event with its payload.
    pub sends: Tally,
    /// For each node and each event: how many times the node sent only the id of the event.
    pub ids: Tally,
    /// The average number of bytes per second that a node sent while the cluster was idle. IP and
    /// UDP headers are not counted.
    pub bytes_per_node_s: f64,
    /// Fingerprint of the whole simulation.
    pub trace_hash: String,
}

/// The mean and the maximum of several counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    sum: u64,
    times: u64,
    /// The highest count.
    pub max: u64,
}

impl Tally {
    pub(super) fn add(&mut self, count: u64) {
        self.sum += count;
        self.times += 1;
        self.max = self.max.max(count);
    }

    /// The mean. It is 0 if there are no counts.
    pub fn mean(&self) -> f64 {
        self.sum as f64 / self.times.max(1) as f64
    }
}

/// Three percentiles of a list of durations, in ms.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Times {
    /// The median.
    pub p50_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
    /// The maximum.
    pub last_ms: f64,
}

impl Times {
    /// Computes the percentiles of sorted durations. Returns `None` if the slice is empty.
    pub fn of(sorted: &[Duration]) -> Option<Self> {
        let last = sorted.last()?;
        // Compute the percentiles with the nearest-rank method.
        let rank = |percent: usize| sorted[(sorted.len() * percent).div_ceil(100).max(1) - 1];
        Some(Self {
            p50_ms: ms(rank(50)),
            p99_ms: ms(rank(99)),
            last_ms: ms(*last),
        })
    }
}

/// Milliseconds, rounded to the microsecond.
fn ms(time: Duration) -> f64 {
    time.as_micros() as f64 / 1_000.0
}

impl Figures {
    pub(super) fn of(scale: &Scale) -> Self {
        Self {
            nodes: scale.nodes,
            seed: scale.seed,
            ..Self::default()
        }
    }

    pub(super) fn sort(&mut self) {
        for times in [
            &mut self.join,
            &mut self.newcomers,
            &mut self.spread,
            &mut self.spread_last,
            &mut self.detect,
            &mut self.leave,
        ] {
            times.sort_unstable();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_times_that_somebody_took() {
        let times: Vec<Duration> = (1..=200).map(Duration::from_millis).collect();
        let of = Times::of(&times).expect("some");
        assert_eq!((of.p50_ms, of.p99_ms, of.last_ms), (100.0, 198.0, 200.0));
        assert_eq!(Times::of(&[]), None);
        let one = Times::of(&times[6..7]).expect("one");
        assert_eq!((one.p50_ms, one.p99_ms, one.last_ms), (7.0, 7.0, 7.0));
    }
}
