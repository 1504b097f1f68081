//! Bugs: proves that each checker finds a deliberately injected bug. Also proves that the chaos
//! test triggers the bug within a few seeds.
//!
//! These tests need `--features bugs`. In each test, all nodes have the same bug. The bug
//! breaks a rule, and the checker of this rule must report a violation.

#![allow(clippy::unwrap_used)]

mod clones;
mod crowd;
mod forger;
mod shelf;
mod thief;

use std::time::Duration;

use dui_core::{Bug, Input, Keyring};
use dui_sim::chaos::{Case, shrink};
use dui_sim::check::Violation;
use dui_sim::{Town, key, secs};

/// The chaos test must find each bug within this number of seeds.
const SEEDS: u64 = 200;

/// Finds the first seed with which `bug` breaks one of these rules. The search uses only small
/// clusters.
fn first(bug: Bug, rules: &[&str]) -> (Case, Violation) {
    let found = (0..SEEDS).find_map(|seed| {
        let case = Case {
            seed,
            nodes: Some(5 + seed as usize % 8),
            bug: Some(bug),
            ..Case::default()
        };
        let broken = case.play().err()?;
        rules.contains(&broken.rule).then_some((case, broken))
    });
    found.unwrap_or_else(|| panic!("{} breaks none of {rules:?}", bug.as_str()))
}

fn is_caught_by(bug: Bug, rules: &[&str]) {
    let (case, _) = first(bug, rules);
    // Without the bug, the same plan breaks no rule.
    let innocent = Case { bug: None, ..case };
    assert_eq!(innocent.play().err(), None, "{innocent}");
}

#[test]
fn who_refutes_without_raising_its_incarnation_is_never_done() {
    is_caught_by(Bug::FlatRefutation, &["bounds", "agreement"]);
}

#[test]
fn a_duplicate_window_without_the_run_swallows_news() {
    is_caught_by(Bug::RunlessWindow, &["rumors", "agreement"]);
}

#[test]
fn a_suspicion_that_outlives_its_refutation_never_rests() {
    // With this bug, a running member is declared failed. The member refutes the failure report,
    // and is then wrongly declared failed again.
    is_caught_by(Bug::StaleSuspicion, &["answering", "agreement", "bounds"]);
}

#[test]
fn a_leaver_that_is_adopted_again_is_a_resurrection() {
    is_caught_by(Bug::AdoptedLeaver, &["resurrection"]);
}

#[test]
fn an_ack_from_anybody_at_the_address_settles_what_it_must_not() {
    is_caught_by(Bug::StrangersAck, &["answering", "agreement"]);
}

#[test]
fn older_news_take_an_incarnation_back() {
    is_caught_by(Bug::OlderWins, &["incarnations"]);
}

#[test]
fn a_leaver_that_may_fail_is_noticed() {
    is_caught_by(Bug::LeaverFails, &["leavers"]);
}

#[test]
fn a_hoard_of_old_rumors_is_noticed() {
    is_caught_by(Bug::Hoard, &["bounds"]);
}

#[test]
fn a_member_of_another_cluster_is_noticed() {
    is_caught_by(Bug::ClusterBlind, &["strangers"]);
}

#[test]
fn an_accusation_on_waking_is_noticed() {
    is_caught_by(Bug::HastyWaking, &["waking"]);
}

#[test]
fn an_event_that_is_told_twice_is_noticed() {
    is_caught_by(Bug::ToldTwice, &["rumors"]);
}

#[test]
fn views_that_stay_different_are_noticed() {
    is_caught_by(Bug::DeafDigest, &["agreement", "rumors"]);
}

#[test]
fn older_leader_news_that_replace_newer_ones_are_noticed() {
    is_caught_by(Bug::ForgetfulLeader, &["leading"]);
}

/// Runs four nodes. One of them, "dee", advertises the address of a host that refuses packets.
///
/// Returns two values. The first value is the number of events that "ann" reported in the minute
/// after "dee" started. The second value is whether "ann" accepted a forged ICMP error.
fn refused(bug: Option<Bug>) -> (usize, bool) {
    let mut town = Town::new(1);
    town.world.bug = bug;
    for name in ["ann", "bo", "cy"] {
        town.move_in_with(name, "town", key(7));
    }
    town.run(secs(5));
    let peer = town.address("cy");
    for name in ["ann", "bo"].into_iter().cycle().take(400) {
        let quoted = &[1; 40];
        town.with(name, |node, now| {
            node.handle(now, Input::Unreachable { peer, quoted });
        });
        town.run(Duration::from_micros(100));
    }
    // "cy" answers probes, so it is never declared failed. But "ann" keeps a history (`story`)
    // about "cy", and this history shows whether "ann" accepted an ICMP error.
    let why = town.peer("ann").why(town.id("cy")).unwrap();
    let forged = why.story.iter().any(|line| line.what == "refused");
    town.reserve("nobody", "town", Keyring::default());
    let wrong = town.address("nobody");
    town.reserve("dee", "town", key(7));
    let place = town.place("dee");
    town.world.host_mut(place).address = wrong;
    town.run(secs(10)).start("dee");
    let before = town.events("ann").len();
    town.run(secs(60));
    (town.events("ann").len() - before, forged)
}

#[test]
fn evidence_that_never_waits_and_refusals_that_always_count_are_noticed() {
    let (news, forged) = refused(None);
    assert!(news <= 10 && !forged, "{news} news");
    let (news, _) = refused(Some(Bug::Undamped));
    assert!(news > 10, "{news} news");
    let (_, forged) = refused(Some(Bug::AnyRefusal));
    assert!(forged);
}

#[test]
fn a_refusal_that_stands_alone_beyond_loopback_is_noticed() {
    for bug in [None, Some(Bug::LoneRefusal)] {
        let mut town = Town::of(1, ["ann", "bo", "cy"]);
        town.world.bug = bug;
        // `world.bug` applies only to nodes that start later, so restart "ann".
        town.kill("ann").start("ann").run(secs(5));
        town.kill("bo").kill("cy").run(Duration::from_millis(1_500));
        let proven = town.peer("ann").member(town.id("bo")).unwrap().crashed;
        assert_eq!(proven, bug.is_some());
    }
}

#[test]
fn what_anybody_can_draw_in_anothers_name_is_noticed() {
    let drawn = |bug| {
        let mut town = Town::new(1);
        town.world.bug = bug;
        forger::fill(&mut town, &["ann", "bo"]);
        let victim = std::net::SocketAddr::from(([203, 0, 113, 9], 7_781));
        forger::drawn(&mut town, "ann", (dui_core::NodeId(7), victim)).0
    };
    assert!(drawn(None) <= 3.0);
    assert!(drawn(Some(Bug::OpenHanded)) > 3.0);
}

#[test]
fn a_lie_that_is_believed_without_a_managers_word_is_noticed() {
    is_caught_by(Bug::GullibleNews, &["leading"]);
}

#[test]
fn a_node_that_ends_on_one_packets_word_is_noticed() {
    is_caught_by(Bug::GullibleEnd, &["endings"]);
}

#[test]
fn a_case_is_shrunk_to_what_it_takes_and_its_line_repeats_it() {
    let (case, broken) = first(Bug::AdoptedLeaver, &["resurrection"]);
    let (smaller, again) = shrink(&case, broken.clone());
    assert_eq!(again.rule, broken.rule);
    let (before, after) = (case.plan(), smaller.plan());
    assert!(after.nodes <= before.nodes && after.faults.len() < before.faults.len());
    assert!(after.faults.len() * 2 < before.faults.len(), "{smaller}");
    let numbers: Vec<usize> = after.faults.iter().map(|(number, ..)| *number).collect();
    for number in &numbers {
        let others = numbers.iter().copied().filter(|other| other != number);
        let without = Case {
            only: Some(others.collect()),
            ..smaller.clone()
        };
        let rule = without.play().err().map(|broken| broken.rule);
        assert_ne!(rule, Some(again.rule), "{smaller} needs no fault {number}");
    }
    assert_eq!(smaller.play().err(), Some(again));
    let line = smaller.to_string();
    assert!(
        line.contains("--faults") && line.ends_with("--bug adopted-leaver"),
        "{line}"
    );
}

/// In this test, the nodes together need more CPU time than the simulated machine has.
#[test]
fn newcomers_that_do_not_wait_for_answers_make_a_slow_machine_slower() {
    let slow = Duration::from_micros(50);
    let packets = |bug| {
        let mut world = dui_sim::World::new(1);
        world.bug = bug;
        crowd::arrive(world, 150, dui_sim::ms(3), slow).0
    };
    let (patient, impatient) = (packets(None), packets(Some(Bug::Impatient)));
    assert!(patient < 3.5, "{patient}");
    assert!(impatient > 3.5, "{impatient}");
}

#[test]
fn a_thief_that_is_believed_without_a_true_signature_is_noticed() {
    let harm = |bug| {
        let mut town = Town::new(1);
        town.world.bug = bug;
        thief::found(&mut town, &thief::private(&[1]));
        thief::lie(&mut town, 1);
        thief::harm(&town)
    };
    assert_eq!(harm(None), None);
    assert!(harm(Some(Bug::AnySignature)).is_some());
    assert!(harm(Some(Bug::Hearsay)).is_some_and(|harm| harm.contains("MemberFailed")));
}

#[test]
fn a_clone_that_stays_or_is_taken_for_its_original_is_noticed() {
    for (bug, what) in [
        (Bug::CloneStays, "has not outlived its clone"),
        (Bug::HastyMove, "takes a clone"),
    ] {
        let mut harms = (0..20).filter_map(|seed| {
            let mut town = Town::new(seed);
            town.world.bug = Some(bug);
            clones::harm(town, seed)
        });
        assert!(harms.any(|harm| harm.contains(what)), "{bug:?}");
    }
}
