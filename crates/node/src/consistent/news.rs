//! News: tracks the leader while a manager loads its state, so that clients of this node can still
//! find the leader.
//!
//! If the state is large, the manager handles no input for several seconds after its start. The
//! leader can change in this time, for example during a rolling restart. So in this time, the node
//! learns the leader from gossip (the leader news), in the same way as a worker.

use std::convert::Infallible;
use std::sync::Arc;

use dui_core::Event;
use dui_managers::ids::ClusterId;
use dui_managers::join::Observed;
use dui_managers::manager::Route;

use super::replica::Replica;
use super::seen::Seen;
use crate::event_loop::core_handle::CoreHandle;
use crate::history::{History, NodeEvent};

/// Tells the replica about each new leader of `cluster`, until this future is dropped.
pub(crate) async fn follow_news(
    replica: &Replica,
    cluster: ClusterId,
    core: &CoreHandle,
    history: &Arc<History>,
) -> Infallible {
    let mut events = history.subscribe_to(is_wanted);
    loop {
        let observed = core.ask(move |peer, _| {
            let news = peer.leader_news().cloned();
            let news = news.filter(|news| news.cluster_id == cluster.0);
            let leader = news.as_ref().and_then(|news| peer.member(news.leader));
            let members = leader.into_iter().collect();
            Observed {
                members,
                news,
                ..Observed::default()
            }
        });
        // If the node has stopped, it knows no leader.
        let observed = observed.await.unwrap_or_default();
        let route = observed.news.as_ref().map(Route::of);
        replica.see(Seen::of(route, &observed), None);
        events.next_event().await;
    }
}

fn is_wanted(event: &NodeEvent) -> bool {
    use Event::{LeaderNews, MemberAlive, MemberFailed, MemberLeft};
    matches!(
        event,
        NodeEvent::Reset
            | NodeEvent::Core(LeaderNews(_) | MemberAlive(_) | MemberFailed(_) | MemberLeft(_))
    )
}
