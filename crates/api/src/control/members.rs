//! Members: shows the member list of this node, lets the node leave, and removes
//! members.

use std::time::Duration;

use axum::extract::State;
use dui_client::{Code, Discovery, LeaveOutcome, Member, MemberList, MemberState, Problem};
use dui_client::{SelfInfo, Why};
use dui_kv::Level;
use dui_node::service::Error;
use dui_node::{Tags, core};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::app::App;
use crate::consistent::unread;
use crate::control::convert;
use crate::control::resolve::{self, Preference, find};
use crate::exchange::answer::Json;
use crate::exchange::ask::ask;
use crate::exchange::extract::{Query, Segment, switch};
use crate::exchange::openapi::{Always, NotOneMember};
use crate::exchange::paging::{Page, PageQuery, Paging};
use crate::exchange::refusal::Refusal;

/// How long a node waits for the managers to allow its client to forget a member.
const APPROVAL_MAX: Duration = Duration::from_secs(2);

type Answer<T> = Result<Json<T>, Refusal>;

/// This node, and the addresses of its ports.
#[utoipa::path(
    get, path = "/v1/self", operation_id = "getSelf", tag = "members",
    responses((status = 200, body = SelfInfo, description = "This node"), Always)
)]
pub(crate) async fn this(State(app): State<App>) -> Answer<SelfInfo> {
    let this = ask(app.handle().this()).await?;
    let tags = tags(&app, this.member.id).await?;
    let news = ask(app.handle().leader()).await?.news;
    let revision = news.map_or(0, |news| news.revision);
    let mut this = convert::this(&this, tags, revision, &app.settings());
    this.leaving |= app.is_draining();
    Ok(Json(this))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct MembersQuery {
    /// Return only members in these states: `alive`, `suspect`, `failed` or `left`. Separate
    /// several states by commas.
    #[param(example = "alive,suspect")]
    state: Option<String>,
    #[param(ignore)]
    limit: Option<String>,
    #[param(ignore)]
    cursor: Option<String>,
}

/// All members in every state, including this node, sorted by name.
#[utoipa::path(
    get, path = "/v1/members", operation_id = "listMembers", tag = "members", params(MembersQuery, PageQuery),
    responses(
        (status = 200, body = MemberList, description = "The members"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_cursor`"),
        Always,
    )
)]
pub(crate) async fn members(
    State(app): State<App>,
    Query(query): Query<MembersQuery>,
) -> Answer<Page<MemberList>> {
    let (limit, cursor) = (query.limit, query.cursor);
    let paging = Paging::new(PageQuery { limit, cursor })?;
    let wanted = query.state.as_deref().map(states).transpose()?;
    let mut members = ask(app.handle().members()).await?;
    if let Some(wanted) = wanted {
        members.retain(|member| wanted.contains(&convert::state(member.state)));
    }
    let cursor = paging.cut(&mut members, |it| {
        vec![it.name.to_string(), it.id.to_string()]
    });
    Ok(Page::json(list(&app, &members).await?, cursor))
}

/// One member.
///
/// If several members have the given name, the node chooses the member that is alive or
/// suspect.
#[utoipa::path(
    get, path = "/v1/members/{member}", operation_id = "getMember", tag = "members",
    params(("member" = String, Path, description = resolve::NAMED)),
    responses((status = 200, body = Member, description = "The member"), NotOneMember, Always)
)]
pub(crate) async fn member(State(app): State<App>, Segment(text): Segment) -> Answer<Member> {
    let member = find(&app, &text, Preference::Live).await?.member;
    let tags = tags(&app, member.id).await?;
    Ok(Json(convert::member(&member, tags)))
}

/// Why a member is in its state, as far as this node knows.
///
/// If several members have the given name, the node chooses the member that is alive or
/// suspect. `namesakes` lists the other members with this name.
#[utoipa::path(
    get, path = "/v1/members/{member}/why", operation_id = "explainMember", tag = "members",
    params(("member" = String, Path, description = resolve::NAMED)),
    responses((status = 200, body = Why, description = "The member, and the recent events that explain its state"), NotOneMember, Always)
)]
pub(crate) async fn why(State(app): State<App>, Segment(text): Segment) -> Answer<Why> {
    let found = find(&app, &text, Preference::Live).await?;
    let why = ask(app.handle().why(found.member.id)).await?;
    let why = why.ok_or_else(|| resolve::unknown(&text))?;
    let tags = tags(&app, found.member.id).await?;
    let namesakes = list(&app, &found.namesakes).await?.members;
    Ok(Json(convert::why(&why, tags, namesakes)))
}

/// What each discovery provider has found, and which addresses no longer answer.
#[utoipa::path(
    get, path = "/v1/discovery", operation_id = "getDiscovery", tag = "members",
    responses((status = 200, body = Discovery, description = "The results of the providers, and the addresses that do not answer"), Always)
)]
pub(crate) async fn discovery(State(app): State<App>) -> Answer<Discovery> {
    let found = ask(app.handle().discovery()).await?;
    Ok(Json(convert::discovery(&app.handle().providers(), &found)))
}

/// Leave the cluster, and wait until the node has left.
///
/// A termination signal also makes the node leave. The node immediately reports that it is
/// not ready, but still serves requests during its drain time (`--drain`). Then the node
/// announces to the other nodes that it leaves. It waits for their acks until
/// `--leave-timeout` has passed. The node continues to leave even if the client
/// disconnects. Further leave requests wait for the same result. The node then runs in the
/// state `left` until it is stopped.
#[utoipa::path(
    post, path = "/v1/leave", operation_id = "leaveCluster", tag = "members",
    responses((status = 200, body = LeaveOutcome, description = "This node has left"), Always)
)]
pub(crate) async fn leave(State(app): State<App>) -> Answer<LeaveOutcome> {
    // No timeout is needed here, because the drain time and the node's leave timeout
    // already limit the wait.
    let outcome = app.leave().await.map_err(Refusal::from)?;
    Ok(Json(LeaveOutcome {
        state: MemberState::Left,
        acked: outcome.acked as u64,
        wanted: outcome.wanted as u64,
    }))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ForgetQuery {
    /// Remove the member even if it is alive or suspect. When the member's process learns
    /// of the removal, it reports the removal and stops. With this parameter, you can also
    /// remove an id that is not in the member list.
    #[param(value_type = Option<bool>)]
    force: Option<String>,
}

/// Remove a member permanently. All nodes refuse its id from now on.
///
/// If several members have the given name, the node chooses the member that has failed or left.
/// `force` does not change this choice. A name selects a live member only if no other member has
/// this name.
///
/// To remove a node that is not in the member list, pass all 32 digits of its id. The response then
/// has an empty `name`, `address` and `version`. If that node is not a voter, you must also set
/// `force`.
///
/// The node responds only after it has stored the removal.
#[utoipa::path(
    post, path = "/v1/members/{member}/forget", operation_id = "forgetMember", tag = "members",
    params(("member" = String, Path, description = resolve::NAMED), ForgetQuery),
    responses(
        (status = 200, body = Member, description = "The last known state of the member"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_request`"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_member`"),
        (status = 409, body = Problem, content_type = "application/problem+json", description = "`member_alive` (only without `force`), `ambiguous_name` (with the matching ids), `forget_self`"),
        (status = 507, body = Problem, content_type = "application/problem+json", description = "`forgotten_full`"),
        Always,
        (status = 503, body = Problem, content_type = "application/problem+json", description = "`storage_failed`, `stalled`, `stopped`; see Retry-After"),
    )
)]
pub(crate) async fn forget(
    State(app): State<App>,
    Segment(text): Segment,
    Query(query): Query<ForgetQuery>,
) -> Answer<Member> {
    let force = switch("force", query.force.as_deref())?;
    let id = resolve::find_id(&app, &text, Preference::Gone).await?;
    let Some(member) = forgotten(&app, id, force).await? else {
        return Ok(Json(convert::unlisted(id)));
    };
    let tags = tags(&app, id).await?;
    Ok(Json(convert::member(&member, tags)))
}

/// Forgets a member, and waits until that is stored on disk. Returns its last known state.
async fn forgotten(
    app: &App,
    id: core::NodeId,
    force: bool,
) -> Result<Option<core::Member>, Refusal> {
    let (node, service) = (app.handle(), app.service());
    if node.demands_proof() && !node.holds_managers_key() {
        let members = ask(node.members()).await?;
        service.forget(id, force).await?;
        return Ok(members.into_iter().find(|member| member.id == id));
    }
    // Members must be removable without a leader, so only a refusal of the managers stops this.
    if node.consistent().has_copy() || ask(node.leader()).await?.leader.is_some() {
        let service = service.with_timeout(APPROVAL_MAX);
        let approved = service.require(Level::Admin, &format!("forget {id}")).await;
        if let Err(error @ Error::Denied(_)) = approved {
            return Err(unread(error));
        }
    }
    Ok(node.forget(id, force).await?)
}

/// Converts members, and adds their tags.
pub(crate) async fn list(app: &App, members: &[core::Member]) -> Result<MemberList, Refusal> {
    let ids: Vec<core::NodeId> = members.iter().map(|member| member.id).collect();
    let tags = ask(app.handle().tags(&ids)).await?;
    Ok(convert::members(members, tags))
}

/// The tags of one member.
pub(crate) async fn tags(app: &App, id: core::NodeId) -> Result<Tags, Refusal> {
    let tags = ask(app.handle().tags(&[id])).await?;
    Ok(tags.into_iter().next().unwrap_or_default())
}

fn states(list: &str) -> Result<Vec<MemberState>, Refusal> {
    let state = |word: &str| word.trim().parse::<MemberState>();
    let parsed: Result<_, _> = list.split(',').map(state).collect();
    parsed.map_err(|why| Refusal::new(Code::BadParameter, why.to_string()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn states_are_filtered_by_a_list_and_a_wrong_word_is_named() {
        let wanted = states("alive, left").unwrap();
        assert_eq!(wanted, [MemberState::Alive, MemberState::Left]);
        let refusal = states("alive,dead").unwrap_err();
        assert!(refusal.problem().detail.contains("'dead'"));
    }
}
