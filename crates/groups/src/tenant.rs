//! Tenant: a client that does its part, and so must keep its lease whatever the managers suffer.
//!
//! Among random faults, nobody can say how much time a lease should have left. So each of these
//! stories has one hardship, on a quiet network, and one rule:
//!
//! | rule | what must hold |
//! |---|---|
//! | `outages` | time without a majority does not count |
//! | `expiry` | after an outage, a lease ends on time |
//! | `renewals` | a renewal that reaches the leader in time keeps the lease, however long it waits |
//! | `turns` | renewals, revocations and neighbours do not wait for the end of a flood |

use std::sync::Arc;
use std::time::Duration;

use dui_core::NodeId;
use dui_flow::priority::Priority;
use dui_kv::{Body, Change, LeaseGrantRequest, LeaseIds, LeaseRevokeRequest, Response};
use dui_raft::simulation::spawn;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::flood::{Flood, ballast};
use crate::process::{Failure, Process, writer};
use crate::record::Broken;
use crate::waiting::{broken, seat_voters, until};
use crate::world::{MANAGERS, World};

const TENANT: &str = "tenant";
/// No other client uses this id.
const LEASE: i64 = 1 << 40;
/// A holder renews after a third of it, and up to 5 s of an outage can count.
const TTL: Duration = Duration::from_secs(15);
/// The longest pause after which the tenant comes back to a working cluster, in ms.
const RETURN_MS: u64 = 2_000;
/// A lease ends at most this much after its time, if the managers work.
const LATE_MAX: Duration = Duration::from_secs(3);
/// A turn comes when a write ends, and each of the two can need two syncs.
const SYNCS_MAX: u32 = 6;

pub(crate) async fn happen(world: &Arc<World>) -> Result<(), Broken> {
    // The last random fault can begin after the end of the others.
    world.end_trouble();
    let voters = Vec::from_iter(seat_voters(world).await?);
    let (leader, granted) = grant(world).await?;
    let played = match world.below(4) {
        0 => renew_late(world, &leader, granted).await,
        1 => pass_a_flood(world, &leader).await,
        _ => outlast_an_outage(world, &leader, voters).await,
    };
    world.end_trouble();
    played
}

/// Returns the leader that has granted the lease, and when it was asked.
async fn grant(world: &World) -> Result<(Arc<Process>, Instant), Broken> {
    let grant = Change::Grant(LeaseGrantRequest {
        ttl: TTL.as_secs() as i64,
        id: LEASE,
    });
    let granting = async {
        loop {
            let asked = Instant::now();
            if let Some(leader) = world.leader()
                && leader.write(grant.clone()).await.is_ok()
            {
                return (leader, asked);
            }
            world.wait(RETURN_MS / 10).await;
        }
    };
    let granted = timeout(TTL, granting).await;
    granted.map_err(|_| broken("recovery", "the tenant gets no lease".into()))
}

async fn outlast_an_outage(
    world: &Arc<World>,
    leader: &Process,
    mut voters: Vec<NodeId>,
) -> Result<(), Broken> {
    world.wait(TTL.as_millis() as u64 / 3).await;
    let neighbour = (world.below(2) == 0).then(|| spawn(write_on(world.clone())));
    world.wait(RETURN_MS / 10).await;
    // One voter or two may keep their connection, with or without the leader.
    let count = voters.len();
    voters.rotate_left(world.below(count as u64) as usize);
    for id in voters.into_iter().take(count / 2 + 1) {
        take_out(world, id);
    }
    sleep(TTL).await;
    world.wait(TTL.as_millis() as u64).await;
    if world.below(3) == 0 {
        leader.kill();
    }
    world.tell("the outage ends");
    world.end_trouble();
    let serves = async || match world.leader() {
        Some(leader) => leader.read().await.is_some(),
        None => false,
    };
    until("a leader serves again", serves).await?;
    world.wait(RETURN_MS).await;
    let mut is_alive = None;
    until("the tenant gets an answer", async || {
        if let Some(leader) = world.leader() {
            is_alive = is_renewed(leader.write(renewal()).await);
        }
        is_alive.is_some()
    })
    .await?;
    neighbour.inspect(|it| it.abort());
    if is_alive != Some(true) {
        return Err(broken("outages", "a lease ended in an outage".into()));
    }
    sleep(TTL + LATE_MAX).await;
    match world.leader().map(|it| it.copy().lease_ends_ms(LEASE)) {
        Some(None) => Ok(()),
        _ => Err(broken("expiry", "a lease outlives its time".into())),
    }
}

/// Stops a manager, or cuts all its links.
fn take_out(world: &World, id: NodeId) {
    if world.below(2) == 0 {
        world.tell(&format!("{} is stopped", id.0));
        world.trouble().stopped.insert(id);
        world.process(id).inspect(|it| it.kill());
    } else {
        world.tell(&format!("{} is cut off", id.0));
        let links = MANAGERS.into_iter().flat_map(|it| [(id, it), (it, id)]);
        world.trouble().cut.extend(links);
    }
}

/// Each write carries its leader's time into the store.
async fn write_on(world: Arc<World>) {
    loop {
        if let Some(leader) = world.leader() {
            _ = leader.write(ballast(1)).await;
        }
        world.wait(RETURN_MS / 10).await;
    }
}

async fn renew_late(world: &World, leader: &Arc<Process>, granted: Instant) -> Result<(), Broken> {
    let (early, sync) = (2 + world.below(30), 1 + world.below(1_000));
    let asks = granted + TTL - Duration::from_millis(early);
    sleep_until(asks - Duration::from_millis(world.below(200))).await;
    world.tell(&format!("syncs take {sync} ms, {early} ms are left"));
    world.trouble().sync = Some(Duration::from_millis(sync));
    let _flood = (world.below(2) == 0).then(|| Flood::of_renewals(leader, TENANT));
    sleep_until(asks).await;
    let renewing = leader.write_as(writer(TENANT, Priority::Renewal), renewal());
    match timeout(TTL, renewing).await.map(is_renewed) {
        Ok(Some(true)) => Ok(()),
        Ok(Some(false)) => Err(broken("renewals", "a lease ended under its renewal".into())),
        Ok(None) | Err(_) => Err(broken("renewals", "a renewal gets no answer".into())),
    }
}

async fn pass_a_flood(world: &World, leader: &Arc<Process>) -> Result<(), Broken> {
    let sync = Duration::from_millis(500 + world.below(1_000));
    world.tell(&format!("syncs take {sync:?}, and the tenant floods"));
    world.trouble().sync = Some(sync);
    let _flood = Flood::of_writes(leader, TENANT, 200);
    world.wait(RETURN_MS).await;
    let revocation = Change::Revoke(LeaseRevokeRequest { id: LEASE });
    for (what, writer, change) in [
        ("renewal", writer(TENANT, Priority::Renewal), renewal()),
        ("revocation", writer(TENANT, Priority::Urgent), revocation),
        ("neighbour", writer("other", Priority::Normal), ballast(1)),
    ] {
        let written = timeout(SYNCS_MAX * sync, leader.write_as(writer, change)).await;
        // The revocation also shows that the lease was still there.
        if !matches!(written, Ok(Ok(_))) {
            return Err(broken(
                "turns",
                format!("a {what} beside a flood: {written:?}"),
            ));
        }
    }
    Ok(())
}

fn renewal() -> Change {
    Change::KeepAlive(LeaseIds { ids: vec![LEASE] })
}

/// `None` if the renewal got no answer.
fn is_renewed(answer: Result<Response, Failure>) -> Option<bool> {
    let body = answer.ok()?.body;
    Some(matches!(body, Body::Leases(all) if all.iter().any(|it| it.ttl > 0)))
}

#[cfg(test)]
mod tests {
    use dui_leader::Omission;
    use tokio::time::sleep;

    use super::*;
    use crate::link_tests::{MS, with_leader};
    use crate::trial::{Mistake, found, simulate};

    /// Without the random faults before it, a story is quick.
    fn rule_broken(seed: u64, omission: Option<Omission>) -> Option<&'static str> {
        let mistake = omission.map(|it| Mistake::Lacking("", it));
        let played = simulate(10 * seed, mistake, async |world| {
            found(&world).await?;
            happen(&world).await
        });
        played.err().map(|it| it.rule)
    }

    #[test]
    fn a_tenant_keeps_its_lease() {
        (0..60).for_each(|seed| assert_eq!(rule_broken(seed, None), None, "{seed}"));
    }

    #[test]
    fn an_expiry_does_not_wait_for_the_end_of_a_short_outage() {
        for early in (700..1_000).step_by(50) {
            with_leader(2 * MS, None, async |world, leader| {
                let grant = LeaseGrantRequest { id: LEASE, ttl: 3 };
                assert!(leader.write(Change::Grant(grant)).await.is_ok());
                sleep((3_000 - early) * MS).await;
                for other in world.processes() {
                    other.group.set_campaigning(false);
                    world.trouble().cut.insert((leader.id, other.id));
                }
                sleep((early + 50) * MS).await;
                world.trouble().cut.clear();
                let mut answer = None;
                while answer.is_none() {
                    answer = is_renewed(leader.write(renewal()).await);
                }
                assert_eq!(answer, Some(true), "{early} ms");
            });
        }
    }

    #[test]
    fn it_needs_each_safeguard() {
        for (omission, rule) in [
            (Omission::Setback, "outages"),
            (Omission::Pause, "outages"),
            (Omission::Resumption, "expiry"),
            (Omission::Sparing, "renewals"),
            (Omission::Priority, "turns"),
        ] {
            let is_found = |seed| rule_broken(seed, Some(omission)) == Some(rule);
            assert!((0..60).any(is_found), "{omission:?}");
        }
    }
}
