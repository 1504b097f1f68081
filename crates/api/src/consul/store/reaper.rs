//! Reaper: does the I/O of [`dui_services::catalog::sessions`].

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use dui_kv::Store;
use dui_kv::consul::Session;
use dui_node::consistent::Place;
use dui_node::core::NodeId;
use dui_node::health::Duty;
use dui_node::service::{Error, Service};
use dui_node::{NoAnswer, boot_id};
use dui_services::catalog::sessions::{self, Bond, Output, Reaper};
use futures_util::{StreamExt, stream};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::wire::session_id;
use crate::app::App;
use crate::trust::now;

/// Its payload has the id of a check in each line, and its answer is the mark.
const QUERY: &str = "dui/mark";
const QUERY_TIME: Duration = Duration::from_secs(3);
const LOOK_EVERY: Duration = Duration::from_secs(1);
const MARK_BYTES_MAX: usize = 128;
const TOGETHER_MAX: usize = 64;

/// Never returns.
pub async fn reap(app: App, duty: Duty) {
    let consistent = app.handle().consistent();
    loop {
        let leader = consistent.leader(Duration::ZERO).await.ok();
        tokio::select! {
            () = consistent.other_leader(leader) => duty.rest(),
            () = lead(&app, &duty), if leader == Some(Place::Here) => {}
        }
    }
}

async fn lead(app: &App, duty: &Duty) {
    let (node, service) = (app.handle(), app.handle().service());
    let (mut reaper, mut index, mut bonds) = (Reaper::default(), (0, 0), BTreeMap::new());
    let (mut asked, turns) = (JoinSet::new(), Arc::new(Semaphore::new(TOGETHER_MAX)));
    loop {
        sleep(LOOK_EVERY).await;
        if let Some(store) = node.consistent().copy().filter(|it| index_of(it) != index) {
            (index, bonds) = app.pass(move || (index_of(&store), bonds_in(&store))).await;
        }
        while let Some(done) = asked.try_join_next() {
            if let Ok(Some::<(Bond, _, String)>((bond, sight, mark))) = done {
                reaper.handle_mark(&bond, sight, &mark);
            }
        }
        let mut lives = HashMap::new();
        if !bonds.is_empty() {
            lives.extend(
                node.members()
                    .await
                    .iter()
                    .flatten()
                    .map(|it| (it.id, it.incarnation.0)),
            );
        }
        let life = |id| lives.get(&id).copied().unwrap_or(0);
        let outputs = app.services().ok().and_then(|it| {
            it.read(|catalog| reaper.look(now().mono, bonds.keys(), catalog, life))
                .ok()
        });
        let mut ends = Vec::new();
        for (bond, output) in outputs.unwrap_or_default() {
            match output {
                Output::End(reason) => {
                    ends.extend(bonds[bond].iter().map(|it| end(&service, *it, reason)))
                }
                Output::Ask(sight) if asked.len() < bonds.len() => {
                    let (app, bond, turn) =
                        (app.clone(), bond.clone(), turns.clone().acquire_owned());
                    asked.spawn(async move {
                        let _turn = turn.await;
                        let mark = ask_mark(&app, sight.0, &bond.checks).await?;
                        Some((bond, sight, mark))
                    });
                }
                Output::Ask(_) => {}
            }
        }
        let ends: Vec<_> = stream::iter(ends)
            .buffer_unordered(TOGETHER_MAX)
            .collect()
            .await;
        duty.report(&ends.into_iter().collect::<Result<(), _>>());
    }
}

/// It changes whenever the bonds do.
fn index_of(store: &Store) -> (u64, u64) {
    (
        store.sessions_index(),
        store.roster().expelled().count() as u64,
    )
}

/// The leases of each bond.
fn bonds_in(store: &Store) -> BTreeMap<Bond, Vec<i64>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    let expelled = BTreeSet::from_iter(store.roster().expelled().map(|it| &it.node));
    for it in store.sessions() {
        let (node, anchor, checks) = (it.node.clone(), it.node_id.clone(), checks(it));
        if !checks.is_empty() {
            all.entry(Bond {
                may_wait: it.ttl_ms > 0 && !expelled.contains(&it.node_id),
                node,
                anchor,
                checks,
            })
            .or_default()
            .push(it.lease);
        }
    }
    all
}

async fn end(service: &Service, lease: i64, reason: &'static str) -> Result<(), Error> {
    // A manager that has lost the lead may be the one that is cut off, so it forwards nothing.
    service.clone().forwarded().revoke(lease).await?;
    tracing::info!(target: "dui", event = "session_ended", session = session_id(lease), reason);
    Ok(())
}

pub(super) fn checks(session: &Session) -> Vec<String> {
    [&session.node_checks[..], &session.service_checks].concat()
}

/// `None` if the node does not answer.
pub(super) async fn ask_mark(app: &App, node: NodeId, checks: &[String]) -> Option<String> {
    if app
        .services()
        .ok()?
        .read_own(|_, own| own.id == node)
        .ok()?
    {
        return own_mark(app, &checks.join("\n")).await;
    }
    let asking = app.handle().query(
        vec![node],
        QUERY.into(),
        checks.join("\n").into(),
        QUERY_TIME,
    );
    match asking.await.ok()?.pop()?.payload {
        Ok(mark) => String::from_utf8(mark)
            .ok()
            .filter(|it| (1..=MARK_BYTES_MAX).contains(&it.len())),
        Err(NoAnswer::Nobody | NoAnswer::Unknown) => Some(String::new()),
        Err(_) => None,
    }
}

/// Runs until the node stops. The answer is empty while the catalog starts.
pub async fn answer(app: App) {
    let mut queries = app.handle().answer_queries(Some(QUERY.into()));
    while let Some(query) = queries.next().await {
        let mark = own_mark(&app, &String::from_utf8_lossy(&query.payload)).await;
        query.answer(mark.unwrap_or_default().into());
    }
}

async fn own_mark(app: &App, checks: &str) -> Option<String> {
    let (boot, run) = (
        boot_id().unwrap_or_default(),
        app.handle().this().await.ok()?.member.run.to_string(),
    );
    app.services()
        .ok()?
        .read_own(|owner, _| sessions::mark(&boot, &run, owner, checks.lines()))
        .ok()
}
