//! Window: detects replayed packets. Each packet header contains the sender's random *salt* and a
//! packet counter. For each salt, a *window* remembers which counters were seen.
//!
//! A window stores the highest counter, and which of the latest 128 counters were seen. So the
//! window accepts packets that arrive out of order within this range. If a counter is too old for
//! the window, the packet is refused, because it might be a replay.
//!
//! The number of windows is limited. When the limit is reached, the node evicts one eighth of the
//! windows together. It chooses the least recently used windows.
//!
//! Evictions must be rare, because each eviction changes the node's cookie. A sender must echo the
//! current cookie to get a window. Suppose that windows were evicted one at a time, in a cluster
//! with more members than windows. The cookie would then change so often that no sender could echo
//! it in time.

use std::collections::BTreeMap;

use super::format::{Channel, Salt};

/// Maximum number of replay windows. Each window takes about 80 bytes.
pub(super) const WINDOWS_MAX: usize = 8_192;

/// The result of checking a packet's counter against the replay window of its salt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Freshness {
    /// The salt has no window.
    NoWindow,
    /// The counter was not seen yet.
    News,
    /// The counter was seen before, or is too old for the window.
    Seen,
}

/// The replay windows. A salt gets a window when its sender echoes our cookie.
#[derive(Default)]
pub(super) struct Windows {
    by_salt: BTreeMap<(Channel, Salt), Window>,
    /// A logical clock that advances with each packet. It is used to find the least recently used
    /// windows.
    uses: u64,
}

struct Window {
    highest: u64,
    /// Bit `i` is set if the counter `highest - i` was seen.
    seen: u128,
    last_use: u64,
}

impl Windows {
    pub(super) fn len(&self) -> usize {
        self.by_salt.len()
    }

    pub(super) fn judge(&self, channel: Channel, salt: &Salt, counter: u64) -> Freshness {
        match self.by_salt.get(&(channel, *salt)) {
            None => Freshness::NoWindow,
            Some(window) if window.is_news(counter) => Freshness::News,
            Some(_) => Freshness::Seen,
        }
    }

    /// Marks a counter as seen.
    pub(super) fn spend(&mut self, channel: Channel, salt: &Salt, counter: u64) {
        self.uses += 1;
        if let Some(window) = self.by_salt.get_mut(&(channel, *salt)) {
            window.mark(counter);
            window.last_use = self.uses;
        }
    }

    /// Adds a window in which all counters up to and including `counter` count as seen. Returns
    /// `true` if other windows were dropped.
    pub(super) fn open(&mut self, channel: Channel, salt: Salt, counter: u64) -> bool {
        let full = self.by_salt.len() >= WINDOWS_MAX;
        if full {
            self.evict();
        }
        self.uses += 1;
        let window = Window {
            highest: counter,
            seen: u128::MAX,
            last_use: self.uses,
        };
        self.by_salt.insert((channel, salt), window);
        full
    }

    fn evict(&mut self) {
        let mut uses: Vec<u64> = self.by_salt.values().map(|w| w.last_use).collect();
        let (_, &mut newest_to_go, _) = uses.select_nth_unstable(WINDOWS_MAX / 8 - 1);
        self.by_salt.retain(|_, w| w.last_use > newest_to_go);
    }
}

impl Window {
    fn is_news(&self, counter: u64) -> bool {
        match self.highest.checked_sub(counter) {
            None => true,
            Some(age) if age < u64::from(u128::BITS) => self.seen >> age & 1 == 0,
            Some(_) => false,
        }
    }

    fn mark(&mut self, counter: u64) {
        match self.highest.checked_sub(counter) {
            None => {
                let ahead = u32::try_from(counter - self.highest).unwrap_or(u32::MAX);
                self.seen = self.seen.checked_shl(ahead).unwrap_or(0) | 1;
                self.highest = counter;
            }
            Some(age) if age < u64::from(u128::BITS) => self.seen |= 1 << age,
            Some(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    const ANN: Salt = [1; 16];

    fn salt(n: usize) -> Salt {
        (n as u128).to_be_bytes()
    }

    /// Returns whether a counter is new, and marks it as seen.
    fn take(windows: &mut Windows, counter: u64) -> bool {
        let news = windows.judge(Channel::Packet, &ANN, counter) == Freshness::News;
        if news {
            windows.spend(Channel::Packet, &ANN, counter);
        }
        news
    }

    proptest! {
        /// Compares the window with a simple set of all counters.
        #[test]
        fn a_window_takes_each_counter_once_and_none_that_is_too_old(
            start in 0..300u64,
            counters in proptest::collection::vec(0..600u64, 0..400),
        ) {
            let mut windows = Windows::default();
            windows.open(Channel::Packet, ANN, start);
            let mut seen: BTreeSet<u64> = (0..=start).collect();
            for counter in counters {
                let highest = *seen.last().expect("starts with one");
                let want = !seen.contains(&counter) && counter + 128 > highest;
                prop_assert_eq!(take(&mut windows, counter), want, "{} of {}", counter, highest);
                if want {
                    seen.insert(counter);
                }
            }
        }
    }

    #[test]
    fn counters_at_the_end_of_their_range_break_nothing() {
        let mut windows = Windows::default();
        windows.open(Channel::Packet, ANN, 0);
        assert!(take(&mut windows, u64::MAX));
        assert!(!take(&mut windows, u64::MAX));
        assert!(take(&mut windows, u64::MAX - 127));
        assert!(!take(&mut windows, u64::MAX - 128));
    }

    #[test]
    fn the_silent_go_when_there_is_no_room_and_those_who_speak_stay() {
        let mut windows = Windows::default();
        for n in 0..WINDOWS_MAX {
            assert!(!windows.open(Channel::Packet, salt(n), 0));
        }
        windows.spend(Channel::Packet, &salt(0), 1);
        assert!(windows.open(Channel::Packet, salt(WINDOWS_MAX), 0));
        assert_eq!(windows.len(), WINDOWS_MAX - WINDOWS_MAX / 8 + 1);
        let known = |n| windows.judge(Channel::Packet, &salt(n), 9) == Freshness::News;
        assert!(known(0), "it spoke just now");
        assert!(!known(1), "the longest silent");
        assert!(known(WINDOWS_MAX - 1) && known(WINDOWS_MAX));
    }

    #[test]
    fn a_window_is_small() {
        // The factor 2 covers the worst case, in which each node of the B-tree is only
        // half full.
        let entry = size_of::<(Channel, Salt)>() + size_of::<Window>();
        assert!(2 * entry <= 200, "{entry} bytes");
    }
}
