//! Rounds: spreads the busy streams of clients over the rounds of a thread's tasks.
//!
//! A stream can have work for milliseconds at a time. Hundreds of such steps in one round would
//! hold up heartbeats and renewals for seconds. So only one goes on in each round.

use std::task::{Poll, ready};

use futures_util::future::BoxFuture;
use futures_util::stream::{self, Stream, StreamExt};
use tokio::task::{JoinSet, yield_now};

use crate::client_shares::Consumer;
use crate::turns::Turns;

/// So many messages or leases without a pause are one step.
pub const STEP_ITEMS: usize = 256;

/// Clones share the turns.
#[derive(Clone, Debug)]
pub struct Rounds(Turns);

impl Default for Rounds {
    fn default() -> Self {
        Self(Turns::new(1))
    }
}

impl Rounds {
    /// Waits for a round in which `client` may take a step. Safe to cancel.
    pub async fn next(self, client: Option<Consumer>) {
        // A task of its own passes the turn on, even if a slow client keeps its stream from running.
        let mut round = JoinSet::new();
        round.spawn(async move {
            let _turn = self.0.take(client, 1).await;
            yield_now().await;
        });
        round.join_next().await;
    }

    /// Passes `messages` on, and waits for a round after each step.
    pub(crate) fn pace<S: Stream + Unpin>(
        self,
        client: Option<Consumer>,
        mut messages: S,
    ) -> impl Stream<Item = S::Item> {
        let (mut count, mut round) = (0, None::<BoxFuture<'static, ()>>);
        stream::poll_fn(move |context| {
            if count == STEP_ITEMS {
                let next = round.get_or_insert_with(|| Box::pin(self.clone().next(client.clone())));
                ready!(next.as_mut().poll(context));
                (count, round) = (0, None);
            }
            let message = messages.poll_next_unpin(context);
            count = if matches!(message, Poll::Ready(Some(_))) {
                count + 1
            } else {
                0
            };
            message
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_stream_does_not_wait_for_all_streams_of_a_busy_client() {
        let (rounds, messages) = (Rounds::default(), 3 * STEP_ITEMS);
        let drain = |host: u8| {
            let client = Some(Consumer::Host([host; 4].into()));
            let paced = rounds.clone().pace(client, stream::iter(0..messages));
            async move { (host, paced.count().await) }
        };
        let order = JoinSet::from_iter([1; 20].into_iter().chain([2]).map(drain));
        assert_eq!(order.join_all().await[0], (2, messages));
    }
}
