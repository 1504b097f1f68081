//! Simulation: runs groups in one thread and in virtual time. Their behavior depends only
//! on a random seed.
//!
//! This module replaces `runtime`. The caller provides a single-threaded tokio runtime with a
//! paused clock. Outside a simulation, two things are random: the choices of the Raft library, and
//! the order in which a `watch` channel wakes its receivers. In a simulation, the seed determines
//! the library's choices, and [`watch`] wakes the receivers in a fixed order.
//!
//! The checksums of the log on disk also use random keys, but no behavior depends on these keys.

mod host;
pub mod watch;

use std::io;
use std::time::Duration;

use dui_managers::version::ClusterVersion;
use openraft::rt::deterministic_rng::DeterministicRng;
use openraft::{AsyncRuntime, OptionalSend};
use openraft_rt_tokio::TokioRuntime;
use tokio::task::JoinHandle;

pub use self::host::Host;
pub use crate::bugs::{Bug, CopyBug};
use crate::rpc::{Call, Request};
use crate::types;

/// The runtime of tokio, with randomness from a seed.
type Seeded = DeterministicRng<TokioRuntime>;

/// Runs this future and all tasks that it [spawns](spawn), with randomness from a seed.
pub fn seeded<F: Future>(seed: u64, future: F) -> impl Future<Output = F::Output> {
    Seeded::scope(seed, future)
}

/// Spawns a task on the [`Host`] of the current task, whose random numbers also give it its seed.
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    Seeded::spawn(Host::current().run(future))
}

/// Runs `work` at once, on this thread. With more threads, a seed could not reproduce the order of
/// events.
pub(crate) async fn spawn_blocking<T>(work: impl FnOnce() -> T) -> io::Result<T> {
    Ok(work())
}

pub(crate) use spawn_blocking as on_own_thread;

/// Runs the tasks of the Raft library. It is the tokio runtime, but with
/// deterministic `watch` channels.
#[derive(Debug)]
pub struct Runtime(Seeded);

impl AsyncRuntime for Runtime {
    type JoinError = <Seeded as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <Seeded as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <Seeded as AsyncRuntime>::Sleep;
    type Instant = <Seeded as AsyncRuntime>::Instant;
    type TimeoutError = <Seeded as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <Seeded as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <Seeded as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <Seeded as AsyncRuntime>::Mpsc;
    type Watch = watch::Ordered;
    type Oneshot = <Seeded as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <Seeded as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        spawn(future)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Seeded::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        Seeded::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        Seeded::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        Seeded::timeout_at(deadline, future)
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        Seeded::is_panic(error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        Seeded::thread_rng()
    }

    fn new(threads: usize) -> Self {
        Self(Seeded::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }
}

/// The first cluster version that can read this call.
pub fn version_of(call: &Call) -> ClusterVersion {
    match call.request() {
        None => ClusterVersion::ANNOUNCED,
        Some(Request::SnapshotPart(..)) => ClusterVersion::ENTRIES,
        Some(Request::Append(append)) => append
            .entries
            .iter()
            .map(types::version_of)
            .fold(ClusterVersion::FIRST, Ord::max),
        Some(_) => ClusterVersion::FIRST,
    }
}
