//! Arrivals: what it costs the other nodes when one more node joins the cluster.

mod crowd;

use std::time::Duration;

use crowd::arrive;
use dui_core::Input;
use dui_core::wire::{Greeting, Packet};
use dui_sim::{Habitat, Pause, Town, World, ms, secs};

/// CPU time for each input on a fast machine.
const QUICK: Duration = Duration::from_micros(10);
/// CPU time for each input on a slow machine. There, all nodes together need
/// more CPU time than the machine has.
const SLOW: Duration = Duration::from_micros(50);

#[test]
fn an_arrival_costs_each_node_the_same_at_every_size() {
    for (nodes, gap) in [(25, 5), (50, 10), (100, 20), (150, 30)] {
        let (packets, complete) = arrive(World::new(1), nodes, ms(gap), QUICK);
        assert!(packets < 3.5, "{nodes} nodes: {packets}");
        assert!(complete < ms(500), "{nodes} nodes: {complete:?}");
    }
}

/// In such a wave, all views differ all the time. Reconciliations would not change that.
#[test]
fn a_long_wave_of_arrivals_causes_few_packets_and_ends_with_complete_views() {
    let (packets, complete) = arrive(World::new(1), 400, ms(20), QUICK);
    assert!(packets < 1.9, "{packets}");
    assert!(complete < secs(2), "{complete:?}");
}

/// A newcomer on a crowded machine may get no CPU time for seconds.
#[test]
fn a_silent_newcomer_of_a_wave_is_suspected_only_after_some_seconds() {
    const NODES: usize = 200;
    let mut world = World::new(1);
    let places: Vec<_> = (0..NODES)
        .map(|number| {
            let place = world.build(Habitat::named(&format!("n{number}")));
            world.start(place);
            world.run(ms(20));
            place
        })
        .collect();
    world.run(ms(100));
    world.pause(places[NODES - 1], Pause::Stopped);
    let is_suspected = |world: &World| {
        let mut peers = world.hosts().iter().filter_map(|host| host.peer());
        peers.any(|peer| peer.counters().suspicions > 0)
    };
    let after = world.until_every(ms(10), secs(10), is_suspected);
    assert!(after.is_some_and(|after| after > ms(2_500)), "{after:?}");
}

/// More packets would make a slow machine even slower, and it would never catch up.
#[test]
fn nodes_that_run_late_send_no_more_than_others() {
    for nodes in [50, 100, 150] {
        let (packets, complete) = arrive(World::new(1), nodes, ms(3), SLOW);
        assert!(packets < 3.5, "{nodes} nodes: {packets}");
        assert!(complete < secs(2), "{nodes} nodes: {complete:?}");
    }
}

/// If both nodes compared, they would send each other the same members.
#[test]
fn a_node_that_knows_many_members_lets_the_newcomer_that_it_greets_compare() {
    for (members, compares) in [(10, 1), (40, 0)] {
        let mut town = Town::of_size(1, members);
        let (newcomer, from) = (town.id("n1"), town.address("n1"));
        let (mut peer, now) = town.take_out("n0");
        // After `Thawed`, a node compares until three members agree with it. A
        // start has the same effect.
        peer.handle(now, Input::Thawed { seed: [7; 32] });
        let before = peer.counters().reconciliations;
        let mut welcome = Packet::new(newcomer);
        welcome.meeting.greeting = Some(Greeting::Welcome);
        welcome.digest = Some(7);
        let mut bytes = vec![1, 0, 0, 0, 0];
        bytes.extend(welcome.encode(&"town".parse().expect("a cluster's name")));
        let datagram = Input::Datagram {
            from,
            bytes: &bytes,
        };
        peer.handle(now, datagram);
        let begun = peer.counters().reconciliations - before;
        assert_eq!(begun, compares, "{members} members");
    }
}
