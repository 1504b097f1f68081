//! Faults: injects crashes, partitions and other faults into the managers while clients work.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_raft::simulation::spawn;
use tokio::time::{Instant, timeout};

use crate::client::{self, KEYS};
use crate::flood::{Flood, ballast};
use crate::process::Process;
use crate::theme::Theme;
use crate::waiting::CHANGE_MAX;
use crate::world::{MANAGERS, Trouble, World};

/// The duration of the phase in which faults happen.
const TROUBLE: Duration = Duration::from_secs(15);
/// The phase lasts up to three times as long, until the clients have done this many operations.
const OPERATIONS_MIN: usize = 150;
/// The longest pause between two faults, in ms.
const EVERY_MS: u64 = 900;
/// A faulty disk completes at most this many operations before it fails.
const CALLS: u64 = 12;
/// The upper limit for the free space on a nearly full disk, in bytes. A log often fits into this
/// space, but a snapshot does not fit.
const SPACE_BYTES: u64 = 64 << 10;
/// The largest record on a bad link, in bytes. It needs several fragments.
const BALLAST_BYTES: u64 = 60_000;

/// Causes one fault after another. Ends early if a rule is broken.
pub(crate) async fn happen(world: &Arc<World>) {
    let began = Instant::now();
    let duration = || match world.record().operations() {
        ..OPERATIONS_MIN => 3 * TROUBLE,
        _ => TROUBLE,
    };
    while began.elapsed() < duration() && !world.record().is_broken() {
        world.wait(EVERY_MS).await;
        if world.below(2) == 0 {
            world.tell("the network and the disks work");
            *world.trouble() = Trouble::default();
        }
        if world.below(4) == 0 {
            spawn(strain_link(world.clone()));
        }
        if world.below(16) == 0 {
            spawn(flood(world.clone()));
        }
        if let Some(victim) = world.any() {
            strike(world, victim);
        }
    }
}

fn strike(world: &Arc<World>, victim: Arc<Process>) {
    let id = victim.id;
    match world.below(14) {
        0..3 => {
            world.tell("the leader is killed");
            if let Some(leader) = world.leader() {
                leader.kill();
            }
        }
        3 => {
            world.tell(&format!("{} is killed", id.0));
            victim.kill();
        }
        4 => {
            world.tell("all are killed");
            for process in world.processes() {
                process.kill();
            }
        }
        5 => {
            world.tell(&format!("the disk of {} will fail", id.0));
            victim.disk.crash_after(Some(world.below(CALLS) as usize));
        }
        6..8 => cut_off(world, id),
        8 => {
            world.tell(&format!("the disk of {} is slow", id.0));
            world.trouble().slow.insert(id);
        }
        9..11 => {
            spawn(change_voters(world.clone()));
        }
        13 => {
            spawn(split(world.clone(), id));
        }
        11 if world.theme != Theme::SmallDisk => {
            world.tell(&format!("the disk of {} is full", id.0));
            let space = world.below(SPACE_BYTES) as usize;
            victim.disk.room(Some(victim.disk.used() + space));
        }
        _ => {
            spawn(replace_leader(world.clone(), victim));
        }
    }
}

/// Makes the link of a leader thin or lets it reorder, and sends a large record through it.
async fn strain_link(world: Arc<World>) {
    let Some(leader) = world.leader() else {
        return;
    };
    if world.below(2) == 0 {
        let rate = 1 + world.below(10);
        world.tell(&format!("{} sends {rate} Mbit/s", leader.id.0));
        world.trouble().thin.insert(leader.id, rate);
    } else {
        world.tell(&format!("the messages of {} are reordered", leader.id.0));
        world.trouble().reordered.insert(leader.id);
    }
    let _ = leader
        .write(ballast(1 + world.below(BALLAST_BYTES) as usize))
        .await;
}

/// Lets a client flood a leader, and give up at some point.
async fn flood(world: Arc<World>) {
    if let Some(leader) = world.leader() {
        world.tell(&format!("a client floods {}", leader.id.0));
        let _flood = Flood::of_writes(&leader, "flooder", 20);
        world.wait(EVERY_MS).await;
    }
}

/// Drops all messages from a manager, or all messages to it, or both.
fn cut_off(world: &World, id: NodeId) {
    let (sends, receives) = [(true, false), (false, true), (false, false)][world.below(3) as usize];
    world.tell(&format!("{} sends: {sends}, receives: {receives}", id.0));
    let mut trouble = world.trouble();
    for other in MANAGERS.into_iter().filter(|other| *other != id) {
        if !sends {
            trouble.cut.insert((id, other));
        }
        if !receives {
            trouble.cut.insert((other, id));
        }
    }
}

/// Lets all five vote, and parts the leader and `with` from the others, which elect at once.
async fn split(world: Arc<World>, with: NodeId) {
    let Some(leader) = world.leader() else {
        return;
    };
    let _ = timeout(CHANGE_MAX, leader.set_voters(&MANAGERS.into())).await;
    if world.is_troubled() {
        part(&world, &leader, with).await;
    }
}

/// Parts the leader and `with` from the others. Then writes on their side, and reads at `with`.
pub(crate) async fn part(world: &World, leader: &Process, with: NodeId) {
    world.tell(&format!(
        "{} and {} are parted from the others",
        leader.id.0, with.0
    ));
    let few = [leader.id, with];
    let many: Vec<_> = MANAGERS
        .into_iter()
        .filter(|id| !few.contains(id))
        .collect();
    for (one, other) in many.iter().flat_map(|other| few.map(|one| (one, *other))) {
        world.trouble().cut.extend([(one, other), (other, one)]);
    }
    let mut running = many.into_iter().filter_map(|id| world.process(id));
    if let Some(voter) = running.find(|it| it.status().voters.contains(&it.id)) {
        let _ = voter.group.leader_died(leader.id).await;
        // The other clients are likely to hang in writes to the old leader.
        for _ in 0..20 {
            world.wait(EVERY_MS / 4).await;
            if voter.leads()
                && let Some(follower) = world.process(with)
            {
                client::write(world, &voter, KEYS[0], true).await;
                client::read(world, &follower, KEYS[0]).await;
            }
        }
    }
}

/// Randomly chooses one to five managers with consecutive ids, and makes them the voters.
async fn change_voters(world: Arc<World>) {
    let Some(leader) = world.leader() else {
        return;
    };
    let (first, count) = match world.theme {
        Theme::Damage => (world.below(5), 3 + world.below(3)),
        Theme::SmallDisk => (0, 1 + world.below(5)),
        Theme::Upgrade => (0, 3 + world.below(3)),
        _ => (world.below(5), 1 + world.below(5)),
    };
    let voters = (first..first + count).map(|place| MANAGERS[place as usize % MANAGERS.len()]);
    let voters: BTreeSet<NodeId> = voters.collect();
    let names: Vec<u128> = voters.iter().map(|id| id.0).collect();
    world.tell(&format!("the voters become {names:?}"));
    // Ignore a timeout or an error. If the change stays incomplete, the next leader must
    // finish it.
    let _ = timeout(CHANGE_MAX, leader.set_voters(&voters)).await;
}

/// Replaces the leader with the voter `other`. Either the leader hands over to `other`, or `other`
/// assumes that the leader is dead and starts an election.
async fn replace_leader(world: Arc<World>, other: Arc<Process>) {
    let Some(leader) = world.leader() else {
        return;
    };
    let (old, new) = (leader.id, other.id);
    let is_voter = |of: &Process| of.status().voters.contains(&new);
    if old == new || !is_voter(&leader) || !is_voter(&other) {
        return;
    }
    if world.below(2) == 0 {
        world.tell(&format!("{} believes that {} is dead", new.0, old.0));
        let _ = other.group.leader_died(old).await;
    } else {
        world.tell(&format!("{} hands over to {}", old.0, new.0));
        let _ = leader.group.hand_over(new).await;
    }
}
