//! Agreement: some time after the last fault, all live members must have the same information.
//!
//! All nodes must list the same live members with the right addresses. They must also store the
//! same events, the same announcement of the leader, and the same forgotten ids. [`agreed_within`]
//! returns the time limit.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use dui_core::{Incarnation, MemberState, NodeId, Peer, UserEvent};

use crate::host::Host;
use crate::world::World;

/// The checker waits at least this many probe rounds, so that some node probes a dead member.
/// Suppose that each node probes a random member in each round. Then e^-r is the probability that
/// no node probes the dead member in r rounds. For 12 rounds, this probability is 1 in 160,000.
/// With N members, `agreed_within` also waits at least 2N - 1 rounds. In that many rounds, a single
/// node probes every member (SWIM, section 4.3).
const ROUNDS_MIN: u32 = 12;
/// The longest time until a probe fails. On a slow network, the probe timeout is 5 × 400 ms. If a
/// node considers itself very unhealthy (awareness score 8), it multiplies this timeout by nine.
pub const VERDICT: Duration = Duration::from_millis(5 * 400 * 9);
/// The maximum suspicion timeout for up to 1,000 members. It is twice the minimum timeout.
const SUSPICION: Duration = Duration::from_millis(6_400);
/// The time limit for separated groups of nodes to find each other again. On average, each lost
/// peer is contacted once a second by some node. So the probability that a group is still isolated
/// after this time is at most e^-12.
const LOST: Duration = Duration::from_secs(12);
/// The time that two nodes need to make their member lists equal. The nodes notice a difference at
/// their next probe, and reconcile if the difference still exists 200 ms later. If a message is
/// lost, they reconcile again.
const RECONCILED: Duration = Duration::from_secs(5);
/// If the UDP packets of a node do not reach a peer, the node switches to a TCP stream (a
/// *detour*). After this time, the node tries UDP again.
const DETOUR: Duration = Duration::from_secs(30);

/// The longest time from the last fault until all members agree. Nodes must detect the dead
/// members, and separated groups must find each other and reconcile. Each of these steps can delay
/// the other steps, so the limit is the sum of their durations. After a network cut, TCP also needs
/// time to retransmit the delayed frames. The sum includes `DETOUR` as an upper bound for this
/// retransmission time.
pub fn agreed_within(members: usize) -> Duration {
    let by_size = Duration::from_secs_f64((members.max(1) as f64).log10());
    let rounds = (2 * members as u32).saturating_sub(1).max(ROUNDS_MIN);
    Duration::from_secs(1) * rounds
        + VERDICT
        + SUSPICION.max(by_size * 2)
        + LOST
        + RECONCILED
        + DETOUR
}

/// Compares the running nodes of each cluster, and describes the first disagreement.
/// Returns `None` if the nodes agree.
pub fn disagreement(world: &World) -> Option<String> {
    let mut clusters: BTreeMap<String, Vec<&Host>> = BTreeMap::new();
    for host in world.hosts().iter().filter(|host| host.peer().is_some()) {
        clusters
            .entry(super::cluster_of(host))
            .or_default()
            .push(host);
    }
    clusters.into_values().find_map(|hosts| differs(&hosts))
}

fn differs(hosts: &[&Host]) -> Option<String> {
    // First compare the fingerprints of the views, and the numbers of events. This check is cheap,
    // and finds most disagreements.
    let peers = || hosts.iter().filter_map(|host| host.peer());
    let mut views = peers().map(|peer| (peer.this().view, peer.holdings().events));
    let first = views.next()?;
    if views.any(|view| view != first) {
        return Some(format!("views or events differ: {}", groups(hosts)));
    }
    let mut leaders = peers().map(|peer| peer.leader_news());
    let first = leaders.next()?;
    if leaders.any(|news| news != first) {
        return Some("leader news differ".into());
    }
    let mut forgotten = peers().map(|peer| peer.to_keep(false).forgotten);
    let first = forgotten.next()?;
    if forgotten.any(|ids| ids != first) {
        return Some("forgotten ids differ".into());
    }
    let expected: BTreeMap<NodeId, (Incarnation, SocketAddr)> = hosts
        .iter()
        .filter_map(|host| {
            let incarnation = host.peer()?.this().member.incarnation;
            Some((host.id, (incarnation, host.address)))
        })
        .collect();
    let events = kept(hosts.first()?.peer()?);
    for host in hosts {
        let peer = host.peer()?;
        let alive: BTreeMap<NodeId, (Incarnation, SocketAddr)> = peer
            .members()
            .into_iter()
            .filter(|member| member.state == MemberState::Alive)
            .map(|member| (member.id, (member.incarnation, member.address)))
            .collect();
        if alive != expected {
            return Some(format!(
                "{} lists {} alive, {} run, or elsewhere",
                host.name,
                alive.len(),
                expected.len()
            ));
        }
        if kept(peer) != events {
            return Some(format!("{} holds other events than the first", host.name));
        }
    }
    None
}

/// The events that a node stores. The field `replayed` is cleared, because its value depends on
/// when the node started.
fn kept(peer: &Peer) -> Vec<UserEvent> {
    let mut events = peer.events();
    for event in &mut events {
        event.replayed = false;
    }
    events
}

/// Groups the nodes by their views, for an error message. For each group, the text has the
/// names of the nodes, the number of live members and the number of events.
fn groups(hosts: &[&Host]) -> String {
    let mut groups: BTreeMap<(u64, usize, usize), Vec<&str>> = BTreeMap::new();
    for host in hosts {
        if let Some(peer) = host.peer() {
            let members = peer.members().into_iter();
            let live =
                members.filter(|m| matches!(m.state, MemberState::Alive | MemberState::Suspect));
            let key = (peer.this().view, live.count(), peer.holdings().events);
            groups.entry(key).or_default().push(&host.name);
        }
    }
    let told = groups.iter().map(|((_, live, events), names)| {
        format!("{} list {live} live, {events} events", names.join(" "))
    });
    told.collect::<Vec<_>>().join("; ")
}
