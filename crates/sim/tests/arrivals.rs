//! Arrivals: measures the work that a joining node causes for the other nodes.

mod crowd;

use std::time::Duration;

use crowd::arrive;
use dui_core::wire::{Greeting, Packet};
use dui_core::{Input, MemberState};
use dui_sim::{Habitat, Pause, Place, Town, World, ms, secs};

/// CPU time for each input on a fast machine.
const QUICK: Duration = Duration::from_micros(10);
/// CPU time for each input on a slow machine. With this cost, all nodes together need more
/// CPU time than the machine has.
const SLOW: Duration = Duration::from_micros(50);

#[test]
fn an_arrival_costs_each_node_the_same_at_every_size() {
    for (nodes, gap) in [(25, 5), (50, 10), (100, 20), (150, 30)] {
        let (packets, complete) = arrive(World::new(1), nodes, ms(gap), QUICK);
        assert!(packets < 3.5, "{nodes} nodes: {packets}");
        assert!(complete < ms(500), "{nodes} nodes: {complete:?}");
    }
}

/// 400 nodes join one after another. Their member lists differ until the last node has joined.
/// Nodes should not reconcile these lists during this time, because the additional packets would be
/// useless.
#[test]
fn a_long_wave_of_arrivals_causes_few_packets_and_ends_with_complete_views() {
    let (packets, complete) = arrive(World::new(1), 400, ms(20), QUICK);
    assert!(packets < 1.9, "{packets}");
    assert!(complete < secs(2), "{complete:?}");
}

/// Starts nodes one after another, with a pause of `gap` between two starts.
fn start(world: &mut World, nodes: usize, gap: Duration) -> Vec<Place> {
    let start = |number| {
        let place = world.build(Habitat::named(&format!("n{number}")));
        world.start(place);
        world.run(gap);
        place
    };
    (0..nodes).map(start).collect()
}

/// Whether all running nodes see this number of live members.
fn all_see(world: &World, members: usize) -> bool {
    let mut peers = world.hosts().iter().filter_map(|host| host.peer());
    peers.all(|peer| peer.live() == members)
}

/// Each new node needs a fixed number of packets for its first contacts with other nodes. In a
/// small cluster, these packets are a larger fraction of all packets. So the limit is higher here
/// than in the test with 400 nodes.
#[test]
fn fifty_nodes_that_start_within_a_tenth_of_a_second_need_few_packets() {
    let runs = (1..=8).map(|seed| arrive(World::new(seed), 50, ms(2), QUICK));
    let (packets, complete): (Vec<_>, Vec<_>) = runs.unzip();
    let mean = packets.iter().sum::<f64>() / packets.len() as f64;
    assert!(mean < 2.66, "{packets:?}");
    assert!(complete.iter().all(|time| *time < secs(1)), "{complete:?}");
}

#[test]
fn nodes_pause_only_while_many_nodes_start() {
    for (gap, pauses) in [(2, true), (400, false)] {
        let mut world = World::new(1);
        start(&mut world, 30, ms(gap));
        world.run(secs(2));
        let before = world.traffic().pauses;
        assert_eq!(before > 0, pauses, "{gap} ms between two starts");
        // One more node starts later, and causes a burst of packets. Nodes pause to read packets in
        // batches only if many nodes start together. So no node pauses here.
        world.build(Habitat::named("late"));
        world.start(30);
        world.run(secs(5));
        assert!(all_see(&world, 31));
        assert_eq!(world.traffic().overflowed, 0);
        assert_eq!(world.traffic().pauses, before);
    }
}

#[test]
fn pauses_hide_no_crash_and_cause_no_suspicion_of_a_live_node() {
    for seed in 1..=10 {
        let mut world = World::new(seed);
        let old = start(&mut world, 10, ms(200));
        world.run(secs(2));
        start(&mut world, 40, ms(3));
        let killed = world.hosts()[old[3]].id;
        world.kill(old[3]);
        let old_ones_know = |world: &World| {
            let mut peers = old.iter().filter_map(|place| world.hosts()[*place].peer());
            peers.all(|peer| {
                peer.member(killed)
                    .is_some_and(|it| it.state == MemberState::Failed)
            })
        };
        let took = world.until_every(ms(10), secs(10), old_ones_know);
        assert!(took.is_some_and(|took| took < ms(500)), "{seed}: {took:?}");
        // A newcomer may have missed the rumor about the crash. Such a newcomer learns of the
        // failure only when its own suspicion times out. So wait for this timeout.
        world.run(secs(8));
        assert!(all_see(&world, 49), "seed {seed}");
        for peer in world.hosts().iter().filter_map(|host| host.peer()) {
            assert!(peer.counters().suspicions <= 1, "seed {seed}");
        }
    }
}

/// If many nodes start on one machine, a new node might get no CPU time for seconds. So the other
/// nodes must wait before they suspect this node.
#[test]
fn a_silent_newcomer_of_a_wave_is_suspected_only_after_some_seconds() {
    const NODES: usize = 200;
    let mut world = World::new(1);
    let places = start(&mut world, NODES, ms(20));
    world.run(ms(100));
    world.pause(places[NODES - 1], Pause::Stopped);
    let is_suspected = |world: &World| {
        let mut peers = world.hosts().iter().filter_map(|host| host.peer());
        peers.any(|peer| peer.counters().suspicions > 0)
    };
    let after = world.until_every(ms(10), secs(10), is_suspected);
    assert!(after.is_some_and(|after| after > ms(2_500)), "{after:?}");
}

/// Overloaded nodes must not send additional packets. These packets would make a slow
/// machine even slower, and the machine would never catch up.
#[test]
fn nodes_that_run_late_send_no_more_than_others() {
    for nodes in [50, 100, 150] {
        let (packets, complete) = arrive(World::new(1), nodes, ms(3), SLOW);
        assert!(packets < 3.5, "{nodes} nodes: {packets}");
        assert!(complete < secs(2), "{nodes} nodes: {complete:?}");
    }
}

/// When two nodes meet, only one of them should start a reconciliation. If both nodes started a
/// reconciliation, the same member records would be sent twice.
#[test]
fn a_node_that_knows_far_more_members_lets_the_newcomer_that_it_greets_compare() {
    for (members, compares) in [(6, 1), (7, 0), (40, 0)] {
        let mut town = Town::of_size(1, members);
        let (newcomer, from) = (town.id("n1"), town.address("n1"));
        let (mut peer, now) = town.take_out("n0");
        // `Thawed` makes the node behave as if it had just started. The node then compares its
        // member list with the lists of other members. It stops when three of these lists are equal
        // to its own list.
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
