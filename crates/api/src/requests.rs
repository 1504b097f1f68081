//! Requests: counts the requests that the client port has answered, and measures their duration.
//!
//! The measured time ends when the response begins. So a watch that streams events for days is
//! recorded as a short read.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::http::StatusCode;
use dui_node::Timings;
use dui_node::core::Histogram;

/// The classes of HTTP status codes. No request is answered with 1xx.
const CLASSES: [&str; 4] = ["2xx", "3xx", "4xx", "5xx"];

/// Counts the answered requests of a node.
#[derive(Debug, Default)]
pub(crate) struct Requests {
    reads: Timings,
    writes: Timings,
    by_class: [AtomicU64; CLASSES.len()],
}

impl Requests {
    /// Counts an answered request. `reads` is true if the request changes nothing.
    pub(crate) fn note(&self, reads: bool, status: StatusCode, took: Duration) {
        let times = if reads { &self.reads } else { &self.writes };
        times.note(took);
        let class = usize::from(status.as_u16() / 100).checked_sub(2);
        if let Some(count) = class.and_then(|class| self.by_class.get(class)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// How long the requests took, separately for reads and writes.
    pub(crate) fn times(&self) -> [(&'static str, Histogram); 2] {
        [("read", self.reads.read()), ("write", self.writes.read())]
    }

    /// How many requests there were, for each class of HTTP status codes.
    pub(crate) fn counts(&self) -> Vec<(&'static str, u64)> {
        let counts = self.by_class.iter();
        let counts = counts.map(|count| count.load(Ordering::Relaxed));
        CLASSES.into_iter().zip(counts).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_counted_by_what_they_do_and_how_they_end() {
        let requests = Requests::default();
        for (reads, status) in [
            (true, StatusCode::OK),
            (true, StatusCode::NOT_MODIFIED),
            (false, StatusCode::CREATED),
            (false, StatusCode::INSUFFICIENT_STORAGE),
        ] {
            requests.note(reads, status, Duration::from_millis(1));
        }
        let counts = [("2xx", 2), ("3xx", 1), ("4xx", 0), ("5xx", 1)];
        assert_eq!(requests.counts(), counts);
        for (_, times) in requests.times() {
            assert_eq!(times.count(), 2);
        }
    }
}
