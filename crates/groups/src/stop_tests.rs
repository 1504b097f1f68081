//! Stop tests: a host stops its manager again and again, each time too briefly for an election.

use std::sync::Arc;
use std::time::Duration;

use dui_raft::simulation::{CopyBug, spawn};
use tokio::time::{Instant, sleep};

use crate::flood::ballast;
use crate::link_tests::{MS, follower, with_leader};
use crate::process::Process;
use crate::world::{FOUNDERS, World};

const SECOND: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_secs(30);
/// A lock with the default ttl survives a pause of 4.1 s.
const SOON: Duration = Duration::from_millis(3_500);

/// From now on, this manager runs for 10 ms after each stop.
fn stop_and_go(process: Arc<Process>, stop: Duration) {
    spawn(async move {
        loop {
            process.freeze(stop);
            sleep(stop + 10 * MS).await;
        }
    });
}

/// How long a leader with such stops takes to find a successor, while it is asked to write.
async fn succession(world: &World, leader: &Arc<Process>, stop: Duration) -> Duration {
    let (began, term) = (Instant::now(), leader.status().term);
    stop_and_go(leader.clone(), stop);
    let succeeds = |it: &Arc<Process>| it.id != leader.id && it.leads() && it.status().term > term;
    while began.elapsed() < WAIT_MAX && !world.processes().iter().any(succeeds) {
        let leader = leader.clone();
        spawn(async move { leader.write(ballast(1)).await.is_ok() });
        sleep(47 * MS).await;
    }
    began.elapsed()
}

/// The elections during a fault and the 30 s after its start.
fn elections(bug: Option<CopyBug>, fault: impl AsyncFnOnce(&World)) -> u64 {
    with_leader(2 * MS, bug, async |world, leader| {
        let term = leader.status().term;
        tokio::join!(fault(&world), sleep(WAIT_MAX));
        let terms = world.processes().into_iter().map(|it| it.status().term);
        terms.max().expect("a manager") - term
    })
}

#[test]
fn a_leader_that_refuses_writes_is_replaced_before_locks_end() {
    let took = |bug, round_trip, stop| {
        with_leader(round_trip * MS, bug, async |world, leader| {
            succession(&world, &leader, stop * MS).await
        })
    };
    // If a round trip is longer than a run, its answer waits for the next one.
    for (round_trip, shortest) in [(2, 700), (20, 300)] {
        for stop in (shortest..1_400).step_by(100) {
            let took = took(None, round_trip, stop);
            assert!(took < SOON, "{round_trip} ms, stops of {stop} ms: {took:?}");
        }
    }
    assert!(took(Some(CopyBug::StubbornLeader), 2, 800) >= WAIT_MAX);
}

#[test]
fn a_leader_that_has_given_way_before_does_so_again_later() {
    with_leader(2 * MS, None, async |world, leader| {
        leader.group.leave_narrow_links(&FOUNDERS).await;
        sleep(SECOND).await;
        let successor = world.leader().expect("a leader");
        assert_ne!(successor.id, leader.id);
        assert!(successor.group.hand_over(leader.id).await.is_ok());
        sleep(SECOND).await;
        assert!(leader.leads());
        let took = succession(&world, &leader, 800 * MS).await;
        assert!((10 * SECOND..16 * SECOND).contains(&took), "{took:?}");
    });
}

#[test]
fn a_leader_that_finds_no_successor_tries_again_soon() {
    with_leader(2 * MS, None, async |world, leader| {
        let others = world.processes().into_iter();
        for other in others.filter(|it| it.id != leader.id) {
            other.group.set_campaigning(false);
            world.trouble().cut.insert((leader.id, other.id));
        }
        let mend = async {
            sleep(4 * SECOND).await;
            world.trouble().cut.clear();
            sleep(SECOND).await;
            for process in world.processes() {
                process.group.set_campaigning(true);
            }
        };
        let (took, ()) = tokio::join!(succession(&world, &leader, 800 * MS), mend);
        assert!(took < 5 * SECOND + SOON, "{took:?}");
    });
}

#[test]
fn a_leader_gives_way_although_a_voter_is_down() {
    with_leader(2 * MS, None, async |world, leader| {
        follower(&world, &leader).freeze(2 * WAIT_MAX);
        assert!(succession(&world, &leader, 800 * MS).await < SOON);
    });
}

#[test]
fn one_long_stop_of_all_managers_causes_no_election() {
    let stop = async |world: &World| {
        for process in world.processes() {
            process.group.set_campaigning(false);
            process.freeze(2 * SECOND);
        }
    };
    assert_eq!(elections(None, stop), 0);
}

#[test]
fn managers_on_one_stopping_host_soon_cease_to_pass_the_lead_around() {
    let stops = async |world: &World| {
        for process in world.processes() {
            stop_and_go(process, 800 * MS);
        }
        // A node needs 17 late wake-ups to call itself starved.
        sleep(17 * 810 * MS).await;
        world.trouble().complaining = FOUNDERS.into();
        sleep(2 * WAIT_MAX).await;
    };
    let counts = [None, Some(CopyBug::NervousLeader)].map(|bug| elections(bug, stops));
    assert!(counts[0] <= 3 && counts[1] > 3, "{counts:?}");
}
