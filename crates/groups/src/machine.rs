//! Machine: the clocks and the tasks that a simulated process gives its leader.

use std::sync::Arc;
use std::time::Duration;

use dui_core::Mono;
use dui_leader::Shell;
use dui_raft::simulation::spawn;
use futures_util::future::BoxFuture;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::life::Life;

#[derive(Debug)]
pub(crate) struct Machine {
    /// When the trial began. The wall clocks count from there.
    epoch: Instant,
    /// The monotonic time at the epoch.
    uptime: Duration,
    /// A task can be started while the simulation is torn down, where nothing may be spawned.
    tasks: mpsc::UnboundedSender<BoxFuture<'static, ()>>,
}

impl Machine {
    /// Its tasks end with `life`.
    pub(crate) fn new(epoch: Instant, uptime: Duration, life: Arc<Life>) -> Self {
        let (tasks, mut started) = mpsc::unbounded_channel();
        spawn(life.host.clone().run(async move {
            while let Some(task) = started.recv().await {
                let life = life.clone();
                spawn(async move { life.within(task).await });
            }
        }));
        Self {
            epoch,
            uptime,
            tasks,
        }
    }
}

impl Shell for Machine {
    fn now(&self) -> Mono {
        self.uptime + self.epoch.elapsed()
    }

    fn wall_ms(&self) -> u64 {
        self.epoch.elapsed().as_millis() as u64
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        _ = self.tasks.send(task);
    }
}
