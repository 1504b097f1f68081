//! Upgrade: the managers begin with an older binary, and get the newest one in turn.
//!
//! An older binary is played by today's code, behind a filter that refuses what that binary would
//! refuse. Like the real one, it takes any snapshot.

use std::sync::Arc;

use dui_core::NodeId;
use dui_managers::version::ClusterVersion;

use crate::held_version;
use crate::process::Process;
use crate::world::{FOUNDERS, MANAGERS, World};

/// The longest pause between two changes of a binary, in ms.
const EVERY_MS: u64 = 2_500;
/// The last founder waits up to this much longer, so that a new leader could raise the version.
const LAST_MS: u64 = 10_000;

/// Gives all managers one of the older binaries. Call this before they start.
pub(crate) fn prepare(world: &World) {
    let old = match world.holds_version {
        true => held_version::HELD,
        false => ClusterVersion(1 + world.below(2) as u32),
    };
    world.binaries().extend(MANAGERS.map(|id| (id, old)));
}

/// Upgrades all managers. The first one returns to its old binary once.
pub(crate) async fn happen(world: Arc<World>) {
    let mut order = MANAGERS;
    order.rotate_left(world.below(5) as usize);
    let there_and_back = [
        (order[0], ClusterVersion::NEWEST),
        (order[0], world.binary(order[0])),
    ];
    // A simulated log never has format 1, so it cannot return to that binary.
    let returns = there_and_back
        .into_iter()
        .filter(|_| there_and_back[1].1 > ClusterVersion::FIRST);
    for (id, version) in returns.chain(order.map(|id| (id, ClusterVersion::NEWEST))) {
        world.wait(EVERY_MS).await;
        let is_new = |other: &NodeId| world.binary(*other) == ClusterVersion::NEWEST;
        if FOUNDERS.into_iter().filter(|it| !is_new(it)).eq([id]) {
            world.wait(LAST_MS).await;
        }
        world.tell(&format!("{} gets binary {version}", id.0));
        world.binaries().insert(id, version);
        if let Some(process) = world.process(id) {
            process.kill();
        }
    }
}

/// No manager holds a state that is too new for it, and the version waits for the founders, which
/// vote throughout.
pub(crate) fn judge(world: &World, process: &Process) {
    held_version::judge(world, process);
    let (id, version) = (process.id.0, process.group.version());
    let is_early =
        version > ClusterVersion::ENTRIES && FOUNDERS.iter().any(|id| world.binary(*id) < version);
    if version > process.binary || is_early {
        let what = format!(
            "{id} has version {version}, with the binaries {:?}",
            world.binaries().values()
        );
        world.record().complain("versions", what);
    }
}
