//! Rate: limits how often something may happen, for each address and for all
//! addresses.
//!
//! This module keeps a table with one token bucket per address. A full bucket has the same effect
//! as no bucket, so full buckets are dropped. An overflow of the table is a sign that most source
//! addresses are forged. A per-address limit is then useless, because the sender can always forge
//! another address. So if the table is full, a new address gets no bucket, and only the global
//! limit applies to it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use crate::clock::Mono;

/// Maximum number of addresses that have their own token bucket.
const ADDRESSES_MAX: usize = 4_096;
/// A cleanup starts only if the table has at least this many token buckets. A cleanup drops the
/// buckets that are full.
const ADDRESSES_FEW: usize = 64;
/// The shortest time between two cleanups when the table has its maximum size. A cleanup drops the
/// token buckets that are full.
const TIDY_EVERY: Duration = Duration::from_secs(1);

/// A rate limit: the average number of events per second, and the burst size.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rate {
    pub(crate) per_second: u32,
    pub(crate) burst: u32,
}

#[derive(Debug)]
struct Bucket {
    tokens: f64,
    at: Mono,
}

impl Bucket {
    fn full(rate: Rate, now: Mono) -> Self {
        Self {
            tokens: f64::from(rate.burst),
            at: now,
        }
    }

    fn tokens(&self, rate: Rate, now: Mono) -> f64 {
        let earned = now.saturating_sub(self.at).as_secs_f64() * f64::from(rate.per_second);
        (self.tokens + earned).min(f64::from(rate.burst))
    }

    fn is_full(&self, rate: Rate, now: Mono) -> bool {
        self.tokens(rate, now) >= f64::from(rate.burst)
    }

    /// Takes a token. Returns `false` if the bucket is empty.
    fn take(&mut self, rate: Rate, now: Mono) -> bool {
        let tokens = self.tokens(rate, now);
        let taken = tokens >= 1.0;
        self.tokens = if taken { tokens - 1.0 } else { tokens };
        self.at = now;
        taken
    }
}

/// A separate rate limit for each address.
#[derive(Debug)]
pub(crate) struct PerAddress {
    rate: Rate,
    buckets: BTreeMap<SocketAddr, Bucket>,
    /// The number of token buckets that triggers the next cleanup. A cleanup drops the full
    /// buckets.
    room: usize,
    tidied: Mono,
}

impl PerAddress {
    pub(crate) fn new(rate: Rate) -> Self {
        Self {
            rate,
            buckets: BTreeMap::new(),
            room: ADDRESSES_FEW,
            tidied: Mono::ZERO,
        }
    }

    /// Whether the rate limit allows one more event for this address now. If so, counts the event.
    pub(crate) fn admit(&mut self, now: Mono, address: SocketAddr) -> bool {
        if self.buckets.len() >= self.room && !self.buckets.contains_key(&address) {
            if self.room < ADDRESSES_MAX || now.saturating_sub(self.tidied) >= TIDY_EVERY {
                self.tidy(now);
            }
            // If the table has no room for another bucket, allow the event. Otherwise a
            // real member would be refused only because its bucket does not fit.
            if self.buckets.len() >= ADDRESSES_MAX {
                return true;
            }
        }
        let full = Bucket::full(self.rate, now);
        let bucket = self.buckets.entry(address).or_insert(full);
        bucket.take(self.rate, now)
    }

    fn tidy(&mut self, now: Mono) {
        let rate = self.rate;
        self.tidied = now;
        self.buckets.retain(|_, bucket| !bucket.is_full(rate, now));
        self.room = (2 * self.buckets.len()).clamp(ADDRESSES_FEW, ADDRESSES_MAX);
    }
}

/// Combines two rate limits: a limit per address, and a limit for all addresses together.
#[derive(Debug)]
pub(crate) struct Quota {
    each: PerAddress,
    rate: Rate,
    all: Bucket,
}

impl Quota {
    pub(crate) fn new(each: Rate, all: Rate) -> Self {
        Self {
            each: PerAddress::new(each),
            rate: all,
            all: Bucket::full(all, Mono::ZERO),
        }
    }

    /// Whether the rate limits allow one more event for this address now. If so, counts the event.
    /// Refused events do not count toward the limit for all addresses.
    pub(crate) fn admit(&mut self, now: Mono, address: SocketAddr) -> bool {
        let some_left = self.all.tokens(self.rate, now) >= 1.0;
        some_left && self.each.admit(now, address) && self.all.take(self.rate, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: Rate = Rate {
        per_second: 4_000,
        burst: 8_000,
    };

    fn at(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    fn made_up(n: u64) -> SocketAddr {
        SocketAddr::from(([10, 0, (n >> 8) as u8, n as u8], 7))
    }

    #[test]
    fn a_flood_from_one_address_is_cut_and_others_are_heard() {
        let mut limits = PerAddress::new(RATE);
        let taken = (0..20_000)
            .filter(|_| limits.admit(Mono::ZERO, at(1)))
            .count();
        assert_eq!(taken, RATE.burst as usize);
        assert!(limits.admit(Mono::ZERO, at(2)));
        assert!(limits.admit(Mono::from_secs(1), at(1)), "it recovers");
    }

    #[test]
    fn addresses_are_bounded() {
        let mut limits = PerAddress::new(RATE);
        for n in 0..10_000 {
            limits.admit(Mono::from_millis(n), made_up(n));
        }
        assert!(limits.buckets.len() <= ADDRESSES_MAX);
    }

    #[test]
    fn who_has_been_quiet_is_not_remembered() {
        let mut limits = PerAddress::new(RATE);
        for n in 0..4_000 {
            limits.admit(Mono::from_millis(100 * u64::from(n)), at(n + 1));
        }
        let kept = limits.buckets.len();
        assert!(kept <= ADDRESSES_FEW, "{kept}");
    }

    #[test]
    fn made_up_addresses_shut_no_member_out() {
        let mut limits = PerAddress::new(RATE);
        for n in 0..10_000 {
            limits.admit(Mono::from_millis(n / 100), made_up(n));
        }
        assert!(limits.admit(Mono::from_millis(100), at(1)));
        assert!(limits.buckets.len() <= ADDRESSES_MAX);
    }

    #[test]
    fn one_address_cannot_use_up_what_is_for_all_and_many_get_no_more_than_that() {
        let rate = |per_second, burst| Rate { per_second, burst };
        let mut quota = Quota::new(rate(1, 10), rate(5, 50));
        let greedy = (0..1_000).filter(|_| quota.admit(Mono::ZERO, at(1)));
        assert_eq!(greedy.count(), 10);
        assert!(quota.admit(Mono::ZERO, at(2)));
        let many = (0..10_000).filter(|n| quota.admit(Mono::ZERO, made_up(*n)));
        assert_eq!(many.count(), 39);
        assert!(!quota.admit(Mono::ZERO, at(3)));
        let later = (0..10_000).filter(|n| quota.admit(Mono::from_secs(2), made_up(*n)));
        assert_eq!(later.count(), 10);
    }
}
