//! Clear: tests clusters without a key, whose packets are cleartext. In such a
//! cluster, any host can forge the sender of a packet.

#![allow(clippy::unwrap_used)]

mod forger;
mod shelf;

use std::net::SocketAddr;

use dui_core::NodeId;
use dui_sim::{Town, ms, secs};

const NAMES: [&str; 4] = ["ann", "bo", "cy", "dee"];

fn nobody() -> SocketAddr {
    SocketAddr::from(([203, 0, 113, 9], 7_781))
}

#[test]
fn nobody_is_flooded_by_packets_in_its_name() {
    let mut town = Town::new(1);
    forger::fill(&mut town, &NAMES);
    let member = town.id("bo");
    for name in NAMES {
        let (ratio, what) = forger::drawn(&mut town, name, (NodeId(7), nobody()));
        assert!(ratio <= 3.0, "{ratio} by {what}");
        town.start(name).run(secs(2));
        // Repeat the attack with the id of a real member. Any host can find out this id, so the id
        // does not prove that a packet comes from the member.
        let (ratio, what) = forger::drawn(&mut town, name, (member, nobody()));
        assert!(ratio <= 3.0, "{ratio} by {what}");
        town.start(name).run(secs(2));
    }
}

#[test]
fn nor_is_a_member_that_has_yet_to_show_that_it_is_there() {
    let mut town = Town::new(2);
    forger::fill(&mut town, &NAMES);
    // The other members tell "eve" about "bo", but "eve" never receives a packet from "bo".
    town.reserve("eve", "town", dui_core::Keyring::default());
    town.cut("eve", "bo").start("eve").run(secs(2));
    assert_eq!(town.alive("eve").len(), 5);
    let bo = (town.id("bo"), town.address("bo"));
    let (ratio, what) = forger::drawn(&mut town, "eve", bo);
    assert!(ratio <= 3.0, "{ratio} by {what}");
}

#[test]
fn where_a_third_of_the_packets_is_lost_all_find_one_another_all_the_same() {
    for seed in 0..20 {
        let mut town = Town::new(seed);
        town.lose_percent(30);
        for place in 0..10 {
            town.move_in(&format!("n{place}"));
        }
        let met = |town: &Town| (0..10).all(|place| town.alive(&format!("n{place}")).len() == 10);
        let took = town.until(secs(5), met);
        assert!(took.is_some(), "seed {seed}");
    }
}

#[test]
fn to_show_that_one_is_there_costs_a_newcomer_milliseconds() {
    for (seed, size) in [(1, 2), (2, 10), (3, 50)] {
        let mut town = Town::new(seed);
        town.take(ms(1));
        for place in 1..size {
            town.move_in(&format!("n{place}"));
        }
        town.run(secs(5)).move_in("late");
        let met = |town: &Town| town.alive("late").len() == size;
        let took = town.until(secs(1), met);
        assert!(took.is_some_and(|took| took <= ms(80)), "{size}: {took:?}");
    }
}

#[test]
fn a_member_whose_packets_come_from_elsewhere_is_heard() {
    let mut town = Town::new(3);
    forger::fill(&mut town, &NAMES);
    // "eve" is behind a NAT that forwards no incoming packets.
    town.reserve("eve", "town", dui_core::Keyring::default());
    let place = town.place("eve");
    town.world.host_mut(place).address = nobody();
    town.start("eve").run(secs(5));
    for name in NAMES {
        assert_eq!(town.alive(name).len(), 5, "{name}");
    }
    assert_eq!(town.peer("eve").events().len(), 300);
}
