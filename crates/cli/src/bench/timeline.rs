//! Timeline: groups latencies by the times at which their requests were due.

use std::time::Duration;

use super::latencies::Latencies;

/// The initial length of a time slice.
const SLICE: Duration = Duration::from_millis(100);
/// The maximum number of time slices in a timeline. If a run needs more slices, neighbouring slices
/// are merged in pairs. So a run can have any length.
const SLICES_MAX: u32 = 200;

/// The time slices of a run. Each slice has the latencies of the requests that were due
/// during that slice.
#[derive(Debug)]
pub(super) struct Timeline {
    slice: Duration,
    slices: Vec<Latencies>,
}

/// One point of the plot: the latencies of one time slice, in ms.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Point {
    /// The middle of this point's time slice, in seconds since the end of the warm-up.
    pub(super) seconds: f64,
    pub(super) median: f64,
    pub(super) p99: f64,
    pub(super) longest: f64,
}

impl Timeline {
    pub(super) fn new() -> Self {
        Self {
            slice: SLICE,
            slices: Vec::new(),
        }
    }

    /// Adds the latency of a request that was due at the time `at`.
    pub(super) fn record(&mut self, at: Duration, latency: Duration) {
        while at >= self.slice * SLICES_MAX {
            self.join_pairs();
        }
        let place = (at.as_micros() / self.slice.as_micros()) as usize;
        if place >= self.slices.len() {
            self.slices.resize_with(place + 1, || Latencies::new(2));
        }
        self.slices[place].record(latency);
    }

    fn join_pairs(&mut self) {
        self.slice *= 2;
        let pairs = self.slices.chunks(2).map(|pair| {
            let mut joined = pair[0].clone();
            pair[1..].iter().for_each(|second| joined.add(second));
            joined
        });
        self.slices = pairs.collect();
    }

    /// Returns one point of the plot for each time slice that contains latencies.
    pub(super) fn points(&self) -> Vec<Point> {
        let slices = self.slices.iter().enumerate();
        let used = slices.filter(|(_, latencies)| !latencies.is_empty());
        let points = used.map(|(place, latencies)| {
            let [median, p99, longest] = latencies.quantiles_ms([0.5, 0.99, 1.0]);
            Point {
                seconds: (place as f64 + 0.5) * self.slice.as_secs_f64(),
                median,
                p99,
                longest,
            }
        });
        points.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn a_slice_has_the_latencies_of_its_time() {
        let mut timeline = Timeline::new();
        timeline.record(MS * 250, MS * 2);
        timeline.record(MS * 10, MS);
        timeline.record(MS * 299, MS * 4);
        let points = timeline.points();
        let seconds: Vec<_> = points.iter().map(|point| point.seconds).collect();
        assert_eq!(seconds, [0.05, 0.25]);
        assert!((points[1].longest - 4.0).abs() < 0.1, "{points:?}");
        assert!((points[1].median - 2.0).abs() < 0.1, "{points:?}");
    }

    #[test]
    fn a_long_run_has_no_more_slices() {
        let mut timeline = Timeline::new();
        for second in 0..1_000 {
            timeline.record(MS * 1_000 * second, MS * (second + 1));
        }
        let points = timeline.points();
        assert!((100..=200).contains(&points.len()), "{}", points.len());
        // Merging keeps the time slices in order. The first slice covers the start of the run, and
        // the last slice covers the end.
        assert!(points[0].longest < 20.0, "{points:?}");
        let last = points[points.len() - 1];
        assert!(last.seconds > 980.0 && last.median > 980.0, "{last:?}");
    }
}
