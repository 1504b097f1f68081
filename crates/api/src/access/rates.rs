//! Rates: limits how many requests one client can send in a second.
//!
//! The node stores a timestamp for each client. With a limit of N requests per second, each request
//! advances this timestamp by 1/N seconds. If the timestamp would then be more than a second ahead
//! of the clock, the request is refused. This margin of one second lets a client send N requests in
//! one burst.
//!
//! Source: the generic cell rate algorithm, ITU-T I.371.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use dui_node::Consumer;
use dui_node::core::mutex::lock;

/// The maximum number of clients whose request rate is tracked. When this number is reached,
/// clients that have sent nothing for a second are removed.
const CLIENTS_MAX: usize = 10_000;

/// Limits the request rate of each client.
#[derive(Debug)]
pub(crate) struct Rates {
    /// One second divided by the rate limit. Each allowed request advances its client's timestamp
    /// in `paid_until` by this time.
    part: Duration,
    paid_until: Mutex<HashMap<Consumer, Instant>>,
}

impl Rates {
    pub(crate) fn new(per_second: NonZeroU32) -> Self {
        Self {
            part: Duration::from_secs(1) / per_second.get(),
            paid_until: Mutex::default(),
        }
    }

    /// Counts a request of this client. Returns `false` if the request exceeds the rate limit.
    pub(crate) fn admit(&self, client: &Consumer, now: Instant) -> bool {
        let mut paid_until = lock(&self.paid_until);
        if let Some(until) = paid_until.get_mut(client) {
            let next = (*until).max(now) + self.part;
            let fits = next <= now + Duration::from_secs(1);
            if fits {
                *until = next;
            }
            return fits;
        }
        if paid_until.len() >= CLIENTS_MAX {
            paid_until.retain(|_, until| *until > now);
        }
        // If the table is still full, the request of this client is allowed and not counted.
        if paid_until.len() < CLIENTS_MAX {
            paid_until.insert(client.clone(), now + self.part);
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
        let admitted = |at| (0..50).filter(|_| rates.admit(&client(1), at)).count();
        assert_eq!(admitted(start), 10);
        assert_eq!(admitted(start + Duration::from_millis(50)), 0);
        assert_eq!(admitted(start + Duration::from_millis(300)), 3);
        assert_eq!(admitted(start + Duration::from_secs(60)), 10);
        assert!(rates.admit(&client(2), start), "another client has its own");
    }

    #[test]
    fn clients_that_are_silent_are_forgotten() {
        let (rates, start) = (rates(1), Instant::now());
        for number in 0..CLIENTS_MAX + 10 {
            assert!(rates.admit(&client(number), start));
        }
        assert_eq!(rates.paid_until.lock().unwrap().len(), CLIENTS_MAX);
        assert!(!rates.admit(&client(0), start));
        let later = start + Duration::from_secs(2);
        assert!(rates.admit(&client(CLIENTS_MAX), later));
        assert_eq!(rates.paid_until.lock().unwrap().len(), 1);
    }
}
