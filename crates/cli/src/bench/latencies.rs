//! Latencies: counts how long requests took, in a histogram.

use std::time::Duration;

use hdrhistogram::Histogram;

/// The longest latency that the histogram can record. Longer latencies are clamped to this value.
const LONGEST: Duration = Duration::from_secs(86_400);

/// A histogram of latencies. Short latencies are recorded exactly, in microseconds.
/// Longer latencies are rounded to a fixed number of significant digits.
#[derive(Clone, Debug)]
pub(super) struct Latencies(Histogram<u64>);

impl Latencies {
    /// Creates an empty histogram with a precision of `digits` significant digits. Each additional
    /// digit takes ten times as much memory. With 3 digits, the histogram takes 200 KiB.
    pub(super) fn new(digits: u8) -> Self {
        let longest = LONGEST.as_micros() as u64;
        let counts = Histogram::new_with_bounds(1, longest, digits);
        Self(counts.expect("1 to 5 digits are possible"))
    }

    pub(super) fn record(&mut self, latency: Duration) {
        self.0.saturating_record(latency.as_micros() as u64);
    }

    /// Adds the latencies of another histogram. Both histograms must have the same precision.
    pub(super) fn add(&mut self, other: &Self) {
        self.0.add(&other.0).expect("both have the same bounds");
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the latency in ms at each quantile in `parts`. The quantiles must be in
    /// ascending order. The quantile 1.0 is the longest latency.
    pub(super) fn quantiles_ms<const N: usize>(&self, parts: [f64; N]) -> [f64; N] {
        let mut found = self.0.value_at_quantiles(parts);
        parts.map(|_| found.next().unwrap_or_default() as f64 / 1_000.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_exact_to_the_digits() {
        let mut all = Latencies::new(3);
        assert!(all.is_empty());
        (1..=1_000).for_each(|us| all.record(Duration::from_micros(us)));
        assert_eq!(all.quantiles_ms([0.5, 0.99, 1.0]), [0.5, 0.99, 1.0]);
        let mut more = Latencies::new(3);
        more.record(Duration::ZERO);
        more.record(LONGEST * 2);
        more.add(&all);
        let [least, most] = more.quantiles_ms([0.0, 1.0]);
        assert!(least < 0.002, "{least}");
        let longest = LONGEST.as_secs_f64() * 1_000.0;
        assert!((most / longest - 1.0).abs() < 0.001, "{most}");
    }
}
