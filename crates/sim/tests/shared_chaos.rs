//! Chaos with shared entries: after all faults, all nodes must have the same
//! entries, including every acknowledged write.
//!
//! The seed determines the whole run, and a failing test prints its seed. The default seeds are
//! 0..40. `DUI_SEEDS=A..B` selects other seeds.

#![allow(clippy::unwrap_used)]

mod shelf;

use std::collections::{BTreeMap, BTreeSet};

use dui_core::{Acks, Change, Event, Keyring, Kind, Mono, Ticket, Version, Write, WriteError};
use dui_sim::{Dice, Place, Town, ms, secs};
use shelf::{equal, host, key};

/// The longest time, in seconds, from the end of all faults until all nodes have the same
/// entries.
const EQUAL_WITHIN: u64 = 60;

/// A write that a node tried.
#[derive(Clone, Debug)]
struct Deed {
    key: String,
    version: Version,
    /// The written value. `None` means a delete.
    value: Option<Vec<u8>>,
    place: Place,
    life: u32,
    ticket: Ticket,
    /// The number of members that have stored the write, or 0 if the write was not acknowledged.
    acked: usize,
}

/// The entries that all nodes have at the end, by key. Each entry has a version. It also
/// has a value, unless it was deleted.
type Held = BTreeMap<String, (Version, Option<Vec<u8>>)>;

#[test]
fn whatever_happens_nothing_acknowledged_is_lost_and_all_hold_the_same() {
    for seed in seeds() {
        let mut story = Story::begin(seed);
        story.play();
        assert_eq!(story.refused, 0, "seed {seed}");
    }
}

#[test]
fn nor_with_next_to_no_room_for_tombstones() {
    let (mut refused, mut beyond) = (0, 0);
    for seed in seeds() {
        let mut story = Story::begin_with(seed, true);
        story.play();
        refused += story.refused;
        let told = |event: &Event| matches!(event, Event::TombstonesFull { .. });
        let names = story.names.iter();
        beyond += names
            .filter(|name| {
                let shared = shelf::shared(&story.town, name);
                let events = story.town.events(name).iter();
                let more = shared.tombstone_bytes > shared.tombstone_bytes_max;
                more && events.clone().any(|(_, event)| told(event))
            })
            .count();
    }
    // Check that the nodes have reached their limits for tombstones. If no delete was refused, the
    // test has set these limits too high.
    assert!(
        refused > 0 && beyond > 0,
        "{refused} refused, {beyond} beyond"
    );
}

struct Story {
    town: Town,
    dice: Dice,
    names: Vec<String>,
    deeds: Vec<Deed>,
    /// The host that lost its disk. At most one host in a run loses its disk.
    wiped: Option<Place>,
    /// Number of deletes that were refused because the tombstone memory was full.
    refused: usize,
    seed: u64,
}

impl Story {
    fn begin(seed: u64) -> Self {
        Self::begin_with(seed, false)
    }

    /// Creates the nodes. If `cramped` is set, each node has room for only a few tombstones. The
    /// exact limit is random for each node.
    fn begin_with(seed: u64, cramped: bool) -> Self {
        let mut dice = Dice::new(seed ^ 0xe27);
        let mut town = Town::new(seed);
        let names: Vec<String> = (0..3 + dice.below(6)).map(|n| format!("n{n}")).collect();
        for name in &names {
            town.reserve(name, "town", Keyring::default());
            if cramped {
                let room = 300 + dice.below(900);
                host(&mut town, name).shared.tombstone_bytes_max = room;
            }
            town.start(name);
            // Give each clock an offset that stays within the allowed limit.
            let ahead = dice.below(40_000) as i64 - 20_000;
            town.set_clock_ahead(name, ahead);
        }
        town.run(secs(3));
        Self {
            town,
            dice,
            names,
            deeds: Vec::new(),
            wiped: None,
            refused: 0,
            seed,
        }
    }

    fn play(&mut self) {
        for _ in 0..60 {
            self.mishap();
            for _ in 0..self.dice.below(8) {
                self.write();
            }
            let pause = 20 + self.dice.below(2_000);
            self.town.run(ms(pause));
        }
        self.end();
        let judged = check(&self.held(), &self.deeds, self.wiped);
        let told = self.told_in_order();
        if let Err(broken) = judged.and(told) {
            let seed = self.seed;
            panic!("{broken}, DUI_SEEDS={seed}..{}", seed + 1);
        }
    }

    fn living(&self) -> Vec<String> {
        let hosts = self.town.world.hosts().iter();
        let living = hosts.filter(|host| host.peer().is_some());
        living.map(|host| host.name.clone()).collect()
    }

    fn mishap(&mut self) {
        let living = self.living();
        let dead = self.names.iter().filter(|name| !living.contains(name));
        let dead: Vec<String> = dead.cloned().collect();
        let one = self.dice.pick(&living).cloned();
        let gone = self.dice.pick(&dead).cloned();
        match (self.dice.below(14), one, gone) {
            (0..=2, Some(one), _) if living.len() > 1 => {
                self.town.kill(&one);
            }
            (3..=5, _, Some(gone)) => {
                // Free some disk space first, because a node does not start with a full disk.
                host(&mut self.town, &gone).disk.full = false;
                self.town.start(&gone);
            }
            (6, Some(one), _) => {
                let other = self.dice.pick(&self.names).cloned().unwrap_or_default();
                self.town.partition(&[&one, &other]);
            }
            (7, ..) => {
                self.town.heal();
            }
            (8, ..) => {
                let percent = self.dice.below(40) as u32;
                self.town.lose_percent(percent);
            }
            (9, Some(one), _) => {
                self.town.stop(&one).run(ms(500)).resume(&one);
            }
            (10, Some(one), _) => {
                let full = &mut host(&mut self.town, &one).disk.full;
                *full = !*full;
            }
            (11, _, Some(gone)) if self.wiped.is_none() => {
                let place = self.town.place(&gone);
                self.town.world.renew(place);
                self.wiped = Some(place);
            }
            _ => {}
        }
        self.note_answers();
    }

    fn write(&mut self) {
        let living = self.living();
        let Some(on) = self.dice.pick(&living).cloned() else {
            return;
        };
        let name = format!("k{}", self.dice.below(30));
        let bytes = match self.dice.below(12) {
            0 => 200_000,
            1 => 3_000,
            _ => self.dice.below(100),
        };
        let mut value = self.dice.draw().to_be_bytes().to_vec();
        value.resize(8 + bytes as usize, b'v');
        let acks = match self.dice.below(4) {
            0 => Acks::Count(2),
            1 => Acks::All,
            _ => Acks::Here,
        };
        let deletes = self.dice.chance(250_000);
        let entry_key = key(&name);
        let place = self.town.place(&on);
        let life = self.town.resident(&on).life();
        let taken = self.town.with(&on, |peer, now| {
            if deletes {
                peer.delete(now, &entry_key, acks)
            } else {
                // A put is accepted even if the tombstone memory is full.
                let write = Write::put(&entry_key, &value);
                Ok(Some(peer.write(now, write, acks).unwrap()))
            }
        });
        let taken = match taken {
            Err(WriteError::TombstonesFull { .. }) => {
                self.refused += 1;
                None
            }
            taken => taken.unwrap(),
        };
        if let Some(pending) = taken {
            self.deeds.push(Deed {
                key: name,
                version: pending.version,
                value: (!deletes).then_some(value),
                place,
                life,
                ticket: pending.ticket,
                acked: 0,
            });
        }
    }

    /// Records which writes were acknowledged since the last call.
    fn note_answers(&mut self) {
        for answer in std::mem::take(&mut self.town.world.deeds) {
            let Ok(written) = answer.result else { continue };
            let asked = (answer.place, answer.life, answer.ticket);
            let deed = self
                .deeds
                .iter_mut()
                .find(|deed| (deed.place, deed.life, deed.ticket) == asked);
            deed.unwrap().acked = written.acked;
        }
    }

    /// Ends all faults and starts all nodes. Then waits until they have the same entries.
    fn end(&mut self) {
        self.town.heal().lose_percent(0);
        let living = self.living();
        for name in self.names.clone() {
            host(&mut self.town, &name).disk.full = false;
            if !living.contains(&name) {
                self.town.start(&name);
            }
        }
        let names: Vec<&str> = self.names.iter().map(String::as_str).collect();
        let agreed = self
            .town
            .until(secs(EQUAL_WITHIN), |town| equal(town, &names));
        let states = names.iter().map(|name| shelf::shared(&self.town, name));
        let seed = self.seed;
        assert!(
            agreed.is_some(),
            "not equal, DUI_SEEDS={seed}..{}: {:#?}",
            seed + 1,
            states.collect::<Vec<_>>()
        );
        self.town.run(secs(1));
        self.note_answers();
    }

    /// Asserts that the disks of all nodes have the same entries, and returns these entries.
    fn held(&mut self) -> Held {
        let name = self.names[0].clone();
        for other in &self.names {
            let disks = [&name, other].map(|name| {
                let entries = self.town.resident(name).disk.entries.values();
                let states = entries.map(|entry| (entry.key().to_owned(), entry.version()));
                states.collect::<BTreeSet<_>>()
            });
            assert_eq!(disks[0], disks[1], "disks differ, seed {}", self.seed);
        }
        let entries = self.town.resident(&name).disk.entries.values();
        let held = entries.map(|entry| {
            let value = (entry.kind() == Kind::Value).then(|| entry.value().to_vec());
            (entry.key().to_owned(), (entry.version(), value))
        });
        held.collect()
    }

    fn told_in_order(&self) -> Result<(), String> {
        let mut names = self.names.iter();
        names.try_for_each(|name| versions_never_go_back(self.town.events(name)))
    }
}

// --- checkers ---

fn check(held: &Held, deeds: &[Deed], wiped: Option<Place>) -> Result<(), String> {
    nothing_is_held_that_nobody_wrote(held, deeds)?;
    no_acknowledged_write_is_lost(held, deeds, wiped)
}

/// Checks that each stored entry has the version and the value of one of the writes in `deeds`.
fn nothing_is_held_that_nobody_wrote(held: &Held, deeds: &[Deed]) -> Result<(), String> {
    let written: BTreeMap<(&str, Version), &Option<Vec<u8>>> = deeds
        .iter()
        .map(|deed| ((deed.key.as_str(), deed.version), &deed.value))
        .collect();
    for (key, (version, value)) in held {
        if written.get(&(key.as_str(), *version)) != Some(&value) {
            return Err(format!("{key} holds what nobody wrote, at {version:?}"));
        }
    }
    Ok(())
}

/// The stored version of a key must be at least as new as each acknowledged write or delete of this
/// key. There is one exception: a write can be lost if the only node that stored it has lost its
/// disk.
fn no_acknowledged_write_is_lost(
    held: &Held,
    deeds: &[Deed],
    wiped: Option<Place>,
) -> Result<(), String> {
    for deed in deeds.iter().filter(|deed| deed.acked > 0) {
        let excused = deed.acked == 1 && wiped == Some(deed.place);
        let kept = held
            .get(&deed.key)
            .is_some_and(|(version, _)| *version >= deed.version);
        if !kept && !excused {
            let now = held.get(&deed.key).map(|(version, _)| version);
            return Err(format!(
                "an acknowledged write of {} is lost: {:?} of n{} in life {}, held: {now:?}",
                deed.key, deed.version, deed.place, deed.life
            ));
        }
    }
    Ok(())
}

/// A node reports a version for each key. Between two restarts of the node, this version must never
/// decrease. For example, an old value must not come back after a delete.
fn versions_never_go_back(told: &[(Mono, Event)]) -> Result<(), String> {
    let mut newest: BTreeMap<&str, Version> = BTreeMap::new();
    for (at, event) in told {
        let Event::SharedChanged { entry, .. } = event else {
            continue;
        };
        let version = entry.version();
        let known = newest.entry(entry.key()).or_insert(version);
        if version < *known {
            return Err(format!("{} went back at {at:?}", entry.key()));
        }
        *known = version;
    }
    Ok(())
}

#[test]
fn each_checker_catches_what_it_is_for() {
    let mut story = Story::begin(1);
    let (ann, bo) = (story.names[0].clone(), story.names[1].clone());
    shelf::put(&mut story.town, "k", &ann, "v");
    story.deeds.clear();
    story.town.run(ms(100));
    let entry = story.town.resident(&bo).disk.entries["k"].clone();
    let deed = Deed {
        key: "k".into(),
        version: entry.version(),
        value: Some(b"v".to_vec()),
        place: 0,
        life: 1,
        ticket: Ticket(1),
        acked: 1,
    };
    let held = story.held();
    assert!(check(&held, std::slice::from_ref(&deed), None).is_ok());
    let lost = Held::new();
    assert!(check(&lost, std::slice::from_ref(&deed), None).is_err());
    assert!(check(&lost, std::slice::from_ref(&deed), Some(0)).is_ok());
    assert!(check(&held, &[], None).is_err(), "nobody wrote it");
    let mut other = deed.clone();
    other.value = Some(b"w".to_vec());
    assert!(check(&held, &[other], None).is_err());
    let mut deleted = deed;
    deleted.version.timestamp.0 += 1;
    deleted.value = None;
    assert!(check(&held, &[deleted], None).is_err(), "it returned");

    let older = Event::SharedChanged {
        change: Change::Put,
        entry: entry.clone(),
    };
    let mut version = entry.version();
    version.timestamp.0 += 1;
    let newer = Event::SharedChanged {
        change: Change::Deleted,
        entry: dui_core::Entry::tombstone("k", version),
    };
    let at = Mono::ZERO;
    assert!(versions_never_go_back(&[(at, older.clone()), (at, newer.clone())]).is_ok());
    assert!(versions_never_go_back(&[(at, newer), (at, older)]).is_err());
}

/// The range of seeds from the environment variable `DUI_SEEDS` (`A..B`). If the variable is not
/// set, returns a default range.
fn seeds() -> std::ops::Range<u64> {
    let Ok(range) = std::env::var("DUI_SEEDS") else {
        return 0..40;
    };
    let (from, to) = range.split_once("..").expect("DUI_SEEDS=A..B");
    from.parse().expect("a number")..to.parse().expect("a number")
}
