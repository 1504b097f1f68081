//! HTTP threads: starts more threads when there are many connections.
//!
//! With few clients, a node uses one thread for both its main loop and HTTP. With many clients,
//! most of the work is reading and writing HTTP, and this work does not need the main loop. So if
//! many connections are open, the node starts more threads. These threads serve new connections,
//! and the node's own thread stays free for the main loop. Each additional thread needs more than
//! half a megabyte of memory, so idle threads exit after a while.
//!
//! The first few connections start on the node's own thread. Such a connection moves to an
//! additional thread if it carries many requests and many other connections are open. Without this
//! move, each of its requests would interrupt the main loop, and the total throughput would be 10%
//! lower.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::thread;
use std::time::Duration;

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::server::socket::Stage;

/// The largest number of connections that the node serves without additional threads.
const OWN_CONNECTIONS_MAX: usize = 8;
/// The number of requests after which a connection moves from the node's own thread to an
/// HTTP thread. Requests are counted only while many connections are open. A quiet
/// connection does not move, so it does not keep an HTTP thread alive.
const BUSY_REQUESTS: u64 = 32;
/// The maximum number of additional threads. More threads would not help, because all
/// of them wait for the node's main loop.
const THREADS_MAX: usize = 3;
/// The time between two checks for idle HTTP threads. If no HTTP thread has a connection,
/// all of them exit.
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
#[derive(Debug, Default)]
pub(crate) struct HttpThreads {
    threads: Vec<HttpThread>,
    /// Which thread gets the next connection.
    turn: usize,
    /// Whether there are too many connections for the node's own thread.
    is_crowded: Arc<AtomicBool>,
}

/// The future that serves a connection until the connection is closed.
pub(crate) type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Each open connection holds a clone of this `Arc`. A thread keeps running as long as
/// one of its connections holds a clone.
pub(crate) type InUse = Arc<()>;

#[derive(Debug)]
struct HttpThread {
    runtime: Handle,
    /// Each connection on this thread holds a clone of this `Arc`.
    in_use: InUse,
    /// When this value is dropped, the thread ends.
    _stop: oneshot::Sender<()>,
}

impl HttpThreads {
    /// Updates `is_crowded` from the number of open connections.
    pub(crate) fn count(&self, open: usize) {
        let is_crowded = open >= OWN_CONNECTIONS_MAX;
        self.is_crowded.store(is_crowded, Ordering::Relaxed);
    }

    /// Serves a connection on the node's own thread. If the connection must move to another thread,
    /// returns the unfinished future `work`, so that the other thread can continue to poll it.
    pub(crate) fn until_busy(
        &self,
        work: Work,
        stage: Arc<Stage>,
    ) -> impl Future<Output = Option<Work>> + use<> {
        let is_crowded = self.is_crowded.clone();
        let (mut work, mut before) = (Some(work), 0);
        poll_fn(move |context| {
            if !is_crowded.load(Ordering::Relaxed) {
                before = stage.requests();
            } else if stage.requests() - before >= BUSY_REQUESTS {
                stage.moved();
                return Poll::Ready(work.take());
            }
            match &mut work {
                Some(work) => work.as_mut().poll(context).map(|()| None),
                None => Poll::Ready(None),
            }
        })
    }

    /// Chooses the runtime for the next connection. Returns `None` if the node's own
    /// runtime should serve the connection. `open` is the number of open connections.
    pub(crate) fn next(&mut self, open: usize) -> Option<(&Handle, InUse)> {
        self.count(open);
        if open < OWN_CONNECTIONS_MAX {
            return None;
        }
        if self.threads.is_empty() {
            let cores = thread::available_parallelism().map_or(1, usize::from);
            let wanted = (cores - 1).clamp(1, THREADS_MAX);
            self.threads
                .extend((0..wanted).map_while(|_| HttpThread::start()));
        }
        self.turn = self.turn.wrapping_add(1);
        let thread = self.threads.get(self.turn % self.threads.len().max(1))?;
        Some((&thread.runtime, thread.in_use.clone()))
    }

    /// Stops threads that have been idle for a while.
    pub(crate) async fn end_idle(&mut self) {
        while !self.threads.is_empty() {
            tokio::time::sleep(IDLE_MAX).await;
            if self
                .threads
                .iter()
                .all(|thread| Arc::strong_count(&thread.in_use) == 1)
            {
                return self.threads.clear();
            }
        }
        std::future::pending().await
    }
}

impl HttpThread {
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
            in_use: InUse::default(),
            _stop: stop,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_few_connections_need_no_further_thread() {
        let mut threads = HttpThreads::default();
        assert!((0..OWN_CONNECTIONS_MAX).all(|open| threads.next(open).is_none()));
        assert!(threads.threads.is_empty());
    }

    #[tokio::test]
    async fn many_connections_are_served_elsewhere() {
        let mut threads = HttpThreads::default();
        let here = thread::current().id();
        let (runtime, _) = threads.next(OWN_CONNECTIONS_MAX).unwrap();
        let served = runtime.spawn(async { thread::current().id() });
        assert_ne!(served.await.unwrap(), here);
    }

    #[tokio::test(start_paused = true)]
    async fn threads_end_when_their_connections_have_ended() {
        let mut threads = HttpThreads::default();
        let (_, in_use) = threads.next(OWN_CONNECTIONS_MAX).unwrap();
        let long = tokio::time::timeout(IDLE_MAX * 10, threads.end_idle()).await;
        assert!(long.is_err() && !threads.threads.is_empty());
        drop(in_use);
        threads.end_idle().await;
        assert!(threads.threads.is_empty());
    }
}
