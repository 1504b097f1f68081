//! Verdict: whether the cluster is healthy. `dui status`, the dashboard and the metrics only show it.

use std::collections::BTreeSet;

use dui_client::{HealthCondition, HealthReport, StoreUse};
use dui_node::core::{Member, MemberState, Role as MemberRole};
use dui_node::health::{Condition, Health, Kind, Severity};

use crate::access::auth::{Principal, Role};
use crate::app::App;
use crate::exchange::ask::ask;
use crate::exchange::refusal::Refusal;
use crate::services::down;

const NAMES_MAX: usize = 10;

/// Adds what no node reports about itself, as far as `client` may see it.
pub(crate) async fn report(
    app: &App,
    client: &Principal,
    health: Health,
) -> Result<HealthReport, Refusal> {
    let mut health = match client.role() {
        Role::Admin => health,
        _ => health.anonymous(),
    };
    let further = [
        failed_members(app, &health).await?,
        down::condition(app, client),
    ];
    let all = &mut health.conditions;
    let faults = all.partition_point(|it| it.severity > Severity::Info);
    all.splice(faults..faults, further.into_iter().flatten());
    let mut report = HealthReport::default();
    report.ready = health.ready;
    report.conditions = health.conditions.into_iter().map(condition).collect();
    report.verdict = Some(report.judged().into());
    report.cluster_version = health.cluster_version;
    report.backup_age_ms = health.backup_age.map(|it| it.as_millis() as u64);
    report.store = health.store.map(|found| {
        let mut store = StoreUse::default();
        (store.bytes, store.quota_bytes) = (found.bytes, found.quota_bytes);
        store
    });
    Ok(report)
}

/// The value of `dui_verdict`, on the scale of `dui_condition`.
pub(crate) async fn gauge(app: &App) -> Result<Option<u8>, Refusal> {
    let Some(health) = ask(app.handle().known_cluster_health()).await? else {
        return Ok(None);
    };
    Ok(Some(
        match report(app, &Principal::Anyone, health).await?.judged() {
            "healthy" => 0,
            "warning" => 2,
            _ => 3,
        },
    ))
}

/// Leaves out the voters that another condition names, and the workers that have a successor.
async fn failed_members(app: &App, health: &Health) -> Result<Option<Condition>, Refusal> {
    let node = app.handle();
    if ask(node.state_counts()).await?.of(MemberState::Failed) == 0 {
        return Ok(None);
    }
    let names_voters = |it: &Condition| {
        it.is_any(&[Kind::VoterDown, Kind::NoQuorum]) && it.severity > Severity::Info
    };
    let news = ask(node.leader()).await?.news;
    let named = news
        .filter(|_| health.conditions.iter().any(names_voters))
        .map_or(Vec::new(), |it| it.voters);
    let mut failed = ask(node.members()).await?;
    let live = failed.iter().filter(|it| it.state == MemberState::Alive);
    let live = BTreeSet::from_iter(live.map(|it| it.name.to_string()));
    let is_replaced = |it: &Member| {
        it.role == MemberRole::Worker
            && (live.contains(it.name.as_str()) || health.replaced.contains(&it.id.to_string()))
    };
    failed.retain(|it| {
        it.state == MemberState::Failed && !named.contains(&it.id) && !is_replaced(it)
    });
    let names = Vec::from_iter(failed.iter().take(NAMES_MAX).map(|it| it.name.as_str())).join(", ");
    let cause = match failed.len() {
        0 => return Ok(None),
        1 => format!("1 member has failed: {names}"),
        count @ ..=NAMES_MAX => format!("{count} members have failed: {names}"),
        count => format!("{count} members have failed: {names}, …"),
    };
    let first = format!("{:.12}", failed[0].id.to_string());
    let mut it = Kind::MembersFailed
        .of(Severity::Warning, cause)
        .about(&first);
    it.node = ask(node.this()).await?.member.name.to_string();
    Ok(Some(it))
}

fn condition(found: Condition) -> HealthCondition {
    let mut told = HealthCondition::default();
    told.name = found.name;
    told.node = found.node;
    told.severity = found.severity.as_str().into();
    told.unready = found.unready;
    told.cause = found.cause;
    told.remedy = found.remedy;
    told.for_ms = found.lasted.as_millis() as u64;
    told
}
