//! Visits: does the I/O of the leader's [`Patrol`], and rings for a member with a problem.

use std::time::Duration;

use dui_core::diagnosis::CLOCK_OFF;
use dui_core::{Member, NodeId};
use dui_flow::peer_port::Purpose;
use futures_util::future::join_all;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::condition::{Condition, Kind, Scope, Severity, brief};
use super::gather::is_live;
use super::patrol::{Found, Patrol, ROUND};
use super::survey::{REQUEST, RING, Report};
use crate::clock;
use crate::consistent::Place;
use crate::event_loop::core_handle::HandleError;
use crate::handle::Handle;
use crate::rpc::{LinkFault, RpcClient};

/// The leader follows a member from its first ring on, if it has room.
const RING_AGAIN: Duration = Duration::from_secs(30);
/// A test that fails takes 4 s more.
const TEST_EVERY: Duration = Duration::from_secs(3);
/// The leader keeps so many conditions of one member.
const CONDITIONS_MAX: usize = 4;

/// Runs on a manager until the node stops.
pub(crate) async fn patrol(node: Handle, rpc: RpcClient, me: NodeId) -> Result<(), HandleError> {
    loop {
        node.managers.replica.leader(Some(me)).await;
        let mut visits = JoinSet::new();
        while node.group().is_some_and(|it| it.status.leads) {
            sleep(ROUND).await;
            if node.monitor.notes().patrol.needs_tour(clock::mono()) {
                let others = node
                    .members()
                    .await?
                    .into_iter()
                    .filter(|it| is_live(it) && it.id != me);
                node.monitor
                    .notes()
                    .patrol
                    .begin_tour(clock::mono(), others.map(|it| it.id));
            }
            while visits.try_join_next().is_some() {}
            for id in node.monitor.notes().patrol.round(clock::mono()) {
                visits.spawn(visit(node.clone(), rpc.clone(), id));
            }
        }
        visits.shutdown().await;
        node.monitor.notes().patrol = Patrol::default();
        sleep(ROUND).await;
    }
}

async fn visit(node: Handle, rpc: RpcClient, id: NodeId) -> Result<(), HandleError> {
    let (fault, answer) = match rpc.examine(id, &REQUEST).await {
        Ok(answer) => (None, answer),
        Err(fault) => {
            let voters = node.other_voters(None).await;
            let answer = rpc.echo_through(&voters, id, &REQUEST).await;
            (Some(fault), answer.unwrap_or_default())
        }
    };
    let (own, other) = node
        .core
        .ask(move |peer, _| (peer.this().member, peer.member(id)))
        .await?;
    let found = other.as_ref().filter(|it| is_live(it)).map(|other| Found {
        fault,
        told: match answer.starts_with(b" ") {
            // It was too busy to answer.
            true => node.monitor.notes().patrol.known(id),
            false => problems_in(&answer, &own, other),
        },
    });
    let found = found.unwrap_or_default();
    let describe = |fault| link(&own, other.as_ref().unwrap_or(&own), fault);
    node.monitor
        .notes()
        .patrol
        .handle_visit(clock::mono(), id, found, describe);
    Ok(())
}

/// A member speaks only for itself, and briefly.
fn problems_in(answer: &[u8], own: &Member, member: &Member) -> Vec<Condition> {
    let Ok(Report {
        health, wall_ms, ..
    }) = serde_json::from_slice(answer)
    else {
        return Vec::new();
    };
    let apart = Duration::from_millis(wall_ms.map_or(0, |it| it.abs_diff(clock::wall_ms())));
    let clocks = (apart > CLOCK_OFF).then(|| {
        let cause = format!(
            "the clocks of {} and {} differ by {} s",
            own.name,
            member.name,
            apart.as_secs()
        );
        Kind::ClocksApart
            .of(Severity::Warning, cause)
            .advising("set the clock that is wrong; no restart is needed")
    });
    let bounded = |it: Condition| Condition {
        name: brief(&it.name),
        node: member.name.to_string(),
        cause: brief(&it.cause),
        remedy: brief(&it.remedy),
        ..it
    };
    health
        .conditions
        .into_iter()
        .chain(clocks)
        .filter(is_news)
        .take(CONDITIONS_MAX)
        .map(bounded)
        .collect()
}

/// Whether this is a problem that the leader cannot see by itself.
fn is_news(it: &Condition) -> bool {
    it.severity > Severity::Info && it.scope() != Scope::Cluster
}

fn link(own: &Member, other: &Member, fault: LinkFault) -> Condition {
    let (kind, what) = match fault {
        LinkFault::Broken => (Kind::LinkBroken, "no stream passes"),
        LinkFault::Narrow => (Kind::LinkNarrow, "only small packets pass"),
    };
    let cause = format!(
        "{what} between {} and {} ({})",
        own.name, other.name, other.address
    );
    Condition {
        node: other.name.to_string(),
        ..kind.of(Severity::Warning, cause)
    }
}

/// Runs until the node stops.
pub(crate) async fn ring(node: Handle, rpc: RpcClient) {
    let mut health = node.monitor.latest.subscribe();
    while health.wait_for(|it| it.iter().any(is_news)).await.is_ok() {
        let place = node.managers.replica.leader(None).await;
        // After an outage, all members have had a problem a moment ago. They must not ring at once.
        sleep(ROUND + ROUND * (getrandom::u32().unwrap_or_default() % 1_000) / 500).await;
        let has_problem = health.borrow().iter().any(is_news);
        if let (Place::There(leader), true) = (place, has_problem) {
            let via = node.service.ways.via(leader).zip(Some(Purpose::Requests));
            // A node that sends no requests does not know that it needs a detour.
            let voters = node.other_voters(Some(leader)).await.into_iter();
            for via in [via]
                .into_iter()
                .chain(voters.map(|it| Some((it, Purpose::Requests))))
            {
                if rpc.echo(leader, via, &RING).await.is_some() {
                    break;
                }
            }
        }
        tokio::select! {
            _ = timeout(RING_AGAIN, node.managers.replica.other_leader(Some(place))) => {}
            () = async { _ = health.wait_for(|it| !it.iter().any(is_news)).await } => {}
        }
    }
}

/// Tests the links to the voters while this node leads. Never returns.
pub(crate) async fn test_own_links(node: Handle, me: NodeId) {
    loop {
        node.managers.replica.leader(Some(me)).await;
        let narrow = node.narrow_voters().await;
        if let Some(group) = node.managers.group() {
            group.leave_narrow_links(&narrow).await;
        }
        sleep(TEST_EVERY).await;
    }
}

impl Handle {
    /// Tests whether the links from this node to the voters carry full packets.
    #[doc(hidden)]
    pub async fn narrow_links(&self) -> Vec<Condition> {
        let narrow = self.narrow_voters().await;
        let found = self.core.ask(move |peer, _| {
            let own = peer.this().member;
            let others = narrow.into_iter().filter_map(|id| peer.member(id));
            Vec::from_iter(others.map(|it| link(&own, &it, LinkFault::Narrow)))
        });
        found.await.unwrap_or_default()
    }

    async fn narrow_voters(&self) -> Vec<NodeId> {
        let test = |id| async move {
            let fault = self.rpc.as_ref()?.examine(id, &[]).await.err()?;
            (fault == LinkFault::Narrow).then_some(id)
        };
        let tests = Vec::from_iter(self.other_voters(None).await.into_iter().map(test));
        join_all(tests).await.into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::CONDITIONS;

    #[test]
    fn no_member_rings_for_what_the_leader_sees_by_itself() {
        let rings = |name: &str| {
            is_news(&Condition {
                name: name.into(),
                ..Kind::DiskSlow.of(Severity::Warning, "why")
            })
        };
        let silent = Vec::from_iter(CONDITIONS.iter().copied().filter(|it| !rings(it)));
        assert_eq!(
            silent.join(" "),
            "voter_down nospace store_nearly_full few_voters sessions_nearly_full token_nearly_full"
        );
        assert!(rings("of_a_later_release"));
    }
}
