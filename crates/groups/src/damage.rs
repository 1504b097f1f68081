//! Damage: flips bits in the files of a stopped manager, shortens them and removes them. Also runs
//! the repair, as a node does.

use std::path::Path;
use std::sync::Arc;

use dui_core::NodeId;
use dui_disk::memory::Memory;
use dui_disk::{Disk, put};
use dui_raft::repair::Barrier;

use crate::process::CLUSTER;
use crate::wire::Wire;
use crate::world::World;

/// The longest pause between two requests for a barrier, in ms.
const AGAIN_MS: u64 = 200;

/// The disk after the death of a process. Unlike a power failure, that loses no write.
pub(crate) fn after_kill(disk: &Memory) -> Memory {
    disk.after_crash(|choices| choices - 1)
}

/// Damages one file of the log or the snapshot.
pub(crate) fn strike(world: &World, id: NodeId, disk: &Memory) {
    let mut names = disk.names();
    names.retain(|name| name.starts_with("log-") && !name.ends_with(".new") || name == "snapshot");
    let name = &names[world.below(names.len() as u64) as usize];
    let mut bytes = disk.contents(name);
    let used = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
    let at = world.below(used as u64 + 1) as usize;
    let (what, done) = match world.below(5) {
        // A log without a note of its end leaves no trace. A node then takes a new id.
        0 if names.len() > 1 || has_end(disk) => (
            "removed",
            disk.remove(name).and_then(|()| disk.sync_names()),
        ),
        0..3 => ("cut", put(disk, name, &bytes[..at]).map(drop)),
        _ => {
            bytes[at] ^= 1 << world.below(8);
            ("changed", put(disk, name, &bytes).map(drop))
        }
    };
    done.expect("no failure of this disk is planned yet");
    world.tell(&format!("{name} of {} is {what}", id.0));
}

fn has_end(disk: &Memory) -> bool {
    disk.names().contains(&"end".into()) && !disk.contents("end").is_empty()
}

/// Waits for a barrier, and replaces the files. The disk may fail on the way.
pub(crate) async fn repair(world: &Arc<World>, id: NodeId, disk: &Memory, why: &str) {
    world.tell(&format!("{} is damaged: {why}", id.0));
    if *world.damaged() != Some(id) {
        world.record().complain(
            "repairs",
            format!("{} gives up a copy that no fault has touched: {why}", id.0),
        );
    }
    let wire = Wire {
        from: id,
        life: Arc::default(),
        world: Arc::downgrade(world),
    };
    loop {
        world.wait(AGAIN_MS).await;
        if let Some(leader) = world.leader()
            && let Some(barrier) = Barrier::ask(&wire, CLUSTER, leader.id).await
        {
            world.tell(&format!("{} has {barrier:?}", id.0));
            // After an error, the next start reports the damage again.
            let _ = barrier.replace_on(disk, Path::new("raft"));
            return;
        }
    }
}
