//! Reaper: the leader ends the sessions whose checks have failed.
//!
//! dui sees a restart of a node within milliseconds. If that ended sessions, each upgrade would
//! cause failovers. So the loss of its node ends only a session without a TTL, and only after a while.

use std::collections::HashMap;
use std::time::Duration;

use dui_kv::consul::Session;
use dui_node::consistent::Place;
use dui_node::core::NodeId;
use dui_node::health::Duty;
use dui_node::service::{Error, Service};
use dui_services::catalog::{Catalog, Node, Presence, Status};
use futures_util::{StreamExt, stream};
use tokio::time::{Instant, sleep};

use super::wire::session_id;
use crate::app::App;

/// The check that stands for the node itself.
pub(super) const NODE_CHECK: &str = "serfHealth";
const LOOK_EVERY: Duration = Duration::from_secs(1);
const TOGETHER_MAX: usize = 64;

/// What is wrong with a session, and for how long that may last.
type Trouble = (&'static str, Duration);

const NODE_GONE: Trouble = ("its node is gone", Duration::from_secs(30));
/// The leader's catalog can be a moment behind that of the session's node.
const CHECK_FAILED: Trouble = ("a check has failed", Duration::from_secs(1));
const CHECK_GONE: Trouble = ("a check was removed", Duration::from_secs(5));

/// Never returns.
pub async fn reap(app: App, duty: Duty) {
    let (consistent, service) = (app.handle().consistent(), app.handle().service());
    let mut since = HashMap::new();
    loop {
        let leader = consistent.leader(Duration::ZERO).await.ok();
        if leader != Some(Place::Here) {
            since.clear();
            duty.rest();
            consistent.other_leader(leader).await;
            continue;
        }
        let (found, now) = (troubled(&app).unwrap_or_default(), Instant::now());
        since = found
            .into_iter()
            .map(|it| (it, since.get(&it).copied().unwrap_or(now)))
            .collect();
        let due = since
            .iter()
            .filter(|((_, (_, patience)), since)| now - **since >= *patience);
        let ends = due.map(|(&(lease, (reason, _)), _)| end(&service, lease, reason));
        let ends = stream::iter(Vec::from_iter(ends)).buffer_unordered(TOGETHER_MAX);
        duty.report(
            &ends
                .collect::<Vec<_>>()
                .await
                .into_iter()
                .collect::<Result<(), _>>(),
        );
        sleep(LOOK_EVERY).await;
    }
}

async fn end(service: &Service, lease: i64, reason: &'static str) -> Result<(), Error> {
    // A manager that has lost the lead may be the one that is cut off, so it forwards nothing.
    service.clone().forwarded().revoke(lease).await?;
    tracing::info!(target: "dui", event = "session_ended", session = session_id(lease), reason);
    Ok(())
}

fn troubled(app: &App) -> Option<Vec<(i64, Trouble)>> {
    let store = app.handle().consistent().copy()?;
    let watched = store
        .sessions()
        .filter(|it| checks(it).any(|id| it.ttl_ms == 0 || id != NODE_CHECK));
    app.services()
        .ok()?
        .read(|catalog| {
            let mut known = HashMap::new();
            watched
                .filter_map(|it| Some((it.lease, trouble(catalog, it, &mut known)?)))
                .collect()
        })
        .ok()
}

fn trouble<'a>(
    catalog: &Catalog,
    session: &'a Session,
    known: &mut HashMap<(NodeId, &'a str), Option<Status>>,
) -> Option<Trouble> {
    // A node without a data directory returns with another id.
    let own = session.node_id.parse().ok().and_then(|id| catalog.node(id));
    let Some(node) = own
        .into_iter()
        .chain(catalog.named(&session.node))
        .find(|it| it.presence == Presence::Up)
    else {
        return (session.ttl_ms == 0).then_some(NODE_GONE);
    };
    checks(session).find_map(|id| {
        match known
            .entry((node.id, id))
            .or_insert_with(|| status_of(catalog, node, id))
        {
            None => Some(CHECK_GONE),
            Some(Status::Critical) => Some(CHECK_FAILED),
            Some(_) => None,
        }
    })
}

pub(super) fn checks(session: &Session) -> impl Iterator<Item = &String> {
    session.node_checks.iter().chain(&session.service_checks)
}

pub(super) fn status_of(catalog: &Catalog, node: &Node, check: &str) -> Option<Status> {
    if check == NODE_CHECK {
        return Some(if node.presence == Presence::Up {
            Status::Passing
        } else {
            Status::Critical
        });
    }
    let of_instances = catalog.of_node(node.id).flat_map(|it| &it.1.checks);
    let found = catalog
        .checks_of(node.id)
        .chain(of_instances)
        .find(|it| it.id == check)?;
    // A check that is only held back has not failed again.
    Some(if found.held_back.is_some() {
        Status::Passing
    } else {
        found.status()
    })
}
