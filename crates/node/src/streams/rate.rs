//! Rate: limits how many streams one address can open in a second.
//!
//! A sender without the cluster key can only replay recorded handshakes. Each replayed handshake
//! costs the node at most one elliptic-curve multiplication. The rate limit keeps the total CPU
//! time for such handshakes small.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::Duration;

use tokio::time::Instant;

/// How many streams one address can open per second. A short burst can have twice this number of
/// streams.
const PER_SECOND: f64 = 64.0;

/// How many streams one loopback address can open per second. This limit is higher than
/// `PER_SECOND`, because all nodes of a host share the address.
const LOOPBACK_PER_SECOND: f64 = 1_024.0;

/// The largest number of addresses that the rate limiter tracks. When this limit is reached, the
/// limiter removes the addresses that have not opened a stream recently.
const ADDRESSES_MAX: usize = 4_096;

/// The shortest time between two scans that remove inactive addresses. Scans must be rare, because
/// a scan reads all stored addresses and blocks the node's main task.
const SCAN_INTERVAL: Duration = Duration::from_millis(100);

/// A rate limiter that tracks how many more streams each address can open now.
#[derive(Debug, Default)]
pub(super) struct Rates {
    tokens: HashMap<IpAddr, Tokens>,
    scanned_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct Tokens {
    left: f64,
    at: Instant,
}

impl Rates {
    /// Whether `address` can open another stream now.
    pub(super) fn allow(&mut self, address: IpAddr) -> bool {
        let now = Instant::now();
        if !self.tokens.contains_key(&address) && !self.make_room(now) {
            // The address table is full. Allow the stream without counting it. Otherwise, a sender
            // with many addresses could lock out all other peers. `Admission` still limits the
            // number of open streams.
            return true;
        }
        let full = Tokens {
            left: 2.0 * rate(address),
            at: now,
        };
        let tokens = self.tokens.entry(address).or_insert(full);
        tokens.left = tokens.left_at(address, now);
        tokens.at = now;
        let allowed = tokens.left >= 1.0;
        if allowed {
            tokens.left -= 1.0;
        }
        allowed
    }

    /// Returns whether another address can be stored. If the map is full and a scan is due, this
    /// function first removes inactive addresses.
    fn make_room(&mut self, now: Instant) -> bool {
        let is_due = self.scanned_at.is_none_or(|at| now >= at + SCAN_INTERVAL);
        if self.tokens.len() >= ADDRESSES_MAX && is_due {
            self.scanned_at = Some(now);
            self.tokens
                .retain(|address, tokens| !tokens.is_full(*address, now));
        }
        self.tokens.len() < ADDRESSES_MAX
    }
}

impl Tokens {
    fn left_at(self, address: IpAddr, now: Instant) -> f64 {
        let earned = now.duration_since(self.at).as_secs_f64() * rate(address);
        (self.left + earned).min(2.0 * rate(address))
    }

    fn is_full(self, address: IpAddr, now: Instant) -> bool {
        self.left_at(address, now) >= 2.0 * rate(address)
    }
}

fn rate(address: IpAddr) -> f64 {
    if address.is_loopback() {
        LOOPBACK_PER_SECOND
    } else {
        PER_SECOND
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn one_address_cannot_open_streams_as_fast_as_it_likes() {
        let mut rates = Rates::default();
        let hasty = IpAddr::from([10, 0, 0, 1]);
        let mut in_a_row = || (0..10_000).filter(|_| rates.allow(hasty)).count();
        assert_eq!(in_a_row(), 2 * PER_SECOND as usize);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(in_a_row(), PER_SECOND as usize);
        assert!(rates.allow(IpAddr::from([10, 0, 0, 2])));
    }

    #[tokio::test(start_paused = true)]
    async fn addresses_are_forgotten_that_were_quiet_for_a_while() {
        let mut rates = Rates::default();
        for n in 0..=u16::MAX {
            assert!(rates.allow(IpAddr::from([10, 2, (n >> 8) as u8, n as u8])));
            tokio::time::advance(Duration::from_millis(1)).await;
            assert!(rates.tokens.len() <= ADDRESSES_MAX);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_addresses_neither_grows_the_map_nor_frees_a_limited_address() {
        let mut rates = Rates::default();
        let hasty = IpAddr::from([10, 0, 0, 1]);
        while rates.allow(hasty) {}
        for n in 0..ADDRESSES_MAX + 10 {
            assert!(rates.allow(IpAddr::from([10, 2, (n >> 8) as u8, n as u8])));
        }
        assert_eq!(rates.tokens.len(), ADDRESSES_MAX);
        assert!(!rates.allow(hasty));

        // After 50 ms, the stored addresses are old enough to be removed. But the next cleanup is
        // not due yet, so the addresses stay.
        tokio::time::advance(Duration::from_millis(50)).await;
        let late = IpAddr::from([10, 0, 0, 2]);
        assert!(rates.allow(late));
        assert_eq!(rates.tokens.len(), ADDRESSES_MAX);
        tokio::time::advance(Duration::from_millis(50)).await;
        assert!(rates.allow(late));
        assert_eq!(rates.tokens.len(), 2);
    }
}
