//! Passes: keeps long passes over the consistent entries off the threads that serve requests.

use std::panic::resume_unwind;

use dui_kv::{Answer, Error, Query, Store};
use futures_util::Stream;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::budget::Budget;
use crate::client_shares::Consumer;
use crate::rounds::STEP_ITEMS;

/// A query that visits at most this many versions runs on the caller's thread.
pub const VISITS_HERE_MAX: usize = 1_000;

impl Budget {
    /// Answers a query. A long one runs as a [`pass`](Self::pass).
    ///
    /// # Errors
    /// The store's reason to refuse the query.
    pub async fn read(&self, store: Store, query: Query) -> Result<Answer, Error> {
        self.read_for(None, store, query).await
    }

    #[doc(hidden)]
    pub async fn read_for(
        &self,
        client: Option<&Consumer>,
        store: Store,
        query: Query,
    ) -> Result<Answer, Error> {
        match store.query_visits(&query)? <= VISITS_HERE_MAX {
            true => store.answer(&query),
            false => Box::pin(self.pass_for(client, move || store.answer(&query))).await,
        }
    }

    /// Lets other clients run after each step of a long row of renewals, of which `done` are behind.
    #[doc(hidden)]
    pub async fn pace_renewals(&self, client: Option<&Consumer>, done: usize) {
        if done > 0 && done.is_multiple_of(STEP_ITEMS) {
            self.passes().renewals.clone().next(client.cloned()).await;
        }
    }

    /// Lets other clients run amid a long burst of `messages`. One packet can hold thousands.
    #[doc(hidden)]
    pub fn pace<S: Stream + Unpin>(
        &self,
        client: Option<Consumer>,
        messages: S,
    ) -> impl Stream<Item = S::Item> + use<S> {
        self.passes().streams.clone().pace(client, messages)
    }

    /// Runs long work on a thread that may block. Only a few passes run at a time.
    /// This bounds their memory, and leaves CPU time for writes and heartbeats.
    pub async fn pass<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        self.pass_for(None, work).await
    }

    /// The same on behalf of `client`. Clients take turns.
    #[doc(hidden)]
    pub async fn pass_for<T: Send + 'static>(
        &self,
        client: Option<&Consumer>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let own = self.passes().own.take(client, 1).await;
        let turn = (own, self.passes().all.take(client.cloned(), 1).await);
        let (budget, client) = (self.clone(), client.cloned());
        // The work goes on if the caller is cancelled, so the work holds the turn.
        let done = spawn_blocking(move || {
            let (_turn, began) = (turn, Instant::now());
            let done = work();
            let took = began.elapsed().as_micros() as u64;
            budget.ledger().note(client.as_ref(), |it| it.cost += took);
            done
        });
        match done.await.map_err(|error| error.try_into_panic()) {
            Ok(done) => done,
            Err(Ok(panic)) => resume_unwind(panic),
            // The runtime is shutting down, and will drop the caller too.
            Err(Err(_)) => std::future::pending().await,
        }
    }
}
