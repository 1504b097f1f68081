//! Wire: transports the requests of one simulated manager to the other managers. Requests can be
//! lost, delayed, reordered or repeated.

use std::sync::{Arc, Weak};
use std::time::Duration;

use dui_core::NodeId;
use dui_raft::group::{Lane, ResponseFuture, Transport, Unreached};
use dui_raft::simulation::spawn;
use tokio::time::timeout;

use crate::life::Life;
use crate::theme::Theme;
use crate::world::World;
use crate::{readiness, upgrade};

/// The longest normal delay of a heartbeat, in ms. Heartbeats are deliberately faster than requests
/// with records. So in some trials, a majority acknowledges a leader's heartbeat before it
/// acknowledges the leader's log records.
const HEARTBEAT_MS: u64 = 3;
/// The longest normal delay of a request with log records, in ms.
const RECORDS_MS: u64 = 25;
/// The longest delay before the duplicate of a request arrives.
const REPEATED_MS: u64 = 1_000;

/// The connections of one process.
#[derive(Clone)]
pub(crate) struct Wire {
    pub(crate) from: NodeId,
    pub(crate) life: Arc<Life>,
    /// A weak reference, because the world owns the processes and each process owns its wire.
    pub(crate) world: Weak<World>,
}

impl Transport for Wire {
    fn call(&self, to: NodeId, lane: Lane, request: Vec<u8>, limit: Duration) -> ResponseFuture {
        let usual_ms = match lane {
            Lane::Heartbeat => HEARTBEAT_MS,
            Lane::Log | Lane::Bulk | Lane::Program => RECORDS_MS,
        };
        // The request is carried out even if the caller no longer waits. The same happens on a real
        // connection.
        let asking = spawn(self.clone().ask(to, request, usual_ms));
        Box::pin(async move {
            let answered = timeout(limit, asking).await;
            let answer = answered.ok().and_then(Result::ok).flatten();
            answer.ok_or_else(|| Unreached("it does not answer".into()))
        })
    }

    fn holds_version(&self) -> bool {
        let world = self.world.upgrade();
        world.is_some_and(|it| it.version_holders().contains(&self.from))
    }

    fn is_held_up(&self) -> bool {
        let world = self.world.upgrade();
        world.is_none_or(|it| !it.trouble().busy.contains(&self.from))
    }
}

impl Wire {
    async fn ask(self, to: NodeId, request: Vec<u8>, usual_ms: u64) -> Option<Vec<u8>> {
        let world = self.world.upgrade().filter(|_| !self.life.is_over())?;
        world.travel(self.from, to, request.len(), usual_ms).await;
        if world.repeats() {
            spawn(repeat(world.clone(), self.from, to, request.clone()));
        }
        let process = world.process(to)?;
        let answer = process.answer(self.from, &request).await?;
        match world.theme {
            // An older leader writes no record for a manager that starts.
            Theme::Upgrade => upgrade::judge(&world, &process),
            _ => readiness::judge(&world, &process),
        }
        world.travel(to, self.from, answer.len(), usual_ms).await;
        Some(answer)
    }
}

/// Delivers the request again. The caller only gets the first answer.
async fn repeat(world: Arc<World>, from: NodeId, to: NodeId, request: Vec<u8>) {
    world.wait(REPEATED_MS).await;
    if let Some(process) = world.process(to) {
        process.answer(from, &request).await;
    }
}
