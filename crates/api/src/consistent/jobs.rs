//! Jobs: the routes with which many replicas start a job, and only one runs it in each cooldown.
//!
//! The [rule](dui_client::job) is that of `dui lock --cooldown`. This file gives it the store.

use std::time::Duration;

use axum::extract::State;
use dui_client::job::{Job, Put, Store};
use dui_client::runs::Run;
use dui_client::{
    Code, ConsistentEntry, Error, HeldLock, Lease, LeaseDetails, Problem, Revision, parse_duration,
};
use dui_kv::{CompareResult, CompareTarget, Operand, Operation, PutRequest, RequestOp, TxnRequest};
use dui_node::service::Wanted;
use serde::Deserialize;
use utoipa::IntoParams;

use super::call::{Once, transact, unread};
use super::condition::compare;
use super::convert::{self, entry, number, revision};
use super::fence::Fence;
use super::lease;
use super::queue::{self, checked, value_of_lock, wait_ms};
use crate::access::auth::Principal;
use crate::app::App;
use crate::exchange::answer::Json;
use crate::exchange::ask::ask;
use crate::exchange::body::Body;
use crate::exchange::extract::{Query, Segment};
use crate::exchange::openapi::{AgreedWrites, Always, Octets};
use crate::exchange::refusal::Refusal;

/// Ten runs with such names fit into a record, even if JSON escapes each byte.
const HOST_BYTES_MAX: usize = 253;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct BeginQuery {
    /// The job is skipped if a run began within this time. Send the same time from all clients.
    #[param(example = "1h")]
    cooldown: String,
    /// The host of the run, for its record. Default: the client's address.
    host: Option<String>,
    /// A lease from `POST /v1/leases`, for the lock of the job.
    #[param(example = "694d81417acd4754")]
    lease: String,
    /// The longest time to wait for an earlier run to end, at most `60s`. Default: no wait.
    #[param(example = "30s")]
    wait: Option<String>,
}

/// Take the lock of a job and begin a run, unless another run began within the cooldown.
///
/// The wait and the lease work as for `POST /v1/locks/{name}/acquire`, and you can repeat the request.
/// Revoke the lease after `job_skipped`, and after `POST /v1/jobs/{name}/end`.
#[utoipa::path(
    post, path = "/v1/jobs/{name}/begin", operation_id = "beginJob", tag = "consistent",
    params(("name" = String, Path, description = "The name of the job and of its lock"), BeginQuery),
    request_body(content = inline(Octets), content_type = "application/octet-stream", description = "The same as for `/v1/locks/{name}/acquire`"),
    responses(
        (status = 200, body = HeldLock, description = "The client holds the lock, and must run the job"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_lease`"),
        (status = 409, body = Problem, content_type = "application/problem+json", description = "`job_skipped`, `lock_held`"),
        Always,
        AgreedWrites,
    )
)]
pub(crate) async fn begin(
    State(app): State<App>,
    client: Principal,
    Segment(name): Segment,
    Query(query): Query<BeginQuery>,
    Body(who): Body,
) -> Result<Json<HeldLock>, Refusal> {
    let (name, host) = (checked(name)?, host(&app, query.host)?);
    let job = job(&app, &name, &query.cooldown)?;
    let wanted = Wanted {
        name: name.as_bytes().into(),
        lease: convert::lease(&query.lease)?,
        value: value_of_lock(1, &who)?,
        slots: 1,
        wait_ms: wait_ms(query.wait.as_deref())?,
    };
    let own = queue::key(name.clone(), wanted.lease)?;
    let skipped = || {
        let detail = format!("a run of '{name}' began within the cooldown: revoke the lease");
        Err(Refusal::new(Code::JobSkipped, detail))
    };
    if job.is_skipped(Some(&own)).await? {
        return skipped();
    }
    let Json(held) = tokio::select! {
        held = queue::take(&app, client, name.clone(), wanted) => held?,
        () = job.skipped(Some(&own)) => return skipped(),
    };
    let who = String::from_utf8_lossy(&who);
    if !job.begin((&held.key, held.token), &who).await? {
        return skipped();
    }
    // The end writes the whole run again, and reports a failure.
    let _ = job.record(&Run::begun(host, held.token)).await;
    Ok(Json(held))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct EndQuery {
    /// The same as for `/v1/jobs/{name}/begin`.
    #[param(example = "1h")]
    cooldown: String,
    /// The same as for `/v1/jobs/{name}/begin`.
    host: Option<String>,
    /// The `token` of the run's lock.
    token: u64,
    /// 0 for a success.
    exit_code: u8,
    /// How long the run has taken.
    #[param(example = "1500ms")]
    duration: String,
}

/// Record the result of a run. Do this before you release its lock.
#[utoipa::path(
    post, path = "/v1/jobs/{name}/end", operation_id = "endJob", tag = "consistent",
    params(("name" = String, Path, description = "The same as for `/v1/jobs/{name}/begin`"), EndQuery),
    responses((status = 200, body = Revision, description = "The result is recorded"), Always, AgreedWrites)
)]
pub(crate) async fn end(
    State(app): State<App>,
    Segment(name): Segment,
    Query(query): Query<EndQuery>,
) -> Result<Json<Revision>, Refusal> {
    let (name, took) = (checked(name)?, duration("duration", &query.duration)?);
    let run = Run::ended(
        host(&app, query.host)?,
        query.token,
        Some(query.exit_code),
        took,
    );
    let revision = job(&app, &name, &query.cooldown)?.record(&run).await?;
    Ok(Json(Revision { revision }))
}

fn job<'a>(store: &'a App, name: &'a str, cooldown: &str) -> Result<Job<'a, App>, Refusal> {
    let cooldown = duration("cooldown", cooldown)?;
    Ok(Job {
        store,
        name,
        cooldown,
    })
}

fn duration(parameter: &str, text: &str) -> Result<Duration, Refusal> {
    parse_duration(text).ok_or_else(|| {
        let detail = format!("{parameter}: expected a duration such as 30s or 1h");
        Refusal::new(Code::BadParameter, detail)
    })
}

fn host(app: &App, given: Option<String>) -> Result<String, Refusal> {
    let host = given.or_else(|| Some(app.client_address()?.to_string()));
    let host = Some(host.unwrap_or_default()).filter(|it| it.len() <= HOST_BYTES_MAX);
    host.ok_or_else(|| {
        let detail = format!("host: a name has at most {HOST_BYTES_MAX} bytes");
        Refusal::new(Code::BadParameter, detail)
    })
}

#[doc(hidden)]
impl Store for App {
    const IS_REPEATED: bool = true;

    async fn get(&self, key: &str) -> Result<Option<ConsistentEntry>, Error> {
        Ok(self.service().get(key).await.map_err(unread)?.map(entry))
    }

    async fn put(&self, put: Put<'_>) -> Result<u64, Error> {
        let fence = put.lock.map(|(key, token)| Fence::new(key, token));
        let unchanged = Operand::ModRevision(revision(put.revision));
        let unchanged = compare(put.key, CompareResult::Equal, CompareTarget::Mod, unchanged);
        let request = Some(Operation::Put(PutRequest {
            key: put.key.into(),
            value: put.value,
            lease: convert::lease(put.lease)?,
            ..PutRequest::default()
        }));
        let conditions = fence.iter().map(Fence::condition).chain([unchanged]);
        let txn = TxnRequest {
            compare: conditions.collect(),
            success: vec![RequestOp { request }],
            failure: fence.iter().map(Fence::question).collect(),
        };
        let done = transact(&self.service(), txn, Once(None)).await?;
        if done.succeeded {
            return Ok(number(done.revision));
        }
        let lost = fence.and_then(|it| it.refusal(done.results.first()));
        let changed = || Refusal::new(Code::ConditionFailed, "the entry has changed");
        Err(lost.unwrap_or_else(changed).into())
    }

    async fn grant(&self, ttl: Duration) -> Result<Lease, Error> {
        Ok(lease::granted(self, ttl, Once(None)).await?)
    }

    async fn renew(&self, id: &str) -> Result<Lease, Error> {
        Ok(lease::renew(self, convert::lease(id)?).await?)
    }

    async fn details(&self, id: &str) -> Result<LeaseDetails, Error> {
        Ok(lease::read(State(self.clone()), Segment(id.into()))
            .await?
            .0)
    }

    async fn revoke(&self, id: &str) {
        let _ = lease::revoke(State(self.clone()), Segment(id.into()), Once(None)).await;
    }

    async fn cluster_version(&self) -> Result<Option<u32>, Error> {
        Ok(ask(self.handle().health()).await?.cluster_version)
    }
}
