//! Rates: limits how many requests one client can send in a second.
//!
//! The node stores a timestamp for each client. With a limit of N requests per second, each request
//! advances this timestamp by 1/N seconds. If the timestamp would then be more than a second ahead
//! of the clock, the request is refused. This margin of one second lets a client send N requests in
//! one burst. Each priority has a timestamp of its own.
//!
//! Source: the generic cell rate algorithm, ITU-T I.371.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use dui_node::core::mutex::lock;
use dui_node::{Consumer, Priority};

/// The most timestamps: those of 10,000 clients. When this number is reached, those in the past are
/// removed.
const TIMESTAMPS_MAX: usize = 30_000;
/// A program that ends releases at once what it has taken one by one.
const URGENT_MARGIN: Duration = Duration::from_secs(60);

/// Limits the request rate of each client.
#[derive(Debug)]
pub(crate) struct Rates {
    /// One second divided by the rate limit. Each allowed request advances its client's timestamp
    /// in `paid_until` by this time.
    part: Duration,
    paid_until: Mutex<HashMap<(Consumer, Priority), Instant>>,
}

impl Rates {
    pub(crate) fn new(per_second: NonZeroU32) -> Self {
        Self {
            part: Duration::from_secs(1) / per_second.get(),
            paid_until: Mutex::default(),
        }
    }

    /// Counts a request of this client. Returns `false` if the request exceeds the rate limit.
    pub(crate) fn admit(&self, client: &Consumer, priority: Priority, now: Instant) -> bool {
        let margin = match priority {
            Priority::Urgent => URGENT_MARGIN,
            Priority::Normal | Priority::Renewal => Duration::from_secs(1),
        };
        let key = (client.clone(), priority);
        let mut paid_until = lock(&self.paid_until);
        if let Some(until) = paid_until.get_mut(&key) {
            let next = (*until).max(now) + self.part;
            let fits = next <= now + margin;
            if fits {
                *until = next;
            }
            return fits;
        }
        if paid_until.len() >= TIMESTAMPS_MAX {
            paid_until.retain(|_, until| *until > now);
        }
        // If the table is still full, the request of this client is allowed and not counted.
        if paid_until.len() < TIMESTAMPS_MAX {
            paid_until.insert(key, now + self.part);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn rates(per_second: u32) -> Rates {
        Rates::new(NonZeroU32::new(per_second).unwrap())
    }

    fn client(number: usize) -> Consumer {
        Consumer::Named(number.to_string().into())
    }

    #[test]
    fn a_client_may_send_its_requests_at_once_and_then_in_their_turn() {
        let (rates, start) = (rates(10), Instant::now());
        let admitted = |at| {
            (0..50)
                .filter(|_| rates.admit(&client(1), Priority::Normal, at))
                .count()
        };
        assert_eq!(admitted(start), 10);
        assert_eq!(admitted(start + Duration::from_millis(50)), 0);
        assert_eq!(admitted(start + Duration::from_millis(300)), 3);
        assert_eq!(admitted(start + Duration::from_secs(60)), 10);
        assert!(
            rates.admit(&client(2), Priority::Normal, start),
            "another client has its own"
        );
    }

    #[test]
    fn a_flood_of_one_priority_leaves_the_others_their_rate() {
        let (rates, now) = (rates(2), Instant::now());
        let admitted = |it| {
            (0..500)
                .filter(|_| rates.admit(&client(1), it, now))
                .count()
        };
        let all = [Priority::Normal, Priority::Urgent, Priority::Renewal];
        assert_eq!(all.map(admitted), [2, 120, 2]);
    }

    #[test]
    fn clients_that_are_silent_are_forgotten() {
        let (rates, start) = (rates(1), Instant::now());
        for number in 0..TIMESTAMPS_MAX + 10 {
            assert!(rates.admit(&client(number), Priority::Normal, start));
        }
        assert_eq!(rates.paid_until.lock().unwrap().len(), TIMESTAMPS_MAX);
        assert!(!rates.admit(&client(0), Priority::Normal, start));
        let later = start + Duration::from_secs(2);
        assert!(rates.admit(&client(TIMESTAMPS_MAX), Priority::Normal, later));
        assert_eq!(rates.paid_until.lock().unwrap().len(), 1);
    }
}
