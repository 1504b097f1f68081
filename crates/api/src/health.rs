//! Health: answers the three health probes that an orchestrator such as Kubernetes sends. If a
//! probe fails, the response contains the reason.
//!
//! - *Live*: does the main loop run? If not, the node must be restarted.
//! - *Started*: are the sockets bound?
//! - *Ready*: can the node accept work?
//!
//! *Live* must not depend on *Ready*. Otherwise, an orchestrator would restart nodes that are only
//! waiting for their first peer.

use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use dui_client::{Code, Health, Problem};
use dui_node::core::MemberState;
use dui_node::{LeaderState, LeaderStatus};

use crate::answer::Json;
use crate::app::App;
use crate::ask::{ask, ask_within};
use crate::guard::check_metrics;
use crate::metrics;
use crate::refusal::Refusal;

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
    ask_within(LIVE_TIMEOUT, app.handle().status()).await?;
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
/// A node becomes ready when it has found a peer, or has finished its first search for
/// peers. If the node bootstraps with other managers (`--expect`), it must also know a
/// leader. A node is not ready while it is leaving.
#[utoipa::path(
    get, path = "/readyz", operation_id = "getReadiness", tag = "health",
    responses(
        (status = 200, body = Health, description = "Ready"),
        (status = 503, body = Problem, content_type = "application/problem+json", description = "`not_ready` with the reason, `stalled`, `stopped`"),
    )
)]
pub(crate) async fn ready(State(app): State<App>) -> Answer {
    let status = ask_within(LIVE_TIMEOUT, app.handle().status()).await?;
    if status.ready && !app.is_draining() {
        return Ok(ok());
    }
    if status.leaving || app.is_draining() {
        let reason = "the node is leaving: send work to another node";
        return Err(Refusal::new(Code::NotReady, reason));
    }
    let leadership = ask_within(LIVE_TIMEOUT, app.handle().leader()).await?;
    let members = ask_within(LIVE_TIMEOUT, app.handle().state_counts()).await?;
    let others = members.of(MemberState::Alive) > 1;
    Err(Refusal::new(Code::NotReady, lacking(&leadership, others)))
}

/// Explains why the node is not ready yet. Do not call this for a node that is leaving. `others` is
/// true if the node has found a peer.
fn lacking(leadership: &LeaderStatus, others: bool) -> String {
    let no_peer = "the node has found no peer yet and is still in its first discovery window";
    let why = leadership
        .why
        .as_deref()
        .unwrap_or("no manager has announced one");
    match (leadership.state, others) {
        (LeaderState::Led, _) => format!("{no_peer}: wait a moment"),
        (_, true) => format!("the node knows no leader: {why}"),
        (_, false) => format!("{no_peer}, or waits for a leader: {why}"),
    }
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
    let handle = app.handle();
    let scraped = metrics::Scraped {
        counters: ask(handle.counters()).await?,
        members: ask(handle.state_counts()).await?,
        this: ask(handle.this()).await?,
        shared: ask(handle.shared()).await?,
        leadership: ask(handle.leader()).await?,
        group: handle.group(),
        shared_syncs: handle.shared_syncs(),
        view: handle.views().views.last().map(|view| view.number),
        requests: app.requests().counts(),
        request_times: app.requests().times(),
        calls: handle.calls_made(),
        watchers: app.open_streams(),
        auth_failures: app.failures().counts(),
        budget: handle.budget().clone(),
        process: metrics::Process::read(),
    };
    let text = metrics::text(&scraped);
    Ok(([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_not_ready_says_what_it_waits_for() {
        let leadership = |state| LeaderStatus {
            state,
            leader: None,
            news: None,
            why: (state != LeaderState::Led).then(|| "2 of 3 managers are here".into()),
        };
        let led = lacking(&leadership(LeaderState::Led), false);
        assert!(led.contains("no peer") && !led.contains("leader"), "{led}");
        let unformed = lacking(&leadership(LeaderState::Unformed), true);
        assert_eq!(
            unformed,
            "the node knows no leader: 2 of 3 managers are here"
        );
        let alone = lacking(&leadership(LeaderState::Unformed), false);
        assert!(
            alone.contains("no peer") && alone.contains("2 of 3"),
            "{alone}"
        );
    }
}
