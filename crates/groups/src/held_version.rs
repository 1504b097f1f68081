//! Held version: a cluster of the last release gets the newest binary, and some managers hold the
//! version through crashes and elections. Then they let it rise, one after the other.

use std::sync::Arc;

use dui_core::NodeId;
use dui_managers::version::ClusterVersion;

use crate::process::Process;
use crate::record::Broken;
use crate::waiting::until;
use crate::world::{FOUNDERS, MANAGERS, World};

pub(crate) const HELD: ClusterVersion = ClusterVersion(ClusterVersion::NEWEST.0 - 1);
/// The longest time until the next manager gives up its hold, in ms.
const EVERY_MS: u64 = 8_000;

/// Brings the new cluster to the version `HELD`, and upgrades all managers. A founder holds it.
pub(crate) async fn begin(world: &World) -> Result<(), Broken> {
    let is_raised = async || match world.leader() {
        Some(leader) => leader.group.raise_as_older(HELD).await,
        None => false,
    };
    until("the cluster has the version of the release", is_raised).await?;
    world.binaries().clear();
    let founder = FOUNDERS[world.below(FOUNDERS.len() as u64) as usize];
    for id in MANAGERS {
        restart(world, id, id == founder || world.below(2) == 0);
    }
    Ok(())
}

/// Ends all holds. After the rise, the other managers get one, which must not keep them from voting.
pub(crate) async fn happen(world: Arc<World>) {
    let holders = world.version_holders().clone();
    for id in holders {
        world.wait(EVERY_MS).await;
        restart(&world, id, false);
    }
    world.wait(EVERY_MS).await;
    if world.leader().is_some_and(|it| it.group.version() > HELD) {
        for id in MANAGERS.into_iter().filter(|id| !FOUNDERS.contains(id)) {
            restart(&world, id, true);
        }
    }
}

/// The version waits for the founders, which vote throughout.
pub(crate) fn judge(world: &World, process: &Process) {
    let version = process.group.version();
    let holder = FOUNDERS
        .into_iter()
        .find(|id| world.version_holders().contains(id));
    if let Some(holder) = holder.filter(|_| version > HELD) {
        let what = format!("the version is {version}, although {} holds it", holder.0);
        world.record().complain("versions", what);
    }
}

fn restart(world: &World, id: NodeId, holds: bool) {
    world.tell(&format!("{} holds the version: {holds}", id.0));
    match holds {
        true => world.version_holders().insert(id),
        false => world.version_holders().remove(&id),
    };
    if let Some(process) = world.process(id) {
        process.kill();
    }
}
