//! Refusals: tests ICMP errors about members that are alive. In this file, a
//! refusal is an ICMP "port unreachable" error.

#![allow(clippy::unwrap_used)]

use std::net::SocketAddr;
use std::time::Duration;

use dui_core::{Event, Input, Keyring, MemberState};
use dui_sim::{Pause, Town, key, ms, secs};

const NAMES: [&str; 10] = [
    "ann", "bo", "cy", "dee", "eve", "fay", "gus", "hal", "ida", "joe",
];

/// Returns the kind of each member event that `viewer` reported, such as "alive".
fn told(town: &Town, viewer: &str) -> Vec<&'static str> {
    let name = |event: &Event| match event {
        Event::MemberAlive(_) => Some("alive"),
        Event::MemberSuspect(_) => Some("suspect"),
        Event::MemberFailed(_) => Some("failed"),
        Event::MemberUnreachable { .. } => Some("unreachable"),
        _ => None,
    };
    let events = town.events(viewer).iter();
    events.filter_map(|(_, event)| name(event)).collect()
}

/// Starts nodes. The last node advertises a wrong address. If `refuses` is set, this address
/// belongs to a host that answers with ICMP errors. If `refuses` is not set, no host has this
/// address.
fn with_a_wrong_address(seed: u64, names: &[&str], refuses: bool, keys: &Keyring) -> Town {
    let mut town = Town::new(seed);
    let (wrong, right) = names.split_last().unwrap();
    for name in right {
        town.move_in_with(name, "town", keys.clone());
    }
    town.run(secs(5));
    let told = if refuses {
        town.reserve("nobody", "town", Keyring::default());
        town.address("nobody")
    } else {
        SocketAddr::from(([203, 0, 113, 9], 7781))
    };
    town.reserve(wrong, "town", keys.clone());
    let place = town.place(wrong);
    town.world.host_mut(place).address = told;
    town.start(wrong);
    town
}

/// Checks that all other nodes keep the last node in `names` listed as alive. Also checks that
/// these nodes report only a few events. Returns how many of these nodes learned that the address
/// of the last node is wrong.
fn settles(mut town: Town, names: &[&str], label: &str) -> usize {
    let (wrong, right) = names.split_last().unwrap();
    let count =
        |town: &Town| -> Vec<usize> { right.iter().map(|name| told(town, name).len()).collect() };
    let before = count(&town);
    for minute in 0..5 {
        let then = count(&town);
        town.run(secs(60));
        for ((now, then), name) in count(&town).iter().zip(then).zip(right) {
            let lines = now - then;
            let events = told(&town, name);
            assert!(lines <= 10, "{label}, {name}, minute {minute}: {events:?}");
        }
    }
    let mut unreachable = 0;
    for (name, before) in right.iter().zip(before) {
        let events = told(&town, name);
        let so_often = events.iter().filter(|event| **event == "unreachable");
        let so_often = so_often.count();
        assert!(so_often <= 1, "{label}, {name}: {events:?}");
        unreachable += so_often;
        let why = town.peer(name).why(town.id(wrong)).unwrap();
        let known = why.story.iter().any(|line| line.what == "unreachable");
        assert!(known || so_often == 0, "{label}, {name}: {:?}", why.story);
        assert_eq!(
            town.belief(name, wrong),
            Some(MemberState::Alive),
            "{label}, {name}: {:?}",
            &events[before..]
        );
    }
    let then = count(&town);
    town.run(secs(120));
    assert_eq!(count(&town), then, "{label}: the view settles");
    unreachable
}

#[test]
fn a_member_that_speaks_is_not_crashed_by_refusals_of_its_address() {
    for seed in 0..4 {
        for keys in [Keyring::default(), key(7)] {
            for names in [&NAMES[..2], &NAMES[..3], &NAMES[..]] {
                let label = format!("seed {seed}, {} nodes", names.len());
                let town = with_a_wrong_address(seed, names, true, &keys);
                let unreachable = settles(town, names, &label);
                assert_eq!(unreachable, names.len() - 1, "{label}");
            }
        }
    }
}

#[test]
fn nor_is_it_failed_again_and_again_where_its_address_is_silent() {
    for seed in 10..14 {
        for names in [&NAMES[..2], &NAMES[..3], &NAMES[..]] {
            let label = format!("seed {seed}, {} nodes", names.len());
            let town = with_a_wrong_address(seed, names, false, &key(7));
            let unreachable = settles(town, names, &label);
            assert_eq!(unreachable, names.len() - 1, "{label}");
        }
    }
}

/// One member advertises a wrong address. In a large cluster, a node rarely gets packets from this
/// member. So the node has no direct proof that the member is alive. Even so, the node must report
/// only a few member events.
#[test]
fn among_many_a_wrong_address_is_seldom_news() {
    let names: Vec<String> = (0..64).map(|number| format!("n{number}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    for refuses in [true, false] {
        let mut town = with_a_wrong_address(20, &names, refuses, &key(7));
        town.run(secs(60));
        let before = told(&town, "n0").len();
        town.run(secs(240));
        let events = told(&town, "n0");
        assert!(events.len() - before <= 16, "{:?}", &events[before..]);
    }
}

#[test]
fn who_speaks_at_a_wrong_address_and_vanishes_is_missed_all_the_same() {
    for refuses in [true, false] {
        let mut town = with_a_wrong_address(30, &NAMES, refuses, &key(7));
        town.run(secs(300));
        let place = town.place("joe");
        town.world.vanish(place);
        let missed = town.until(secs(120), |town| {
            let missed = |name: &&str| town.belief(name, "joe") == Some(MemberState::Failed);
            NAMES[..9].iter().all(missed)
        });
        assert!(missed.is_some());
    }
}

#[test]
fn a_member_that_gets_its_right_address_crashes_as_soon_as_any() {
    let mut town = with_a_wrong_address(31, &NAMES, true, &key(7));
    town.run(secs(60));
    let outer = town.resident("joe").outer;
    town.readdress("joe", outer).run(secs(5)).kill("joe");
    let known = town.until(secs(1), |town| {
        town.belief("ann", "joe") == Some(MemberState::Failed)
    });
    assert!(known.is_some());
}

/// Sends forged ICMP errors to these nodes. The errors claim that the port of `victim`, a live
/// member, is closed. `quoted` is the part of the error that repeats the refused packet.
fn forge(town: &mut Town, victim: &str, names: &[&str], quoted: &[u8]) {
    let peer = town.address(victim);
    for name in names {
        town.with(name, |node, now| {
            node.handle(now, Input::Unreachable { peer, quoted });
        });
    }
}

fn forged_for(town: &mut Town, quoted: &[u8], span: Duration) {
    let end = town.now() + span;
    while town.now() < end {
        forge(town, "ann", &NAMES[1..], quoted);
        town.run(Duration::from_millis(2));
    }
}

#[test]
fn refusals_that_quote_nothing_of_ours_are_no_evidence() {
    // An ICMP error includes the beginning of the packet that caused the error. Test four kinds of
    // included data: a packet of another cluster, an unencrypted packet, a UDP header, and no data.
    let mut foreign = [1; 64];
    foreign[1..5].copy_from_slice(&[9; 4]);
    for quoted in [&foreign[..], &[1, 0, 0, 0, 0, 7, 7, 7], &[1; 8], &[]] {
        let mut town = Town::new(40);
        for name in NAMES {
            town.move_in_with(name, "town", key(7));
        }
        town.run(secs(5));
        let before = town.peer("bo").counters().probes_sent;
        forged_for(&mut town, quoted, secs(5));
        assert_eq!(town.anybody_failed(), None);
        let counters = town.peer("bo").counters();
        assert!(counters.dropped.unreachable > 2_000, "{counters:?}");
        assert!(counters.probes_sent - before < 20, "it asks nobody");
        let why = town.peer("bo").why(town.id("ann")).unwrap();
        assert!(why.story.iter().all(|line| line.what != "refused"));
    }
}

#[test]
fn in_clear_an_answer_overrules_what_anybody_can_make_up() {
    for names in [&NAMES[..2], &NAMES[..3], &NAMES[..]] {
        let mut town = Town::new(41);
        for name in names {
            town.move_in(name);
        }
        town.run(secs(5));
        let before = town.sent();
        let end = town.now() + secs(30);
        while town.now() < end {
            forge(&mut town, "ann", &names[1..], &[1, 0, 0, 0, 0, 7]);
            town.run(Duration::from_millis(2));
        }
        assert_eq!(town.anybody_failed(), None, "{} nodes", names.len());
        let sent = (town.sent() - before) as usize;
        assert!(sent < names.len() * 1_000, "{sent} packets: it amplifies");
        // The other nodes must still detect a real crash. Even if they ignore all ICMP errors,
        // their suspicion of "ann" times out.
        town.kill("ann");
        let known = town.until(secs(15), |town| {
            town.belief("bo", "ann") == Some(MemberState::Failed)
        });
        assert!(known.is_some());
    }
}

#[test]
fn what_was_quoted_once_is_no_evidence_again() {
    let mut town = Town::new(42);
    for name in &NAMES[..3] {
        town.move_in_with(name, "town", key(7));
    }
    town.run(secs(5));
    // An attacker on the path can read the packets, but does not drop them.
    town.world.recorded = Some(Vec::new());
    town.run(secs(20));
    let (ann, bo) = (town.address("ann"), town.address("bo"));
    let seen = town.world.recorded.take().unwrap();
    let mut seen = seen
        .into_iter()
        .filter(|(from, to, _)| (*from, *to) == (bo, ann));
    let (.., last) = seen.next_back().unwrap();
    for _ in 0..10 {
        forge(&mut town, "ann", &["bo"], &last);
        town.run(secs(1));
    }
    let why = town.peer("bo").why(town.id("ann")).unwrap();
    let refused = why.story.iter().filter(|line| line.what == "refused");
    assert!(refused.count() <= 1, "{:?}", why.story);
    assert_eq!(town.anybody_failed(), None);
}

/// Starts ten more nodes, waits for `after`, and then stops "ann" for 18 ms. (When many nodes
/// start, a real node can pause this long before it reads its packets.) During the stop, the other
/// nodes get forged ICMP errors about "ann". Returns whether any node reported a failure.
fn fails_by_a_pause(seed: u64, after: Duration) -> bool {
    let mut town = Town::new(seed);
    for name in NAMES {
        town.move_in(name);
    }
    town.run(secs(15));
    let newcomers: Vec<_> = (0..10).map(|number| format!("n{number}")).collect();
    for name in &newcomers {
        town.move_in(name).run(ms(30));
    }
    town.run(after);
    let others = newcomers.iter().map(String::as_str);
    let others: Vec<_> = others.chain(NAMES.into_iter().skip(1)).collect();
    let ann = town.place("ann");
    town.world.pause(ann, Pause::Stopped);
    for _ in 0..18 {
        forge(&mut town, "ann", &others, &[1, 0, 0, 0, 0, 7]);
        town.run(ms(1));
    }
    town.world.pause(ann, Pause::No);
    town.run(secs(1));
    town.anybody_failed().is_some()
}

#[test]
fn while_many_nodes_start_a_member_may_pause_before_it_overrules_a_refusal() {
    let fails = |after| (0..10).any(|seed| fails_by_a_pause(seed, after));
    assert!(!fails(ms(100)));
    assert!(fails(secs(15)), "at other times, it has to answer sooner");
}
