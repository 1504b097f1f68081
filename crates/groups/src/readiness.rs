//! Readiness: checks the fitness of a manager after each of its answers.

use dui_raft::group::Fitness;

use crate::process::Process;
use crate::world::World;

/// A fit manager has every write that a client saw before the manager's start.
pub(crate) fn judge(world: &World, process: &Process) {
    let (has, owed) = (process.revision(), process.owed);
    if has < owed && process.group.fitness() == Fitness::Fit {
        let what = format!(
            "{} is fit at revision {has}, and started at {owed}",
            process.id.0
        );
        world.record().complain("readiness", what);
    }
}
