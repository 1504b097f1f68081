//! Locks: the routes for distributed locks. By default, only one client at a time can hold a lock.
//!
//! `etcdctl lock` and other etcd clients use the same locks as this API. So a client of this API
//! also waits for a lock that an etcd client holds, and vice versa.

use axum::extract::State;
use dui_client::{Code, HeldLock, Lease, LockList, LockQueue, Problem, Revision};
use dui_node::service::{Wanted, lock_key};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::call::{Once, OnceHeader, unwritten};
use super::convert::{lease, number};
use super::lease;
use super::queue::{self, LookQuery, SLOTS_MAX, checked, value_of_lock, wait_ms};
use crate::access::auth::Principal;
use crate::app::App;
use crate::exchange::answer::Json;
use crate::exchange::body::Body;
use crate::exchange::building::Attempt;
use crate::exchange::extract::{Query, Segment};
use crate::exchange::openapi::{AgreedReads, AgreedWrites, Always, Octets};
use crate::exchange::paging::{Page, PageQuery};
use crate::exchange::refusal::Refusal;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct AcquireQuery {
    /// A lease from `POST /v1/leases`. When the lease ends, the lock is released.
    #[param(example = "694d81417acd4754")]
    lease: String,
    /// The longest time to wait for the lock, at most `60s`. Default: no wait.
    #[param(example = "30s")]
    wait: Option<String>,
    /// How many clients can have the lock at the same time, 1 to 100. Default 1.
    /// All clients of a lock must send the same number.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 100)]
    slots: Option<String>,
}

/// The query parameter that identifies a client of a lock or election by its lease.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct LeaseQuery {
    /// The lease that the client used when it requested the lock or became a candidate.
    #[param(example = "694d81417acd4754")]
    pub(super) lease: String,
}

/// Acquire a lock, and wait if another client holds it.
///
/// Clients get the lock in the order in which they arrived. If a client does not get the
/// lock within `wait`, the client keeps its position in the queue. To continue waiting,
/// send the same request again, to any node. The lock is released when the lease ends, so
/// you must renew the lease (`PUT /v1/leases/{id}`).
#[utoipa::path(
    post, path = "/v1/locks/{name}/acquire", operation_id = "acquireLock", tag = "consistent",
    params(("name" = String, Path, description = "1 to 1,000 bytes of UTF-8, percent-encoded"), AcquireQuery),
    request_body(content = inline(Octets), content_type = "application/octet-stream", description = "A human-readable description of the client, at most 8 KiB. Listings of the lock show this text"),
    responses(
        (status = 200, body = HeldLock, description = "The client holds the lock"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_lease`"),
        (status = 409, body = Problem, content_type = "application/problem+json", description = "`lock_held`"),
        Always,
        AgreedWrites,
    )
)]
pub(crate) async fn acquire(
    State(app): State<App>,
    client: Principal,
    Segment(name): Segment,
    Query(query): Query<AcquireQuery>,
    Body(who): Body,
) -> Result<Json<HeldLock>, Refusal> {
    let name = checked(name)?;
    let slots = slots(query.slots)?;
    let wanted = Wanted {
        name: name.as_bytes().into(),
        lease: lease(&query.lease)?,
        value: value_of_lock(slots, &who)?,
        slots,
        wait_ms: wait_ms(query.wait.as_deref())?,
    };
    queue::take(&app, client, name, wanted).await
}

fn slots(given: Option<String>) -> Result<u32, Refusal> {
    let slots = given.map_or(Some(1), |slots| slots.parse().ok());
    let slots = slots.filter(|slots| (1..=SLOTS_MAX).contains(slots));
    slots.ok_or_else(|| {
        let detail = format!("slots must be a number from 1 to {SLOTS_MAX}");
        Refusal::new(Code::BadParameter, detail)
    })
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct EnterQuery {
    /// The same as for `POST /v1/leases`.
    #[param(value_type = String, example = "10s")]
    ttl: Option<String>,
    /// The same as for `/v1/locks/{name}/acquire`.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 100)]
    slots: Option<String>,
}

/// A new lease, and its lock.
#[derive(Serialize, ToSchema)]
pub(crate) struct EnteredLock {
    /// The client must renew it.
    lease: Lease,
    /// Missing unless the lease has the lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    lock: Option<HeldLock>,
}

/// Create a lease, and take a lock with it if that is free. Both need one sync of the disks.
///
/// If the answer has no `lock`, go on with `POST /v1/locks/{name}/acquire`, or revoke the lease, which
/// may have a place in the queue. If you get no answer, `POST /v1/leases` with the same
/// `Dui-Request-Id` returns the lease.
#[utoipa::path(
    post, path = "/v1/locks/{name}/enter", operation_id = "enterLock", tag = "consistent",
    params(("name" = String, Path, description = "The same as for `/v1/locks/{name}/acquire`"), EnterQuery, OnceHeader),
    request_body(content = inline(Octets), content_type = "application/octet-stream", description = "The same as for `/v1/locks/{name}/acquire`"),
    responses((status = 200, body = EnteredLock, description = "The lease exists"), Always, AgreedWrites)
)]
pub(crate) async fn enter(
    State(app): State<App>,
    Segment(name): Segment,
    Query(query): Query<EnterQuery>,
    once: Once,
    Body(who): Body,
) -> Result<Json<EnteredLock>, Refusal> {
    let (name, slots) = (checked(name)?, slots(query.slots)?);
    let ttl = lease::seconds(lease::ttl(query.ttl.as_deref())?);
    let wanted = Wanted {
        name: name.as_bytes().into(),
        value: value_of_lock(slots, &who)?,
        slots,
        ..Wanted::default()
    };
    let entered = app
        .service()
        .enter(wanted, ttl, once.0)
        .await
        .map_err(unwritten)?;
    let lease = lease::shown(entered.lease, entered.ttl);
    let lock = entered.token.map(|token| HeldLock {
        key: lock_key(&name, entered.lease),
        name,
        token: number(token),
        lease: lease.id.clone(),
    });
    Ok(Json(EnteredLock { lease, lock }))
}

/// Release a lock, or stop waiting for it.
#[utoipa::path(
    post, path = "/v1/locks/{name}/release", operation_id = "releaseLock", tag = "consistent",
    params(
        ("name" = String, Path, description = "The same as for `/v1/locks/{name}/acquire`"),
        LeaseQuery,
        OnceHeader,
    ),
    responses(
        (status = 200, body = Revision, description = "The client no longer holds the lock or waits for it"),
        Always,
        AgreedWrites,
    )
)]
pub(crate) async fn release(
    State(app): State<App>,
    Segment(name): Segment,
    Query(query): Query<LeaseQuery>,
    once: Once,
) -> Result<Json<Revision>, Refusal> {
    queue::leave(&app, name, lease(&query.lease)?, once).await
}

/// All locks, each with its holders and its waiting clients.
#[utoipa::path(
    get, path = "/v1/locks", operation_id = "listLocks", tag = "consistent", params(PageQuery),
    responses(
        (status = 200, body = LockList, description = "All locks that are currently held"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_cursor`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn list(
    State(app): State<App>,
    Query(page): Query<PageQuery>,
) -> Result<Json<Page<LockList>>, Refusal> {
    let (locks, cursor) = queue::all(&app, page, true).await?;
    Ok(Page::json(LockList { locks }, cursor))
}

/// One lock, with its holders and its waiting clients.
#[utoipa::path(
    get, path = "/v1/locks/{name}", operation_id = "getLock", tag = "consistent",
    params(("name" = String, Path, description = "The same as for `/v1/locks/{name}/acquire`"), LookQuery),
    responses(
        (status = 200, body = LockQueue, description = "The holders and the waiting clients. If `holders` is empty, the lock is free"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_key`, `bad_parameter`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn look(
    State(app): State<App>,
    client: Principal,
    Segment(name): Segment,
    Query(query): Query<LookQuery>,
    attempt: Attempt,
) -> Result<Json<LockQueue>, Refusal> {
    queue::look(&app, client, name, query, attempt).await
}
