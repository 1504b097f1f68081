//! Stop tests: a host stops its manager again and again, each time too briefly for an election.

use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_kv::{Change, LeaseIds};
use dui_raft::simulation::{CopyBug, spawn};
use tokio::time::{Instant, sleep, timeout};

use crate::flood::ballast;
use crate::link_tests::{MS, follower, with_leader};
use crate::process::{Failure, Process};
use crate::rolling::seat_fit;
use crate::world::{FOUNDERS, MANAGERS, World};

const SECOND: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_secs(30);
/// A lock with the default ttl survives a pause of 4.1 s.
const SOON: Duration = Duration::from_millis(3_500);
const RUN: Duration = Duration::from_millis(10);

/// From now on, this manager stops and runs in turn.
fn stop_and_go(process: Arc<Process>, stop: Duration, run: Duration) {
    spawn(async move {
        loop {
            process.freeze(stop);
            sleep(stop + run).await;
        }
    });
}

/// How long a leader with such stops takes to find a successor, while it is asked to write.
async fn succession(world: &World, leader: &Arc<Process>, stop: Duration) -> Duration {
    let (began, term) = (Instant::now(), leader.status().term);
    stop_and_go(leader.clone(), stop, RUN);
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

fn renewal() -> Change {
    Change::KeepAlive(LeaseIds { ids: vec![1] })
}

/// The longest time in which a holder gets no renewal. Its node repeats a refused one at once.
async fn longest_pause(world: &World) -> Duration {
    let (began, mut renewed, mut longest) = (Instant::now(), Instant::now(), Duration::ZERO);
    while began.elapsed() < WAIT_MAX {
        let is_renewed = match world.leader() {
            Some(leader) => leader.write(renewal()).await.is_ok(),
            None => false,
        };
        longest = longest.max(renewed.elapsed());
        if is_renewed {
            renewed = Instant::now();
        }
        sleep(if is_renewed { 197 * MS } else { 7 * MS }).await;
    }
    longest
}

#[test]
fn a_stopped_leader_is_replaced_before_locks_end() {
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
fn a_leader_that_has_given_way_before_does_so_again_as_soon() {
    with_leader(2 * MS, None, async |world, leader| {
        leader.group.leave_narrow_links(&FOUNDERS).await;
        sleep(SECOND).await;
        let successor = world.leader().expect("a leader");
        assert_ne!(successor.id, leader.id);
        assert!(successor.group.hand_over(leader.id).await.is_ok());
        sleep(SECOND).await;
        assert!(leader.leads());
        let took = succession(&world, &leader, 800 * MS).await;
        assert!(took < SOON, "{took:?}");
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
fn the_leader_of_five_voters_gives_way_as_soon() {
    for stop in [700, 1_000, 1_300] {
        with_leader(2 * MS, None, async |world, _| {
            seat_fit(&world, &MANAGERS).await.expect("five voters");
            let leader = world.leader().expect("a leader");
            let took = succession(&world, &leader, stop * MS).await;
            assert!(took < SOON, "stops of {stop} ms: {took:?}");
        });
    }
}

/// Restarts these managers with this election timeout, and lets `heir` lead again.
async fn stretch(world: &World, ids: &[NodeId], floor: Duration, heir: NodeId) -> Arc<Process> {
    for id in ids {
        world.trouble().floors.insert(*id, floor);
        world.process(*id).expect("it runs").kill();
        sleep(WAIT_MAX).await;
    }
    // In an election, the heir learns the timeouts of the others.
    for to in [ids[0], heir] {
        _ = world.leader().expect("a leader").group.hand_over(to).await;
        sleep(5 * SECOND).await;
    }
    world.leader().filter(|it| it.id == heir).expect("the heir")
}

#[test]
fn the_long_election_timeouts_of_others_do_not_delay_a_stopped_leader() {
    with_leader(2 * MS, None, async |world, leader| {
        let slow = [follower(&world, &leader).id];
        let leader = stretch(&world, &slow, 4 * SECOND, leader.id).await;
        let took = succession(&world, &leader, 800 * MS).await;
        assert!(took < SOON, "{took:?}");
    });
}

#[test]
fn a_leader_with_a_long_election_timeout_gives_way_after_two_longer_stops() {
    for (stop, limit) in [(1_500, 7_000), (2_000, 7_500), (3_000, 9_500)] {
        with_leader(2 * MS, None, async |world, leader| {
            let leader = stretch(&world, &FOUNDERS, 1_600 * MS, leader.id).await;
            world.trouble().sync = Some(400 * MS);
            let took = succession(&world, &leader, stop * MS).await;
            assert!(took < limit * MS, "stops of {stop} ms: {took:?}");
        });
    }
}

#[test]
fn two_stopping_managers_do_not_pass_the_lead_around_beside_one_that_cannot_lead() {
    for hangs in [true, false] {
        let stops = async |world: &World| {
            let leader = world.leader().expect("a leader");
            let third = follower(world, &leader);
            match hangs {
                true => _ = world.trouble().hung.insert(third.id),
                false => third.freeze(4 * WAIT_MAX),
            }
            for process in world.processes().into_iter().filter(|it| it.id != third.id) {
                stop_and_go(process, 800 * MS, RUN);
            }
            sleep(2 * WAIT_MAX).await;
        };
        let counts = [None, Some(CopyBug::NervousLeader)].map(|bug| elections(bug, stops));
        assert!(counts[0] <= 1 && counts[1] > 1, "{hangs}: {counts:?}");
    }
}

#[test]
fn the_only_voter_that_does_not_stop_gets_the_lead() {
    for stop in [700, 1_000, 1_300] {
        for other in 0..2 {
            with_leader(2 * MS, None, async |world, leader| {
                let mut followers = world.processes();
                followers.retain(|it| FOUNDERS.contains(&it.id) && it.id != leader.id);
                stop_and_go(followers.remove(other), stop * MS, RUN);
                stop_and_go(leader, stop * MS, RUN);
                sleep(SOON).await;
                assert!(followers[0].status().leads, "stops of {stop} ms");
            });
        }
    }
}

#[test]
fn a_leader_that_is_late_from_its_own_load_keeps_the_lead_and_renews_leases() {
    for (stop, run) in [(700, 10), (1_000, 10), (1_000, 200)] {
        let load = async |world: &World| {
            let leader = world.leader().expect("a leader");
            world.trouble().busy.insert(leader.id);
            stop_and_go(leader, stop * MS, run * MS);
            let pause = longest_pause(world).await;
            assert!(pause < SOON, "stops of {stop} ms: {pause:?}");
        };
        assert_eq!(elections(None, load), 0);
    }
}

#[test]
fn a_refusal_does_not_wait_for_later_writes() {
    with_leader(2 * MS, None, async |world, leader| {
        for other in world.processes() {
            other.group.set_campaigning(false);
            world.trouble().cut.insert((leader.id, other.id));
        }
        sleep(800 * MS).await;
        let later = async {
            sleep(100 * MS).await;
            leader.write(renewal()).await.is_ok()
        };
        let first = timeout(SECOND, leader.write(ballast(1)));
        let (first, _) = tokio::join!(first, later);
        assert!(matches!(first, Ok(Err(Failure::Undone))), "{first:?}");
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
fn managers_on_one_stopping_host_do_not_pass_the_lead_around() {
    for (stop, run) in [(700, 10), (700, 200), (1_000, 10), (1_300, 100)] {
        let stops = async |world: &World| {
            for process in world.processes() {
                stop_and_go(process, stop * MS, run * MS);
            }
            sleep(2 * WAIT_MAX).await;
        };
        let counts = [None, Some(CopyBug::NervousLeader)].map(|bug| elections(bug, stops));
        assert!(counts[0] == 0 && counts[1] > 0, "{stop} ms: {counts:?}");
    }
}
