//! Chaos: injects random faults into random clusters, and checks that all nodes
//! agree after the faults have ended.
//!
//! The seed determines the whole run. A failing test prints the command that repeats the run.
//! `DUI_SEEDS=A..B` selects other seeds. `dui-sim chaos` can run any number of seeds.

#![allow(clippy::unwrap_used)]

use std::sync::{Arc, Mutex};

use dui_sim::Trace;
use dui_sim::chaos::{Case, Stage};

/// The number of tests that run in parallel. Each test runs a part of the seeds.
const SHARES: u64 = 4;
const SEEDS: std::ops::Range<u64> = 0..48;

#[test]
fn whatever_happens_a_healed_cluster_agrees_again() {
    play_share(0);
}

#[test]
fn whatever_happens_a_healed_cluster_agrees_again_2() {
    play_share(1);
}

#[test]
fn whatever_happens_a_healed_cluster_agrees_again_3() {
    play_share(2);
}

#[test]
fn whatever_happens_a_healed_cluster_agrees_again_4() {
    play_share(3);
}

fn play_share(share: u64) {
    for seed in seeds().filter(|seed| seed % SHARES == share) {
        let case = Case::of(seed);
        if let Err(broken) = case.play() {
            panic!("{broken}\nrepeat: cargo run --release -p dui-sim -- {case}");
        }
    }
}

/// Each of these seeds has revealed a bug in a node or in a checker. If a change to the simulator
/// changes its random numbers, these seeds no longer reproduce their bugs.
#[test]
fn what_was_found_once_is_not_there_again() {
    for seed in [44, 107, 775, 2655, 2768, 2850, 3259, 3857] {
        assert_eq!(Case::of(seed).play().err(), None, "seed {seed}");
    }
}

#[test]
fn a_run_twice_with_one_seed_is_the_same_to_the_byte() {
    for seed in [44, 107] {
        let (first, again) = (traced(seed), traced(seed));
        assert!(first.0.len() > 10_000, "seed {seed}: {}", first.0.len());
        assert!(first == again, "seed {seed}");
        assert_ne!(first.1, traced(seed + 1).1, "seed {seed}");
    }
}

/// Runs a seed. Returns the text and the fingerprint of everything that happened.
fn traced(seed: u64) -> (String, String) {
    let text = Arc::new(Mutex::new(String::new()));
    let sink = Arc::clone(&text);
    let mut stage = Stage::new(&Case::of(seed));
    stage.world.trace = Trace::text(move |line| {
        let mut text = sink.lock().unwrap();
        text.push_str(line);
        text.push('\n');
    });
    let played = stage.play_through().unwrap();
    let text = text.lock().unwrap().clone();
    (text, played.fingerprint.unwrap())
}

fn seeds() -> std::ops::Range<u64> {
    let Ok(range) = std::env::var("DUI_SEEDS") else {
        return SEEDS;
    };
    let (from, to) = range.split_once("..").expect("DUI_SEEDS=A..B");
    from.parse().expect("a number")..to.parse().expect("a number")
}
