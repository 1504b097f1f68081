//! Release: revokes a lease within a bounded time, whatever happens to the caller.
//!
//! A task does the work, so a cancelled caller changes nothing. When `main` returns, the runtime
//! drops that task. It then makes a last attempt on a thread of its own, and the runtime waits.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use std::{mem, thread};

use hyper::Method;
use serde::de::{DeserializeOwned, IgnoredAny};
use tokio::runtime::Builder;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{sleep, timeout};

use crate::client::{Call, Client};
use crate::clock;
use crate::error::Error;
use crate::keepers::{AT_ONCE, Keeper, Target};
use crate::lease::{Lease, path_of};
use crate::problem::Code;
use crate::request_id::REQUEST_ID;
use crate::retry;

/// Even a lease that may have expired gets this time. It is also the limit of all last attempts.
const TIME_MIN: Duration = Duration::from_secs(2);
/// After this time, or half of its own, a client with several addresses leaves a silent node.
const ATTEMPT_MAX: Duration = Duration::from_secs(3);

/// Begins to revoke a lease that would last for `certain` without that.
pub(crate) fn start(
    client: Client,
    keeper: Arc<Keeper>,
    id: Target,
    certain: Duration,
) -> JoinHandle<Result<(), Error>> {
    keeper.unrevoked().insert(id.clone());
    let (runtime, pending) = (keeper.runtime.clone(), Pending(client, keeper, id));
    runtime.spawn(async move {
        let Pending(client, keeper, id) = &pending;
        let time = certain.min(client.consistent_timeout()).max(TIME_MIN);
        let until = clock::now() + time;
        let _turn = client.keepers.releases.acquire().await;
        let revoked = revoke(client, id, until.saturating_sub(clock::now())).await;
        keeper.unrevoked().remove(id);
        if let (Target::Lease(id), Err(error)) = (id, &revoked)
            && !error.is(Code::UnknownLease)
        {
            tracing::warn!(event = "release_failed", lease = id, %error);
        }
        revoked
    })
}

async fn revoke(client: &Client, target: &Target, time: Duration) -> Result<(), Error> {
    let until = clock::now() + time;
    let path = match target {
        Target::Lease(id) => path_of(id),
        Target::OfRequest(id) => {
            let grant = Call::new(Method::POST, "/v1/leases?ttl=2s").with(REQUEST_ID, id);
            path_of(&insist::<Lease>(client, grant.repeatable(), time).await?.id)
        }
    };
    // With one id, a later attempt gets the result of an earlier one.
    let request = client.request_ids.take();
    let call = Call::new(Method::DELETE, path).with(REQUEST_ID, request.to_string());
    let time = until.saturating_sub(clock::now());
    insist::<IgnoredAny>(client, call, time).await.map(drop)
}

/// Repeats a request after errors that may pass.
async fn insist<T: DeserializeOwned>(
    client: &Client,
    call: Call,
    time: Duration,
) -> Result<T, Error> {
    let attempt_max = match client.nodes.count() {
        1 => time,
        _ => ATTEMPT_MAX.min(time / 2),
    };
    let mut last = None;
    let attempts = async {
        let mut failures = 0;
        loop {
            match client.json(call.clone(), attempt_max).await {
                Err(error) if error.may_pass() => last = Some(error),
                answer => return answer,
            }
            failures += 1;
            sleep(retry::wait(failures.min(4))).await;
        }
    };
    let answer = timeout(time, attempts).await;
    answer.unwrap_or_else(|_| Err(last.unwrap_or_else(|| client.silent_for(time))))
}

/// Makes the last attempts if it is dropped before its lease is revoked.
struct Pending(Client, Arc<Keeper>, Target);

impl Drop for Pending {
    fn drop(&mut self) {
        let Self(client, keeper, id) = self;
        if !keeper.unrevoked().contains(id) {
            return;
        }
        let leases = mem::take(&mut *keeper.unrevoked());
        let deadline = keeper.deadline.get_or_init(|| clock::now() + TIME_MIN);
        let time = deadline.saturating_sub(clock::now());
        if time.is_zero() {
            return;
        }
        let client = client.clone();
        let attempts = move || {
            let runtime = Builder::new_current_thread().enable_all().build().ok()?;
            // The client's connections have ended with their runtime.
            let all = async { timeout(time, revoke_all(client.reconnected(), leases)).await };
            let _ = runtime.block_on(all);
            runtime.shutdown_background();
            Some(())
        };
        // If this fails too, the leases expire.
        let _ = thread::Builder::new().spawn(attempts).map(|it| it.join());
    }
}

async fn revoke_all(client: Client, leases: BTreeSet<Target>) {
    let mut revoking = JoinSet::new();
    for id in leases {
        if revoking.len() == AT_ONCE {
            revoking.join_next().await;
        }
        let client = client.clone();
        revoking.spawn(async move { revoke(&client, &id, TIME_MIN).await });
    }
    while revoking.join_next().await.is_some() {}
}
