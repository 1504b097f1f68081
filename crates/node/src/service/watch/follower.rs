//! Follower: opens a stream of watches at a voter that does not lead.

use std::time::Duration;

use dui_core::{MemberState, NodeId};
use prost::bytes::Bytes;
use tokio::time::timeout;

use crate::service::access::Service;
use crate::service::error::Error;
use crate::service::forward::link::Channel;
use crate::service::forward::links::Path;
use crate::service::forward::method::Method;

/// How long a follower has to accept a stream. After that, the leader is asked.
const ACCEPT_MAX: Duration = Duration::from_secs(2);
/// For how long a follower gets no streams if it is silent, or too old.
const UNFIT_FOR: Duration = Duration::from_secs(30);
/// The same after an error. It is short, or a rolling restart would leave only the leader.
pub(super) const FAILED_FOR: Duration = Duration::from_secs(2);

/// A voter accepts a stream with this message. An older one sends an empty message, even for a client
/// that only the leader knows.
pub(crate) const JUDGED: &[u8] = &[1];

impl Service {
    /// Opens a stream at this node's voter. `None` if that is the leader, or if it has failed.
    pub(super) async fn open_at_follower(&self, leader: NodeId) -> Option<(NodeId, Channel)> {
        let voters = self.node().core.ask(move |peer, _| {
            let news = peer.leader_news().filter(|news| news.leader == leader)?;
            let is_alive = |id: &NodeId| {
                peer.member(*id)
                    .is_some_and(|it| it.state == MemberState::Alive)
            };
            Some(news.voters.iter().copied().filter(is_alive).collect())
        });
        let (voters, state) = (voters.await.ok()??, self.state());
        let voter = state.sources.choose(voters).filter(|id| *id != leader)?;
        let opening = async {
            let Path::Link(link) = state
                .links
                .reach(voter, Method::Watch, self.priority)
                .await?
            else {
                return Ok(None);
            };
            let channel = link.open(Method::Watch, &self.credentials(), false);
            Ok((greet(&channel).await? == JUDGED).then_some(channel))
        };
        match timeout(ACCEPT_MAX, opening).await {
            Ok(Ok(Some(channel))) => return Some((voter, channel)),
            Ok(Err(Error::Denied(_))) => {}
            Ok(Err(_)) => state.sources.avoid(voter, FAILED_FOR),
            Ok(Ok(None)) | Err(_) => state.sources.avoid(voter, UNFIT_FOR),
        }
        None
    }

    /// The error for the client when a follower fails its stream. The cluster may well have a leader.
    pub(super) fn lost_follower(&self, voter: NodeId, error: Error) -> Error {
        if !error.is_undelivered() && !error.is_interruption() {
            return error;
        }
        self.state().sources.avoid(voter, FAILED_FOR);
        match self.replica().place() {
            Some(_) => Error::ConnectionLost,
            None => error,
        }
    }
}

/// Waits until the other node has accepted the stream.
pub(super) async fn greet(channel: &Channel) -> Result<Bytes, Error> {
    channel.send(&[], 0).await?;
    channel.message().await
}
