//! Link tests: what a group achieves on long and thin links, in virtual time.
//!
//! Messages take a fixed time here, and a sync takes 1 ms.

use std::sync::Arc;
use std::time::Duration;

use dui_kv::{Change, LeaseGrantRequest, LeaseIds, PutRequest};
use dui_managers::state::Command;
use dui_raft::simulation::{CopyBug, spawn};
use tokio::time::{Instant, sleep, timeout};

use crate::process::Process;
use crate::trial::{Mistake, found, simulate};
use crate::waiting::{is_settled, until};
use crate::world::{FOUNDERS, World};

pub(crate) const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// Runs a test with the leader of three settled voters.
pub(crate) fn with_leader<T>(
    round_trip: Duration,
    bug: Option<CopyBug>,
    test: impl AsyncFnOnce(Arc<World>, Arc<Process>) -> T,
) -> T {
    simulate(0, bug.map(|bug| Mistake::Copy("", bug)), async |world| {
        world.trouble().round_trip = Some(round_trip);
        found(&world).await.expect("a group");
        sleep(5 * SECOND).await;
        settle(&world).await;
        let leader = world.leader().expect("a leader");
        test(world, leader).await
    })
}

pub(crate) async fn settle(world: &World) {
    let settled = until("the voters agree", async || is_settled(world));
    settled.await.expect("the group settles");
}

pub(crate) fn follower(world: &World, leader: &Process) -> Arc<Process> {
    let id = FOUNDERS.into_iter().find(|id| *id != leader.id);
    id.and_then(|id| world.process(id)).expect("a follower")
}

/// Writes a value of this size, and returns how long that took.
async fn put(leader: Arc<Process>, bytes: usize) -> Duration {
    let change = Some(Change::Put(PutRequest {
        key: "key".into(),
        value: vec![7; bytes],
        ..PutRequest::default()
    }));
    let (began, now_ms) = (Instant::now(), leader.copy().now_ms());
    let written = leader
        .group
        .write(Command::Kv(dui_kv::Command { now_ms, change }))
        .await;
    assert!(matches!(written.expect("a commit").kv, Some(Ok(_))));
    began.elapsed()
}

/// The sorted durations of the puts of several clients, which do not keep in step.
async fn load(
    world: Arc<World>,
    leader: Arc<Process>,
    clients: usize,
    bytes: usize,
) -> Vec<Duration> {
    let client = |_| {
        let (world, leader) = (world.clone(), leader.clone());
        spawn(async move {
            let mut times = Vec::new();
            for _ in 0..20 {
                times.push(put(leader.clone(), bytes).await);
                sleep(world.below(8) as u32 * MS).await;
            }
            times
        })
    };
    let mut times = Vec::new();
    for client in Vec::from_iter((0..clients).map(client)) {
        times.extend(client.await.expect("the client ends"));
    }
    times.sort();
    times
}

#[test]
fn a_put_takes_one_round_trip() {
    for round_trip in [20 * MS, 100 * MS] {
        for (clients, bytes) in [(1, 256), (16, 256), (1, 64 << 10), (16, 64 << 10)] {
            let times = with_leader(round_trip, None, async |world, leader| {
                load(world, leader, clients, bytes).await
            });
            let median = times[times.len() / 2];
            println!("{round_trip:?}, {clients} clients, {bytes} bytes: {median:?}");
            assert!(median <= round_trip * 5 / 4);
        }
    }
}

#[test]
fn a_follower_learns_of_a_commit_at_once_while_later_records_are_in_flight() {
    with_leader(100 * MS, None, async |world, leader| {
        let follower = follower(&world, &leader);
        for _ in 0..10 {
            let first = spawn(put(leader.clone(), 1));
            sleep(90 * MS).await;
            spawn(put(leader.clone(), 1));
            first.await.expect("a commit");
            let revision = leader.revision();
            sleep(53 * MS).await;
            assert!(follower.revision() >= revision);
        }
    });
}

/// A faster read has counted a response that was given before the read began.
#[test]
fn no_read_is_confirmed_in_less_than_a_round_trip() {
    with_leader(100 * MS, None, async |world, leader| {
        for _ in 0..50 {
            for _ in 0..2 {
                spawn(put(leader.clone(), 1));
                world.wait(60).await;
            }
            let began = Instant::now();
            leader.read().await.expect("a read");
            assert!(began.elapsed() >= 100 * MS);
        }
    });
}

/// Puts 1,450 KiB while a client renews a lease of this length. Returns the time of the put, or
/// `None` if heartbeats were held up.
fn large_put(mbit_per_s: u64, ttl: i64, bug: Option<CopyBug>) -> Option<Duration> {
    with_leader(2 * MS, bug, async |world, leader| {
        let term = leader.status().term;
        let grant = Change::Grant(LeaseGrantRequest { ttl, id: 1 });
        leader.write(grant).await.expect("a lease");
        let holder = leader.clone();
        spawn(async move {
            loop {
                sleep(SECOND).await;
                let _ = holder
                    .write(Change::KeepAlive(LeaseIds { ids: vec![1] }))
                    .await;
            }
        });
        world.trouble().thin = FOUNDERS.map(|id| (id, mbit_per_s)).into();
        let putting = spawn(put(leader.clone(), 1_450 << 10));
        for _ in 0..20 * ttl {
            sleep(100 * MS).await;
            assert_eq!(leader.read().await?.leases().count(), 1);
        }
        assert_eq!(leader.status().term, term);
        Some(putting.await.expect("a commit"))
    })
}

#[test]
fn a_large_put_on_a_thin_link_holds_up_no_heartbeat_and_ends_no_lease() {
    // Both followers get the value through the leader's link. That alone takes 2.4 s and 11.9 s.
    for (mbit_per_s, ttl, most) in [(10, 5, 2_500 * MS), (2, 20, 13 * SECOND)] {
        let took = large_put(mbit_per_s, ttl, None).expect("all reads succeed");
        println!("{mbit_per_s} Mbit/s: {took:?}");
        assert!(took <= most);
    }
    assert_eq!(large_put(10, 5, Some(CopyBug::FloodedLink)), None);
}

#[test]
fn a_snapshot_resumes_after_each_break_of_a_thin_link() {
    const STATE_BYTES: usize = 300 * (10 << 10);
    with_leader(2 * MS, None, async |world, leader| {
        let (late, term) = (follower(&world, &leader), leader.status().term);
        world.trouble().stopped.insert(late.id);
        late.kill();
        // Three times as much log as state, so that the first records are purged.
        for _ in 0..300 {
            put(leader.clone(), STATE_BYTES / 300).await;
            let nothing = crate::flood::ballast(2 * STATE_BYTES / 300);
            leader.write(nothing).await.expect("a commit");
        }
        sleep(5 * SECOND).await;
        world.trouble().thin.insert(leader.id, 4);
        world.trouble().stopped.clear();
        let sent = || world.links()[&leader.id].sent_bytes;
        let before = sent();
        // First requests are lost, and then responses.
        for (thirds, cut) in [(1, (leader.id, late.id)), (2, (late.id, leader.id))] {
            let is_there = async || sent() - before > thirds * STATE_BYTES / 3;
            until("the transfer goes on", is_there)
                .await
                .expect("progress");
            world.trouble().cut.insert(cut);
            sleep(15 * SECOND).await;
            world.trouble().cut.clear();
        }
        // The answer to the last part is lost too. Only a task runs before that answer leaves.
        let mut agreed = world.process(late.id).expect("it runs").group.agreed();
        let (there, back) = (world.clone(), (late.id, leader.id));
        let cutting = spawn(async move {
            let installed = agreed.wait_for(|it| it.state.kv().revision() > 300);
            drop(installed.await.expect("it goes on running"));
            there.trouble().cut.insert(back);
        });
        cutting.await.expect("a cut");
        sleep(SECOND).await;
        world.trouble().cut.clear();
        assert!(leader.status().matched.get(&late.id) < Some(&300));
        settle(&world).await;
        assert!(sent() - before < STATE_BYTES * 5 / 4, "{}", sent() - before);
        assert_eq!(leader.status().term, term);
    });
}

#[test]
fn requests_that_overtake_each_other_are_not_sent_again() {
    with_leader(20 * MS, None, async |world, leader| {
        world.trouble().reordered.insert(leader.id);
        let sent = || world.links()[&leader.id].sent_bytes;
        let before = sent();
        let puts = load(world.clone(), leader.clone(), 8, 8_000).await.len();
        assert!(sent() - before < 2 * puts * 8_800, "{}", sent() - before);
    });
}

#[test]
fn a_slow_follower_does_not_make_the_leader_keep_a_long_log() {
    const MIB: usize = 1 << 20;
    with_leader(2 * MS, None, async |world, leader| {
        world.trouble().slow.insert(follower(&world, &leader).id);
        let mut most = 0;
        for _ in 0..300 {
            let nothing = crate::flood::ballast(MIB);
            leader.write(nothing).await.expect("a commit");
            most = most.max(leader.disk.used());
            sleep(20 * MS).await;
        }
        assert!(most < 200 * MIB, "{} MiB", most / MIB);
    });
}

/// The slowest of many small puts beside large ones, after all disks have become this slow.
fn slowest_put(sync: Duration, bug: Option<CopyBug>) -> Duration {
    with_leader(2 * MS, bug, async |world, leader| {
        world.trouble().sync = Some(sync);
        spawn(load(world.clone(), leader.clone(), 4, 300_000));
        let mut puts = Vec::new();
        for _ in 0..100 {
            sleep(170 * MS).await;
            puts.push(spawn(timeout(10 * sync, put(leader.clone(), 1))));
        }
        let mut slowest = Duration::ZERO;
        for put in puts {
            slowest = slowest.max(put.await.expect("a commit").unwrap_or(Duration::MAX));
        }
        slowest
    })
}

/// A simulated sync covers all that arrives before its end, so one is enough.
#[test]
fn a_small_put_beside_large_ones_misses_no_slow_sync() {
    let (sync, most) = (1_800 * MS, 2_000 * MS);
    let [right, wrong] = [None, Some(CopyBug::IgnoredSync)].map(|bug| slowest_put(sync, bug));
    assert!(right < most && wrong > most, "{right:?}, {wrong:?}");
}
