//! Tests: runs simulated clusters of managers, with events and faults in random order.

#![allow(clippy::unwrap_used)]

mod last_copy;
mod town;

use crate::bugs::Bug;
use town::{End, Mistake, Town};

/// The seeds of the simulated clusters. Each test uses 150 seeds, which takes
/// seconds. The environment variable DUI_TOWN_LIVES sets a different count.
fn seeds() -> std::ops::Range<u64> {
    let lives = std::env::var("DUI_TOWN_LIVES");
    0..lives.map_or(150, |lives| lives.parse().unwrap())
}

/// Runs one simulated cluster for each seed, and checks the final states. The test fails if more
/// than a quarter of the clusters need an operator in the end. A cluster on loopback must never
/// need an operator.
fn live(town: fn(u64, Option<Mistake>) -> Town) {
    let ends: Vec<_> = seeds().map(|seed| town(seed, None).live()).collect();
    let wrongs: Vec<String> = ends.iter().filter_map(|end| end.clone().err()).collect();
    assert!(wrongs.is_empty(), "{}", wrongs.join("\n"));
    let lost = ends.iter().filter(|end| **end == Ok(End::Lost)).count();
    assert!(lost <= ends.len() / 4, "{lost} of {}", ends.len());
}

#[test]
fn on_loopback_there_is_one_cluster_and_it_comes_back() {
    live(Town::on_loopback);
}

#[test]
fn on_a_network_with_partitions_the_expected_managers_create_one_cluster() {
    live(Town::of_three);
}

#[test]
fn managers_with_unlike_disks_create_one_cluster_or_say_why_not_and_elect_a_leader() {
    live(Town::of_unlike);
}

#[test]
fn no_zone_keeps_a_majority_unless_the_leader_ignores_zones() {
    for seed in seeds().step_by(10) {
        if let Err(wrong) = Town::of_three(seed, None).live_in_zones() {
            panic!("{wrong}");
        }
    }
    let ignored = Town::of_three(0, Some(Mistake::Rule(Bug::IgnoresZones))).live_in_zones();
    assert!(ignored.unwrap_err().contains("a zone keeps a majority"));
}

#[test]
fn a_copy_never_harms_the_original() {
    // Such a life takes three times as long as the others.
    let lives = seeds()
        .step_by(3)
        .map(|seed| Town::with_copies(seed, None).live_with_copies());
    let wrongs: Vec<String> = lives.filter_map(Result::err).collect();
    assert!(wrongs.is_empty(), "{}", wrongs.join("\n"));
}

#[test]
fn the_town_finds_each_way_in_which_a_copy_does_harm() {
    for (bug, what) in [
        (Bug::FollowsHighestRevision, "goes to a copy"),
        (Bug::ForgetsRivals, "goes to a copy"),
        (Bug::CopyTakesNewcomers, "goes to a copy"),
        (Bug::JoinsUnconfirmedCopy, "joins the copy"),
        (Bug::ResetsForAnyCopy, "discards its log"),
        (Bug::IgnoresRewind, "a token has gone back"),
        (Bug::RaisesOnlyItsToken, "a revision has gone back"),
        (Bug::BelievesClones, "takes clones for old volumes"),
        (Bug::FormerVoterTrustsLog, "does not serve"),
    ] {
        let towns = (0..500).map(|seed| Town::with_copies(seed, Some(Mistake::Rule(bug))));
        let mut wrongs = towns.filter_map(|town| town.live_with_copies().err());
        let found = wrongs.any(|wrong| wrong.contains(what));
        assert!(found, "{bug:?} shows in no life of a town");
    }
}

#[test]
fn a_cluster_outlives_its_only_voter_however_soon_that_one_leaves() {
    let wrongs = |bug: Option<Bug>| {
        let towns = (0..1_000).map(move |seed| Town::on_loopback(seed, bug.map(Mistake::Rule)));
        towns.filter_map(|town| town.lose_the_first().err())
    };
    if let Some(wrong) = wrongs(None).next() {
        panic!("{wrong}");
    }
    for bug in [Bug::LeaverHidesCluster, Bug::JoinsLate] {
        let found = wrongs(Some(bug)).any(|wrong| wrong.contains("the cluster has ended"));
        assert!(found, "{bug:?} shows in no life of a town");
    }
}

#[test]
fn the_town_finds_each_rule_that_is_taken_out() {
    type Begin = fn(u64, Option<Mistake>) -> Town;
    let (loopback, unlike): (Begin, Begin) = (Town::on_loopback, Town::of_unlike);
    for (town, mistake, what) in [
        (
            loopback,
            Mistake::Rule(Bug::StaysWithoutVoters),
            "does not come to rest",
        ),
        (
            loopback,
            Mistake::Rule(Bug::TrustsNews),
            "does not come to rest",
        ),
        (loopback, Mistake::IgnoresMembers, "two clusters"),
        (
            loopback,
            Mistake::Rule(Bug::NeverContinuesAlone),
            "does not come to rest",
        ),
        (loopback, Mistake::EachContinues, "two clusters"),
        (loopback, Mistake::MissesManagers, "two clusters"),
        (loopback, Mistake::NoClock, "a token has gone back"),
        (unlike, Mistake::HidesItsKind, "have bootstrapped together"),
        (unlike, Mistake::NeverWaitsLonger, "does not come to rest"),
    ] {
        // Try many seeds, because the rarest mistake has an effect only once in several
        // hundred runs.
        let lives = (0..2_000).map(|seed| town(seed, Some(mistake)).live());
        let mut wrongs = lives.filter_map(Result::err);
        let found = wrongs.any(|wrong| wrong.contains(what));
        assert!(found, "{mistake:?} shows in no life of a town");
    }
}
