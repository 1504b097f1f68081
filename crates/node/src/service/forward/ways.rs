//! Ways: finds a way to a leader that is alive, but out of this node's reach.
//!
//! A link that falls silent or cannot be opened raises a *doubt*. The node then sends an echo to the
//! leader: directly, and if that fails, through each other voter. It repeats this until the direct
//! way works again. Without a doubt, nothing is sent.

use std::sync::Mutex;
use std::time::Duration;

use dui_core::NodeId;
use dui_core::mutex::lock;
use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// A link that works hears the leader each second.
const HEARD_WITHIN: Duration = Duration::from_millis(1_500);
/// The longest silence that counts from before a search.
const BEFORE_MAX: Duration = Duration::from_secs(3);

/// How this node gets to a leader that it cannot reach directly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Detour {
    pub(crate) leader: NodeId,
    /// `None` if there is no way.
    pub(crate) via: Option<NodeId>,
    /// Since when it has been like this.
    pub(crate) since: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct Ways {
    pub(super) detour: watch::Sender<Option<Detour>>,
    pub(super) doubted: Notify,
    /// When the silence behind the latest doubt began.
    silent_since: Mutex<Option<Instant>>,
    /// When a link last heard the leader.
    heard: Mutex<Option<Instant>>,
}

impl Ways {
    pub(crate) fn detour(&self) -> Option<Detour> {
        *self.detour.borrow()
    }

    pub(crate) fn via(&self, to: NodeId) -> Option<NodeId> {
        self.detour().filter(|it| it.leader == to)?.via
    }

    /// For how long this node has had no way to `leader`.
    pub(crate) fn lost_for(&self, leader: NodeId) -> Duration {
        let lost = self
            .detour()
            .filter(|it| it.leader == leader && it.via.is_none());
        // An open link can outlast a fault that only stops new streams.
        let since = lost.and_then(|it| Some(it.since).max(*lock(&self.heard)));
        since.map_or(Duration::ZERO, |it| it.elapsed())
    }

    /// The same for the last leader that it has known.
    pub(crate) fn lost_any_for(&self) -> Duration {
        self.detour()
            .map_or(Duration::ZERO, |it| self.lost_for(it.leader))
    }

    pub(crate) fn changes(&self) -> watch::Receiver<Option<Detour>> {
        self.detour.subscribe()
    }

    /// Waits until there is a way to `to` other than `via`.
    pub(super) async fn moved(&self, to: NodeId, via: Option<NodeId>) {
        let has_moved = |it: &Option<Detour>| match it.filter(|it| it.leader == to) {
            Some(detour) => detour.via.is_some() && detour.via != via,
            None => via.is_some(),
        };
        _ = self.changes().wait_for(has_moved).await;
    }

    pub(super) fn doubt(&self, silence: Duration) {
        *lock(&self.silent_since) = Instant::now().checked_sub(silence);
        self.doubted.notify_one();
    }

    pub(super) fn note_heard(&self) {
        *lock(&self.heard) = Some(Instant::now());
    }

    fn is_heard(&self) -> bool {
        lock(&self.heard).is_some_and(|at| at.elapsed() < HEARD_WITHIN)
    }

    /// Returns `None` if the direct way works. `echo` tries one way.
    pub(super) async fn search<F: Future<Output = bool>>(
        &self,
        leader: NodeId,
        voters: Vec<NodeId>,
        echo: impl Fn(Option<NodeId>) -> F,
    ) -> Option<Detour> {
        let doubt = lock(&self.silent_since).take();
        let since = doubt
            .filter(|it| it.elapsed() < BEFORE_MAX)
            .unwrap_or_else(Instant::now);
        let known = self.detour().filter(|it| it.leader == leader);
        // One lost packet must not retire a link that works.
        if echo(None).await || known.is_none() && self.is_heard() && echo(None).await {
            return None;
        }
        if let Some(via) = self.via(leader)
            && (doubt.is_none() || echo(Some(via)).await)
        {
            return known;
        }
        let mut tries = FuturesUnordered::new();
        for via in voters {
            let echoing = echo(Some(via));
            tries.push(async move { echoing.await.then_some(via) });
        }
        let mut via = None;
        while via.is_none() && !tries.is_empty() {
            via = tries.next().await.flatten();
        }
        known
            .filter(|it| it.via == via)
            .or(Some(Detour { leader, via, since }))
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const LEADER: NodeId = NodeId(1);
    const WAYS: [Option<NodeId>; 3] = [None, Some(NodeId(2)), Some(NodeId(3))];

    /// The bits of `working` stand for [`WAYS`].
    async fn search(ways: &Ways, working: usize) -> Vec<Option<NodeId>> {
        let good = Vec::from_iter(
            (0..3)
                .filter(|at| working >> at & 1 == 1)
                .map(|at| WAYS[at]),
        );
        let echo = |via| std::future::ready(good.contains(&via));
        let found = ways
            .search(LEADER, WAYS.into_iter().flatten().collect(), echo)
            .await;
        ways.detour.send_replace(found);
        good
    }

    #[tokio::test(start_paused = true)]
    async fn after_any_change_of_the_links_a_working_way_is_taken_and_kept() {
        for (before, after) in (0..64).map(|it| (it / 8, it % 8)) {
            let ways = Ways::default();
            search(&ways, before).await;
            let first = ways.via(LEADER);
            ways.doubt(Duration::ZERO);
            let good = search(&ways, after).await;
            sleep(SECOND).await;
            let best = [None, first]
                .into_iter()
                .chain(WAYS)
                .find(|it| good.contains(it));
            assert_eq!(
                ways.lost_for(LEADER).is_zero().then(|| ways.via(LEADER)),
                best
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_leader_is_lost_since_the_silence_began_unless_a_link_hears_it() {
        let ways = Ways::default();
        ways.doubt(2 * SECOND);
        for seconds in [2, 3, 4] {
            search(&ways, 0).await;
            assert_eq!(ways.lost_for(LEADER), seconds * SECOND);
            sleep(SECOND).await;
        }
        assert!(ways.lost_for(NodeId(2)).is_zero());
        ways.note_heard();
        assert!(ways.lost_for(LEADER).is_zero());
    }
}
