//! Tests: the tree behaves like a map of the standard library.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::super::HIGHEST;
use super::*;

/// Makes the key for `n`. The keys do not sort in the order of `n`.
fn key(n: u64) -> Key {
    let mut key = [0; 24];
    key[..8].copy_from_slice(&n.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes());
    key
}

fn judge(tree: &Tree<u64>, model: &BTreeMap<Key, u64>, lo: &Key, hi: &Key) {
    let (lo, hi) = (lo.min(hi), lo.max(hi));
    let expected: Vec<_> = model.range(*lo..=*hi).collect();
    let found: Vec<_> = tree.range(lo, hi).collect();
    assert_eq!(found, expected);
    let keys = expected.iter().map(|(key, _)| *key);
    assert_eq!(tree.fingerprint(lo, hi), Fingerprint::of(keys));
    for n in [0, 1, expected.len() / 2, expected.len()] {
        assert_eq!(tree.nth(lo, hi, n), expected.get(n).map(|(key, _)| **key));
    }
}

#[test]
fn a_loaded_tree_finds_the_keys_that_later_come_below_its_first() {
    let model: BTreeMap<Key, u64> = (0..6_000).map(|n| (key(n), n)).collect();
    for loaded in [FILL + 1, FILL * FILL + 1] {
        let mut later: Vec<_> = model.clone().into_iter().collect();
        let mut tree = Tree::from_sorted(later.split_off(later.len() - loaded));
        for (key, n) in later {
            tree.insert(key, n);
        }
        assert!(model.iter().all(|(key, n)| tree.get(key) == Some(n)));
        judge(&tree, &model, &LOWEST, &HIGHEST);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn whatever_comes_and_goes_it_is_the_map_with_sums(
        steps in prop::collection::vec((0u64..3_000, 0u8..10), 1..4_000),
        fall in any::<bool>(),
        loaded in 0usize..3_000,
    ) {
        let mut model: BTreeMap<Key, u64> =
            (0..loaded as u64).map(|n| (key(n), n)).collect();
        let mut tree = Tree::from_sorted(model.clone().into_iter().collect());
        // In half of the steps, an insertion is more likely. In the other steps, a removal is more
        // likely.
        let half = steps.len() / 2;
        for (place, (n, dice)) in steps.iter().enumerate() {
            let grows = if (place < half) == fall { *dice < 2 } else { *dice < 8 };
            if *dice % 3 == 0 && model.contains_key(&key(*n)) {
                // The new key is either close to the old key or far from it. A close key
                // is typical when an entry is overwritten.
                let mut to = if *dice < 5 { key(*n) } else { key(n + 1) };
                to[23] = to[23].wrapping_add(*dice);
                let old = model.remove(&key(*n));
                model.insert(to, *n);
                prop_assert_eq!(tree.replace(&key(*n), to, *n), old);
            } else if grows {
                prop_assert_eq!(tree.insert(key(*n), *n), model.insert(key(*n), *n));
            } else {
                prop_assert_eq!(tree.remove(&key(*n)), model.remove(&key(*n)));
            }
        }
        prop_assert_eq!(tree.len(), model.len());
        prop_assert_eq!(tree.print(), Fingerprint::of(model.keys()));
        judge(&tree, &model, &LOWEST, &HIGHEST);
        for (n, _) in steps.iter().take(20) {
            judge(&tree, &model, &key(*n), &key(n.wrapping_add(77)));
            prop_assert_eq!(tree.get(&key(*n)), model.get(&key(*n)));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn whatever_is_due_is_found_in_time_and_nothing_else(
        steps in prop::collection::vec((0u64..1_500, 0u64..1_000), 1..4_000),
        most in 1usize..200,
        loaded in 0usize..1_500,
    ) {
        // The value of an item is its due time. 0 means that it is never due.
        let due_of = |value: &u64| (*value > 0).then_some(*value);
        let due = |_: &Key, value: &u64| due_of(value);
        let mut model: BTreeMap<Key, u64> =
            (0..loaded as u64).map(|n| (key(n), n % 900)).collect();
        let mut tree = Tree::from_sorted(model.clone().into_iter().collect());
        prop_assert_eq!(tree.due_by(0, most, due), vec![]);
        let half = steps.len() / 2;
        for (place, (n, due_ms)) in steps.iter().enumerate() {
            if n % 3 == 0 && place > half {
                prop_assert_eq!(tree.remove(&key(*n)), model.remove(&key(*n)));
                continue;
            }
            let value = due_ms % 900;
            tree.insert(key(*n), value);
            if value > 0 {
                tree.note_due(&key(*n), value);
            }
            model.insert(key(*n), value);
        }
        for at_ms in [0, 1, 100, 500, 899, 2_000] {
            let mut expected: Vec<(u64, Key)> = model
                .iter()
                .filter_map(|(key, value)| Some((due_of(value)?, *key)))
                .filter(|(due_ms, _)| *due_ms <= at_ms)
                .collect();
            let mut found = Vec::new();
            loop {
                let some = tree.due_by(at_ms, most, due);
                prop_assert!(some.len() <= most);
                if some.is_empty() {
                    break;
                }
                for (due_ms, key) in some {
                    // Remove the items with an even due time. Give the other items the
                    // value 0, so that they are never due again.
                    if due_ms % 2 == 0 {
                        model.remove(&key);
                        tree.remove(&key);
                    } else {
                        model.insert(key, 0);
                        tree.insert(key, 0);
                    }
                    found.push((due_ms, key));
                }
            }
            expected.sort_unstable();
            found.sort_unstable();
            prop_assert_eq!(found, expected);
            let next = model.values().filter_map(due_of).min();
            prop_assert!(tree.due_ms().unwrap_or(u64::MAX) <= next.unwrap_or(u64::MAX));
            prop_assert!(tree.due_ms().is_none_or(|due_ms| due_ms > at_ms));
        }
    }
}

#[test]
fn keys_that_are_no_hashes_are_found_too() {
    let late = |n: u64| {
        let mut key = [7; 24];
        key[16..].copy_from_slice(&n.to_be_bytes());
        key
    };
    let mut tree = Tree::default();
    let mut model = BTreeMap::new();
    for n in (0..1_000).rev().chain(500..1_500) {
        assert_eq!(tree.insert(late(n), n), model.insert(late(n), n));
    }
    judge(&tree, &model, &late(3), &late(1_400));
    for n in 0..1_600 {
        assert_eq!(tree.get(&late(n)), model.get(&late(n)));
        assert_eq!(tree.get(&key(n)), None);
    }
}

#[test]
fn a_tree_that_loses_everything_is_empty() {
    let mut tree = Tree::from_sorted(Vec::new());
    for n in 0..5_000 {
        assert_eq!(tree.insert(key(n), n), None);
    }
    for n in 0..5_000 {
        assert_eq!(tree.remove(&key(n)), Some(n));
    }
    assert!(tree.is_empty());
    assert_eq!(tree.print(), Fingerprint::default());
    assert_eq!(tree.range(&LOWEST, &HIGHEST).count(), 0);
}

#[test]
fn a_preload_reads_the_value_that_each_search_will_find_first() {
    let mut tree = Tree::default();
    for n in 0..20_000 {
        tree.insert(key(n), n);
    }
    let read = std::cell::RefCell::new(Vec::new());
    let wanted: Vec<u64> = (0..20_000).step_by(7).collect();
    // Also search for `HIGHEST`. That search finds no item, so it reads no value.
    let keys: Vec<Key> = wanted.iter().map(|n| key(*n)).chain([HIGHEST]).collect();
    tree.preload(keys.into_iter(), |value| read.borrow_mut().push(*value));
    assert_eq!(read.into_inner(), wanted);
}
