//! Leaderless: ends the waits of clients when this node no longer follows the managers' log.
//!
//! A client cannot tell a quiet cluster from a node that is cut off. So the node must say it, and
//! the client then turns to another node. An election is shorter than the limit, and ends nothing.

use std::task::Poll;

use dui_node::service::Service;
use futures_util::stream;

use crate::codec::Responses;
use crate::error::Problem;

/// Forwards `responses`. Ends the stream with [`Problem::NoLeader`] when the leader is lost.
pub(crate) fn while_led(service: Service, mut responses: Responses) -> Responses {
    let mut lost = Box::pin(async move { service.leader_lost().await });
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
