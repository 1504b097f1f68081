//! Future: nodes whose clocks were wrong by more than a day return when the clocks are right.

use dui_core::wire::{MemberInfo, MemberRecord, Packet};
use dui_core::{Event, Incarnation, Keyring, MemberState, RunId};
use dui_sim::{Dice, EPOCH_MS, Town, ms, secs};

use crate::shelf::{equal, get, put};
use crate::thief::{self, HONEST, MANAGERS};
use crate::{HOUR_MS, say, stranger};

const DAY_MS: i64 = 24 * HOUR_MS;
const THREE: [&str; 3] = ["ann", "bo", "cy"];

fn incarnation(town: &Town, name: &str) -> Incarnation {
    town.peer(name).this().member.incarnation
}

fn restart(town: &mut Town, names: &[&str], ahead_ms: i64) {
    for name in names {
        town.kill(name);
    }
    for name in names {
        town.set_clock_ahead(name, ahead_ms).start(name);
    }
}

fn set_clocks(town: &mut Town, names: &[&str], ahead_ms: i64) {
    for name in names {
        town.set_clock_ahead(name, ahead_ms);
    }
}

/// Waits until no incarnation is in the future, and each node lists each other one as alive, with
/// its true incarnation.
#[track_caller]
fn reunite(town: &mut Town, names: &[&str], story: &str) {
    let is_known = |town: &Town, name: &str| {
        let truth = (MemberState::Alive, incarnation(town, name));
        let knows = |viewer: &&str| {
            let listed = town.peer(viewer).member(town.id(name));
            listed.is_some_and(|it| (it.state, it.incarnation) == truth)
        };
        truth.1.0 < EPOCH_MS + DAY_MS as u64 && names.iter().all(knows)
    };
    let has_happened = (0..90).any(|_| {
        town.run(secs(1));
        names.iter().all(|name| is_known(town, name))
    });
    assert!(has_happened, "{story}");
}

#[test]
fn nodes_that_started_ahead_return_with_or_without_a_restart() {
    for seed in 0..12 {
        let mut town = Town::new(seed);
        thief::found(&mut town, &thief::private(&[1]));
        let wrong = &MANAGERS[..1 + seed as usize % 3];
        let ahead_ms = [30, 3_650][seed as usize / 6] * DAY_MS;
        restart(&mut town, wrong, ahead_ms);
        town.run(secs(30));
        let listed = town.peer("will").member(town.id("ann")).unwrap();
        assert!(listed.incarnation < incarnation(&town, "ann"), "refused");
        match seed % 2 {
            0 => restart(&mut town, wrong, 0),
            _ => set_clocks(&mut town, wrong, 0),
        }
        reunite(&mut town, &HONEST, &format!("seed {seed}"));
    }
}

#[test]
fn a_member_that_has_accepted_the_high_number_takes_the_low_one_when_its_clock_is_set() {
    for (seed, leaves) in [(1, false), (2, true)] {
        let mut town = Town::of(seed, THREE);
        restart(&mut town, &THREE, 30 * DAY_MS);
        town.run(secs(10));
        if leaves {
            town.with("ann", |peer, now| peer.leave(now));
            restart(town.run(secs(5)), &["ann"], 0);
        }
        for name in THREE {
            town.set_clock_ahead(name, 0).run(secs(70));
        }
        reunite(&mut town, &THREE, &format!("seed {seed}"));
    }
}

#[test]
fn one_clock_that_is_behind_lowers_no_incarnation_and_no_timestamp() {
    let mut town = Town::of(3, ["ann", "bo"]);
    let written = put(&mut town, "colour", "ann", "blue").version;
    let before = incarnation(town.run(secs(1)), "ann");
    town.set_clock_ahead("ann", -90 * DAY_MS).run(secs(60));
    assert_eq!(incarnation(&town, "ann"), before);
    let stored = town.with("ann", |peer, now| peer.entry(now, "colour"));
    assert_eq!(stored.unwrap().version(), written);
}

#[test]
fn clocks_that_boot_in_1970_together_lower_nothing() {
    let mut town = Town::of(4, THREE);
    let before = incarnation(&town, "ann");
    restart(&mut town, &THREE, -(EPOCH_MS as i64));
    assert!(incarnation(town.run(secs(30)), "ann") > before);
    set_clocks(&mut town, &THREE, 0);
    reunite(&mut town, &THREE, "1970");
}

#[test]
fn two_that_had_left_and_were_behind_together_rise_above_their_goodbyes() {
    let mut town = Town::of(5, THREE);
    for name in ["ann", "bo"] {
        town.with(name, |peer, now| peer.leave(now));
    }
    // After an hour, "cy" no longer lists them, and remembers only the incarnations that left.
    town.run(secs(5)).set_clock_ahead("cy", 2 * HOUR_MS);
    town.run(secs(70)).set_clock_ahead("cy", 0);
    assert_eq!(town.belief("cy", "ann"), None);
    restart(&mut town, &["ann", "bo"], -90 * DAY_MS);
    assert!(incarnation(town.run(secs(30)), "ann").0 < EPOCH_MS);
    set_clocks(&mut town, &THREE, 0);
    reunite(&mut town, &THREE, "behind together");
}

#[test]
fn a_forged_time_changes_no_incarnation_and_a_forged_number_is_still_refused() {
    let mut town = Town::of(6, THREE);
    let before = THREE.map(|name| incarnation(&town, name));
    let (id, from) = stranger(1);
    for days in [-90, 2, 3_650] {
        let told_ms = EPOCH_MS.saturating_add_signed(days * DAY_MS);
        let mut packet = Packet::new(id);
        packet.probe.clock = Some(told_ms);
        for state in [MemberState::Alive, MemberState::Suspect, MemberState::Left] {
            let info = MemberInfo {
                incarnation: Incarnation(told_ms),
                ..town.peer("ann").record().info
            };
            packet.members.records.push(MemberRecord { info, state });
        }
        for name in THREE {
            say(&mut town, name, from, &packet);
        }
    }
    town.run(secs(10));
    assert_eq!(THREE.map(|name| incarnation(&town, name)), before);
    reunite(&mut town, &THREE, "forged");
}

#[test]
fn only_a_manager_itself_corrects_its_incarnation() {
    let mut town = Town::new(7);
    thief::found(&mut town, &thief::private(&[1]));
    restart(&mut town, &HONEST, 30 * DAY_MS);
    town.run(secs(10)).set_clock_ahead("will", 0);
    let info = MemberInfo {
        run: RunId(1),
        incarnation: Incarnation(EPOCH_MS),
        ..town.peer("ann").record().info
    };
    let (mut packet, state) = (Packet::new(town.id("thief")), MemberState::Alive);
    packet.members.records.push(MemberRecord { info, state });
    thief::send(&mut town, "will", &packet, None);
    let listed = town.peer("will").member(town.id("ann")).unwrap();
    assert_eq!(listed.incarnation, incarnation(&town, "ann"));
}

#[test]
fn a_node_that_has_corrected_its_incarnation_outlives_a_later_clone() {
    let mut town = Town::of(8, THREE);
    restart(&mut town, &["ann"], 30 * DAY_MS);
    restart(&mut town, &["ann"], 0);
    reunite(&mut town, &THREE, "the original");
    town.run(secs(5))
        .reserve("copy", "town", Keyring::default());
    town.copy_identity("ann", "copy")
        .start("copy")
        .run(secs(30));
    let has_ended = |name| {
        let mut events = town.events(name).iter();
        events.any(|(_, event)| matches!(event, Event::Fatal(_)))
    };
    assert_eq!((has_ended("ann"), has_ended("copy")), (false, true));
}

#[test]
fn a_write_from_the_future_is_stamped_anew_on_each_node_and_never_returns_from_a_disk() {
    let mut town = Town::of(9, THREE);
    restart(&mut town, &THREE, 20 * DAY_MS);
    town.run(secs(10));
    put(&mut town, "colour", "ann", "early");
    town.run(secs(1));
    restart(&mut town, &THREE, 0);
    town.run(secs(20));
    put(&mut town, "colour", "ann", "late");
    for _ in 0..2 {
        assert!(equal(town.run(secs(20)), &THREE));
        assert_eq!(get(&mut town, "colour", "cy").as_deref(), Some("late"));
        restart(&mut town, &THREE, 0);
    }
}

#[test]
fn a_write_that_is_stamped_anew_late_replaces_no_newer_one() {
    for (seed, (writer, is_off)) in [("ann", false), ("ann", true), ("cy", false), ("cy", true)]
        .into_iter()
        .enumerate()
    {
        let mut town = Town::of(seed as u64, THREE);
        restart(&mut town, &THREE, 20 * DAY_MS);
        put(town.run(secs(10)), "colour", writer, "early");
        town.run(secs(1));
        if is_off {
            town.kill("cy");
        }
        restart(&mut town, &["ann", "bo"], 0);
        town.run(secs(30)).partition(&["cy"]);
        put(&mut town, "colour", "ann", "late");
        town.run(secs(5)).set_clock_ahead("cy", 0).heal();
        if is_off {
            town.start("cy");
        }
        assert!(equal(town.run(secs(120)), &THREE), "seed {seed}");
        let colour = get(&mut town, "colour", "cy");
        assert_eq!(colour.as_deref(), Some("late"), "seed {seed}");
    }
}

#[test]
fn whatever_the_clocks_have_done_all_are_members_once_they_are_right() {
    let seeds = std::env::var("DUI_CLOCK_SEEDS").map_or(20, |it| it.parse().unwrap());
    for seed in 0..seeds {
        let (mut town, mut dice) = (Town::new(seed), Dice::new(seed));
        thief::found(&mut town, &thief::private(&[1]));
        town.kill("thief");
        for _ in 0..8 {
            let some: Vec<&str> = HONEST.into_iter().filter(|_| dice.below(2) == 0).collect();
            let ahead_ms = dice.pick(&[-90, 0, 0, 2, 30, 3_650]).unwrap() * DAY_MS;
            match dice.below(2) {
                0 => restart(&mut town, &some, ahead_ms),
                _ => set_clocks(&mut town, &some, ahead_ms),
            }
            town.run(ms(dice.below(20_000)));
        }
        set_clocks(&mut town, &HONEST, 0);
        reunite(&mut town, &HONEST, &format!("seed {seed}"));
    }
}
