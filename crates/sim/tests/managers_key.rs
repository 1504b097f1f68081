//! Managers' key: a node with only a worker's files cannot speak for a manager, and honest nodes
//! lose nothing by the proof.

#![allow(clippy::unwrap_used)]

mod clones;
mod thief;

use std::time::Duration;

use dui_core::wire::{Body, MemberInfo, MemberRecord, Packet, Rumor, RumorId, Signed};
use dui_core::{
    Event, Fatal, Incarnation, ManagersKeys, MemberState, MessageCounter, NodeId, Role, Unsigned,
};
use dui_sim::{Town, ms, secs};
use thief::{HONEST, MANAGERS, found, half, harm, move_in, news, private};

fn town(seed: u64, keys: &ManagersKeys) -> Town {
    let mut town = Town::new(seed);
    found(&mut town, keys);
    town
}

/// What these nodes have refused, each kind once.
fn refused(town: &Town, names: &[&str]) -> Vec<Unsigned> {
    let counts = names
        .iter()
        .flat_map(|name| town.peer(name).proofs_refused());
    let mut kinds: Vec<_> = counts
        .filter(|(_, count)| *count > 0)
        .map(|it| it.0)
        .collect();
    kinds.sort_unstable();
    kinds.dedup();
    kinds
}

fn knows_the_managers(town: &Town, name: &str) -> bool {
    let peer = town.peer(name);
    let knows = |manager: &&str| {
        let member = peer.member(town.id(manager));
        let seen = member.map(|it| (it.role, it.state, it.address));
        seen == Some((Role::Manager, MemberState::Alive, town.address(manager)))
    };
    MANAGERS.iter().all(knows) && peer.leader_news() == Some(&news(town))
}

fn give(town: &mut Town, name: &str, keys: &ManagersKeys) {
    let keys = half(town.resident(name).role, keys);
    town.with(name, |peer, now| peer.replace_managers_keys(now, keys));
    town.run(ms(200));
}

#[test]
fn no_lie_of_a_stolen_worker_harms_a_manager_and_each_kind_is_counted() {
    use Unsigned::{Forget, Leave, News, Record, Signature};
    for seed in 0..20 {
        let mut town = town(seed, &private(&[1]));
        assert_eq!(refused(&town, &HONEST), [], "seed {seed}");
        move_in(
            &mut town,
            "usurper",
            Role::Manager,
            &ManagersKeys::default(),
        );
        thief::lie(&mut town, seed);
        assert_eq!(harm(&town), None, "seed {seed}");
        let all = [Record, Leave, Forget, News, Signature];
        assert_eq!(refused(&town, &HONEST), all, "seed {seed}");
        for name in HONEST {
            assert!(knows_the_managers(&town, name), "{name}, seed {seed}");
        }
    }
}

#[test]
fn clones_of_all_managers_stop_and_no_node_takes_one_for_its_original() {
    for seed in 0..60 {
        assert_eq!(clones::harm(Town::new(seed), seed), None, "seed {seed}");
    }
}

#[test]
fn without_a_managers_key_the_same_lies_do_harm() {
    let mut town = town(1, &ManagersKeys::default());
    assert_eq!(harm(&town), None);
    thief::lie(&mut town, 1);
    assert!(harm(&town).is_some());
}

#[test]
fn a_newcomer_that_hears_the_thief_first_still_learns_the_true_managers() {
    let record = |info, state| MemberRecord { info, state };
    let mut town = town(1, &private(&[1]));
    let [ann, bo, cy] = MANAGERS.map(|name| town.peer(name).record().info);
    let impostor = |of: &MemberInfo, ahead| MemberInfo {
        role: Role::Worker,
        incarnation: Incarnation(of.incarnation.0 + ahead),
        address: ([203, 0, 113, of.id.0 as u8], 7_781).into(),
        ..of.clone()
    };
    let mut packet = Packet::new(town.id("thief"));
    packet.members.records = vec![
        // A true record, and behind it a forged leave.
        record(ann.clone(), MemberState::Alive),
        record(ann.clone(), MemberState::Left),
        // This one has the same digest as the true record.
        record(impostor(&bo, 0), MemberState::Alive),
        record(impostor(&cy, 3_600_000), MemberState::Alive),
        record(impostor(&cy, 3_600_000), MemberState::Left),
    ];
    move_in(&mut town, "new", Role::Worker, &private(&[1]));
    thief::send(
        &mut town,
        "new",
        &packet,
        Some(thief::recorded(Signed::Member(&ann))),
    );
    assert_eq!(town.belief("new", "ann"), Some(MemberState::Alive));
    assert_eq!(town.belief("new", "cy"), Some(MemberState::Left));
    assert!(
        town.until(secs(10), |town| knows_the_managers(town, "new"))
            .is_some()
    );
}

#[test]
fn signed_news_spreads_at_once_although_the_thief_has_used_its_rumor_id() {
    let mut town = town(1, &private(&[1]));
    for number in 0..20 {
        move_in(
            &mut town,
            &format!("w{number}"),
            Role::Worker,
            &private(&[1]),
        );
    }
    let ann = town.run(secs(10)).peer("ann").record().info;
    let (origin, run, counter) = (ann.id, ann.run, MessageCounter(ann.messages.0 + 1));
    let mut packet = Packet::new(NodeId(0x7e1f));
    packet.rumors.push(Rumor {
        id: RumorId {
            origin,
            run,
            counter,
        },
        body: Body::Suspect(Vec::new()),
    });
    let names: Vec<String> = town
        .world
        .hosts()
        .iter()
        .map(|it| it.name.clone())
        .collect();
    for name in &names[1..] {
        thief::send(&mut town, name, &packet, None);
    }
    let mut next = news(&town);
    next.revision += 1;
    let all_hold = |town: &Town| names.iter().all(|it| town.leader_news(it) == Some(&next));
    assert!(
        town.tell_leader("ann", next.clone())
            .until(ms(50), all_hold)
            .is_some()
    );
}

#[test]
fn a_worker_at_the_address_of_a_dead_manager_does_not_supersede_it() {
    let mut town = town(1, &private(&[1]));
    let (cy, place) = (town.id("cy"), town.place("cy"));
    town.kill("cy").run(secs(2));
    let host = town.world.host_mut(place);
    (host.role, host.managers_keys) = (Role::Worker, half(Role::Worker, &private(&[1])));
    town.replace("cy", "squatter").run(secs(10));
    assert_eq!(town.belief("ann", "squatter"), Some(MemberState::Alive));
    assert_eq!(
        town.peer("ann").member(cy).unwrap().state,
        MemberState::Failed
    );
}

#[test]
fn a_signed_record_counts_although_the_thief_has_filled_all_claims() {
    let mut town = town(1, &private(&[1]));
    let bo = town.peer("bo").record().info;
    let alive = |info| MemberRecord {
        info,
        state: MemberState::Alive,
    };
    for batch in 0..64 {
        let mut packet = Packet::new(town.id("thief"));
        packet.members.records.extend((0..20).map(|number| {
            alive(MemberInfo {
                id: NodeId(0xbad_0000 + batch * 20 + number),
                role: Role::Worker,
                ..bo.clone()
            })
        }));
        thief::send(&mut town, "ann", &packet, None);
    }
    // Cy has moved to an address at which another member is still listed.
    let cy = town.peer("cy").record().info;
    let moved = MemberInfo {
        incarnation: Incarnation(cy.incarnation.0 + 1),
        address: bo.address,
        ..cy
    };
    let mut packet = Packet::new(town.id("thief"));
    packet.members.records.push(alive(moved.clone()));
    let signature = thief::recorded(Signed::Member(&moved));
    thief::send(&mut town, "ann", &packet, Some(signature));
    let listed = town.peer("ann").member(moved.id).unwrap();
    assert_eq!(listed.incarnation, moved.incarnation);
    assert_eq!(town.belief("ann", "bo"), Some(MemberState::Alive));
}

#[test]
fn the_proof_adds_no_idle_traffic_and_the_voters_see_a_crash_as_early() {
    let measure = |seed, keys: &ManagersKeys| {
        let mut town = town(seed, keys);
        for number in 0..20 {
            move_in(&mut town, &format!("w{number}"), Role::Worker, keys);
        }
        let bytes =
            |town: &Town| town.world.traffic().packet_bytes + town.world.traffic().frame_bytes;
        let before = bytes(town.run(secs(60)));
        let idle = bytes(town.run(secs(60))) - before;
        let ann = town.id("ann");
        let see = |town: &Town, names: &[&str]| {
            names
                .iter()
                .all(|name| town.peer(name).member(ann).unwrap().crashed)
        };
        let voters = town
            .kill("ann")
            .until(secs(1), |town| see(town, &MANAGERS[1..]));
        assert!(
            town.until(ms(100), |town| see(town, &HONEST[1..]))
                .is_some()
        );
        (idle, voters.unwrap())
    };
    let total = |keys: ManagersKeys| {
        let runs = (0..5).map(|seed| measure(seed, &keys));
        runs.fold((0, Duration::ZERO), |sum, run| {
            (sum.0 + run.0, sum.1 + run.1)
        })
    };
    let (without, with) = (total(ManagersKeys::default()), total(private(&[1])));
    println!("idle bytes and time to see the crash: {without:?} without, {with:?} with the key");
    assert!(
        with.0 <= without.0 + without.0 / 100,
        "{with:?} {without:?}"
    );
    assert!(with.1 <= without.1 + ms(5), "{with:?} {without:?}");
}

#[test]
fn managers_still_fail_come_back_and_leave() {
    let mut town = town(1, &private(&[1]));
    let all_see = |state| {
        move |town: &Town| {
            HONEST[1..]
                .iter()
                .all(|name| town.belief(name, "ann") == Some(state))
        }
    };
    let ann = town.place("ann");
    town.world.vanish(ann);
    assert!(town.until(secs(15), all_see(MemberState::Failed)).is_some());
    town.start("ann");
    assert!(town.until(secs(2), all_see(MemberState::Alive)).is_some());
    town.run(secs(5)).world.leave(ann);
    assert!(town.until(ms(100), all_see(MemberState::Left)).is_some());
    assert_eq!(refused(&town, &HONEST[1..]), []);
}

#[test]
fn a_forget_reaches_nodes_that_come_long_after_its_rumor() {
    let mut town = town(1, &private(&[1]));
    let yan = town.id("yan");
    let ids: Vec<NodeId> = (1..=100).map(NodeId).chain([yan]).collect();
    town.kill("yan").run(secs(2));
    for id in &ids {
        town.with("bo", |peer, now| peer.forget(now, *id, true))
            .unwrap();
    }
    let has_all = |town: &Town, name| ids.iter().all(|id| town.peer(name).is_forgotten(*id));
    assert!(has_all(town.run(secs(60)), "will"));
    move_in(&mut town, "new", Role::Worker, &private(&[1]));
    assert!(town.until(secs(10), |town| has_all(town, "new")).is_some());
    let end = Event::Fatal(Fatal::Forgotten { id: yan });
    let ends = |town: &Town| town.events("yan").iter().any(|(_, event)| *event == end);
    assert!(town.start("yan").until(secs(10), ends).is_some());
}

#[test]
fn a_cluster_adopts_and_rotates_the_key_and_workers_can_pass_the_proofs_on() {
    let mut town = town(1, &ManagersKeys::default());
    let optional = format!("{}proof optional", *ManagersKeys::private_line(&[1; 32]));
    let optional = ManagersKeys::parse(&optional).unwrap();
    let steps = [
        optional,
        private(&[1]),
        private(&[1, 2]),
        private(&[2, 1]),
        private(&[2]),
    ];
    for keys in &steps {
        for name in ["thief"].into_iter().chain(HONEST) {
            give(&mut town, name, keys);
        }
        town.run(secs(11));
    }
    assert_eq!((harm(&town), refused(&town, &HONEST)), (None, vec![]));
    // The newcomer reaches no manager, so every proof must come from a worker.
    town.reserve("new", "town", dui_sim::key(7));
    let place = town.place("new");
    let host = town.world.host_mut(place);
    (host.role, host.managers_keys) = (Role::Worker, half(Role::Worker, &private(&[2])));
    for manager in MANAGERS {
        town.cut("new", manager);
    }
    let known = town
        .start("new")
        .until(secs(3), |town| knows_the_managers(town, "new"));
    assert!(known.is_some());
    assert_eq!(refused(&town, &["new"]), []);
}

#[test]
fn the_records_of_many_managers_fit_into_packets_with_their_proofs() {
    let mut town = Town::new(1);
    for number in 0..40 {
        move_in(
            &mut town,
            &format!("m{number}"),
            Role::Manager,
            &private(&[1]),
        );
        town.run(ms(100));
    }
    assert_eq!(town.run(secs(5)).alive("m39").len(), 40);
}
