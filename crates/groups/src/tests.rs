//! Tests: runs Raft groups under simulated faults. Correct code must pass all checks. Each
//! deliberately injected bug (`Mistake`) must fail a check.
//!
//! Set `DUI_SEEDS=A..B` to use a different range of seeds. The program `dui-groups` can run any
//! number of seeds.

use super::range;
use super::theme::Theme;
use super::trial::{Mistake, play};

const SEEDS: std::ops::Range<u64> = 0..12;
/// The number of seeds that are tried for each deliberate mistake. At least one of these
/// seeds must lead to a broken rule.
const MISTAKE_SEEDS: u64 = 100;

#[test]
fn whatever_happens_clients_learn_nothing_wrong() {
    let seeds = std::env::var("DUI_SEEDS").map(|text| range(&text).expect("DUI_SEEDS=A..B"));
    for seed in seeds.unwrap_or(SEEDS) {
        let played = play(seed, None);
        assert!(played.broken.is_empty(), "seed {seed}: {:?}", played.broken);
        let operations = played.operations;
        assert!(operations > 100, "seed {seed}: {operations}");
    }
}

/// In seed 41, a leader tries to expire a lease, and the write is refused at once. In seed 792, the
/// power fails while a snapshot is saved. In seed 5,030, a leader finishes a membership change that
/// removes this leader from the voters.
#[test]
fn trials_with_rare_faults_end_well() {
    for seed in [41, 792, 5_030] {
        let broken = play(seed, None).broken;
        assert!(broken.is_empty(), "seed {seed}: {broken:?}");
    }
}

#[test]
fn a_manager_gets_ready_if_it_becomes_the_only_voter_during_its_first_check() {
    let broken = play(1_925, None).broken;
    assert!(broken.is_empty(), "{broken:?}");
}

#[test]
fn a_former_leader_with_a_full_log_takes_records_although_its_purge_was_postponed() {
    let broken = play(8_255, None).broken;
    assert!(broken.is_empty(), "{broken:?}");
}

#[test]
fn two_runs_with_one_seed_are_the_same() {
    let (first, again) = (play(1, None), play(1, None));
    let mut both = first.story.iter().zip(&again.story);
    assert_eq!(both.find(|(one, other)| one != other), None);
    assert!(first == again);
    assert!(first.story != play(2, None).story);
}

/// Checks that the injected bug `name` violates one of `rules` for some seed. Without the bug, the
/// same seed must violate no rule.
fn is_found(name: &str, rules: &[&str]) {
    is_found_among(0..MISTAKE_SEEDS, name, rules);
}

/// Like [`is_found`]. A rare bug is sought from the first seed that shows it, which saves minutes.
fn is_found_among(mut seeds: impl Iterator<Item = u64>, name: &str, rules: &[&str]) {
    let mistake = Mistake::ALL.into_iter().find(|one| one.name() == name);
    assert!(mistake.is_some(), "{name}");
    let breaks = |seed: &u64| {
        let broken = play(*seed, mistake).broken;
        broken.iter().any(|broken| rules.contains(&broken.rule))
    };
    let seed = seeds.find(breaks);
    let seed = seed.unwrap_or_else(|| panic!("{name} breaks none of {rules:?}"));
    let innocent = play(seed, None).broken;
    assert!(innocent.is_empty(), "seed {seed}: {innocent:?}");
}

#[test]
fn reads_that_skip_the_read_index_are_found() {
    is_found("skipped-read-index", &["registers", "revisions"]);
}

#[test]
fn a_follower_that_reads_before_the_read_index_is_found() {
    is_found("unapplied-read", &["registers", "revisions"]);
}

#[test]
fn a_read_index_without_a_majority_is_found() {
    is_found_among(
        29..MISTAKE_SEEDS,
        "minority-read",
        &["registers", "revisions"],
    );
}

#[test]
fn a_write_that_is_acknowledged_before_the_sync_is_found() {
    is_found_among(
        41..MISTAKE_SEEDS,
        "early-acknowledgement",
        &["registers", "revisions"],
    );
}

#[test]
fn a_response_that_passes_for_the_whole_window_is_found() {
    is_found("acknowledged-window", &["registers", "revisions"]);
}

#[test]
fn a_lease_that_starts_anew_at_each_leader_is_found() {
    is_found("lease-restart", &["leases"]);
}

#[test]
fn a_leader_that_ends_sessions_is_found() {
    // Only these trials have holders.
    is_found_among((1..MISTAKE_SEEDS).step_by(3), "lost-sessions", &["holders"]);
}

#[test]
fn a_lost_tail_that_passes_for_a_crash_is_found() {
    is_found_among(
        24..MISTAKE_SEEDS,
        "trusted-tail",
        &["registers", "revisions"],
    );
}

#[test]
fn a_vote_during_a_repair_is_found() {
    let rules = ["registers", "revisions"];
    is_found_among(64..MISTAKE_SEEDS, "forgetful-vote", &rules);
}

#[test]
fn a_wrong_copy_that_stays_is_found() {
    is_found("ignored-hash", &["repairs"]);
}

#[test]
fn a_voter_that_is_ready_too_soon_is_found() {
    is_found("hasty-readiness", &["readiness"]);
}

#[test]
fn a_version_that_rises_too_soon_is_found() {
    is_found("assumed-version", &["versions"]);
}

#[test]
fn a_leader_that_ignores_a_held_version_is_found() {
    // Only these trials hold it.
    is_found_among(
        (7..MISTAKE_SEEDS).step_by(20),
        "ignored-hold",
        &["versions"],
    );
}

#[test]
fn a_leader_that_fills_the_disk_of_a_follower_is_found() {
    is_found("ignored-disks", &["space"]);
}

#[test]
fn a_full_store_that_refuses_deletions_is_found() {
    is_found("refused-deletion", &["deletes"]);
}

#[test]
fn a_wrong_copy_that_spreads_is_found() {
    // Only these trials corrupt a copy.
    let seeds = (109..109 + MISTAKE_SEEDS).filter(|seed| Theme::of(*seed) == Theme::Rolling);
    is_found_among(seeds, "unchecked-snapshot", &["repairs"]);
}

#[test]
fn a_new_leader_that_loses_who_and_when_is_found() {
    is_found("lost-stamps", &["stamps"]);
}
