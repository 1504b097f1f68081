//! Pages: etcd's plain HTTP endpoints `/version`, `/health`, `/livez` and `/readyz`.

use std::fmt::Write;
use std::time::Duration;

use bytes::Bytes;
use dui_kv::{AlarmRequest, Body, Change};
use http::{StatusCode, Uri};
use tokio::time::timeout;

use crate::maintenance::VERSION;
use crate::service::Etcd;

/// The longest time that a check waits. After this time, it fails.
const HEALTH_TIME: Duration = Duration::from_secs(1);

/// The node's loop answers.
const SERIALIZABLE: &str = "serializable_read";
/// The node's copy is not known to be wrong.
const CORRUPTION: &str = "data_corruption";
/// A read through the leader succeeds.
const LINEARIZABLE: &str = "linearizable_read";
/// A learner of etcd refuses most requests. Ours serve all, so this check never fails.
const NON_LEARNER: &str = "non_learner";

/// Whether `path` is a page.
pub(super) fn has(path: &str) -> bool {
    matches!(path, "/version" | "/health") || checks_of(path).is_some()
}

/// The checks of `/livez` or `/readyz`, or the single one of a path like `/readyz/NAME`.
fn checks_of(path: &str) -> Option<&'static [&'static str]> {
    let (all, rest): (&'static [&str], _) = match path.strip_prefix("/livez") {
        Some(rest) => (&[SERIALIZABLE], rest),
        None => (
            &[CORRUPTION, SERIALIZABLE, LINEARIZABLE, NON_LEARNER],
            path.strip_prefix("/readyz")?,
        ),
    };
    match rest.strip_prefix('/') {
        Some(name) => all.chunks(1).find(|one| one[0] == name),
        None => rest.is_empty().then_some(all),
    }
}

/// Returns a page.
pub(super) async fn page(etcd: &Etcd, uri: &Uri) -> (StatusCode, Bytes) {
    let query: Vec<&str> = uri.query().unwrap_or_default().split('&').collect();
    let (is_well, page) = match checks_of(uri.path()) {
        Some(checks) => probe(etcd, checks, &query).await,
        None if uri.path() == "/health" => {
            let reason = unhealthy(etcd, &query).await;
            let is_well = reason.is_none();
            let reason = reason.unwrap_or_default();
            let page = format!(r#"{{"health":"{is_well}","reason":"{reason}"}}"#);
            (is_well, page)
        }
        None => {
            // As in a cluster of 3.6 that can still go back: snapshots have the form of 3.5.
            let version = format!(
                r#"{{"etcdserver":"{VERSION}","etcdcluster":"3.5.0","storage":"{VERSION}"}}"#
            );
            (true, version)
        }
    };
    match is_well {
        true => (StatusCode::OK, page.into()),
        false => (StatusCode::SERVICE_UNAVAILABLE, page.into()),
    }
}

/// Runs the checks that the query does not exclude.
async fn probe(etcd: &Etcd, checks: &[&str], query: &[&str]) -> (bool, String) {
    let (mut is_well, mut lines) = (true, String::new());
    for check in checks.iter().filter(|check| !excludes(query, check)) {
        let fault = match *check {
            SERIALIZABLE => stalled(etcd).await,
            CORRUPTION => corrupt(etcd).await,
            NON_LEARNER => None,
            _ => has_alarm(etcd).await.err(),
        };
        is_well &= fault.is_none();
        let _ = match fault {
            None => writeln!(lines, "[+]{check} ok"),
            Some(fault) => writeln!(lines, "[-]{check} failed: {fault}"),
        };
    }
    let is_verbose = query
        .iter()
        .any(|it| it.split('=').next() == Some("verbose"));
    match is_well {
        true if is_verbose => (true, lines + "ok\n"),
        true => (true, "ok\n".into()),
        false => (false, lines + "\n"),
    }
}

fn excludes(query: &[&str], name: &str) -> bool {
    let mut excluded = query.iter().filter_map(|it| it.strip_prefix("exclude="));
    excluded.any(|it| it == name)
}

/// Why `/health` fails, in etcd's words where it has some.
async fn unhealthy(etcd: &Etcd, query: &[&str]) -> Option<&'static str> {
    // Such a client only wants to know whether the process answers.
    if query.contains(&"serializable=true") {
        return None;
    }
    match has_alarm(etcd).await {
        Err(_) => Some("RAFT NO LEADER"),
        Ok(true) if !excludes(query, "NOSPACE") => Some("ALARM NOSPACE"),
        Ok(_) => apart(etcd).await,
    }
}

async fn stalled(etcd: &Etcd) -> Option<&'static str> {
    let answer = timeout(HEALTH_TIME, etcd.handle().this()).await;
    (!matches!(answer, Ok(Ok(_)))).then_some("the node does not answer")
}

/// A voter with a damaged log can still forward a read, but a rolling restart must not go on.
async fn apart(etcd: &Etcd) -> Option<&'static str> {
    let health = timeout(HEALTH_TIME, etcd.handle().health()).await;
    let takes_part = matches!(health, Ok(Ok(it)) if it.consensus_faults().next().is_none());
    (!takes_part).then_some("this node does not follow the managers' log: see dui status")
}

async fn corrupt(etcd: &Etcd) -> Option<&'static str> {
    let health = timeout(HEALTH_TIME, etcd.handle().health())
        .await
        .ok()?
        .ok()?;
    let is_damage = |name: &str| matches!(name, "log_damaged" | "repairing" | "diverged");
    let is_wrong = health.conditions.iter().any(|it| is_damage(&it.name));
    is_wrong.then_some("this node's copy is damaged: see dui status")
}

/// Asks the leader whether an alarm is set.
async fn has_alarm(etcd: &Etcd) -> Result<bool, &'static str> {
    // An empty request returns all alarms.
    let asked = etcd
        .service()
        .change(Change::Alarm(AlarmRequest::default()));
    match timeout(HEALTH_TIME, asked).await {
        Ok(Ok(response)) => Ok(!matches!(response.body, Body::Alarms(all) if all.is_empty())),
        _ => Err("etcdserver: no leader"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_has_all_its_checks_or_the_one_that_its_path_names() {
        assert_eq!(checks_of("/livez"), Some(&[SERIALIZABLE][..]));
        assert_eq!(checks_of("/readyz").map(<[_]>::len), Some(4));
        let one = checks_of("/readyz/linearizable_read");
        assert_eq!(one, Some(&[LINEARIZABLE][..]));
        for other in ["/livez/linearizable_read", "/livezz", "/readyz/", "/"] {
            assert!(!has(other), "{other}");
        }
    }
}
