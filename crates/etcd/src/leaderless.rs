//! Leaderless: closes streams when the cluster has no leader. This affects only clients that
//! require a leader.
//!
//! Such a client then connects to another node. That node might still be connected to a majority of
//! the voters.

use std::task::Poll;
use std::time::Duration;

use dui_node::consistent::Consistent;
use futures_util::stream;

use crate::codec::Responses;
use crate::error::Problem;

/// If a client requires a leader, its stream is closed after this time without a leader. This time
/// is three times the election timeout of etcd.
const LEADERLESS_MAX: Duration = Duration::from_secs(3);

/// Forwards `responses`. Ends the stream with an error if there is no leader for `LEADERLESS_MAX`.
pub(crate) fn while_led(consistent: Consistent, mut responses: Responses) -> Responses {
    let mut lost = Box::pin(async move {
        loop {
            consistent.leaderless().await;
            if consistent.leader(LEADERLESS_MAX).await.is_err() {
                return;
            }
        }
    });
    let mut has_ended = false;
    Box::pin(stream::poll_fn(move |context| {
        if has_ended {
            return Poll::Ready(None);
        }
        has_ended = lost.as_mut().poll(context).is_ready();
        if has_ended {
            return Poll::Ready(Some(Err(Problem::NoLeader.status())));
        }
        responses.as_mut().poll_next(context)
    }))
}
