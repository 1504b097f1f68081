//! Pages: etcd's plain HTTP endpoints `/version` and `/health`.

use std::time::Duration;

use bytes::Bytes;
use dui_kv::{AlarmRequest, Body, Change};
use http::{StatusCode, Uri};
use tokio::time::timeout;

use crate::maintenance::VERSION;
use crate::service::Etcd;

const VERSION_PATH: &str = "/version";
const HEALTH_PATH: &str = "/health";
/// The paths of all pages.
pub(super) const ALL: [&str; 2] = [VERSION_PATH, HEALTH_PATH];

/// The longest time that a health check waits for the leader. After this time, the node
/// reports that it is unhealthy.
const HEALTH_TIME: Duration = Duration::from_secs(1);

/// Returns one of the pages in [`ALL`].
pub(super) async fn page(etcd: &Etcd, uri: &Uri) -> (StatusCode, Bytes) {
    if uri.path() == VERSION_PATH {
        let version = format!(r#"{{"etcdserver":"{VERSION}","etcdcluster":"3.5.0"}}"#);
        return (StatusCode::OK, version.into());
    }
    let query = uri.query().unwrap_or_default();
    let asks = |wanted: &str| query.split('&').any(|pair| pair == wanted);
    let allows_alarm = asks("exclude=NOSPACE");
    // With `serializable=true`, the client only wants to know whether the process answers.
    // So skip the checks for a leader and for alarms.
    let healthy = (StatusCode::OK, r#"{"health":"true"}"#.into());
    if asks("serializable=true") {
        return healthy;
    }
    // As in etcd, a read through the leader is a part of the check.
    match is_healthy(etcd, allows_alarm).await && takes_part(etcd).await {
        true => healthy,
        false => (
            StatusCode::SERVICE_UNAVAILABLE,
            r#"{"health":"false"}"#.into(),
        ),
    }
}

/// Whether this node does its part in the managers' log. A voter with a damaged log can still
/// forward a read, but a rolling restart must not go on.
async fn takes_part(etcd: &Etcd) -> bool {
    let health = timeout(HEALTH_TIME, etcd.handle().health()).await;
    matches!(health, Ok(Ok(health)) if health.consensus_faults().next().is_none())
}

/// Returns `true` if the cluster has a leader and has no active alarm. If `allows_alarm` is true,
/// alarms are ignored.
async fn is_healthy(etcd: &Etcd, allows_alarm: bool) -> bool {
    // An empty request returns all alarms.
    let asked = etcd
        .service()
        .change(Change::Alarm(AlarmRequest::default()));
    let Ok(Ok(response)) = timeout(HEALTH_TIME, asked).await else {
        return false;
    };
    allows_alarm || matches!(response.body, Body::Alarms(alarms) if alarms.is_empty())
}
