//! The simulator: the real machines of this crate, the real roster and real peers, in virtual time.
//!
//! `cluster` has the hosts, and a model of Raft. `shell` does the I/O of the machines, as a node
//! does. `links` cuts hosts from the leader. `trial` plays faults, ends them, and checks the outcome. `DUI_TRUST_SEEDS=A..B` chooses the
//! seeds.

#![allow(clippy::unwrap_used)]

mod cluster;
mod links;
mod lives;
mod prepared;
mod shell;
mod stories;
mod trial;

use crate::bugs::{Bug, PLANTED};

fn seeds() -> std::ops::Range<u64> {
    let seeds = std::env::var("DUI_TRUST_SEEDS").unwrap_or("0..50".into());
    let (first, end) = seeds.split_once("..").expect("A..B");
    first.parse::<u64>().unwrap()..end.parse().unwrap()
}

#[test]
fn once_the_faults_end_every_honest_host_is_a_member_and_no_expelled_one() {
    let failed = seeds().filter_map(|seed| Some((seed, trial::run(seed).err()?)));
    assert_eq!(Vec::from_iter(failed.take(10)), []);
}

#[test]
fn each_planted_bug_is_found() {
    for (bug, complaint) in [
        (Bug::WaitsForNews, "is locked out"),
        (Bug::NeedsLeader, "is locked out"),
        (Bug::TrustsSeal, "has the new key"),
        (Bug::Hurries, "have lost contact"),
        (Bug::IgnoresClock, "has a certificate for another time"),
        (Bug::IgnoresMove, "has a certificate for another address"),
        (Bug::ForgetsNames, "is locked out"),
        (Bug::GivesUp, "has given up"),
        (Bug::WritesOnce, "has a problem"),
        (Bug::ConfirmsEarly, "confirms what it has not stored"),
        (Bug::CallsFew, "is locked out"),
        (Bug::OnlyQueries, "accepts other tokens"),
        (Bug::AnnouncesOnce, "has not confirmed"),
        (Bug::ConfirmsNotice, "confirms what it has not stored"),
    ] {
        PLANTED.set(Some(bug));
        let finds = |seed: &u64| trial::run(*seed).is_err_and(|it| it.contains(complaint));
        let seed = (0..400)
            .find(finds)
            .unwrap_or_else(|| panic!("{bug:?} is not found"));
        println!("seed {seed} finds {bug:?}");
        PLANTED.set(None);
        assert_eq!(
            trial::run(seed),
            Ok(()),
            "seed {seed} fails without {bug:?} too"
        );
    }
}
