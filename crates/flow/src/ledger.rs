//! Ledger: what each client has asked of this node in the last few seconds.

use std::collections::HashMap;
use std::mem::take;
use std::net::Ipv4Addr;
use std::sync::Mutex;
use std::time::Duration;

use dui_core::mutex::lock;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::client_shares::Consumer;

/// Costs are roughly microseconds. Each request costs this much, besides its bytes and keys.
pub const REQUEST_COST: u64 = 32;
/// Rates cover the present period, and the one before.
const PERIOD: Duration = Duration::from_secs(5);
/// With this many clients in a period, the cheaper half of them is forgotten.
const CLIENTS_MAX: usize = 1_024;
/// A node passes about this many bytes on in a microsecond.
const BYTES_PER_COST: u64 = 256;
/// The row of the clients that have no limits of their own: those on this host, without a token.
pub const OWN_HOST: Consumer = Consumer::Host(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST));

#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    requests: u64,
    bytes: u64,
    /// Roughly microseconds.
    pub cost: u64,
    refusals: u64,
}

/// The same as [`Counts`], for each second.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Rates {
    pub requests: f32,
    pub bytes: f32,
    pub cost: f32,
    pub refusals: f32,
}

#[derive(Debug)]
pub struct Ledger {
    opened: Instant,
    periods: Mutex<Periods>,
}

#[derive(Debug, Default)]
struct Periods {
    began: Duration,
    present: HashMap<Consumer, Counts>,
    previous: HashMap<Consumer, Counts>,
}

impl Counts {
    fn add_bytes(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
        self.cost += bytes as u64 / BYTES_PER_COST;
    }
}

impl Ledger {
    pub(crate) fn new() -> Self {
        Self {
            opened: Instant::now(),
            periods: Mutex::default(),
        }
    }

    /// Counts an answered request of `client`, with the bytes of both directions.
    pub(crate) fn note_request(&self, client: Option<&Consumer>, bytes: usize, is_refused: bool) {
        self.note(client, |it| {
            it.requests += 1;
            it.refusals += u64::from(is_refused);
            it.cost += REQUEST_COST;
            it.add_bytes(bytes);
        });
    }

    /// Counts a later part of an answer.
    pub(crate) fn note_bytes(&self, client: Option<&Consumer>, bytes: usize) {
        self.note(client, |it| it.add_bytes(bytes));
    }

    pub fn note(&self, client: Option<&Consumer>, count: impl FnOnce(&mut Counts)) {
        let (now, client) = (self.opened.elapsed(), client.cloned().unwrap_or(OWN_HOST));
        count(lock(&self.periods).row(now, client));
    }

    pub fn rates(&self) -> HashMap<Consumer, Rates> {
        lock(&self.periods).rates(self.opened.elapsed())
    }
}

impl Periods {
    fn row(&mut self, now: Duration, client: Consumer) -> &mut Counts {
        self.advance(now);
        if self.present.len() >= CLIENTS_MAX {
            let mut all = Vec::from_iter(self.present.drain());
            all.sort_unstable_by_key(|it| it.1.cost);
            self.present.extend(all.drain(CLIENTS_MAX / 2..));
        }
        self.present.entry(client).or_default()
    }

    fn rates(&mut self, now: Duration) -> HashMap<Consumer, Rates> {
        self.advance(now);
        let seconds = (PERIOD + now.saturating_sub(self.began)).as_secs_f32();
        let mut all = HashMap::<_, Rates>::new();
        for (client, counts) in self.present.iter().chain(&self.previous) {
            let rates = all.entry(client.clone()).or_default();
            rates.requests += counts.requests as f32 / seconds;
            rates.bytes += counts.bytes as f32 / seconds;
            rates.cost += counts.cost as f32 / seconds;
            rates.refusals += counts.refusals as f32 / seconds;
        }
        all
    }

    fn advance(&mut self, now: Duration) {
        if now >= self.began + 2 * PERIOD {
            *self = Self {
                began: now,
                ..Self::default()
            };
        } else if now >= self.began + PERIOD {
            (self.previous, self.began) = (take(&mut self.present), self.began + PERIOD);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_client_keeps_its_row_among_ten_thousand_and_loses_it_when_it_rests() {
        let mut periods = Periods::default();
        for number in 0..10_000 {
            let (now, other) = (
                Duration::from_millis(number.into()),
                Ipv4Addr::from_bits(number),
            );
            periods.row(now, Consumer::Host(other.into())).cost += 1;
            periods.row(now, OWN_HOST).cost += 1;
        }
        let rates = periods.rates(Duration::from_millis(9_999));
        assert!(rates.len() <= 2 * CLIENTS_MAX);
        assert_eq!(rates[&OWN_HOST].cost.round(), 1_000.0);
        assert!(periods.rates(Duration::from_secs(15)).is_empty());
    }
}
