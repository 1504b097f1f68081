//! Tests: compares the behavior of the store with a simple reference model.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Add;

use proptest::prelude::*;

use super::*;
use crate::clock::Timestamp;
use crate::entry::Version;
use crate::id::NodeId;
use crate::reconcile::Fingerprint;

const LIFE: Duration = Duration::from_secs(60);

/// A write: its key, its time in ms, the writing node, and the kind of entry that it creates.
type Deed = (u8, u64, u8, Left);

#[derive(Clone, Copy, Debug)]
enum Left {
    Value,
    ForMs(u64),
    Nothing,
}

fn deed() -> impl Strategy<Value = Deed> {
    let left = prop_oneof![
        3 => Just(Left::Value),
        1 => (1u64..100_000).prop_map(Left::ForMs),
        1 => Just(Left::Nothing),
    ];
    (0u8..12, 0u64..100_000, 0u8..3, left)
}

/// Builds the entry that this write creates.
fn entry((key, ms, origin, left): Deed) -> Entry {
    let version = Version {
        timestamp: Timestamp::from_ms(ms),
        origin: NodeId(u128::from(origin)),
    };
    let key = format!("k{key}");
    // Some values are packed, and others are too large for that.
    let value = vec![b'v'; ms as usize % 400];
    let content_type = [None, Some(&b""[..]), Some(b"text/plain")][ms as usize % 3];
    match left {
        Left::Value => Entry::value_of(&key, version, &value, content_type, None),
        Left::ForMs(ms) => {
            let ttl = Some(Duration::from_millis(ms));
            Entry::value_of(&key, version, &value, content_type, ttl)
        }
        Left::Nothing => Entry::tombstone(&key, version),
    }
}

impl Store {
    /// Looks up the key of an entry, and merges the entry into the store.
    pub(super) fn add(&mut self, at_ms: u64, entry: Entry) -> Merged {
        let found = self.search(entry.key_bytes());
        self.merge(at_ms, found, entry)
    }
}

/// All entries, in the order of their keys.
fn held(entries: &Store) -> Vec<Entry> {
    let mut all = entries.contents(None, usize::MAX);
    all.sort_by(|one, other| one.key().cmp(other.key()));
    all
}

/// Checks that the redundant data in the store (indexes, sums, due times) is consistent.
fn judge(entries: &Store) {
    let all = held(entries);
    let names: Vec<Key> = all.iter().map(Entry::name).collect();
    assert_eq!(all.len(), entries.len());
    assert_eq!(entries.by_name.print(), Fingerprint::of(&names));
    for (entry, name) in all.iter().zip(&names) {
        assert!(entry.version().timestamp <= entries.latest());
        assert_eq!(entries.held_key(entry.key()), Some(entry.key()));
        assert_eq!(entries.named(name).as_ref(), Some(entry));
        assert_eq!(entries.get(entry.key()).as_ref(), Some(entry));
    }
    let cost = all.iter().map(Cost::of);
    assert_eq!(entries.cost, cost.fold(Cost::default(), Cost::add));
    let (live, gone): (Vec<&Entry>, Vec<&Entry>) =
        all.iter().partition(|entry| entry.kind() == Kind::Value);
    let keys: Vec<&str> = live.iter().map(|entry| entry.key()).collect();
    assert_eq!(entries.keys("", None).collect::<Vec<_>>(), keys);
    let origins: BTreeSet<NodeId> = gone.iter().map(|entry| entry.version().origin).collect();
    assert_eq!(
        entries.cost().tombstones - entries.cost.tombstones,
        96 * origins.len() as u64
    );
    let due = live.iter().filter_map(|entry| {
        let spared_ms = entries.spared_ms(&entry.name());
        Some(entry.expires_ms()?.saturating_add(spared_ms))
    });
    let due = due.chain(gone.iter().filter_map(|entry| entries.end_of(entry)));
    // `due_ms()` must never be later than the earliest real due time. It is allowed to be earlier
    // if an entry was replaced.
    assert!(entries.due_ms().unwrap_or(u64::MAX) <= due.min().unwrap_or(u64::MAX));
}

proptest! {
    #[test]
    fn merging_is_commutative_associative_and_idempotent(
        deeds in prop::collection::vec(deed(), 1..60),
        order in any::<prop::sample::Index>(),
        at_ms in 0u64..100_000,
    ) {
        // The model: for each key, the entry with the highest version.
        let mut model: BTreeMap<String, Entry> = BTreeMap::new();
        for entry in deeds.iter().copied().map(entry) {
            let old = model.get(entry.key());
            if old.is_none_or(|old| entry.beats(old)) {
                model.insert(entry.key().into(), entry);
            }
        }
        let mut mixed = deeds.clone();
        mixed.rotate_left(order.index(deeds.len()));
        mixed.extend(deeds.iter().rev());
        let (mut one, mut other) = (Store::new(LIFE), Store::new(LIFE));
        for deed in &deeds {
            one.add(0, entry(*deed));
        }
        for deed in &mixed {
            other.add(0, entry(*deed));
        }
        // Merging is associative: the result is the same if the writes were first merged in another
        // store.
        let mut third = Store::new(LIFE);
        third.load(held(&other));
        for entry in held(&one) {
            prop_assert_eq!(third.add(0, entry), Merged::Old);
        }
        let mut loaded = Store::new(LIFE);
        loaded.load(mixed.into_iter().map(entry).collect());
        for entries in [&one, &other, &third, &loaded] {
            judge(entries);
            let expected: Vec<Entry> = model.values().cloned().collect();
            prop_assert_eq!(held(entries), expected);
            prop_assert_eq!(entries.fingerprint(), one.fingerprint());
        }
        let readable: Vec<Entry> =
            model.values().filter(|entry| entry.is_live(at_ms)).cloned().collect();
        prop_assert_eq!(one.list(|entry| one.is_live(at_ms, entry), "", None, usize::MAX), readable);
    }

    #[test]
    fn what_time_takes_does_not_come_back(
        deeds in prop::collection::vec(deed(), 1..60),
        at_ms in 0u64..300_000,
    ) {
        let (mut early, mut late) = (Store::new(LIFE), Store::new(LIFE));
        for deed in &deeds {
            early.add(0, entry(*deed));
        }
        early.tend(at_ms, usize::MAX);
        judge(&early);
        // The store `late` receives the writes only at `at_ms`. It must end up with the
        // same entries as `early`.
        let mut all = Store::new(LIFE);
        for deed in &deeds {
            all.add(0, entry(*deed));
        }
        for entry in held(&all) {
            late.add(at_ms, entry);
        }
        judge(&late);
        prop_assert_eq!(held(&early), held(&late));
        prop_assert_eq!(early.fingerprint(), late.fingerprint());
        for entry in held(&early) {
            let end = early.end_of(&entry);
            prop_assert!(end.is_none_or(|end_ms| end_ms > at_ms), "{:?}", entry);
        }
    }
}

#[test]
fn pages_follow_one_another() {
    let mut entries = Store::new(LIFE);
    for n in 0..40 {
        entries.add(0, entry((n, 1, 1, Left::Value)));
    }
    let mut found = Vec::new();
    let mut after: Option<String> = None;
    loop {
        let page = entries.list(|_| true, "k1", after.as_deref(), 3);
        let Some(last) = page.last() else { break };
        after = Some(last.key().into());
        found.extend(page.iter().map(|entry| entry.key().to_owned()));
    }
    let expected = ["k1"].map(String::from).into_iter();
    let expected: Vec<_> = expected.chain((10..20).map(|n| format!("k{n}"))).collect();
    assert_eq!(found, expected);
    assert_eq!(
        entries.list(|_| true, "k3", Some("a"), 99).len(),
        11,
        "a cursor before the prefix"
    );
    assert!(entries.list(|_| true, "k3", Some("k4"), 99).is_empty());
}

#[test]
fn what_is_due_takes_its_turns() {
    let mut entries = Store::new(LIFE);
    for n in 0..10 {
        entries.add(0, entry((n, 1, 1, Left::ForMs(5))));
    }
    assert_eq!(entries.due_ms(), Some(6));
    assert!(entries.tend(5, 99).is_empty());
    assert_eq!(entries.tend(6, 3).len(), 3);
    assert_eq!(entries.live(), 7);
    assert_eq!(entries.tend(6, 99).len(), 7);
    assert_eq!((entries.live(), entries.len()), (0, 10));
    let gone = entries.tend(6 + LIFE.as_millis() as u64, 99);
    assert!(gone.iter().all(|due| matches!(due, Due::Gone(_))));
    assert_eq!((gone.len(), entries.len()), (10, 0));
    assert_eq!((entries.cost(), entries.due_ms()), (Cost::default(), None));
    assert_eq!(entries.fingerprint(), 0);
}

#[test]
fn a_store_that_is_written_and_emptied_looks_at_nothing_twice() {
    let mut entries = Store::new(LIFE);
    // The expiry time changes often, as when a program renews a ttl.
    for ms in 0..50 {
        entries.add(0, entry((1, ms, 1, Left::ForMs(100))));
    }
    assert!(entries.due_ms().is_some_and(|due_ms| due_ms <= 149));
    assert!(entries.tend(120, 99).is_empty());
    assert_eq!(entries.due_ms(), Some(149), "corrected on the way");
    let due = entries.tend(149, 99);
    assert!(matches!(due.front(), Some(Due::Expired(_))), "{due:?}");
    assert_eq!(entries.due_ms(), Some(149 + LIFE.as_millis() as u64));
}

/// The memory test below must use the same allocator as the `dui` binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Memory of the process.
fn own_bytes() -> u64 {
    let memory = memory_stats::memory_stats().expect("the system says it");
    memory.physical_mem as u64
}

/// Fills a store with many deleted or expired entries. Returns two values for the memory per entry:
/// the measured value and the store's own estimate. `kept` holds the stores of earlier calls. If
/// those stores were freed, the new store would reuse their memory.
fn bytes_of_each(kept: &mut Vec<Store>, left: Left, key_bytes: usize) -> (u64, u64) {
    const SOME: u64 = 200_000;
    let mut entries = Store::new(LIFE);
    let version = |ms| Version {
        timestamp: Timestamp::from_ms(ms),
        origin: NodeId(u128::MAX - u128::from(ms % 5)),
    };
    let before = own_bytes();
    for n in 0..SOME {
        let key = format!("{n:0key_bytes$}");
        let ttl = match left {
            Left::ForMs(ms) => Some(Duration::from_millis(ms)),
            Left::Value | Left::Nothing => None,
        };
        let value = Entry::value_of(&key, version(1), &[b'v'; 64], None, ttl);
        entries.add(0, value.clone());
        match left {
            Left::Value => {}
            Left::ForMs(_) => entries.put_in_place(value.expired()),
            Left::Nothing => entries.put_in_place(Entry::tombstone(&key, version(2 + n))),
        }
    }
    let measured = (own_bytes() - before) / SOME;
    let counted = entries.cost().total() / SOME;
    assert_eq!(entries.len() as u64, SOME);
    kept.push(entries);
    (measured, counted)
}

#[test]
fn a_small_value_takes_at_most_240_bytes_and_a_tombstone_120() {
    let mut kept = Vec::new();
    let (measured, counted) = bytes_of_each(&mut kept, Left::Value, 32);
    assert!(measured <= 240, "a value: {measured} bytes");
    assert_eq!(counted, 325, "as in every release");
    for (left, key_bytes, most) in [
        (Left::Nothing, 16, 120),
        (Left::ForMs(1_000), 16, 120),
        (Left::Nothing, 32, 120),
        (Left::ForMs(1_000), 32, 120),
    ] {
        let (measured, counted) = bytes_of_each(&mut kept, left, key_bytes);
        let what = format!("{left:?}, key of {key_bytes}: {measured} bytes, counted {counted}");
        assert!(measured <= most && counted <= most, "{what}");
        let near = counted - counted / 8..=counted + counted / 8;
        assert!(near.contains(&measured), "{what}");
    }
}
