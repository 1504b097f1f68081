//! Rolling: takes out one voter after the other, and trusts nothing but their fitness.
//!
//! The rule: if a restarted voter is fit, the next one may be stopped.

use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_disk::memory::Memory;
use dui_kv::Change;
use dui_managers::state::Command;
use dui_raft::group::Fitness;
use tokio::time::{Instant, sleep, timeout};

use crate::client::{self, KEYS};
use crate::damage;
use crate::faults;
use crate::process::{KIND, Process};
use crate::record::Broken;
use crate::waiting::{CHANGE_MAX, broken, until};
use crate::world::{FOUNDERS, MANAGERS, World};

/// The longest time without a write after a voter is taken out. It allows for noticing a disk that
/// hangs, and for two elections.
const GAP_MAX: Duration = Duration::from_secs(8);

pub(crate) async fn happen(world: &Arc<World>) -> Result<(), Broken> {
    all_fit(world).await?;
    for id in FOUNDERS {
        let process = world
            .process(id)
            .ok_or_else(|| broken("processes", format!("{} is gone", id.0)))?;
        let (how, earlier) = (world.below(4), damage::after_kill(&process.disk));
        if how == 0 {
            world.tell(&format!("the disk of {} hangs", id.0));
            world.trouble().hung.insert(id);
            write(world).await?;
        } else if how == 1 && !process.leads() {
            write(world).await?;
            world.tell(&format!("{} gets an earlier copy of its disk", id.0));
            *world.damaged() = Some(id);
            world.trouble().earlier = Some(earlier);
        }
        world.trouble().stopped.insert(id);
        process.kill();
        write(world).await?;
        world.trouble().stopped.clear();
        world.trouble().hung.clear();
        until("the voter is fit", async || fit(world, id).is_some()).await?;
    }
    match world.below(4) {
        0 => tempt(world).await,
        1 => lose_tail(world).await,
        2 => outvote(world).await,
        _ => Ok(()),
    }
}

/// Leaves a voter alone, in the middle of its repair, with a manager that has missed its own
/// removal. By the voters that this manager knows, the two are a majority.
async fn tempt(world: &Arc<World>) -> Result<(), Broken> {
    let leader = world
        .leader()
        .ok_or_else(|| broken("processes", "nobody leads".into()))?;
    let others: Vec<NodeId> = FOUNDERS.into_iter().filter(|id| *id != leader.id).collect();
    let (removed, repaired, new) = (others[0], others[1], MANAGERS[3]);
    let cut_off = |id| {
        world.trouble().cut.extend(
            [leader.id, new]
                .into_iter()
                .flat_map(|other| [(id, other), (other, id)]),
        )
    };
    let seat = async |voters: [NodeId; 3]| {
        leader
            .set_voters(&voters.into())
            .await
            .map_err(|error| broken("recovery", error.to_string()))
    };
    cut_off(removed);
    seat([leader.id, repaired, new]).await?;

    let disk = Memory::default();
    *world.damaged() = Some(repaired);
    world.trouble().stopped.insert(repaired);
    world.trouble().earlier = Some(disk.clone());
    if let Some(process) = world.process(repaired) {
        process.kill();
    }
    damage::repair(world, repaired, &disk, "its files are lost").await;
    cut_off(repaired);
    world.trouble().stopped.clear();
    sleep(GAP_MAX).await;

    world.trouble().cut.clear();
    seat(FOUNDERS).await?;
    all_fit(world).await
}

/// Leaves a voter that has missed some writes alone with one whose log has lost them.
async fn lose_tail(world: &World) -> Result<(), Broken> {
    let gone = || broken("processes", "a voter or the leader is gone".into());
    let leader = world.leader().ok_or_else(gone)?;
    let others: Vec<NodeId> = FOUNDERS.into_iter().filter(|id| *id != leader.id).collect();
    let (behind, victim) = (others[0], world.process(others[1]).ok_or_else(gone)?);
    world.trouble().cut.insert((leader.id, behind));
    let earlier = damage::after_kill(&victim.disk);
    for _ in 0..5 {
        write(world).await?;
    }

    world.tell(&format!("the log of {} loses its tail", victim.id.0));
    let disk = damage::after_kill(&victim.disk);
    for name in earlier.names() {
        if name.starts_with("log-") && disk.names().contains(&name) {
            dui_disk::put(&disk, &name, &earlier.contents(&name)).expect("this disk works");
        }
    }
    *world.damaged() = Some(victim.id);
    world.trouble().earlier = Some(disk);
    world.trouble().stopped.extend([victim.id, leader.id]);
    victim.kill();
    until("it has that disk", async || {
        world.trouble().earlier.is_none()
    })
    .await?;
    leader.kill();
    world.trouble().stopped.remove(&victim.id);
    sleep(GAP_MAX).await;

    world.trouble().cut.clear();
    world.trouble().stopped.clear();
    all_fit(world).await
}

/// Leaves the leader of five voters with one follower.
async fn outvote(world: &World) -> Result<(), Broken> {
    seat_fit(world, &MANAGERS).await?;
    if let Some(leader) = world.leader()
        && let Some(with) = FOUNDERS.into_iter().find(|id| *id != leader.id)
    {
        faults::part(world, &leader, with).await;
    }
    world.trouble().cut.clear();
    seat_fit(world, &FOUNDERS).await
}

/// Makes these managers the voters, and waits until they are fit and one of them leads.
pub(crate) async fn seat_fit(world: &World, voters: &[NodeId]) -> Result<(), Broken> {
    let is_done = async || {
        let Some(leader) = world.leader() else {
            return false;
        };
        let (status, wanted) = (leader.status(), voters.iter().copied().collect());
        if status.is_changing() || !status.voters.iter().eq(voters) {
            let _ = timeout(CHANGE_MAX, leader.set_voters(&wanted)).await;
            return false;
        }
        voters.contains(&leader.id) && voters.iter().all(|id| fit(world, *id).is_some())
    };
    until("the voters have changed", is_done).await
}

async fn all_fit(world: &World) -> Result<(), Broken> {
    until("the voters are fit", async || {
        FOUNDERS.iter().all(|id| fit(world, *id).is_some())
    })
    .await
}

/// Changes a value in the memory of one voter, and waits until it has a new copy. No client reads
/// meanwhile: until the next check, the voter may serve that value.
pub(crate) async fn corrupt(world: &World) -> Result<(), Broken> {
    // The leader is the worst place for it, and gets more than its share.
    let [id, other] = [0; 2].map(|_| match world.leader() {
        Some(leader) if world.below(2) == 0 => leader.id,
        _ => FOUNDERS[world.below(3) as usize],
    });
    let (Some(process), Some(leader)) = (world.process(id), world.leader()) else {
        return Err(broken("processes", "a voter or the leader is gone".into()));
    };
    world.tell(&format!("the memory of {} changes", id.0));
    *world.damaged() = Some(id);
    let change = Some(Change::Put(client::put(KEYS[0], u64::MAX)));
    let command = Command::Kv(dui_kv::Command { now_ms: 0, change });
    // If the leader stays, the periodic check must find it.
    let done = process
        .group
        .corrupt(command)
        .await
        .and(leader.group.hand_over(other).await);
    done.map_err(|error| broken("processes", error.to_string()))?;
    if other == leader.id && world.below(2) == 0 {
        // The learner needs a snapshot, and must not get a wrong one. The leader may stop meanwhile.
        let _ = timeout(
            GAP_MAX,
            leader.group.add_learners(&[(MANAGERS[4], KIND)].into()),
        )
        .await;
    }
    let is_new = async || fit(world, id).is_some_and(|now| !Arc::ptr_eq(&now, &process));
    until("the wrong copy is replaced", is_new)
        .await
        .map_err(|never| broken("repairs", never.what))
}

fn fit(world: &World, id: NodeId) -> Option<Arc<Process>> {
    world
        .process(id)
        .filter(|process| process.group.fitness() == Fitness::Fit)
}

/// Waits until a write succeeds on a leader whose disk works.
async fn write(world: &World) -> Result<(), Broken> {
    let began = Instant::now();
    let is_written = async || {
        let Some(leader) = world.leader() else {
            return false;
        };
        let hangs = world.trouble().hung.contains(&leader.id);
        !hangs
            && leader
                .write(Change::Put(client::put("rolling", 0)))
                .await
                .is_ok()
    };
    until("a write succeeds", is_written).await?;
    match began.elapsed() {
        gap if gap > GAP_MAX => Err(broken("readiness", format!("no write for {gap:?}"))),
        _ => Ok(()),
    }
}
