//! Arrivals: lets many requests share one wake-up of the driver.
//!
//! The driver is the task that owns the core. Waking a task on another thread takes a system call,
//! and often two thread switches. A thread that serves many connections usually has several tasks
//! that are ready to run. Each of these tasks might send a request to the driver. So the thread
//! does not wake the driver for the first request. The thread first runs all tasks that are ready
//! now. Then the thread polls for new I/O events, and runs the tasks that have become ready. It
//! repeats this step as long as these tasks send further requests. After that, the thread wakes the
//! driver, which handles all these requests together. Meanwhile another event may have woken the
//! driver. In that case, the driver handles all waiting requests, and needs no further wake-up.

use std::sync::{Arc, Mutex, MutexGuard};

use dui_core::mutex::lock;
use tokio::runtime::{Handle, Id};
use tokio::sync::{Notify, mpsc};
use tokio::task::coop::cooperative;
use tokio::task::yield_now;

/// If this many requests are waiting, the driver is woken immediately. The driver then handles
/// these requests while further requests arrive.
const TOGETHER_MAX: usize = 32;

/// Decides when to wake the driver after requests have arrived.
#[derive(Debug)]
pub(crate) struct Arrivals {
    /// The runtime of the driver. Tasks of this runtime can wake the driver without
    /// a system call.
    driver: Option<Id>,
    arrived: Notify,
    /// The ids of the tokio runtimes on which a task is already scheduled to wake the driver.
    planned: Mutex<Vec<Id>>,
}

impl Arrivals {
    /// Creates the `Arrivals` for a driver that runs on the current tokio runtime.
    pub(crate) fn new() -> Self {
        Self {
            driver: Handle::try_current().ok().map(|here| here.id()),
            arrived: Notify::new(),
            planned: Mutex::default(),
        }
    }

    /// Resolves if new requests have arrived after the last call. Safe to cancel.
    pub(crate) async fn wait(&self) {
        cooperative(self.arrived.notified()).await;
    }

    /// Wakes the driver now.
    pub(crate) fn wake(&self) {
        self.arrived.notify_one();
    }

    /// Wakes the driver, at once or after the other ready tasks have run. Call this after the
    /// current task has sent a request on the channel `requests`.
    pub(crate) fn note<T: Send + 'static>(self: &Arc<Self>, requests: &mpsc::Sender<T>) {
        let unhandled = waiting(requests);
        if unhandled == 0 {
            return; // the driver was awake, and has already taken the request
        }
        let here = Handle::try_current().ok();
        let elsewhere = here.filter(|here| Some(here.id()) != self.driver);
        let Some(runtime) = elsewhere.filter(|_| !unhandled.is_multiple_of(TOGETHER_MAX)) else {
            return self.wake();
        };
        let id = runtime.id();
        {
            let mut planned = self.planned();
            if planned.contains(&id) {
                return;
            }
            planned.push(id);
        }
        let plan = Plan {
            arrivals: self.clone(),
            requests: requests.clone(),
            id,
        };
        // Tokio runs ready tasks in order, so the new task starts after the tasks that are ready
        // now. Each `yield_now` lets the runtime poll for I/O, and run the tasks that become ready.
        // If the runtime shuts down, it drops the new task and its `plan`. Dropping the plan also
        // wakes the driver.
        runtime.spawn(async move {
            let mut known = 0;
            while let now = waiting(&plan.requests)
                && now > known
                && now < TOGETHER_MAX
            {
                known = now;
                yield_now().await;
            }
            drop(plan);
        });
    }

    fn planned(&self) -> MutexGuard<'_, Vec<Id>> {
        lock(&self.planned)
    }
}

/// The number of requests that wait for the driver.
fn waiting<T>(requests: &mpsc::Sender<T>) -> usize {
    requests.max_capacity() - requests.capacity()
}

/// A guard for a delayed wake-up. When the guard is dropped, it wakes the driver if any requests
/// are waiting.
struct Plan<T> {
    arrivals: Arc<Arrivals>,
    requests: mpsc::Sender<T>,
    /// The runtime that will drop this value.
    id: Id,
}

impl<T> Drop for Plan<T> {
    fn drop(&mut self) {
        self.arrivals.planned().retain(|id| *id != self.id);
        if waiting(&self.requests) > 0 {
            self.arrivals.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::pin::pin;
    use std::task::{Context, Waker};

    use tokio::runtime::{Builder, Runtime};

    use super::*;

    fn runtimes() -> [Runtime; 2] {
        [(); 2].map(|()| Builder::new_current_thread().build().unwrap())
    }

    /// Whether the driver has just been woken.
    fn is_woken(arrivals: &Arrivals) -> bool {
        let woken = pin!(arrivals.wait());
        woken
            .poll(&mut Context::from_waker(Waker::noop()))
            .is_ready()
    }

    fn send(arrivals: &Arc<Arrivals>, requests: &mpsc::Sender<()>) {
        requests.try_send(()).unwrap();
        arrivals.note(requests);
    }

    #[test]
    fn the_ready_tasks_of_another_runtime_wake_the_driver_together() {
        let [own, other] = runtimes();
        let arrivals = own.block_on(async { Arc::new(Arrivals::new()) });
        let (requests, mut received) = mpsc::channel(TOGETHER_MAX);
        let mut take_all = || while received.try_recv().is_ok() {};
        other.block_on(async {
            for round in 0..2 {
                for waiting in 1..TOGETHER_MAX {
                    send(&arrivals, &requests);
                    assert!(!is_woken(&arrivals), "{round}: {waiting}");
                }
                // The driver is not woken after the first yield, because other tasks get one more
                // turn to send requests.
                yield_now().await;
                assert!(!is_woken(&arrivals), "{round}");
                yield_now().await;
                assert!(is_woken(&arrivals) && !is_woken(&arrivals), "{round}");
                take_all();
            }
            (0..TOGETHER_MAX).for_each(|_| send(&arrivals, &requests));
            assert!(is_woken(&arrivals));
            take_all();
        });
        own.block_on(async { send(&arrivals, &requests) });
        assert!(is_woken(&arrivals), "its own tasks wake it at once");
    }

    #[test]
    fn the_driver_is_not_woken_while_each_look_for_events_finds_a_request() {
        let [own, other] = runtimes();
        let arrivals = own.block_on(async { Arc::new(Arrivals::new()) });
        let (requests, _received) = mpsc::channel(TOGETHER_MAX);
        other.block_on(async {
            for _ in 0..5 {
                send(&arrivals, &requests);
                yield_now().await;
                assert!(!is_woken(&arrivals));
            }
            yield_now().await;
            assert!(is_woken(&arrivals));
        });
    }

    #[test]
    fn a_driver_that_has_taken_the_requests_is_not_woken_for_them() {
        let [own, other] = runtimes();
        let arrivals = own.block_on(async { Arc::new(Arrivals::new()) });
        let (requests, mut received) = mpsc::channel(1);
        other.block_on(async {
            send(&arrivals, &requests);
            received.try_recv().unwrap();
            arrivals.note(&requests);
            for _ in 0..3 {
                yield_now().await;
            }
        });
        assert!(!is_woken(&arrivals));
        drop(other);
        assert!(!is_woken(&arrivals));
    }

    #[test]
    fn a_runtime_that_ends_before_it_has_woken_the_driver_wakes_it() {
        let [own, other] = runtimes();
        let arrivals = own.block_on(async { Arc::new(Arrivals::new()) });
        let (requests, _received) = mpsc::channel(1);
        let entered = other.enter();
        send(&arrivals, &requests);
        drop(entered);
        assert!(!is_woken(&arrivals));
        drop(other);
        assert!(is_woken(&arrivals));
    }
}
