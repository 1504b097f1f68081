//! Holder: a simulated client that takes a lock with a session of Consul.
//!
//! It works under the lock for as long as it may: until it releases it, or until the session and
//! its lock delay can have ended. Nobody else must get the lock in that time.

use std::sync::Arc;
use std::time::Duration;

use dui_kv::consul::{Op, Outcome, Request, Session, Verb};
use dui_kv::{Body, Change, LeaseIds, Response};
use dui_managers::version::ClusterVersion;
use tokio::time::Instant;

use crate::lessee::{EARLY_MAX, write};
use crate::world::{FOUNDERS, World};

const TTL_MS: u64 = 2_000;
const DELAY_MS: u64 = 600;
const PAUSE_MS: u64 = 300;
const SAFE: Duration = Duration::from_millis(2 * TTL_MS + DELAY_MS).saturating_sub(EARLY_MAX);

/// No other client uses the leases from `first_id` on.
pub(crate) async fn work(world: Arc<World>, first_id: i64) {
    for lease in (first_id..).take_while(|_| !world.is_over()) {
        contend(&world, lease).await;
        world.wait(PAUSE_MS).await;
    }
}

/// Abandons the session at the first doubt.
async fn contend(world: &World, lease: i64) -> Option<()> {
    let session = Session {
        lease,
        ttl_ms: TTL_MS,
        lock_delay_ns: DELAY_MS * 1_000_000,
        deletes: lease % 2 == 0,
        ..Session::default()
    };
    write(
        world,
        Request {
            ops: Vec::new(),
            session: Some(session),
            bytes_max: None,
        }
        .to_change(),
    )
    .await?;
    if FOUNDERS
        .into_iter()
        .any(|id| world.binary(id) < ClusterVersion::SESSIONS)
    {
        world.record().complain(
            "versions",
            "a session began before all voters knew it".into(),
        );
    }
    for _ in 0..=world.below(8) {
        let renewed = renew(world, lease).await?;
        if ask(world, Verb::Lock, lease).await? {
            world.record().hold(lease, renewed + SAFE);
        }
        world.wait(PAUSE_MS).await;
    }
    if world.below(2) == 0 {
        world.record().release(lease);
        ask(world, Verb::Unlock, lease).await?;
    }
    Some(())
}

async fn renew(world: &World, lease: i64) -> Option<Instant> {
    let (asked, body) = write(world, Change::KeepAlive(LeaseIds { ids: vec![lease] })).await?;
    matches!(body, Body::Leases(all) if all.iter().any(|it| it.ttl > 0)).then_some(asked)
}

async fn ask(world: &World, verb: Verb, session: i64) -> Option<bool> {
    let op = Op {
        verb: verb.into(),
        key: "lock".into(),
        session,
        ..Op::default()
    };
    let (_, body) = write(
        world,
        Request {
            ops: vec![op],
            session: None,
            bytes_max: None,
        }
        .to_change(),
    )
    .await?;
    Some(
        Outcome::of(Response { revision: 0, body })?
            .failed
            .is_empty(),
    )
}
