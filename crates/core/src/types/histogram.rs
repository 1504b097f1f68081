//! Histogram: counts durations in a few fixed buckets.
//!
//! All histograms have the same buckets. The upper bound of each bucket is about three times the
//! previous bound. This resolution is enough to notice that a disk or a link gets slower. A
//! histogram takes about a hundred bytes.

use std::time::Duration;

/// The upper bound of each bucket. An additional last bucket has no upper bound.
const BOUNDS: [Duration; 11] = [
    Duration::from_micros(100),
    Duration::from_micros(300),
    Duration::from_millis(1),
    Duration::from_millis(3),
    Duration::from_millis(10),
    Duration::from_millis(30),
    Duration::from_millis(100),
    Duration::from_millis(300),
    // The usual alert for etcd's disk has this limit.
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_secs(3),
];

/// The number of durations in each bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Histogram {
    counts: [u64; BOUNDS.len() + 1],
    sum: Duration,
}

impl Histogram {
    /// Adds a duration.
    pub fn note(&mut self, took: Duration) {
        let bucket = BOUNDS.iter().position(|bound| took <= *bound);
        self.counts[bucket.unwrap_or(BOUNDS.len())] += 1;
        self.sum += took;
    }

    /// How many durations the histogram has recorded.
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The sum of all durations.
    pub fn sum(&self) -> Duration {
        self.sum
    }

    /// Returns the cumulative counts: for each bound, the number of durations that do not
    /// exceed it. The bounds are in ascending order.
    pub fn up_to(&self) -> impl Iterator<Item = (Duration, u64)> {
        let mut total = 0;
        let counts = self.counts;
        BOUNDS.into_iter().zip(counts).map(move |(bound, count)| {
            total += count;
            (bound, total)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bound_counts_what_took_at_most_that_long() {
        let mut histogram = Histogram::default();
        for ms in [1, 2, 3, 4, 5_000] {
            histogram.note(Duration::from_millis(ms));
        }
        let up_to = |ms| {
            let bound = Duration::from_millis(ms);
            histogram.up_to().find(|(at, _)| *at == bound)
        };
        let counts = [1, 3, 10, 3_000].map(|ms| up_to(ms).map(|(_, count)| count));
        assert_eq!(counts, [Some(1), Some(3), Some(4), Some(4)]);
        assert_eq!(histogram.count(), 5);
        assert_eq!(histogram.sum(), Duration::from_millis(5_010));
    }
}
