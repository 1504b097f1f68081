//! Leases: the routes for leases. If a lease is not renewed in time, the entries that are attached
//! to the lease are deleted.

use std::time::Duration;

use axum::extract::State;
use dui_client::{Code, Lease, LeaseDetails, LeaseList, Problem, Revision, parse_duration};
use dui_kv::Error::LeaseNotFound;
use dui_kv::{Body, Change, LeaseGrantRequest, LeaseRevokeRequest};
use serde::Deserialize;
use utoipa::IntoParams;

use super::call::{Once, OnceHeader, unread, write};
use super::convert::{lease, lease_id, number};
use crate::app::App;
use crate::exchange::answer::Json;
use crate::exchange::extract::{Query, Segment};
use crate::exchange::key_text::key_text;
use crate::exchange::openapi::{AgreedReads, AgreedWrites, Always};
use crate::exchange::paging::{Page, PageQuery, Paging};
use crate::exchange::refusal::Refusal;

/// How many keys of a lease are shown.
const KEYS_MAX: u32 = 100;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct GrantQuery {
    /// The time to live of the lease after each renewal, with a unit: `10s`, `1m`. The
    /// minimum is 2 s. The time is rounded up to whole seconds.
    #[param(value_type = String, example = "10s")]
    ttl: Option<String>,
}

/// Create a lease.
///
/// The client must renew the lease before `ttl` has passed. When the lease expires, all
/// entries that are attached to the lease are deleted.
#[utoipa::path(
    post, path = "/v1/leases", operation_id = "grantLease", tag = "consistent",
    params(GrantQuery, OnceHeader),
    responses((status = 200, body = Lease, description = "The lease"), Always, AgreedWrites)
)]
pub(crate) async fn grant(
    State(app): State<App>,
    Query(query): Query<GrantQuery>,
    once: Once,
) -> Result<Json<Lease>, Refusal> {
    granted(&app, ttl(query.ttl.as_deref())?, once)
        .await
        .map(Json)
}

pub(super) fn ttl(given: Option<&str>) -> Result<Duration, Refusal> {
    given.and_then(parse_duration).ok_or_else(|| {
        let detail = "ttl: pass how long the lease lives, such as 10s or 1m";
        Refusal::new(Code::BadParameter, detail)
    })
}

pub(super) async fn granted(app: &App, ttl: Duration, once: Once) -> Result<Lease, Refusal> {
    let request = LeaseGrantRequest {
        ttl: seconds(ttl),
        // The id 0 makes the managers choose a random id.
        id: 0,
    };
    let Body::Lease(granted) = write(app, Change::Grant(request), once).await?.body else {
        return Err(Refusal::new(Code::Internal, "no lease came back"));
    };
    Ok(shown(granted.id, granted.ttl))
}

/// A lease, with its remaining time and its first 100 keys.
///
/// This does not renew the lease. The client must be allowed to read all keys of the lease.
#[utoipa::path(
    get, path = "/v1/leases/{id}", operation_id = "getLease", tag = "consistent",
    params(("id" = String, Path, description = "The id of the lease")),
    responses(
        (status = 200, body = LeaseDetails, description = "The lease"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_lease`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn read(
    State(app): State<App>,
    Segment(id): Segment,
) -> Result<Json<LeaseDetails>, Refusal> {
    let (id, service) = (lease(&id)?, app.service());
    let state = service.lease_details(id, KEYS_MAX).await.map_err(unread)?;
    if state.granted_ttl == 0 {
        return Err(unread(LeaseNotFound.into()));
    }
    let keys = state.keys.iter().map(|key| key_text(key));
    let mut details = LeaseDetails::default();
    Lease {
        id: details.id,
        ttl_ms: details.ttl_ms,
    } = shown(id, state.granted_ttl);
    details.remaining_ms = state.left_ms;
    details.keys = keys.collect();
    details.key_count = state.key_count;
    Ok(Json(details))
}

/// Renew a lease, so that its time to live starts again.
#[utoipa::path(
    put, path = "/v1/leases/{id}", operation_id = "keepLeaseAlive", tag = "consistent",
    params(("id" = String, Path, description = "The id of the lease")),
    responses(
        (status = 200, body = Lease, description = "The lease"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_lease`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn keep_alive(
    State(app): State<App>,
    Segment(id): Segment,
) -> Result<Json<Lease>, Refusal> {
    renew(&app, lease(&id)?).await.map(Json)
}

pub(super) async fn renew(app: &App, id: i64) -> Result<Lease, Refusal> {
    let renewed = app.service().renew(vec![id]).await.map_err(unread)?;
    let ttl = renewed.ttls.first().copied().unwrap_or(0);
    if ttl == 0 {
        return Err(unread(LeaseNotFound.into()));
    }
    Ok(shown(id, ttl))
}

/// Revoke a lease, and delete the entries that are attached to it.
#[utoipa::path(
    delete, path = "/v1/leases/{id}", operation_id = "revokeLease", tag = "consistent",
    params(
        ("id" = String, Path, description = "The id of the lease"),
        OnceHeader,
    ),
    responses(
        (status = 200, body = Revision, description = "The revision after the entries of the lease were deleted"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_lease`"),
        Always,
        AgreedWrites,
    )
)]
pub(crate) async fn revoke(
    State(app): State<App>,
    Segment(id): Segment,
    once: Once,
) -> Result<Json<Revision>, Refusal> {
    let request = LeaseRevokeRequest { id: lease(&id)? };
    let revoked = write(&app, Change::Revoke(request), once).await?;
    let revision = number(revoked.revision);
    Ok(Json(Revision { revision }))
}

/// All leases.
#[utoipa::path(
    get, path = "/v1/leases", operation_id = "listLeases", tag = "consistent", params(PageQuery),
    responses(
        (status = 200, body = LeaseList, description = "The ids of all leases"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_cursor`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn list(
    State(app): State<App>,
    Query(page): Query<PageQuery>,
) -> Result<Json<Page<LeaseList>>, Refusal> {
    let paging = Paging::new(page)?;
    Ok(page_of(
        app.service().leases().await.map_err(unread)?,
        paging,
    ))
}

/// The leases that are tied to a process.
#[utoipa::path(
    get, path = "/v1/leases:tied", operation_id = "listTiedLeases", tag = "consistent", params(PageQuery),
    responses(
        (status = 200, body = LeaseList, description = "The ids of the tied leases"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_cursor`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn list_tied(
    State(app): State<App>,
    Query(page): Query<PageQuery>,
) -> Result<Json<Page<LeaseList>>, Refusal> {
    let paging = Paging::new(page)?;
    let list = app.service().tied_leases().await.map_err(unread)?;
    Ok(page_of(list, paging))
}

fn page_of(list: dui_node::service::LeaseList, paging: Paging) -> Json<Page<LeaseList>> {
    let mut leases = list.leases.iter().map(|it| lease_id(it.id)).collect();
    let cursor = paging.cut(&mut leases, |id: &String| vec![id.clone()]);
    Page::json(LeaseList { leases }, cursor)
}

pub(super) fn shown(id: i64, ttl: i64) -> Lease {
    Lease {
        id: lease_id(id),
        ttl_ms: number(ttl).saturating_mul(1_000),
    }
}

/// The time in whole seconds, rounded up.
pub(super) fn seconds(ttl: Duration) -> i64 {
    let whole = ttl.as_secs() + u64::from(ttl.subsec_nanos() > 0);
    i64::try_from(whole).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_of_a_second_counts_as_one() {
        for (ms, expected) in [(0, 0), (1, 1), (1_000, 1), (1_001, 2)] {
            assert_eq!(seconds(Duration::from_millis(ms)), expected, "{ms} ms");
        }
    }
}
