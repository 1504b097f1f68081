//! Runtime: runs the tasks of the Raft library, and blocking disk operations.
//!
//! In simulations, the module `simulation` replaces this module.

pub(crate) use openraft_rt_tokio::TokioRuntime as Runtime;
pub(crate) use tokio::task::spawn_blocking;

/// Runs `work`, which builds a state, on a thread that ends with it. The allocator then gives that
/// thread's memory to the others. With a thread that lives on, replaced entries would leave holes
/// that no new entry fills.
pub(crate) async fn on_own_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> std::io::Result<T> {
    let thread = std::thread::Builder::new().name("dui-raft-load".into());
    let ended = spawn_blocking(|| thread.spawn(work).map(|it| it.join())).await??;
    ended.map_err(|_| std::io::Error::other("a bug, reported above"))
}
