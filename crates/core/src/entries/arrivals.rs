//! Arrivals: bounds for when an entry with a timestamp from the future was really written.
//!
//! Such an entry gets a new timestamp when the clock is right again. If that were the present time,
//! a node that corrects its clock a day after the others would undo all their writes of that day.

use crate::clock::{Mono, Now, Timestamp};

const RISES_MAX: usize = 256;

#[derive(Debug)]
pub(super) struct Arrivals {
    started: Mono,
    /// The highest timestamp in the data directory.
    loaded: Timestamp,
    /// The highest one there that was not in the future, replaced versions included.
    loaded_right: Timestamp,
    /// When the highest timestamp of the store rose, and to what. Older rises are thinned out.
    rises: Vec<(Mono, Timestamp)>,
}

impl Arrivals {
    pub(super) fn new(now: Mono) -> Self {
        Self {
            started: now,
            loaded: Timestamp::default(),
            loaded_right: Timestamp::default(),
            rises: Vec::new(),
        }
    }

    /// The time that an entry with the timestamp `wrong` gets, by the corrected clock. It is later
    /// than the version that the entry has replaced.
    pub(super) fn written_ms(&self, now: Now, wrong: Timestamp) -> u64 {
        let wall_ms = |at| {
            now.wall_ms
                .saturating_sub(now.mono.saturating_sub(at).as_millis() as u64)
        };
        1 + match wrong > self.loaded {
            true => {
                let rise = self
                    .rises
                    .get(self.rises.partition_point(|it| it.1 < wrong));
                wall_ms(rise.map_or(now.mono, |it| it.0))
            }
            false => wall_ms(self.started).min(self.loaded_right.ms()),
        }
    }

    /// Timestamps above `bound_ms` are in the future.
    pub(super) fn handle_loaded(&mut self, timestamp: Timestamp, bound_ms: u64) {
        self.loaded = self.loaded.max(timestamp);
        if timestamp.ms() <= bound_ms {
            self.loaded_right = self.loaded_right.max(timestamp);
        }
    }

    pub(super) fn handle_highest(&mut self, now: Mono, timestamp: Timestamp) {
        if self.rises.len() == RISES_MAX {
            // Of the rises whose ages are within about a quarter of each other, the last one stays.
            let age = |at| {
                (now.saturating_sub(at).as_millis() + 1)
                    .saturating_pow(3)
                    .ilog2()
            };
            self.rises.reverse();
            self.rises.dedup_by_key(|it| age(it.0));
            self.rises.reverse();
        }
        self.rises.push((now, timestamp));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn an_early_write_does_not_get_the_time_of_later_ones() {
        let at = |ms| Mono::ZERO + Duration::from_millis(ms);
        let mut arrivals = Arrivals::new(at(0));
        for ms in [5].into_iter().chain(60_000..70_000) {
            arrivals.handle_highest(at(ms), Timestamp::from_ms(ms));
        }
        let now = Now {
            mono: at(70_000),
            wall_ms: 70_000,
        };
        assert_eq!(arrivals.written_ms(now, Timestamp::from_ms(5)), 6);
        assert!(arrivals.written_ms(now, Timestamp::from_ms(65_000)) > 65_000);
        assert!(arrivals.rises.len() <= RISES_MAX);
    }
}
