//! Passes: keeps long passes over the consistent entries off the threads that serve requests.

use std::panic::resume_unwind;

use dui_kv::{Answer, Error, Query, Store};
use tokio::task::spawn_blocking;

use super::budget::Budget;

/// A query that visits at most this many versions runs on the caller's thread.
const VISITS_HERE_MAX: usize = 1_000;

impl Budget {
    /// Answers a query. A long one runs as a [`pass`](Self::pass).
    ///
    /// # Errors
    /// The store's reason to refuse the query.
    pub async fn read(&self, store: Store, query: Query) -> Result<Answer, Error> {
        match store.query_visits(&query)? <= VISITS_HERE_MAX {
            true => store.answer(&query),
            false => Box::pin(self.pass(move || store.answer(&query))).await,
        }
    }

    /// Runs long work on a thread that may block. Only a few passes run at a time, in the order of
    /// their arrival. This bounds their memory, and leaves CPU time for writes and heartbeats.
    pub async fn pass<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let permit = self.passes().clone().acquire_owned().await;
        // The work goes on if the caller is cancelled, so the work holds the permit.
        let done = spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        match done.await.map_err(|error| error.try_into_panic()) {
            Ok(done) => done,
            Err(Ok(panic)) => resume_unwind(panic),
            // The runtime is shutting down, and will drop the caller too.
            Err(Err(_)) => std::future::pending().await,
        }
    }
}
