//! Tombstones: tests the separate memory limit for tombstones. Nodes must
//! converge even if they have reached this limit.
//!
//! `shared_chaos.rs` also runs random faults with very little room for tombstones.

#![allow(clippy::unwrap_used)]

mod shelf;

use dui_core::{Acks, EntryKey, Event, Keyring, SharedInfo, Write, WriteError};
use dui_sim::{Dice, Town, ms, secs};
use shelf::{delete, equal, get, host, key, put, shared};

/// The memory in bytes for one tombstone whose key has four bytes. In addition, a node
/// needs `ORIGIN` bytes for each node that has written tombstones.
const TOMBSTONE: u64 = 84;
const ORIGIN: u64 = 96;

/// Starts nodes. Each item of `rooms` is the name of a node, and the number of tombstones that this
/// node can store.
fn town(seed: u64, rooms: &[(&str, u64)]) -> Town {
    let mut town = Town::new(seed);
    for (name, tombstones) in rooms {
        town.reserve(name, "town", Keyring::default());
        host(&mut town, name).shared.tombstone_bytes_max = TOMBSTONE * tombstones + ORIGIN;
        town.start(name);
    }
    town.run(secs(3));
    town
}

/// A key of four bytes.
fn key_of(n: usize) -> String {
    format!("{n:04}")
}

fn put_some(town: &mut Town, on: &str, some: std::ops::Range<usize>) {
    for n in some {
        put(town, &key_of(n), on, "v");
    }
    town.run(ms(5));
}

/// Deletes these entries. Returns how many deletes were accepted, and the first refusal.
fn delete_some(
    town: &mut Town,
    on: &str,
    some: std::ops::Range<usize>,
) -> (usize, Option<WriteError>) {
    let mut taken = 0;
    let mut refused = None;
    for n in some {
        let done = town.with(on, |peer, now| {
            peer.delete(now, &key(&key_of(n)), Acks::Here)
        });
        match done {
            Ok(Some(_)) => taken += 1,
            Ok(None) => {}
            Err(error) => refused = refused.or(Some(error)),
        }
        town.run(ms(5));
    }
    (taken, refused)
}

fn put_for(town: &mut Town, on: &str, name: &EntryKey, secs_left: u64) -> Result<(), WriteError> {
    let done = town.with(on, |peer, now| {
        let write = Write::Put {
            key: name,
            value: b"v",
            content_type: None,
            ttl: Some(secs(secs_left)),
        };
        peer.write(now, write, Acks::Here).map(drop)
    });
    town.run(ms(5));
    done
}

/// The number of times that a node reported that its tombstone memory is full.
fn told_full(town: &Town, on: &str) -> usize {
    let events = town.events(on).iter();
    events
        .filter(|(_, event)| matches!(event, Event::TombstonesFull { .. }))
        .count()
}

#[test]
fn a_full_budget_refuses_deletes_and_no_values() {
    let mut town = town(1, &[("ann", 10)]);
    put_some(&mut town, "ann", 0..20);
    let (taken, refused) = delete_some(&mut town, "ann", 0..20);
    assert_eq!(taken, 10);
    let full = matches!(refused, Some(WriteError::TombstonesFull { bytes, max }) if bytes <= max);
    assert!(full, "{refused:?}");
    assert_eq!(told_full(&town, "ann"), 1, "once, not ten times");
    // If a delete was refused, a client can still overwrite the entry, for
    // example with an empty value.
    assert_eq!(get(&mut town, "0015", "ann").as_deref(), Some("v"));
    put(&mut town, "0015", "ann", "");
    put_some(&mut town, "ann", 100..200);
    assert_eq!(shared(&town, "ann").entries, 110);
    // If a new value replaces a tombstone, there is room for one more delete.
    put_some(&mut town, "ann", 3..4);
    assert!(delete(&mut town, "0016", "ann").is_some());
}

#[test]
fn what_has_a_ttl_has_room_for_its_tombstone_before_it_runs_out() {
    let mut town = town(2, &[("ann", 10)]);
    put_some(&mut town, "ann", 0..1);
    assert!(delete(&mut town, "0000", "ann").is_some());
    for n in 1..10 {
        assert_eq!(put_for(&mut town, "ann", &key(&key_of(n)), 2), Ok(()));
    }
    let before = shared(&town, "ann").tombstone_bytes;
    let more = put_for(&mut town, "ann", &key("more"), 2);
    assert!(
        matches!(more, Err(WriteError::TombstonesFull { .. })),
        "{more:?}"
    );
    // An entry with a ttl has already reserved memory for its tombstone. So a client can overwrite
    // or delete such an entry even if the tombstone memory is full.
    assert_eq!(put_for(&mut town, "ann", &key("0001"), 2), Ok(()));
    assert!(delete(&mut town, "0002", "ann").is_some());
    put(&mut town, "more", "ann", "for ever");
    town.run(secs(3));
    let SharedInfo {
        entries,
        tombstones,
        tombstone_bytes,
        tombstone_bytes_max,
        ..
    } = shared(&town, "ann");
    assert_eq!((entries, tombstones), (1, 10));
    assert_eq!(tombstone_bytes, before, "nothing asked for more");
    assert!(tombstone_bytes <= tombstone_bytes_max);
    // Writing the same keys many times must not need more tombstone memory.
    for _ in 0..3 {
        for n in 0..10 {
            assert_eq!(put_for(&mut town, "ann", &key(&key_of(n)), 1), Ok(()));
        }
        town.run(secs(2));
        assert_eq!(shared(&town, "ann").tombstones, 10);
    }
}

#[test]
fn two_sides_that_have_filled_their_budgets_meet_and_hold_the_same() {
    for seed in 0..40 {
        let names = ["ann", "bo", "cy", "dee"];
        let mut dice = Dice::new(seed);
        let rooms = names.map(|name| (name, 8 + dice.below(4)));
        let mut town = town(seed, &rooms);
        put_some(&mut town, "ann", 0..60);
        town.until(secs(10), |town| equal(town, &names)).unwrap();
        town.partition(&["cy", "dee"]).run(secs(5));
        let (here, _) = delete_some(&mut town, "ann", 0..30);
        let (there, refused) = delete_some(&mut town, "cy", 30..60);
        assert!(here >= 7 && there >= 7 && refused.is_some(), "seed {seed}");
        town.heal();
        let agreed = town.until(secs(60), |town| equal(town, &names));
        assert!(agreed.is_some(), "not equal, seed {seed}");
        for name in names {
            let SharedInfo {
                entries,
                tombstones,
                ..
            } = shared(&town, name);
            assert_eq!((entries, tombstones), (60 - here - there, here + there));
            assert!(get(&mut town, "0000", name).is_none());
            assert!(get(&mut town, "0030", name).is_none());
        }
        // Each node now stores more tombstones than its limit allows. So each node must
        // report `TombstonesFull`.
        let told = names.map(|name| told_full(&town, name));
        assert!(told.iter().all(|told| *told > 0), "{told:?}, seed {seed}");
    }
}

/// "cy" has much lower memory limits than the other nodes. It stores tombstones until it reaches
/// its limit, and then reports this. Even at the limit, "cy" applies a delete from another node if
/// "cy" stores the deleted entry. When the limit is raised, "cy" catches up with the other nodes.
#[test]
fn a_node_with_too_little_room_shows_no_deleted_value_and_catches_up() {
    for seed in 0..20 {
        let mut town = Town::new(seed);
        for name in ["ann", "bo", "cy"] {
            town.reserve(name, "town", Keyring::default());
        }
        let small = &mut host(&mut town, "cy").shared;
        (small.bytes_max, small.tombstone_bytes_max) = (20_000, 2_000);
        let bound = 25_000 + 2 * 2_000;
        for name in ["ann", "bo", "cy"] {
            town.start(name);
        }
        town.run(secs(3));
        // This entry exists during the whole test. It is deleted last.
        put(&mut town, "last", "bo", "v");
        for round in 0..12 {
            let some = round * 50..round * 50 + 50;
            put_some(&mut town, "ann", some.clone());
            town.run(ms(300));
            let (taken, _) = delete_some(&mut town, "ann", some);
            assert_eq!(taken, 50);
        }
        delete(&mut town, "last", "bo").unwrap();
        town.run(secs(5));
        let SharedInfo {
            entries,
            bytes,
            tombstone_bytes,
            ..
        } = shared(&town, "cy");
        assert_eq!(entries, 0, "every value that it held is deleted");
        assert_eq!(shared(&town, "ann").tombstones, 601);
        let most = bound + 2 * TOMBSTONE;
        assert!(
            bytes + tombstone_bytes <= most,
            "{bytes} and {tombstone_bytes}"
        );
        assert!(
            tombstone_bytes > 20_000,
            "as many as fit: {tombstone_bytes}"
        );
        assert!(!equal(&town, &["ann", "cy"]), "or the story is none");
        assert!(told_full(&town, "cy") > 0, "seed {seed}");
        town.kill("cy");
        host(&mut town, "cy").shared.tombstone_bytes_max = 1 << 20;
        town.start("cy");
        let agreed = town.until(secs(60), |town| equal(town, &["ann", "bo", "cy"]));
        assert!(agreed.is_some(), "not equal, seed {seed}");
    }
}
