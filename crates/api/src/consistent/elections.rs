//! Elections: the routes with which clients elect a leader among themselves. Only one candidate
//! leads at a time. The leader announces a value that other clients can read.
//!
//! `etcdctl elect` and other etcd clients can take part in the same elections.

use axum::extract::State;
use dui_client::{Code, ElectionList, HeldLock, LockQueue, Problem, Revision};
use dui_kv::{CompareResult, CompareTarget, Operand, Operation, PutRequest};
use dui_node::service::Wanted;
use serde::Deserialize;
use utoipa::IntoParams;

use super::call::{Once, OnceHeader};
use super::condition::compare;
use super::convert::lease;
use super::locks::LeaseQuery;
use super::queue::{self, LookQuery, checked, key, wait_ms};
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
pub(crate) struct CampaignQuery {
    /// A lease from `POST /v1/leases`. When the lease ends, the leadership ends.
    #[param(example = "694d81417acd4754")]
    lease: String,
    /// The longest time to wait until the client is the leader, at most `60s`. Default: no
    /// wait.
    #[param(example = "30s")]
    wait: Option<String>,
}

/// Become a candidate in an election, and wait until this client is the leader.
///
/// The candidates lead in the order in which they arrived. The wait and the lease
/// work in the same way as for `POST /v1/locks/{name}/acquire`.
#[utoipa::path(
    post, path = "/v1/elections/{name}/campaign", operation_id = "campaignInElection", tag = "consistent",
    params(("name" = String, Path, description = "1 to 1,000 bytes of UTF-8, percent-encoded"), CampaignQuery),
    request_body(content = inline(Octets), content_type = "application/octet-stream", description = "The value that this client announces as the leader, such as its address: 1 byte to 8 KiB"),
    responses(
        (status = 200, body = HeldLock, description = "The client is the leader"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_lease`"),
        (status = 409, body = Problem, content_type = "application/problem+json", description = "`lock_held`: another candidate leads"),
        Always,
        AgreedWrites,
    )
)]
pub(crate) async fn campaign(
    State(app): State<App>,
    client: Principal,
    Segment(name): Segment,
    Query(query): Query<CampaignQuery>,
    Body(value): Body,
) -> Result<Json<HeldLock>, Refusal> {
    let name = checked(name)?;
    let wanted = Wanted {
        name: name.as_bytes().into(),
        lease: lease(&query.lease)?,
        value: announced(value.into_vec())?,
        slots: 1,
        wait_ms: wait_ms(query.wait.as_deref())?,
    };
    queue::take(&app, client, name, wanted).await
}

/// Change the value that this client announces in an election.
#[utoipa::path(
    post, path = "/v1/elections/{name}/proclaim", operation_id = "proclaimInElection", tag = "consistent",
    params(
        ("name" = String, Path, description = "The same as for `/v1/elections/{name}/campaign`"),
        LeaseQuery,
        OnceHeader,
    ),
    request_body(content = inline(Octets), content_type = "application/octet-stream", description = "The same as for `/v1/elections/{name}/campaign`"),
    responses(
        (status = 200, body = Revision, description = "The new value was stored"),
        Always,
        AgreedWrites,
    )
)]
pub(crate) async fn proclaim(
    State(app): State<App>,
    Segment(name): Segment,
    Query(query): Query<LeaseQuery>,
    once: Once,
    Body(value): Body,
) -> Result<Json<Revision>, Refusal> {
    let lease = lease(&query.lease)?;
    let key = key(name, lease)?;
    let exists = CompareResult::Greater;
    let condition = compare(&key, exists, CompareTarget::Version, Operand::Version(0));
    let put = Operation::Put(PutRequest {
        key: key.into(),
        value: announced(value.into_vec())?,
        lease,
        ..PutRequest::default()
    });
    let done = queue::change(&app, Some(condition), put, once).await?;
    done.map(Json).ok_or_else(|| {
        let detail = "this lease is not a candidate in the election: campaign first";
        Refusal::new(Code::LockLost, detail)
    })
}

/// Give up the leadership of an election, or stop waiting for the leadership.
#[utoipa::path(
    post, path = "/v1/elections/{name}/resign", operation_id = "resignFromElection", tag = "consistent",
    params(
        ("name" = String, Path, description = "The same as for `/v1/elections/{name}/campaign`"),
        LeaseQuery,
        OnceHeader,
    ),
    responses(
        (status = 200, body = Revision, description = "The client is no longer a candidate"),
        Always,
        AgreedWrites,
    )
)]
pub(crate) async fn resign(
    State(app): State<App>,
    Segment(name): Segment,
    Query(query): Query<LeaseQuery>,
    once: Once,
) -> Result<Json<Revision>, Refusal> {
    queue::leave(&app, name, lease(&query.lease)?, once).await
}

/// The leaders of all elections, and the other candidates.
#[utoipa::path(
    get, path = "/v1/elections", operation_id = "listElections", tag = "consistent", params(PageQuery),
    responses(
        (status = 200, body = ElectionList, description = "All elections that have at least one candidate"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_cursor`"),
        Always,
        AgreedReads,
    )
)]
pub(crate) async fn list(
    State(app): State<App>,
    Query(page): Query<PageQuery>,
) -> Result<Json<Page<ElectionList>>, Refusal> {
    let (elections, cursor) = queue::all(&app, page, false).await?;
    Ok(Page::json(ElectionList { elections }, cursor))
}

/// The leader of an election, and the other candidates.
///
/// If you set `after` and `wait`, the node delays the response until the leader or its
/// announced value changes, or until `wait` has passed.
#[utoipa::path(
    get, path = "/v1/elections/{name}", operation_id = "getElection", tag = "consistent",
    params(("name" = String, Path, description = "The same as for `/v1/elections/{name}/campaign`"), LookQuery),
    responses(
        (status = 200, body = LockQueue, description = "The candidates. If `holders` is empty, the election has no leader"),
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

/// Checks the value that a candidate announces. Refuses an empty value, and a value that begins
/// with a zero byte. Locks and elections are stored in the same way, and such values are reserved
/// for locks.
fn announced(value: Vec<u8>) -> Result<Vec<u8>, Refusal> {
    if value.first().is_some_and(|byte| *byte != 0) {
        return Ok(value);
    }
    let detail = "the body must not be empty or begin with a zero byte: send the value that the leader announces, such as its address";
    Err(Refusal::new(Code::BadRequest, detail))
}
