//! Beacons: remembers which beacons have arrived, to detect replayed beacons.
//!
//! A node sends a hello to the address in each beacon, but cannot verify that the beacon is recent.
//! So an attacker could record a beacon, send it ten thousand times, and cause ten thousand hellos.
//! To prevent this attack, beacons have replay windows, like other packets. The same beacon may
//! arrive on both *links* (multicast and broadcast), and `dui doctor` needs to know that both links
//! work. So each link has its own windows.

use std::collections::BTreeMap;

use super::format::{Channel, Salt};
use super::window::{Freshness, Windows};

/// The replay windows for beacons. Each link (multicast, broadcast) has its own windows.
#[derive(Default)]
pub(super) struct Beacons(BTreeMap<&'static str, Windows>);

impl Beacons {
    /// Whether this beacon has arrived on this link before.
    pub(super) fn is_old(&self, link: &str, salt: &Salt, counter: u64) -> bool {
        let windows = self.0.get(link);
        windows.is_some_and(|it| it.judge(Channel::Beacon, salt, counter) == Freshness::Seen)
    }

    /// Records that a beacon has arrived and was decrypted.
    pub(super) fn note(&mut self, link: &'static str, salt: Salt, counter: u64) {
        let windows = self.0.entry(link).or_default();
        match windows.judge(Channel::Beacon, &salt, counter) {
            Freshness::NoWindow => {
                // `open` may evict other windows. That is harmless here: at worst, a replayed
                // beacon makes this node send one more hello.
                windows.open(Channel::Beacon, salt, counter);
            }
            Freshness::News => windows.spend(Channel::Beacon, &salt, counter),
            Freshness::Seen => {}
        }
    }
}
