//! Health: answers the three health probes that an orchestrator such as Kubernetes sends. If a
//! probe fails, the response contains the reason.
//!
//! - *Live*: does the main loop run? If not, the node must be restarted.
//! - *Started*: are the sockets bound?
//! - *Ready*: can the node accept work?
//!
//! *Live* must not depend on *Ready*. Otherwise, an orchestrator would restart nodes that are only
//! waiting for their first peer, or whose disk is full. A restart cures neither.

use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use dui_client::{Code, Health, HealthReport, Problem};
use dui_node::health::Condition;

use crate::access::auth::Principal;
use crate::access::guard::check_metrics;
use crate::app::App;
use crate::control::verdict;
use crate::exchange::answer::Json;
use crate::exchange::ask::{ask, ask_within};
use crate::exchange::openapi::Always;
use crate::exchange::refusal::Refusal;
use crate::metrics;

/// The longest time that a probe waits for the node's main loop. After this time, the probe
/// reports that the node is stalled.
const LIVE_TIMEOUT: Duration = Duration::from_secs(1);

type Answer = Result<Json<Health>, Refusal>;

fn ok() -> Json<Health> {
    Json(Health {
        status: "ok".into(),
    })
}

/// Whether the node's main loop is running. Served on the health port.
#[utoipa::path(
    get, path = "/healthz", operation_id = "getLiveness", tag = "health",
    responses(
        (status = 200, body = Health, description = "Live"),
        (status = 503, body = Problem, content_type = "application/problem+json", description = "`stalled`, `stopped`"),
    )
)]
pub(crate) async fn live(State(app): State<App>) -> Answer {
    ask_within(LIVE_TIMEOUT, app.handle().this()).await?;
    Ok(ok())
}

/// Whether the node's sockets are bound. Served on the health port.
///
/// This probe always succeeds, because the node can respond only after its sockets are bound.
#[utoipa::path(
    get, path = "/startupz", operation_id = "getStartup", tag = "health",
    responses((status = 200, body = Health, description = "Started"))
)]
pub(crate) async fn started() -> Json<Health> {
    ok()
}

/// Whether the node is ready. Served on the health port.
///
/// A node is ready if none of its conditions makes it unready: see `GET /v1/health`. If a
/// restarted voter is ready, the next voter may be stopped.
#[utoipa::path(
    get, path = "/readyz", operation_id = "getReadiness", tag = "health",
    responses(
        (status = 200, body = Health, description = "Ready"),
        (status = 503, body = Problem, content_type = "application/problem+json", description = "`not_ready` with the reason, `stalled`, `stopped`"),
    )
)]
pub(crate) async fn ready(State(app): State<App>) -> Answer {
    let health = ask_within(LIVE_TIMEOUT, app.handle().health())
        .await?
        .anonymous();
    if health.ready {
        return Ok(ok());
    }
    let reasons = health.conditions.iter().filter(|it| it.unready);
    let reasons: Vec<String> = reasons.map(Condition::to_string).collect();
    Err(Refusal::new(Code::NotReady, reasons.join(". ")))
}

/// Whether the cluster is healthy, and what is wrong with its members and services.
///
/// The node asks the voters, and waits at most 1.5 s for them. The status is 200 even if the node
/// is not ready.
#[utoipa::path(
    get, path = "/v1/health", operation_id = "getHealth", tag = "members",
    responses((status = 200, body = HealthReport, description = "The conditions, each with its cause and its remedy"), Always)
)]
pub(crate) async fn report(
    State(app): State<App>,
    client: Principal,
) -> Result<Json<HealthReport>, Refusal> {
    let health = ask(app.handle().cluster_health()).await?;
    verdict::report(&app, &client, health).await.map(Json)
}

/// The metrics in the text format of Prometheus. Served on the health port.
#[utoipa::path(
    get, path = "/metrics", operation_id = "getMetrics", tag = "health",
    responses(
        (status = 200, body = String, content_type = "text/plain", description = "Metrics, text format 0.0.4"),
        (status = 401, body = Problem, content_type = "application/problem+json", description = "`no_token`, `wrong_token`: only if the node runs with `--metrics-token`"),
        (status = 403, body = Problem, content_type = "application/problem+json", description = "`forbidden_host`, `forbidden_origin`: only for clients on the node's own host"),
        (status = 503, body = Problem, content_type = "application/problem+json", description = "`stalled`, `stopped`, `tokens_not_read`"),
    )
)]
pub(crate) async fn metrics(
    State(app): State<App>,
    request: Request,
) -> Result<impl IntoResponse, Refusal> {
    check_metrics(&app, &request)?;
    scrape(State(app)).await
}

/// Etcd's `/livez` and `/health`, which it also serves beside its metrics.
pub(crate) async fn as_etcd(State(app): State<App>, request: Request) -> impl IntoResponse {
    Box::pin(app.etcd().json(request)).await
}

/// The metrics, for a client that may see them.
pub(crate) async fn scrape(State(app): State<App>) -> Result<impl IntoResponse, Refusal> {
    Ok(([(CONTENT_TYPE, metrics::CONTENT_TYPE)], page(&app).await?))
}

pub(super) async fn page(app: &App) -> Result<String, Refusal> {
    let handle = app.handle();
    let verdict = verdict::gauge(app).await?;
    let scraped = metrics::Scraped {
        counters: ask(handle.counters()).await?,
        members: ask(handle.state_counts()).await?,
        this: ask(handle.this()).await?,
        shared: ask(handle.shared()).await?,
        leadership: ask(handle.leader()).await?,
        health: ask(handle.health()).await?,
        verdict,
        group: handle.group(),
        shared_syncs: handle.shared_syncs(),
        view: handle.views().views.last().map(|view| view.number),
        requests: app.requests().counts(),
        request_times: app.requests().times(),
        follower_reads: handle.consistent().follower_reads(),
        calls: handle.calls_made(),
        demands_proof: handle.demands_proof(),
        proofs_refused: ask(handle.proofs_refused()).await?,
        watchers: app.open_streams(),
        auth_failures: app.failures().counts(),
        budget: handle.budget().clone(),
        process: metrics::Process::read(),
        etcd: metrics::EtcdFacts::of(handle, app.handled()).await,
        backups: app.backups(),
        jobs: metrics::Jobs::of(handle).await,
        gauges: app.handle().gauges(),
        instances: app
            .services()
            .ok()
            .and_then(|it| metrics::Instances::of(it, handle.consistent().has_copy()))
            .unwrap_or_default(),
    };
    Ok(metrics::text(&scraped))
}
