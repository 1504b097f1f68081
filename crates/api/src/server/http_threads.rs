//! HTTP threads: serve the connections of the client port, away from the node's event loop.
//!
//! So no client can hold up probes, heartbeats or the health port. A connection stays on one thread
//! for its whole life. A thread needs more than half a megabyte, so it starts when it is needed,
//! and exits when it has had nothing to do for a while.

use std::thread;
use std::time::Duration;

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// The maximum number of threads. More threads would not help, because all
/// of them wait for the node's main loop.
const THREADS_MAX: usize = 3;
/// The time between two checks for idle HTTP threads.
const IDLE_MAX: Duration = Duration::from_secs(5);
/// To save system calls, each thread always runs a timer with this duration. Tokio makes a system
/// call when a new timer is due earlier than all other timers of the runtime. The timeouts of
/// requests are longer than this duration, so they never cause that system call.
const TIMER: Duration = Duration::from_secs(1);
/// How many tasks a thread runs before it polls for I/O. All consistent requests that the thread
/// handles between two polls go to the managers as one batch. With Tokio's default of 61, the
/// batches would be small.
const TASKS_PER_ROUND: u32 = 1_024;

/// The threads that serve connections.
#[derive(Debug)]
pub(crate) struct HttpThreads {
    threads: Vec<HttpThread>,
    most: usize,
}

#[derive(Debug)]
struct HttpThread {
    runtime: Handle,
    /// When this value is dropped, the thread ends.
    _stop: oneshot::Sender<()>,
}

impl HttpThreads {
    /// Leaves one core to the event loop.
    pub(crate) fn new() -> Self {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        Self {
            threads: Vec::new(),
            most: (cores - 1).clamp(1, THREADS_MAX),
        }
    }

    /// Chooses the runtime for the next connection. `None` if the system cannot start a thread.
    pub(crate) fn next(&mut self) -> Option<&Handle> {
        if self.threads.len() < self.most && self.threads.iter().all(|it| it.tasks() > 0) {
            self.threads.extend(HttpThread::start());
        }
        let least_busy = self.threads.iter().min_by_key(|thread| thread.tasks());
        least_busy.map(|thread| &thread.runtime)
    }

    /// Waits a while, and stops the threads that have no task. A task can outlive the connection
    /// that started it.
    pub(crate) async fn end_idle(&mut self) {
        if self.threads.is_empty() {
            return std::future::pending().await;
        }
        tokio::time::sleep(IDLE_MAX).await;
        self.threads.retain(|thread| thread.tasks() > 0);
    }
}

impl HttpThread {
    fn tasks(&self) -> usize {
        self.runtime.metrics().num_alive_tasks()
    }

    /// Starts a thread. Returns `None` if the system cannot start one. If no thread
    /// starts, the node's own thread serves the connections.
    fn start() -> Option<Self> {
        let runtime = Builder::new_current_thread()
            .enable_all()
            .event_interval(TASKS_PER_ROUND)
            .build()
            .ok()?;
        let handle = runtime.handle().clone();
        let (stop, mut stopped) = oneshot::channel::<()>();
        let serve = move || {
            let mut wait = || runtime.block_on(async { timeout(TIMER, &mut stopped).await });
            // Run until `stop` is dropped. Then the runtime is dropped, together with
            // any remaining connections.
            while wait().is_err() {}
        };
        let named = thread::Builder::new().name("dui-http".into());
        named.spawn(serve).ok()?;
        Some(Self {
            runtime: handle,
            _stop: stop,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_thread_starts_when_the_others_are_in_use_and_ends_after_its_last_task() {
        let mut threads = HttpThreads::new();
        threads.most = 2;
        threads.next().unwrap();
        threads.next().unwrap().spawn(std::future::pending::<()>());
        assert_eq!(threads.threads.len(), 1);
        threads.next().unwrap();
        assert_eq!(threads.threads.len(), 2);
        threads.end_idle().await;
        assert!(threads.threads.iter().map(HttpThread::tasks).eq([1]));
    }
}
