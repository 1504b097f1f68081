//! Forgetting: tests that all nodes refuse a forgotten id. This includes nodes that join later.

#![allow(clippy::unwrap_used)]

use dui_core::{ForgetError, LeaderNews, MemberState, NodeId};
use dui_sim::{Town, secs};

fn forget(town: &mut Town, by: &str, id: NodeId) -> Result<bool, ForgetError> {
    let forgotten = town.with(by, |peer, now| peer.forget(now, id, false));
    forgotten.map(|member| member.is_some())
}

/// Whether each of these nodes refuses all of these ids.
fn all_refuse(town: &Town, names: &[&str], ids: &[NodeId]) -> bool {
    let refuses = |name: &&str| ids.iter().all(|id| town.peer(name).is_forgotten(*id));
    names.iter().all(refuses)
}

/// Builds the announcement of a leader, for a cluster with these voters.
fn news(voters: Vec<NodeId>) -> LeaderNews {
    LeaderNews {
        cluster_id: 1,
        revision: 1,
        leader: voters[0],
        term: 1,
        elected_at: 1,
        view: 1,
        voters,
        ephemeral: false,
    }
}

#[test]
fn who_comes_later_refuses_it_though_nobody_is_left_who_heard_the_operator() {
    for seed in 0..20 {
        let mut town = Town::of(seed, ["ann", "bo", "cy"]);
        let cy = town.id("cy");
        town.kill("cy").run(secs(8));
        assert_eq!(forget(&mut town, "ann", cy), Ok(true));
        town.run(secs(2));
        // "dee" and "eve" join at the same time. So each newcomer might first learn about the
        // cluster from the other newcomer, and not from an old member.
        town.move_in("dee").move_in("eve").run(secs(3));
        assert!(all_refuse(&town, &["dee", "eve"], &[cy]), "seed {seed}");
        town.kill("ann").kill("bo").run(secs(10));
        town.start("cy").run(secs(10));
        for name in ["dee", "eve"] {
            assert_eq!(town.belief(name, "cy"), None, "{name}, seed {seed}");
        }
    }
}

#[test]
fn two_sides_that_were_cut_off_refuse_what_either_has_forgotten() {
    for seed in 0..10 {
        let mut town = Town::of_size(seed, 12);
        let (one, other) = (town.id("n10"), town.id("n11"));
        town.kill("n10").kill("n11").run(secs(10));
        town.partition(&["n0", "n1", "n2"]).run(secs(15));
        assert_eq!(forget(&mut town, "n0", one), Ok(true));
        assert_eq!(forget(&mut town, "n9", other), Ok(true));
        town.heal();
        let names: Vec<String> = (0..10).map(|n| format!("n{n}")).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let agreed = |town: &Town| all_refuse(town, &names, &[one, other]);
        assert!(town.until(secs(30), agreed).is_some(), "seed {seed}");
    }
}

#[test]
fn as_many_as_there_can_be_reach_a_newcomer_in_seconds_and_one_more_is_refused() {
    let mut town = Town::of(1, ["ann"]);
    let ids: Vec<NodeId> = (1..=10_000).map(|n: u128| NodeId(n << 100 | n)).collect();
    for id in &ids {
        town.with("ann", |peer, now| peer.forget(now, *id, true))
            .unwrap();
    }
    let more = town.with("ann", |peer, now| peer.forget(now, NodeId(7), true));
    assert_eq!(more, Err(ForgetError::Full { max: 10_000 }));
    assert!(!town.peer("ann").is_forgotten(NodeId(7)));
    let again = town.with("ann", |peer, now| peer.forget(now, ids[0], true));
    assert_eq!(again, Ok(None), "that one is forgotten");

    town.run(secs(10));
    let before = town.sent();
    town.move_in("bo");
    let took = town.until(secs(20), |town| all_refuse(town, &["bo"], &ids));
    assert!(took.is_some_and(|took| took < secs(5)), "{took:?}");
    let sent = town.sent() - before;
    assert!(sent < 2_000, "{sent} packets");
    town.run(secs(10));
    let before = town.sent();
    town.run(secs(10));
    let sent = town.sent() - before;
    assert!(sent < 100, "{sent} packets where nothing is left to tell");
}

#[test]
fn who_votes_and_is_not_listed_any_more_can_be_forgotten_and_a_mistyped_id_cannot() {
    let mut town = Town::of(1, ["ann", "bo", "cy"]);
    let (cy, nobody) = (town.id("cy"), NodeId(0xbad));
    let voters = [town.id("ann"), cy]
        .into_iter()
        .collect::<std::collections::BTreeSet<_>>();
    town.tell_leader("ann", news(voters.into_iter().collect()));
    town.kill("cy").run(secs(30));
    assert_eq!(town.belief("ann", "cy"), Some(MemberState::Failed));
    // After a day, each node removes the failed member from its member list.
    for name in ["ann", "bo"] {
        town.set_clock_ahead(name, 25 * 3_600 * 1_000);
    }
    town.run(secs(90));
    assert_eq!(town.belief("bo", "cy"), None);

    assert_eq!(forget(&mut town, "bo", nobody), Err(ForgetError::Unknown));
    assert!(!town.peer("bo").is_forgotten(nobody));
    assert_eq!(forget(&mut town, "bo", cy), Ok(false));
    town.run(secs(1));
    assert!(all_refuse(&town, &["ann", "bo"], &[cy]));
}
