//! Scout: the task that sends the echoes of [`Ways`](super::ways::Ways).

use std::time::Duration;

use dui_core::{MemberState, NodeId, Role};
use tokio::time::{sleep, timeout};

use crate::consistent::Place;
use crate::handle::Handle;
use crate::rpc::RpcClient;

/// The pause between two searches. It triples while a detour lasts.
const AGAIN: Duration = Duration::from_secs(1);
/// A voter without records for this long looks for a way. So it has one before its clients' waits end.
const UNFOLLOWED_MAX: Duration = Duration::from_millis(1_200);
const LOOK_EVERY: Duration = Duration::from_millis(400);

/// Never returns.
pub(crate) async fn find_ways(node: Handle, rpc: RpcClient) {
    let (ways, replica, rpc) = (&node.service.ways, &node.managers.replica, &rpc);
    loop {
        if ways.detour().is_none() {
            tokio::select! {
                () = ways.doubted.notified() => {}
                _ = until_unfollowed(&node) => {}
            }
        }
        let place = replica.place();
        let round = async {
            let leader = match place {
                Some(Place::There(leader)) => leader,
                _ => until_unfollowed(&node).await,
            };
            let purpose = Some(node.service.links.purpose());
            let echo = |via: Option<NodeId>| async move {
                rpc.echo(leader, via.zip(purpose), &[]).await.is_some()
            };
            let found = ways
                .search(leader, node.other_voters(Some(leader)).await, echo)
                .await;
            // In an election, a voter must not report a broken link.
            let found = found.filter(|it| place.is_some() || it.via.is_some());
            ways.detour
                .send_if_modified(|it| std::mem::replace(it, found) != found);
            let is_relayed = found.is_some_and(|it| it.via.is_some());
            let unfollowed = node.unfollowed_leader().await;
            node.managers
                .note_detour(unfollowed.filter(|it| is_relayed && *it == leader));
            // Many workers can be in the same trouble.
            let lasted = found.map_or(Duration::ZERO, |it| it.since.elapsed());
            let share = 500 + getrandom::u32().unwrap_or_default() % 500;
            sleep((lasted / 8).clamp(AGAIN, 3 * AGAIN) * share / 1_000).await;
        };
        tokio::select! {
            () = round => {}
            () = replica.other_leader(place) => {
                // A voter may know this leader only since it has the detour.
                if matches!(replica.place(), Some(Place::There(it)) if ways.via(it).is_some()) {
                    continue;
                }
                node.managers.note_detour(None);
                ways.detour.send_replace(None);
                // A doubt about the former leader must not make all workers call the new one.
                _ = timeout(Duration::ZERO, ways.doubted.notified()).await;
            }
        }
    }
}

/// Waits until this node is a voter that gets no records. Returns the leader.
async fn until_unfollowed(node: &Handle) -> NodeId {
    if node.kit.options.role != Role::Manager {
        return std::future::pending().await;
    }
    loop {
        sleep(LOOK_EVERY).await;
        if let Some(leader) = node.unfollowed_leader().await {
            return leader;
        }
    }
}

impl Handle {
    /// The live leader that gossip names, if this node is a voter that gets no records from it.
    async fn unfollowed_leader(&self) -> Option<NodeId> {
        self.managers
            .group()
            .filter(|it| it.unfollowed() > UNFOLLOWED_MAX)?;
        let found = self.core.ask(|peer, _| {
            let (me, news) = (peer.this().member.id, peer.leader_news()?);
            let is_follower = news.leader != me && news.voters.contains(&me);
            let leader = peer.member(news.leader).filter(|_| is_follower)?;
            matches!(leader.state, MemberState::Alive | MemberState::Suspect).then_some(leader.id)
        });
        found.await.ok()?
    }

    /// The voters that are alive, without this node and `except`.
    pub(crate) async fn other_voters(&self, except: Option<NodeId>) -> Vec<NodeId> {
        let found = self.core.ask(move |peer, _| {
            let (me, voters) = (peer.this().member.id, &peer.leader_news()?.voters);
            let others = voters
                .iter()
                .filter(|id| **id != me && Some(**id) != except);
            let known = others.filter_map(|id| peer.member(*id));
            Some(
                known
                    .filter(|it| it.state == MemberState::Alive)
                    .map(|it| it.id)
                    .collect(),
            )
        });
        found.await.ok().flatten().unwrap_or_default()
    }
}
