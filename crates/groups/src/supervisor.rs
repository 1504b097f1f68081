//! Supervisor: restarts a manager when its process has died.

use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_disk::memory::Memory;
use dui_raft::group::Fitness;
use dui_raft::repair::LogFault;
use dui_raft::simulation::spawn;

use crate::damage;
use crate::life::Life;
use crate::machine::Machine;
use crate::process::Process;
use crate::small_disk;
use crate::theme::Theme;
use crate::wire::Wire;
use crate::world::World;

/// The longest delay before a fast restart, in ms. Half of the restarts are fast. After a fast
/// restart, a leader can be running again before the other managers have elected a new leader.
const SOON_MS: u64 = 150;
/// The longest delay before a slow restart, in ms.
const LATER_MS: u64 = 3_000;
/// On average, one in this many processes gets a disk that will fail.
const ONE_FAILS_OF: u64 = 4;
/// A faulty disk fails after a random number of operations. This is the upper limit of that number.
/// It includes the operations during the start of the process.
const CALLS: u64 = 300;

/// A repair makes about this many calls to the disk.
const REPAIR_CALLS: u64 = 25;

/// How a process has ended.
enum End {
    NotStarted,
    Died,
    Damaged(String),
}

/// Runs the manager until the end of the simulation.
pub(crate) async fn supervise(world: Arc<World>, id: NodeId) {
    let mut disk = Memory::default();
    loop {
        if world.is_troubled() && world.below(ONE_FAILS_OF) == 0 {
            disk.crash_after(Some(world.below(CALLS) as usize));
        }
        disk.room(world.theme.disk_bytes(id));
        let ended = run(&world, id, &disk).await;
        small_disk::check(&world, id, &disk);
        let earlier = world.trouble().earlier.take();
        disk = match ended {
            End::Died if takes_damage(&world, id) => {
                let left = damage::after_kill(&disk);
                damage::strike(&world, id, &left);
                left
            }
            End::Damaged(why) => {
                let left = damage::after_kill(&disk);
                if world.is_troubled() && world.below(ONE_FAILS_OF) == 0 {
                    left.crash_after(Some(world.below(REPAIR_CALLS) as usize));
                }
                damage::repair(&world, id, &left, &why).await;
                world.after_crash(&left)
            }
            End::Died | End::NotStarted => earlier.unwrap_or_else(|| world.after_crash(&disk)),
        };
        while world.trouble().stopped.contains(&id) {
            world.wait(SOON_MS).await;
        }
        let is_soon = world.below(2) == 0;
        world.wait(if is_soon { SOON_MS } else { LATER_MS }).await;
    }
}

/// Decides whether the files of this manager are damaged now. All other copies must be whole.
fn takes_damage(world: &World, id: NodeId) -> bool {
    let mut damaged = world.damaged();
    let is_whole = |other| {
        world
            .process(other)
            .is_some_and(|it| it.group.fitness() == Fitness::Fit)
    };
    let takes = world.theme == Theme::Damage
        && world.is_troubled()
        && damaged.is_none_or(|last| last == id || is_whole(last))
        && world.below(2) == 0;
    if takes {
        *damaged = Some(id);
    }
    takes
}

/// Starts a process, and waits until it dies.
async fn run(world: &Arc<World>, id: NodeId, disk: &Memory) -> End {
    let life = Arc::<Life>::default();
    let wire = Wire {
        from: id,
        life: life.clone(),
        world: Arc::downgrade(world),
    };
    let sync_time = {
        let world = world.clone();
        move || world.sync_time(id)
    };
    let complain = |what: String| {
        if !disk.has_crashed() {
            let what = format!("{} {what}", id.0);
            world.record().complain("processes", what);
        }
    };
    let uptime = Duration::from_secs(1_000 * id.0 as u64);
    let machine = Machine::new(world.record().began, uptime, life.clone());
    let floor = world.trouble().floors.get(&id).copied();
    let setting = (
        machine,
        world.binary(id),
        world.record().revision(),
        floor.unwrap_or_default(),
    );
    let starting = Process::start(
        setting,
        id,
        disk.clone(),
        life.clone(),
        Arc::new(wire),
        sync_time,
    );
    let process = match life.host.clone().run(starting).await {
        Ok(process) => Arc::new(process),
        Err(LogFault::Damaged(why)) => return End::Damaged(why),
        Err(error) => {
            complain(format!("does not start: {error}"));
            return End::NotStarted;
        }
    };
    world.tell(&format!("{} runs", id.0));
    world.add(process.clone());
    let shell = process.clone().run_shell(world.leader_bug);
    spawn(life.host.clone().run(shell));
    let stopped = life.within(process.stopped()).await;
    let fault = process.group.fault();
    if let Some(why) = stopped.filter(|_| fault.is_none()) {
        complain(format!("stops by itself: {why}"));
    }
    process.kill();
    world.tell(&format!("{} is gone", id.0));
    world.remove(id);
    spawn(async move { process.group.stop().await });
    fault.map_or(End::Died, |fault| End::Damaged(fault.to_string()))
}
