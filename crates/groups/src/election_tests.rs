//! Election tests: how soon a group has a leader again, in virtual time.

use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use tokio::time::{Instant, sleep, timeout};

use crate::link_tests::{MS, follower, settle, with_leader};
use crate::waiting::until;
use crate::world::{FOUNDERS, World};

async fn until_led(world: &World) -> Duration {
    let began = Instant::now();
    let led = until("there is a leader", async || world.leader().is_some());
    led.await.expect("a leader");
    began.elapsed()
}

/// Kills the founders, and starts these again at the same moment.
async fn restart(world: &Arc<World>, returning: &[NodeId]) {
    world.trouble().stopped.extend(FOUNDERS);
    for process in FOUNDERS.into_iter().filter_map(|id| world.process(id)) {
        process.kill();
    }
    sleep(100 * MS).await;
    world.trouble().stopped.retain(|id| !returning.contains(id));
    let is_back = async || returning.iter().all(|id| world.process(*id).is_some());
    until("they run", is_back).await.expect("a start");
}

#[test]
fn restarted_followers_do_not_wait_for_the_lease_of_their_former_leader() {
    with_leader(2 * MS, None, async |world, _| {
        for _ in 0..10 {
            let leader = world.leader().expect("a leader").id;
            let followers = Vec::from_iter(FOUNDERS.into_iter().filter(|id| *id != leader));
            restart(&world, &followers).await;
            let took = until_led(&world).await;
            assert!(took < 800 * MS, "{took:?}");
            world.trouble().stopped.clear();
            settle(&world).await;
        }
    });
}

#[test]
fn a_follower_that_still_hears_the_leader_votes_in_a_handover() {
    with_leader(2 * MS, None, async |world, leader| {
        let heir = follower(&world, &leader);
        leader.kill();
        let electing = heir.group.leader_died(leader.id).await;
        electing.expect("it runs");
        sleep(20 * MS).await;
        assert!(heir.leads());
    });
}

#[test]
fn heartbeats_do_not_wake_a_watch_of_the_status() {
    with_leader(2 * MS, None, async |world, leader| {
        let mut watch = follower(&world, &leader).group.watch_status();
        assert!(watch.changed().await);
        assert!(timeout(2_000 * MS, watch.changed()).await.is_err());
    });
}
