//! Scout: the task that sends the echoes of [`Ways`](super::ways::Ways).

use std::time::Duration;

use dui_core::{MemberState, NodeId};
use tokio::time::{sleep, timeout};

use crate::consistent::Place;
use crate::handle::Handle;
use crate::rpc::RpcClient;

/// The pause between two searches. It triples while a detour lasts.
const AGAIN: Duration = Duration::from_secs(1);

/// Never returns.
pub(crate) async fn find_ways(node: Handle, rpc: RpcClient) {
    let (ways, replica, rpc) = (&node.service.ways, &node.managers.replica, &rpc);
    loop {
        if ways.detour().is_none() {
            ways.doubted.notified().await;
        }
        let place = replica.place();
        let round = async {
            let Some(Place::There(leader)) = place else {
                return std::future::pending().await;
            };
            let purpose = Some(node.service.links.purpose());
            let echo = |via: Option<NodeId>| async move {
                rpc.echo(leader, via.zip(purpose), &[]).await.is_some()
            };
            let found = ways
                .search(leader, node.other_voters(Some(leader)).await, echo)
                .await;
            ways.detour
                .send_if_modified(|it| std::mem::replace(it, found) != found);
            // Many workers can be in the same trouble.
            let lasted = found.map_or(Duration::ZERO, |it| it.since.elapsed());
            let share = 500 + getrandom::u32().unwrap_or_default() % 500;
            sleep((lasted / 8).clamp(AGAIN, 3 * AGAIN) * share / 1_000).await;
        };
        tokio::select! {
            () = round => {}
            () = replica.other_leader(place) => {
                ways.detour.send_replace(None);
                // A doubt about the former leader must not make all workers call the new one.
                _ = timeout(Duration::ZERO, ways.doubted.notified()).await;
            }
        }
    }
}

impl Handle {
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
