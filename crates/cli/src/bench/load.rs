//! Load: runs clients that send the requests of a plan. Each client has its own
//! connection.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use std::{io, mem, thread};

use dui_client::{Client, Code, Lane, Prepared};
use dui_node::core::mutex::lock;
use nix::sys::prctl;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::mix::Kind;
use super::plan::{Course, Next, Pace, Plan};
use super::recorder::Recorder;
use crate::bar::Bar;

/// How long a client waits after an error. A node can refuse a request much faster than it can
/// serve one. Without this wait, the clients would flood a node that refuses their requests.
const PAUSE: Duration = Duration::from_millis(100);
/// The time between two updates of the progress bar.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// One prepared request for each kind (put, get and delete), in the order of [`Kind::ALL`].
pub(super) type Requests = [Prepared; Kind::ALL.len()];

/// The results of a benchmark run, and the duration of the measurement.
pub(super) struct Measured {
    pub(super) time: Duration,
    pub(super) recorder: Recorder,
}

/// Sends the requests of `plan`. Stops early if `stop` is set.
///
/// # Errors
/// If the system cannot start a thread.
pub(super) async fn run(
    client: &Client,
    clients: u32,
    plan: Plan,
    requests: Requests,
    stop: Arc<AtomicBool>,
) -> io::Result<Measured> {
    let pace = plan.pace;
    let load = Arc::new(Load {
        began: Instant::now(),
        requests,
        due: pace.map(|_| Semaphore::new(0)),
        stop,
        state: Mutex::new(State {
            course: Course::new(plan),
            recorder: Recorder::new(),
        }),
    });
    if let Some(pace) = pace {
        let load = load.clone();
        let named = thread::Builder::new().name("dui-pace".into());
        named.spawn(move || load.keep(pace))?;
    }
    let mut running = JoinSet::new();
    for _ in 0..clients {
        running.spawn(load.clone().send(client.lane()));
    }
    let mut bar = Bar::new();
    let mut look = tokio::time::interval(LOOK_EVERY);
    loop {
        tokio::select! {
            ended = running.join_next() => if ended.is_none() { break },
            _ = look.tick() => load.show(&mut bar),
        }
    }
    bar.clear();
    Ok(load.measured())
}

/// The data that all clients share.
struct Load {
    began: Instant,
    requests: Requests,
    /// A semaphore with one permit for each request that must be sent now. `None` without `--rate`.
    /// In that case, each client sends its next request as soon as it has an answer.
    due: Option<Semaphore>,
    stop: Arc<AtomicBool>,
    state: Mutex<State>,
}

struct State {
    course: Course,
    recorder: Recorder,
}

impl Load {
    /// Runs one client.
    async fn send(self: Arc<Self>, mut lane: Lane) {
        while let Some(next) = self.next().await {
            let request = &self.requests[next.kind as usize];
            let end = lane.send(request, next.key).await;
            let latency = self.began.elapsed().saturating_sub(next.due);
            self.state().recorder.count(&next, latency, &end);
            if end.is_err_and(|error| !error.is(Code::UnknownKey)) {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    /// Waits until the next request is due. Returns `None` when the benchmark is over.
    async fn next(&self) -> Option<Next> {
        if let Some(due) = &self.due {
            due.acquire().await.ok()?.forget();
        }
        let next = self.take();
        if next.is_none()
            && let Some(due) = &self.due
        {
            // The run is over. Close the semaphore, so that the other clients stop waiting.
            due.close();
        }
        next
    }

    fn take(&self) -> Option<Next> {
        let now = self.began.elapsed();
        let mut state = self.state();
        if self.stop.load(Ordering::Relaxed) {
            state.course.stop(now);
        }
        state.course.take(now)
    }

    /// Adds a permit to `due` whenever a request is due. This function runs in a separate thread,
    /// because the timers of the async runtime fire up to two milliseconds late. That delay is
    /// longer than most response times, so it would distort the results.
    fn keep(&self, pace: Pace) {
        // By default, the kernel may extend each sleep by up to 50 µs. Reduce this timer slack.
        let _ = prctl::set_timerslack(1);
        let mut number = 0;
        while let Some(due) = self.due.as_ref().filter(|due| !due.is_closed()) {
            thread::sleep(pace.due(number).saturating_sub(self.began.elapsed()));
            due.add_permits(pace.batch as usize);
            number += u64::from(pace.batch);
        }
    }

    fn show(&self, bar: &mut Bar) {
        let now = self.began.elapsed();
        let state = self.state();
        let seconds = state.course.measured(now).as_secs_f64();
        let part = state.course.progress(now);
        bar.show("measure", part, format_args!("{seconds:.0} s"));
    }

    fn measured(&self) -> Measured {
        let now = self.began.elapsed();
        let mut state = self.state();
        let State { course, recorder } = &mut *state;
        while let Some(next) = course.take_unsent() {
            recorder.count_unsent(&next, now.saturating_sub(next.due));
        }
        Measured {
            time: course.measured(now),
            recorder: mem::replace(recorder, Recorder::new()),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}
