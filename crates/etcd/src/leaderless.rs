//! Leaderless: ends the waits of clients when this node no longer follows the managers' log.
//!
//! A client cannot tell a quiet cluster from a node that is cut off. So the node must say it, and
//! the client then turns to another node. An election is shorter than the limit, and ends nothing.

use std::task::Poll;
use std::time::Duration;

use dui_node::consistent::Consistent;
use futures_util::stream;
use tokio::time::sleep;

use crate::codec::Responses;
use crate::error::Problem;

/// How long a node may be without a leader before its clients are told. This time is three times
/// the election timeout of etcd.
const LEADERLESS_MAX: Duration = Duration::from_secs(3);

/// How much of [`LEADERLESS_MAX`] remains.
pub(crate) fn patience(consistent: &Consistent) -> Duration {
    LEADERLESS_MAX.saturating_sub(consistent.unfollowed())
}

/// Waits until this node has not followed the log for [`LEADERLESS_MAX`].
pub(crate) async fn lost(consistent: &Consistent) {
    loop {
        match patience(consistent) {
            Duration::ZERO => return,
            left => sleep(left).await,
        }
    }
}

/// Forwards `responses`. Ends the stream with [`Problem::NoLeader`] when the leader is [`lost`].
pub(crate) fn while_led(consistent: Consistent, mut responses: Responses) -> Responses {
    let mut lost = Box::pin(async move { lost(&consistent).await });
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
