//! Tests: a store keeps its entries when the clock jumps.

use super::super::steady::Steady;
use super::*;
use crate::clock::{Mono, Timestamp};
use crate::entry::Version;
use crate::id::NodeId;

const DAY_MS: u64 = 24 * 3_600_000;
const MOST_MS: u64 = 30_000;

fn entry(key: &str, ms: u64, ttl_ms: u64) -> Entry {
    let version = Version {
        timestamp: Timestamp::from_ms(ms),
        origin: NodeId(1),
    };
    let ttl = Some(Duration::from_millis(ttl_ms));
    Entry::value_of(key, version, b"v", None, ttl)
}

fn s(s: u64) -> Mono {
    Duration::from_secs(s)
}

#[test]
fn any_clock_is_borne() {
    let mut steady = Steady::default();
    for (at, ms) in [(1, 0), (2, u64::MAX), (3, 0), (u64::MAX, u64::MAX), (4, 7)] {
        let jump = steady.jumped(s(at), ms, MOST_MS);
        let mut entries = Store::new(s(100 * DAY_MS));
        entries.add(0, entry("k", 0, u64::MAX));
        if let Some(jump) = jump {
            entries.spare(jump);
        }
    }
}

#[test]
fn a_value_lives_as_long_as_it_says_whatever_the_clock_does() {
    let mut entries = Store::new(s(100 * DAY_MS));
    let mut steady = Steady::default();
    entries.add(0, entry("old", 0, DAY_MS));
    let mut tend = |entries: &mut Store, at: u64, ms| {
        if let Some(jump) = steady.jumped(s(at), ms, MOST_MS) {
            entries.spare(jump);
        }
        entries.tend(ms, 10)
    };
    assert!(tend(&mut entries, 0, 0).is_empty());
    for round in 1..9 {
        let ahead = 2 * DAY_MS * round;
        assert!(tend(&mut entries, 2 * round, ahead + 2_000 * round).is_empty());
        // An entry that is written after the jump expires according to the changed clock.
        let stamped = entry("new", ahead + 2_000 * round, 500);
        assert!(matches!(entries.add(ahead, stamped), Merged::News { .. }));
        let done = tend(&mut entries, 2 * round + 1, ahead + 2_000 * round + 1_000);
        assert!(matches!(done.front(), Some(Due::Expired(entry)) if entry.key() == "new"));
        assert!(tend(&mut entries, 2 * round + 1, 2_000 * round + 1_000).is_empty());
    }
    assert!(entries.spared.is_empty());
    let held = entries.get("old").expect("it is held");
    assert!(entries.is_live(DAY_MS - 1, &held));
    assert!(!entries.is_live(DAY_MS, &held));
    assert!(tend(&mut entries, DAY_MS / 1_000 - 1, DAY_MS - 1_000).is_empty());
    assert_eq!(tend(&mut entries, DAY_MS / 1_000, DAY_MS).len(), 1);
}

#[test]
fn what_is_replaced_or_deleted_is_not_spared_any_more() {
    let mut entries = Store::new(s(100 * DAY_MS));
    entries.add(0, entry("k", 0, 1_000));
    entries.add(0, entry("l", 0, 1_000));
    entries.spare(Jump {
        by_ms: DAY_MS as i64,
        stamped_ms: 10,
    });
    assert!(entries.tend(1_000, 10).is_empty());
    assert_eq!(entries.due_ms(), Some(DAY_MS + 1_000));
    entries.add(DAY_MS, entry("k", DAY_MS, 5));
    assert_eq!(entries.due_ms(), Some(DAY_MS + 5));
    assert_eq!(entries.spared.len(), 1);
    assert_eq!(entries.tend(DAY_MS + 1_000, 10).len(), 2);
    assert!(entries.spared.is_empty());
}
