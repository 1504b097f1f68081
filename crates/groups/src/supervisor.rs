//! Supervisor: restarts a manager when its process has died.

use std::sync::Arc;

use dui_core::NodeId;
use dui_disk::memory::Memory;
use dui_raft::simulation::spawn;

use crate::life::Life;
use crate::process::Process;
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

/// Runs the manager until the end of the simulation.
pub(crate) async fn supervise(world: Arc<World>, id: NodeId) {
    let mut disk = Memory::default();
    loop {
        if world.is_troubled() && world.below(ONE_FAILS_OF) == 0 {
            disk.crash_after(Some(world.below(CALLS) as usize));
        }
        run(&world, id, &disk).await;
        disk = world.after_crash(&disk);
        let is_soon = world.below(2) == 0;
        world.wait(if is_soon { SOON_MS } else { LATER_MS }).await;
    }
}

/// Starts a process, and waits until it dies.
async fn run(world: &Arc<World>, id: NodeId, disk: &Memory) {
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
    let starting = Process::start(id, disk.clone(), life.clone(), Arc::new(wire), sync_time);
    let process = match starting.await {
        Ok(process) => Arc::new(process),
        Err(error) => return complain(format!("does not start: {error}")),
    };
    world.tell(&format!("{} runs", id.0));
    world.add(process.clone());
    spawn(process.clone().lead(world.renews_leases));
    if let Some(why) = life.within(process.stopped()).await {
        complain(format!("stops by itself: {why}"));
        process.kill();
    }
    world.tell(&format!("{} is gone", id.0));
    world.remove(id);
    spawn(async move { process.group.stop().await });
}
