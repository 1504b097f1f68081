//! Window: detects duplicate rumors. The node that creates a rumor (its *origin*) gives the rumor a
//! sequence number, called the *counter*.
//!
//! A *window* is a bitmap that records which of an origin's latest 256 counters were received. The
//! window ends at the highest received counter. A rumor with a counter below the window is treated
//! as a duplicate. If the node has missed a rumor with such a low counter, reconciliation finds the
//! missing data. After a restart, a node counts from 1 again, so it gets a new window. With the old
//! window, the first rumors of a restarted node would look like duplicates.
//!
//! Any member can forge a rumor of another node. A forged rumor with a very high counter would make
//! all later rumors of the real origin seem old. So a node drops a rumor if its counter is above a
//! limit that no real origin reaches. If a forged counter is below this limit, the real origin
//! raises its own counter above the forged value.

use std::collections::BTreeMap;

use crate::bugs::{Bug, Bugs};
use crate::id::RunId;
use crate::wire::RumorId;

/// Number of bits that a window stores without a heap allocation. Each bit is for one rumor. These
/// bits are enough for nearly all nodes, because most nodes create few rumors.
const RECENT: u64 = u64::BITS as u64;
const OLDER_WORDS: usize = 3;
const WIDTH: u64 = RECENT * (1 + OLDER_WORDS as u64);
/// Maximum number of windows. Above this limit, one eighth of the windows is dropped, starting with
/// the least recently used.
const WINDOWS_MAX: usize = 16_384;
/// The largest accepted increase of a node's rumor counter. If a counter exceeds the highest
/// received counter by more than this, the rumor is dropped.
pub(crate) const JUMP_MAX: u64 = 1 << 32;
/// The highest valid rumor counter of a node. The counter starts again when the node restarts.
const COUNTER_MAX: u64 = 1 << 61;

#[derive(Debug, Default)]
struct Window {
    highest: u64,
    /// Bit `n` is for the counter `highest - n`.
    recent: u64,
    /// The bits for rumors that are too old for the field `recent`. The array is allocated when one
    /// of its bits is set for the first time.
    older: Option<Box<[u64; OLDER_WORDS]>>,
    last_use: u64,
}

impl Window {
    fn contains(&self, counter: u64) -> bool {
        let Some(back) = self.highest.checked_sub(counter) else {
            return self.highest > 0 && counter - self.highest > JUMP_MAX;
        };
        back >= WIDTH || self.word(back / RECENT) >> (back % RECENT) & 1 == 1
    }

    fn insert(&mut self, counter: u64) {
        if counter > self.highest {
            self.shift(counter - self.highest);
            self.highest = counter;
        }
        let back = self.highest - counter;
        if back < RECENT {
            self.recent |= 1 << back;
        } else if back < WIDTH {
            let older = self.older.get_or_insert_default();
            older[(back / RECENT) as usize - 1] |= 1 << (back % RECENT);
        }
    }

    fn word(&self, at: u64) -> u64 {
        match (at, &self.older) {
            (0, _) => self.recent,
            (at, Some(older)) => older[at as usize - 1],
            (_, None) => 0,
        }
    }

    fn shift(&mut self, by: u64) {
        let (words, bits) = (by / RECENT, by % RECENT);
        let moved = |at: u64| {
            let word = |back: u64| at.checked_sub(back).map_or(0, |from| self.word(from));
            let carried = word(words + 1).checked_shr((RECENT - bits) as u32);
            word(words) << bits | carried.unwrap_or(0)
        };
        let older: [u64; OLDER_WORDS] = std::array::from_fn(|at| moved(at as u64 + 1));
        self.recent = moved(0);
        if self.older.is_some() || older != [0; OLDER_WORDS] {
            **self.older.get_or_insert_default() = older;
        }
    }
}

/// The duplicate-detection windows: one for each process that has created rumors.
#[derive(Debug, Default)]
pub(crate) struct Windows {
    by_voice: BTreeMap<u128, Window>,
    /// The number of rumors so far. It serves as a logical clock, to find the least recently used
    /// windows.
    uses: u64,
    bugs: Bugs,
}

impl Windows {
    pub(crate) fn new(bugs: Bugs) -> Self {
        Self {
            bugs,
            ..Self::default()
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.by_voice.len()
    }

    /// Whether this rumor has arrived before, or has an impossible counter.
    pub(crate) fn contains(&self, id: RumorId) -> bool {
        let window = self.by_voice.get(&self.voice(id));
        id.counter.0 > COUNTER_MAX || window.is_some_and(|window| window.contains(id.counter.0))
    }

    /// Records that a rumor has arrived. Returns `false` if the rumor is a duplicate, or
    /// has an impossible counter.
    pub(crate) fn insert(&mut self, id: RumorId) -> bool {
        if id.counter.0 > COUNTER_MAX {
            return false;
        }
        self.uses += 1;
        let window = self.by_voice.entry(self.voice(id)).or_default();
        if window.contains(id.counter.0) {
            return false;
        }
        window.last_use = self.uses;
        window.insert(id.counter.0);
        if self.by_voice.len() > WINDOWS_MAX {
            self.evict();
        }
        true
    }

    fn evict(&mut self) {
        let mut uses: Vec<u64> = self.by_voice.values().map(|w| w.last_use).collect();
        let (_, &mut newest_to_go, _) = uses.select_nth_unstable(WINDOWS_MAX / 8 - 1);
        self.by_voice.retain(|_, w| w.last_use > newest_to_go);
    }

    fn voice(&self, id: RumorId) -> u128 {
        if self.bugs.has(Bug::RunlessWindow) {
            return voice(RumorId {
                run: RunId(0),
                ..id
            });
        }
        voice(id)
    }
}

/// Combines the rumor's `origin` and `run` into one 128-bit map key. Both fields have 128 random
/// bits. So the mixed key is unique in practice, and takes half the memory of the pair.
fn voice(id: RumorId) -> u128 {
    const ODD: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;
    id.run.0.wrapping_mul(ODD).wrapping_add(id.origin.0)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet as Naive;

    use proptest::prelude::*;

    use super::*;
    use crate::id::{MessageCounter, NodeId, RunId};

    fn rumor(run: u128, counter: u64) -> RumorId {
        RumorId {
            origin: NodeId(1),
            run: RunId(run),
            counter: MessageCounter(counter),
        }
    }

    #[test]
    fn a_counter_that_nobody_comes_to_makes_nothing_old() {
        let mut windows = Windows::default();
        assert!(!windows.insert(rumor(1, u64::MAX)), "a voice that is new");
        assert!(windows.insert(rumor(1, 5)));
        for counter in [u64::MAX, 1 << 62, 1 << 61, 6 + JUMP_MAX] {
            assert!(!windows.insert(rumor(1, counter)), "{counter}");
        }
        assert!(windows.insert(rumor(1, 6)));
        assert!(windows.insert(rumor(1, 6 + JUMP_MAX)));
    }

    #[test]
    fn a_restarted_node_counts_from_one_and_is_heard() {
        let mut windows = Windows::default();
        assert!(windows.insert(rumor(1, 1)));
        assert!(!windows.insert(rumor(1, 1)));
        assert!(windows.insert(rumor(2, 1)), "another run");
    }

    #[test]
    fn memory_is_bounded() {
        let mut windows = Windows::default();
        for run in 0..WINDOWS_MAX as u128 + 9 {
            windows.insert(rumor(run, 1));
        }
        let kept = windows.by_voice.len();
        assert_eq!(kept, WINDOWS_MAX - WINDOWS_MAX / 8 + 9);
        assert!(!windows.contains(rumor(0, 1)), "the longest silent");
        assert!(windows.contains(rumor(WINDOWS_MAX as u128, 1)));
    }

    #[test]
    fn an_origin_that_says_little_takes_little() {
        let mut windows = Windows::default();
        for counter in 1..=RECENT {
            windows.insert(rumor(1, counter));
        }
        assert!(
            windows
                .by_voice
                .values()
                .all(|window| window.older.is_none())
        );
        assert!(size_of::<Window>() <= 32);
    }

    proptest! {
        /// Compares the window with a simple set of all counters.
        #[test]
        fn within_its_width_a_window_remembers_exactly(counters in prop::collection::vec(1..600u64, 1..200)) {
            let mut windows = Windows::default();
            let mut naive = Naive::new();
            let mut highest = 0;
            for counter in counters {
                highest = highest.max(counter);
                let fell_out = highest - counter >= WIDTH;
                let news = windows.insert(rumor(1, counter));
                prop_assert_eq!(news, naive.insert(counter) && !fell_out);
            }
        }
    }
}
