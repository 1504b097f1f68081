//! Managers: lists the managers, and lets an operator decide which of them may vote.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::extract::State;
use dui_client::{Code, LagList, Manager, ManagerLag, ManagerList, MemberState, Part};
use dui_node::consensus::rpc::Operation;
use dui_node::core;
use tokio::time::{Instant, sleep};

use crate::app::App;
use crate::control::convert;
use crate::control::resolve::{NAMED, Preference, find};
use crate::exchange::answer::Json;
use crate::exchange::ask::ask;
use crate::exchange::extract::Segment;
use crate::exchange::openapi::{Always, Operated};
use crate::exchange::refusal::Refusal;

/// The longest wait for the leader's answer. The leader needs at most 10 s, and the
/// extra second allows for network delay.
const OPERATE_TIMEOUT: Duration = Duration::from_secs(11);
/// How long this node waits at most for the voters to change after an operator's request.
const CHANGE_MAX: Duration = Duration::from_secs(3);
/// The time between two checks of whether the voters have changed.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// All managers in every state, sorted by name.
///
/// The list shows whether each manager is the leader, a voter, a learner or a stand-by. Any
/// node can answer, but some nodes report more details. Only voters and learners know which
/// managers are learners, and which managers have a data directory. Only the leader knows
/// how much of the Raft log the other managers have.
#[utoipa::path(
    get, path = "/v1/managers", operation_id = "listManagers", tag = "leader",
    responses((status = 200, body = ManagerList, description = "The managers"), Always)
)]
pub(crate) async fn managers(State(app): State<App>) -> Result<Json<ManagerList>, Refusal> {
    Ok(Json(list(&app).await?))
}

/// How many log records each voter and learner is behind the leader.
///
/// Any node can answer: it asks the leader, and waits at most 1.5 s. The numbers are `null` if
/// there is no leader, if it does not answer, or if it runs an older release.
#[utoipa::path(
    get, path = "/v1/managers:lag", operation_id = "getLag", tag = "leader",
    responses((status = 200, body = LagList, description = "The voters and learners"), Always)
)]
pub(crate) async fn lag(State(app): State<App>) -> Result<Json<LagList>, Refusal> {
    let members = ask(app.handle().members()).await?;
    let news = ask(app.handle().leader()).await?.news;
    let matched = ask(app.handle().matched()).await?;
    let last = matched.values().max();
    let mut ids: BTreeSet<_> = matched.keys().copied().collect();
    ids.extend(news.into_iter().flat_map(|news| news.voters));
    let mut list = LagList::default();
    for id in ids {
        let member = members.iter().find(|member| member.id == id);
        let mut manager = ManagerLag::default();
        manager.id = id.to_string();
        manager.name = member.map(|it| it.name.to_string()).unwrap_or_default();
        // A leader has 0 for a manager that has not answered it yet.
        manager.matched = matched.get(&id).copied().filter(|at| *at > 0);
        manager.lag = last.zip(manager.matched).map(|(last, at)| last - at);
        list.managers.push(manager);
    }
    list.managers
        .sort_by(|one, other| one.name.cmp(&other.name));
    Ok(Json(list))
}

/// Allow a demoted manager to vote again.
///
/// The manager can become a voter only if there are fewer voters than `--voters-max` allows. The
/// manager must also receive all records of the Raft log first. If there is room for another voter,
/// the node waits up to 3 s for the change before it responds. If several members have the given
/// name, the node chooses the manager that is alive.
#[utoipa::path(
    post, path = "/v1/managers/{member}/promote", operation_id = "promoteManager", tag = "leader",
    params(("member" = String, Path, description = NAMED)),
    responses((status = 200, body = Manager, description = "The current state of the manager"), Always, Operated)
)]
pub(crate) async fn promote(
    State(app): State<App>,
    Segment(text): Segment,
) -> Result<Json<Manager>, Refusal> {
    change(&app, &text, Operation::Promote, votes_or_waits).await
}

/// Demote a manager, so that it no longer votes.
///
/// If there is a stand-by manager, the stand-by replaces the demoted manager as a voter.
/// The node waits up to 3 s for the change before it responds. If several members have the
/// given name, the node chooses the manager that is alive. If no such manager is alive, the
/// name must match only one manager.
#[utoipa::path(
    post, path = "/v1/managers/{member}/demote", operation_id = "demoteManager", tag = "leader",
    params(("member" = String, Path, description = NAMED)),
    responses((status = 200, body = Manager, description = "The current state of the manager"), Always, Operated)
)]
pub(crate) async fn demote(
    State(app): State<App>,
    Segment(text): Segment,
) -> Result<Json<Manager>, Refusal> {
    change(&app, &text, Operation::Demote, stands_by).await
}

/// Sends the operation to the leader, and returns the new state of the manager. The
/// leader first stores the operator's decision, and changes the voters later. So this
/// function polls until `done` returns true, or until `CHANGE_MAX` has passed.
async fn change(
    app: &App,
    text: &str,
    operation: fn(core::NodeId) -> Operation,
    done: fn(&[Manager], &Manager) -> bool,
) -> Result<Json<Manager>, Refusal> {
    let member = manager(app, text).await?;
    operate(app, operation(member.id)).await?;
    let id = member.id.to_string();
    let by = Instant::now() + CHANGE_MAX;
    loop {
        let managers = list(app).await?.managers;
        let Some(manager) = managers.iter().find(|manager| manager.id == id) else {
            let detail = format!("{text} has just been forgotten");
            return Err(Refusal::new(Code::UnknownMember, detail));
        };
        if done(&managers, manager) || Instant::now() >= by {
            return Ok(Json(manager.clone()));
        }
        sleep(CHECK_INTERVAL).await;
    }
}

fn stands_by(_: &[Manager], manager: &Manager) -> bool {
    manager.part == Part::Standby
}

/// Returns `true` if the manager is a voter. Also returns `true` if too few managers are alive to
/// add voters. The number of voters must stay odd, so voters are usually added in pairs.
fn votes_or_waits(managers: &[Manager], manager: &Manager) -> bool {
    let votes = |manager: &&Manager| matches!(manager.part, Part::Leader | Part::Voter);
    let alive = |manager: &&Manager| manager.state == MemberState::Alive;
    let seats = managers.iter().filter(votes).count();
    let able = managers.iter().filter(alive).count();
    votes(&manager) || able < seats + 2 - usize::from(seats.is_multiple_of(2))
}

async fn list(app: &App) -> Result<ManagerList, Refusal> {
    let members = ask(app.handle().members()).await?;
    let leadership = ask(app.handle().leader()).await?;
    let this = ask(app.handle().this()).await?;
    let group = app.handle().group();
    Ok(convert::managers(
        &members,
        &leadership,
        group.as_ref(),
        this.member.id,
    ))
}

/// Finds the manager with this id, name or id prefix.
pub(crate) async fn manager(app: &App, text: &str) -> Result<core::Member, Refusal> {
    let member = find(app, text, Preference::Manager).await?.member;
    if member.role == core::Role::Manager {
        return Ok(member);
    }
    let detail = format!(
        "{} is a worker: only managers vote and lead; GET /v1/managers lists them",
        member.name
    );
    Err(Refusal::new(Code::NotAManager, detail))
}

/// Sends the operation to the leader.
pub(crate) async fn operate(app: &App, operation: Operation) -> Result<(), Refusal> {
    let service = app.service();
    let operated = service.operate(operation);
    match tokio::time::timeout(OPERATE_TIMEOUT, operated).await {
        Ok(done) => done.map_err(Refusal::from),
        Err(_) => Err(Refusal::new(
            Code::NoAnswer,
            format!(
                "the leader did not answer within {OPERATE_TIMEOUT:?}, but may have made the change: check GET /v1/leader and GET /v1/managers"
            ),
        )),
    }
}
