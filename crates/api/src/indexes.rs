//! Indexes: the numbers by which Consul's clients wait for a change of the catalog.
//!
//! An index must rise with each change, stay below 10^14, which Lua prints with an exponent, and be
//! valid at every node. But no counter is common to all nodes. So an index has two parts:
//!
//! - Its low 16 bits are those of the answer's hash. A request waits while they equal the client's.
//! - Above them is a counter: at least the seconds since 2026, and above the client's counter.
//!
//! A node remembers the last index for each question. So it repeats an index only if the answer is
//! certainly the same, and a collision of the 16 bits costs one wait.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{SystemTime, UNIX_EPOCH};

use dui_node::core::mutex::lock;

const HASH_BITS: u32 = 16;
pub(crate) const HASH_MASK: u64 = (1 << HASH_BITS) - 1;
const COUNTER_MAX: u64 = (10_u64.pow(14) >> HASH_BITS) - 1;
/// The beginning of 2026, in seconds since 1970.
const EPOCH_S: u64 = 1_767_225_600;
/// A client whose counter is further ahead of the clock does not move that of the others.
const AHEAD_MAX: u64 = 86_400;
/// Then the node forgets all. That raises each index once.
const QUESTIONS_MAX: usize = 16_384;

/// For the hash of each question: the hash of its last answer, and the index of that.
#[derive(Debug, Default)]
pub(crate) struct Indexes(Mutex<HashMap<u64, (u64, u64)>>);

/// Whether a node can have given this index. Clients begin with 0 or 1, and older nodes gave hashes.
pub(crate) fn is_index(number: u64) -> bool {
    (1..COUNTER_MAX).contains(&(number >> HASH_BITS))
}

impl Indexes {
    /// The index of an answer, for a client that has the index `known`.
    pub(crate) fn of(&self, question: u64, answer: u64, known: Option<u64>) -> u64 {
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        self.at(
            now.as_secs().saturating_sub(EPOCH_S),
            question,
            answer,
            known,
        )
    }

    fn at(&self, seconds: u64, question: u64, answer: u64, known: Option<u64>) -> u64 {
        let above = |index: u64| {
            let counter = seconds.max((index >> HASH_BITS) + 1).min(COUNTER_MAX);
            counter << HASH_BITS | answer & HASH_MASK
        };
        let mut all = lock(&self.0);
        if all.len() >= QUESTIONS_MAX {
            all.clear();
        }
        let last = all.entry(question).or_insert((!answer, 0));
        let is_repeated = last.0 == answer;
        if !is_repeated {
            *last = (answer, above(last.1));
        }
        match known {
            Some(known) if known > last.1 || known == last.1 && !is_repeated => {
                if known >> HASH_BITS <= seconds + AHEAD_MAX {
                    last.1 = above(known);
                }
                above(known)
            }
            _ => last.1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_rises_with_each_change_at_any_node_and_then_comes_to_rest() {
        let nodes = [Indexes::default(), Indexes::default()];
        // One clock is behind, and the answers 5 and 5 + 2^16 collide.
        let ask = |at: usize, answer, known| nodes[at].at([900, 7][at], 1, answer, known);
        let mut index = ask(0, 9, None);
        for (turn, answer) in [5, 5 + (1 << 16), 5, 3, 2, 2 + (1 << 16), 9]
            .into_iter()
            .enumerate()
        {
            let next = ask(turn / 2 % 2, answer, Some(index));
            assert!(next > index && is_index(next) && next & HASH_MASK == answer & HASH_MASK);
            index = next;
        }
        assert_eq!([ask(1, 9, Some(index)), ask(1, 9, None)], [index; 2]);
    }

    #[test]
    fn the_highest_index_stays_below_the_limit_and_concerns_no_other_client() {
        let (node, highest) = (Indexes::default(), (COUNTER_MAX << HASH_BITS) - 1);
        let usual = node.at(900, 1, u64::MAX, None);
        assert!(is_index(highest) && !is_index(highest + 1) && !is_index(1));
        assert!((highest + 1..10_u64.pow(14)).contains(&node.at(900, 1, u64::MAX, Some(highest))));
        assert_eq!(node.at(900, 1, u64::MAX, None), usual);
    }
}
