//! Crowd: a test helper that starts many nodes on one machine, one after another.

use std::time::Duration;

use dui_sim::{Cores, Habitat, Latency, World, ms, secs};

/// Starts nodes that share two CPU cores. `nodes` is their number, and `gap` is the pause between
/// two starts. `cost` is the CPU time for each input. Returns two values. The first value is the
/// total number of packets, divided by `nodes` squared. (A beacon counts once for each receiver.)
/// The second value is the time from the last start until every node saw all others.
pub(crate) fn arrive(
    mut world: World,
    nodes: usize,
    gap: Duration,
    cost: Duration,
) -> (f64, Duration) {
    world.network.latency = Latency::Constant(Duration::from_micros(30));
    world.cores = Some(Cores::new(2, cost));
    for place in 0..nodes {
        let place = world.build(Habitat::named(&format!("n{place}")));
        world.host_mut(place).cost = cost;
        world.start(place);
        world.run(gap);
    }
    let complete = world.until_every(ms(10), secs(60), |world| {
        let mut peers = world.hosts().iter().filter_map(|host| host.peer());
        peers.all(|peer| peer.live() == nodes)
    });
    let traffic = world.traffic();
    let packets = traffic.packets as f64 + traffic.beacons as f64 * nodes as f64;
    let each = packets / (nodes * nodes) as f64;
    (each, complete.expect("all see all in the end"))
}
