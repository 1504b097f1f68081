//! Stories: how a cluster behaves in everyday situations.

#![allow(clippy::unwrap_used)]

use dui_core::{Event, ForgetError, ForgetReason, Input, Keyring, MemberState};
use dui_sim::{Town, key, ms, secs};

// --- nodes find one another ---

#[test]
fn ten_nodes_find_each_other_by_multicast_within_moments() {
    for seed in 0..10 {
        let mut town = Town::new(seed);
        for place in 0..10 {
            town.move_in(&format!("n{place}"));
        }
        let took = town.until(secs(2), |town| {
            (0..10).all(|place| town.alive(&format!("n{place}")).len() == 10)
        });
        let took = took.unwrap_or_else(|| panic!("not in 2 s, seed {seed}"));
        assert!(took <= ms(150), "{took:?}, seed {seed}");
    }
}

#[test]
fn a_hundred_nodes_joined_by_one_seed_see_one_another() {
    for (seed, keys) in [(1, Keyring::default()), (2, key(7))] {
        let mut town = Town::new(seed);
        town.world.network.multicast = false;
        town.move_in_with("n0", "town", keys.clone());
        let first = town.address("n0");
        for place in 1..100 {
            let name = format!("n{place}");
            town.move_in_with(&name, "town", keys.clone());
            town.with(&name, |peer, now| {
                let addresses = vec![first];
                peer.handle(
                    now,
                    Input::Candidates {
                        provider: "static",
                        addresses,
                    },
                );
            });
        }
        let took = town.until(secs(5), |town| {
            (0..100).all(|place| town.alive(&format!("n{place}")).len() == 100)
        });
        assert!(took.is_some_and(|took| took < ms(600)), "{took:?}");
    }
}

#[test]
fn islands_that_come_within_reach_become_one_cluster() {
    let mut town = Town::new(3);
    for name in ["ann", "bo", "cy", "dee", "eve", "flo"] {
        town.move_in(name);
    }
    town.partition(&["ann", "bo", "cy"]);
    town.run(secs(60));
    assert_eq!(town.alive("ann").len(), 3);
    assert_eq!(town.alive("dee").len(), 3);
    town.heal();
    let took = town.until(secs(20), |town| {
        town.alive("ann").len() == 6 && town.alive("flo").len() == 6
    });
    assert!(took.is_some_and(|took| took < secs(6)), "{took:?}");
}

/// After the partition, one node of each group receives a beacon from the other group. The
/// remaining nodes must learn of the other group without waiting for probes.
#[test]
fn two_clusters_that_find_each_other_are_one_soon_after() {
    let names: Vec<String> = (0..10).map(|place| format!("n{place}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut times = Vec::new();
    for seed in 0..40 {
        let mut town = Town::new(seed);
        for name in &names {
            town.move_in(name);
        }
        town.partition(&names[..5]).run(secs(20)).heal();
        let one = |town: &Town| names.iter().all(|name| town.alive(name).len() == 10);
        times.push(town.until(secs(20), one).unwrap());
    }
    times.sort();
    assert!(times[39] < ms(1_500), "{times:?}");
}

#[test]
fn a_node_that_restarts_without_multicast_finds_its_peers_from_memory() {
    let mut town = Town::of(4, ["ann", "bo", "cy"]);
    town.run(secs(10));
    assert_eq!(town.known("bo").len(), 2);
    town.world.network.multicast = false;
    town.kill("bo").run(secs(2)).start("bo");
    let took = town.until(secs(5), |town| {
        town.alive("bo").len() == 3 && town.alive("ann").len() == 3
    });
    assert!(took.is_some(), "bo is alone");
}

// --- nodes notice a failure ---

#[test]
fn a_crash_is_known_to_all_within_moments() {
    for seed in 0..5 {
        let mut town = Town::of_size(seed, 30);
        town.kill("n7");
        let took = town.until(secs(2), |town| {
            (0..30)
                .filter(|place| *place != 7)
                .all(|place| town.belief(&format!("n{place}"), "n7") == Some(MemberState::Failed))
        });
        assert!(
            took.is_some_and(|took| took < ms(100)),
            "{took:?}, seed {seed}"
        );
    }
}

#[test]
fn a_crash_of_two_nodes_needs_no_witness() {
    let mut town = Town::of(1, ["ann", "bo"]);
    town.kill("bo");
    let took = town.until(secs(2), |town| {
        town.belief("ann", "bo") == Some(MemberState::Failed)
    });
    assert!(took.is_some_and(|took| took < ms(100)), "{took:?}");
}

#[test]
fn several_crashes_at_once_are_all_known_soon() {
    let mut town = Town::of_size(9, 20);
    let dead = ["n2", "n3", "n4", "n5", "n6"];
    for name in dead {
        town.kill(name);
    }
    let took = town.until(secs(8), |town| {
        dead.iter()
            .all(|name| town.belief("n0", name) == Some(MemberState::Failed))
    });
    assert!(took.is_some_and(|took| took < ms(500)), "{took:?}");
}

fn is_proven_dead(town: &Town, viewer: &str, member: &str) -> bool {
    let member = town.peer(viewer).member(town.id(member));
    member.is_some_and(|member| member.crashed)
}

/// Finds the first `MemberFailed` event that `viewer` reported. Returns whether this event is
/// marked as a proven crash, or `None` if there is no such event.
fn is_told_of_a_crash(town: &Town, viewer: &str) -> Option<bool> {
    let mut events = town.events(viewer).iter();
    events.find_map(|(_, event)| match event {
        Event::MemberFailed(member) => Some(member.crashed),
        _ => None,
    })
}

/// Managers must distinguish a crashed voter from an unreachable voter. An unreachable voter can
/// return. A crashed voter never returns if it has no disk.
#[test]
fn a_crash_is_told_apart_from_silence() {
    for seed in 0..20 {
        let mut town = Town::of_size(seed, 8);
        town.kill("n3");
        let all = |town: &Town| {
            let mut others = (0..8).filter(|place| *place != 3);
            others.all(|place| is_proven_dead(town, &format!("n{place}"), "n3"))
        };
        let took = town.until(secs(5), all);
        assert!(took.is_some(), "all know that it is dead, seed {seed}");
        assert_eq!(is_told_of_a_crash(&town, "n0"), Some(true), "seed {seed}");

        // Second case: at first the network sends no ICMP errors or resets, so the dead node "n3"
        // only seems unreachable. When the test enables these errors, the next attempt to reach
        // "n3" proves the crash.
        let mut town = Town::of_size(seed, 8);
        town.world.network.evidence = false;
        town.kill("n3").run(secs(20));
        assert_eq!(town.belief("n0", "n3"), Some(MemberState::Failed));
        assert!(!is_proven_dead(&town, "n0", "n3"), "silence is no proof");
        assert_eq!(is_told_of_a_crash(&town, "n0"), Some(false), "seed {seed}");
        town.world.network.evidence = true;
        let took = town.until(secs(60), all);
        assert!(took.is_some(), "the proof is told, seed {seed}");
    }
}

/// Two of three nodes die at the same time. So the survivor gets ICMP errors, but no other node can
/// confirm these errors.
#[test]
fn a_refusal_that_nobody_can_confirm_is_proof_on_loopback_alone() {
    for seed in 0..20 {
        let names = ["ann", "bo", "cy"];
        for mut town in [Town::on_loopback(seed, names), Town::of(seed, names)] {
            let loopback = town.address("ann").ip().is_loopback();
            // No suspicion can time out within 1.5 s. So if a member is declared failed in this
            // time, the reason must be its closed port.
            town.kill("bo").kill("cy").run(ms(1_500));
            for dead in ["bo", "cy"] {
                let proven = is_proven_dead(&town, "ann", dead);
                assert_eq!(proven, loopback, "{dead}, seed {seed}");
            }
        }
    }
}

#[test]
fn a_member_that_is_only_cut_off_is_never_proven_dead() {
    for seed in 0..20 {
        let mut town = Town::of_size(seed, 6);
        town.partition(&["n3"]).run(secs(90));
        assert_eq!(town.belief("n0", "n3"), Some(MemberState::Failed));
        assert!(!is_proven_dead(&town, "n0", "n3"), "seed {seed}");
    }
}

/// If a member does not answer, it is declared failed, even without other evidence of a crash. SWIM
/// has the same rule.
#[test]
fn silence_alone_makes_failed_in_the_end() {
    let mut town = Town::of_size(2, 10);
    town.world.network.evidence = false;
    town.kill("n3");
    let took = town.until(secs(30), |town| {
        (0..10)
            .filter(|place| *place != 3)
            .all(|place| town.belief(&format!("n{place}"), "n3") == Some(MemberState::Failed))
    });
    assert!(took.is_some_and(|took| took < secs(6)), "{took:?}");
    let counters = town.peer("n0").counters();
    assert_eq!((counters.suspicions, counters.failures), (1, 1));
    assert!(counters.round_trips.count() > 0, "the others answer it");
}

#[test]
fn a_suspect_who_speaks_up_is_alive_again() {
    let mut town = Town::of(7, ["ann", "bo", "cy", "dee"]);
    town.cut("ann", "bo").cut("cy", "bo").cut("dee", "bo");
    let doubted = town.until(secs(5), |town| {
        town.belief("ann", "bo") == Some(MemberState::Suspect)
    });
    assert!(doubted.is_some());
    let before = town.peer("ann").member(town.id("bo")).unwrap().incarnation;
    town.heal().run(secs(3));
    assert_eq!(town.belief("ann", "bo"), Some(MemberState::Alive));
    let after = town.peer("ann").member(town.id("bo")).unwrap().incarnation;
    assert!(after > before, "only a higher incarnation refutes");
    assert_eq!(town.anybody_failed(), None);
}

/// SWIM 3.1: one node cannot reach a member. Indirect probes show that the member is alive.
#[test]
fn unreachable_from_one_is_not_failed() {
    let mut town = Town::of_size(5, 8);
    town.cut("n1", "n2").run(secs(300));
    for viewer in 0..8 {
        let events = town.events(&format!("n{viewer}")).iter();
        let doubts = events.filter(|(_, event)| matches!(event, Event::MemberSuspect(_)));
        assert_eq!(doubts.count(), 0, "n{viewer} doubts somebody");
    }
}

#[test]
fn a_node_stopped_for_three_seconds_fails_nobody_and_is_not_failed() {
    for seed in 0..6 {
        let mut town = Town::of_size(seed, 10);
        for _ in 0..10 {
            town.stop("n4").run(secs(3)).resume("n4").run(ms(1_300));
        }
        assert_eq!(town.anybody_failed(), None, "seed {seed}");
        town.run(secs(5));
        assert_eq!(town.alive("n0").len(), 10, "seed {seed}");
    }
}

/// When a node gets no CPU time, its suspicion timers must pause. The reason is that an unread
/// refutation might be in the node's socket.
#[test]
fn a_starved_node_gives_its_suspects_the_time_that_it_missed() {
    let mut town = Town::of(5, ["ann", "bo"]);
    town.world.network.evidence = false;
    town.kill("bo");
    let doubted = town.until(secs(5), |town| {
        town.belief("ann", "bo") == Some(MemberState::Suspect)
    });
    assert!(doubted.is_some());
    let since = town.now();
    town.run(ms(1_000)).stop("ann").run(ms(1_400)).resume("ann");
    let failed = town.until(secs(5), |town| {
        town.belief("ann", "bo") == Some(MemberState::Failed)
    });
    assert!(failed.is_some());
    let doubt = town.now() - since;
    assert!(
        doubt >= ms(3_600),
        "failed after {doubt:?}, of which ann ran at most 2.8 s"
    );
}

#[test]
fn loss_of_a_third_of_all_packets_fails_nobody() {
    let mut town = Town::of_size(11, 16);
    town.lose_percent(30);
    town.run(secs(120));
    assert_eq!(town.anybody_failed(), None);
}

#[test]
fn a_partition_heals_whatever_its_length() {
    for span in [secs(10), secs(3_600)] {
        let mut town = Town::of_size(6, 10);
        town.partition(&["n0", "n1", "n2", "n3", "n4"]).run(span);
        assert_eq!(town.alive("n0").len(), 5);
        assert_eq!(town.alive("n9").len(), 5);
        town.heal();
        let took = town.until(secs(20), |town| {
            (0..10).all(|place| town.alive(&format!("n{place}")).len() == 10)
        });
        assert!(
            took.is_some_and(|took| took < secs(3)),
            "{took:?} after {span:?}"
        );
    }
}

// --- identity ---

#[test]
fn a_restarted_node_is_one_member_not_two() {
    let mut town = Town::of(8, ["ann", "bo", "cy"]);
    town.kill("bo").run(secs(1)).start("bo").run(secs(1));
    for viewer in ["ann", "bo", "cy"] {
        assert_eq!(town.peer(viewer).members().len(), 3, "{viewer}");
        assert_eq!(town.alive(viewer), ["ann", "bo", "cy"]);
    }
}

#[test]
fn a_restart_faster_than_any_doubt_is_told_all_the_same() {
    let mut town = Town::of(8, ["ann", "bo", "cy"]);
    town.world.network.evidence = false;
    let told = town.events("ann").len();
    town.kill("bo").start("bo").run(secs(1));
    let news = &town.events("ann")[told..];
    let restarted = |(_, event): &(_, Event)| matches!(event, Event::MemberAlive(member) if member.name.as_str() == "bo");
    assert!(news.iter().any(restarted), "{news:?}");
}

#[test]
fn a_new_node_at_a_dead_ones_address_takes_its_place_in_the_list() {
    let mut town = Town::of_size(12, 10);
    let old = town.id("n3");
    town.kill("n3")
        .run(secs(1))
        .replace("n3", "new")
        .run(secs(1));
    for place in (0..10).filter(|place| *place != 3) {
        let viewer = format!("n{place}");
        assert!(
            town.peer(&viewer).member(old).is_none(),
            "{viewer} lists a ghost"
        );
        assert_eq!(
            town.belief(&viewer, "new"),
            Some(MemberState::Alive),
            "{viewer}"
        );
        let story: Vec<_> = town
            .events(&viewer)
            .iter()
            .map(|(_, event)| event)
            .collect();
        let gone = story.iter().position(|event| {
            matches!(event, Event::MemberForgotten { member, reason: ForgetReason::Superseded } if member.id == old)
        });
        let come = story.iter().position(
            |event| matches!(event, Event::MemberAlive(member) if member.name.as_str() == "new"),
        );
        assert!(
            gone.unwrap() < come.unwrap(),
            "{viewer}: forgotten comes before alive"
        );
    }
}

#[test]
fn two_nodes_with_one_copied_identity_end_as_one() {
    let mut town = Town::of(13, ["ann", "bo", "cy"]);
    town.kill("cy")
        .copy_identity("bo", "cy")
        .run(secs(2))
        .start("cy")
        .run(secs(5));
    let fatal = |town: &Town, name: &str| {
        town.events(name)
            .iter()
            .any(|(_, event)| matches!(event, Event::Fatal(_)))
    };
    assert!(fatal(&town, "cy"), "cy has come later");
    assert!(!fatal(&town, "bo"));
}

#[test]
fn two_copies_without_a_witness_find_each_other_too() {
    for keys in [Keyring::default(), key(3)] {
        let mut town = Town::new(24);
        town.move_in_with("bo", "town", keys.clone());
        town.run(secs(3)).move_in_with("cy", "town", keys);
        town.kill("cy")
            .copy_identity("bo", "cy")
            .run(secs(1))
            .start("cy")
            .run(secs(20));
        let fatal = |name: &str| {
            town.events(name)
                .iter()
                .any(|(_, event)| matches!(event, Event::Fatal(_)))
        };
        assert!(fatal("cy") && !fatal("bo"), "the later one stops");
    }
}

#[test]
fn a_node_that_wakes_beside_the_copy_that_took_its_place_stops() {
    let mut town = Town::of(13, ["ann", "bo", "cy"]);
    town.kill("cy").copy_identity("bo", "cy").stop("bo");
    town.run(secs(20)).start("cy").run(secs(5));
    town.resume("bo").run(secs(10));
    let runs = |name| town.resident(name).peer().is_some();
    assert!(runs("cy") && !runs("bo"));
}

#[test]
fn who_passes_on_news_of_a_forgotten_node_is_not_taken_for_it() {
    for seed in 0..20 {
        let mut town = Town::of(seed, ["ann", "bo", "cy", "dee"]);
        let cy = town.id("cy");
        town.with("ann", |peer, now| peer.forget(now, cy, true))
            .unwrap();
        // When "cy" resumes, it announces a higher incarnation before it reads its packets.
        town.stop("cy").run(secs(2)).resume("cy").run(secs(5));
        for name in ["ann", "bo", "dee"] {
            let fatal = town
                .events(name)
                .iter()
                .any(|(_, event)| matches!(event, Event::Fatal(_)));
            assert!(!fatal, "{name} took it for itself, seed {seed}");
        }
    }
}

#[test]
fn a_forgotten_node_learns_it_and_never_comes_back() {
    let mut town = Town::of(14, ["ann", "bo", "cy"]);
    let cy = town.id("cy");
    let refused = town.with("ann", |peer, now| peer.forget(now, cy, false));
    assert_eq!(refused.unwrap_err(), ForgetError::Alive);
    town.with("ann", |peer, now| peer.forget(now, cy, true))
        .unwrap();
    town.run(secs(5));
    assert!(town.peer("bo").member(cy).is_none());
    let learned = town
        .events("cy")
        .iter()
        .any(|(_, event)| matches!(event, Event::Fatal(_)));
    assert!(learned, "its node says so");
    town.kill("cy").run(secs(1)).start("cy").run(secs(10));
    assert!(
        town.peer("ann").member(cy).is_none(),
        "refused at every incarnation"
    );
    assert!(town.peer("bo").member(cy).is_none());
}
