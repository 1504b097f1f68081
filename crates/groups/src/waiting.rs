//! Waiting: a trial waits for a condition. If it never holds, a rule is broken.

use std::collections::BTreeSet;
use std::time::Duration;

use dui_core::NodeId;
use dui_managers::version::ClusterVersion;
use dui_raft::group::Fitness;
use tokio::time::{sleep, timeout};

use crate::record::Broken;
use crate::world::{MANAGERS, World};

/// The longest time that a trial waits for a condition, such as the election of a leader.
const PATIENCE: Duration = Duration::from_secs(90);
/// The time between two checks while a trial waits for a condition.
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// The longest time to wait for a change of the voters.
pub(crate) const CHANGE_MAX: Duration = Duration::from_secs(3);

/// Waits until a condition holds.
pub(crate) async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) -> Result<(), Broken> {
    let holding = async {
        while !holds().await {
            sleep(LOOK_EVERY).await;
        }
    };
    let held = timeout(PATIENCE, holding).await;
    held.map_err(|_| broken("recovery", format!("never: {what}")))
}

/// Lets three or five managers vote, and waits until they are settled.
pub(crate) async fn seat_voters(world: &World) -> Result<BTreeSet<NodeId>, Broken> {
    let voters = BTreeSet::from_iter(MANAGERS.into_iter().take(3 + 2 * world.below(2) as usize));
    let are_seated = async || {
        let Some(leader) = world.leader() else {
            return false;
        };
        if leader.status().voters != voters || leader.status().is_changing() {
            _ = timeout(CHANGE_MAX, leader.set_voters(&voters)).await;
            return false;
        }
        // A leader that has given up its own vote is about to step down.
        voters.contains(&leader.id) && is_settled(world)
    };
    until("the voters are seated", are_seated).await?;
    Ok(voters)
}

pub(crate) fn broken(rule: &'static str, what: String) -> Broken {
    Broken { rule, what }
}

/// Whether all voters are fit, at the newest version, and have applied the last record of the leader.
pub(crate) fn is_settled(world: &World) -> bool {
    let Some(leader) = world.leader() else {
        return false;
    };
    let status = leader.status();
    let mut voters = status.voters.iter().map(|id| world.process(*id));
    voters.all(|voter| {
        voter.is_some_and(|voter| {
            voter.status().applied == status.last
                && voter.group.fitness() == Fitness::Fit
                && voter.group.version() == ClusterVersion::NEWEST
        })
    })
}
