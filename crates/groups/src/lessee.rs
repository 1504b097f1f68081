//! Lessee: a simulated client that uses leases. It renews a lease a few times, and then checks that
//! the lease expires at the right time.
//!
//! A lease must not expire too early, even if the leader changes. Only a renewal by a client is
//! allowed to extend a lease.

use std::sync::Arc;
use std::time::Duration;

use dui_kv::{Body, Change, LeaseGrantRequest, LeaseIds};
use tokio::time::Instant;

use crate::process::Failure;
use crate::world::World;

const TTL_S: u64 = 4;
const TTL: Duration = Duration::from_secs(TTL_S);
/// The maximum number of renewals of one lease.
const RENEWALS: u64 = 3;
/// The longest time between two checks of a lease, in ms.
const LOOK_MS: u64 = 500;
/// A lease is allowed to expire early by at most this time. An old leader might not know yet that
/// it was replaced. If its clock is ahead, it reports the lease as expired too early.
pub(crate) const EARLY_MAX: Duration = Duration::from_millis(500);

/// Takes one lease after another, until the trial is over. The lease ids start at
/// `first_id`. No other client uses these ids.
pub(crate) async fn work(world: Arc<World>, first_id: i64) {
    let mut id = first_id;
    while !world.is_over() {
        // Check the expiry only if `rent` knows the time of the last renewal. Without that time,
        // the correct expiry time is unknown.
        if let Some(renewed) = rent(&world, id).await {
            watch(&world, id, renewed).await;
        }
        id += 1;
        world.wait(LOOK_MS).await;
    }
}

/// Takes a lease and renews it. Returns the time of the last successful renewal.
/// Returns `None` if the lease has expired, or if its expiry time is unknown.
async fn rent(world: &World, id: i64) -> Option<Instant> {
    let grant = LeaseGrantRequest {
        ttl: TTL_S as i64,
        id,
    };
    let (mut renewed, _) = write(world, Change::Grant(grant)).await?;
    for _ in 0..world.below(RENEWALS + 1) {
        // Some renewals come at the last moment.
        world
            .wait(TTL.as_millis() as u64 / (1 + world.below(4)))
            .await;
        let keep_alive = Change::KeepAlive(LeaseIds { ids: vec![id] });
        let (asked, body) = write(world, keep_alive).await?;
        match body {
            Body::Leases(leases) if leases.iter().any(|lease| lease.ttl > 0) => renewed = asked,
            _ => {
                // It must not matter how long the leader takes to answer.
                judge_end(world, id, asked - renewed);
                return None;
            }
        }
    }
    Some(renewed)
}

/// Sends a change repeatedly, until a leader has written it. Returns the time of the successful
/// request, and the result. Returns `None` if the store refuses the change, if the outcome is
/// unknown, or if the trial ends.
pub(crate) async fn write(world: &World, change: Change) -> Option<(Instant, Body)> {
    while !world.is_over() {
        if let Some(leader) = world.leader() {
            let asked = Instant::now();
            match leader.write(change.clone()).await {
                Ok(response) => return Some((asked, response.body)),
                Err(Failure::Undone) => {}
                Err(Failure::Refused | Failure::Unknown) => return None,
            }
        }
        world.wait(LOOK_MS / 10).await;
    }
    None
}

/// Checks a lease repeatedly until it expires. The client no longer renews this lease.
async fn watch(world: &World, id: i64, renewed: Instant) {
    let mut first_end_ms = None;
    while !world.is_over() {
        world.wait(LOOK_MS).await;
        let Some(leader) = world.leader() else {
            continue;
        };
        let Some(store) = leader.read().await else {
            continue;
        };
        let Some(lease) = store.lease(id, store.now_ms()) else {
            return judge_end(world, id, renewed.elapsed());
        };
        // The store rounds the remaining time down to whole seconds. So the check below
        // tolerates a difference of one second.
        let end_ms = store.now_ms() + lease.left as u64 * 1_000;
        if end_ms > *first_end_ms.get_or_insert(end_ms) + 1_000 {
            let what = format!("lease {id} began anew, and nobody has renewed it");
            return world.record().complain("leases", what);
        }
    }
}

/// Checks a lease that has expired, and reports a violation if it expired too early.
/// `lived` counts from the last renewal.
fn judge_end(world: &World, id: i64, lived: Duration) {
    world.tell(&format!("lease {id} has ended"));
    if lived + EARLY_MAX < TTL {
        let what = format!("lease {id} of {TTL:?} ended after {lived:?}");
        world.record().complain("leases", what);
    }
}
