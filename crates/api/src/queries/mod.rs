//! Queries: sends queries to many members, and lets programs answer the queries that this node
//! receives.

mod taken;

use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use dui_client::{
    Code, NextQuery, Problem, QueryAnswer, QueryResult, SilentMember, parse_duration,
};
use dui_kv::Level;
use dui_node::core::{Member, MemberState, NodeId};
use dui_node::{Answer, QUERY_TIME_MAX};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::access::auth::Principal;
use crate::access::permission::check_key;
use crate::access::permit::Permit;
use crate::app::App;
use crate::exchange::answer::Json;
use crate::exchange::ask::ask;
use crate::exchange::body::Body;
use crate::exchange::extract::{Query, Segment};
use crate::exchange::in_flight::InFlight;
use crate::exchange::openapi::{Always, Octets};
use crate::exchange::refusal::Refusal;
pub(crate) use taken::Taken;

/// The default timeout for the answers to a query.
const TIME: Duration = Duration::from_secs(5);
/// The default timeout of a request that fetches the next query.
const WAIT: Duration = Duration::from_secs(1);
/// The JSON size of one answer, excluding its payload.
const ANSWER_BYTES: usize = 256;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct AskQuery {
    /// Send the query only to members that have all of these tags: `KEY=VALUE`, separated
    /// by commas.
    #[param(example = "rack=a1")]
    tag: Option<String>,
    /// The longest wait for answers, with a unit: `500ms`, `5s`. The default is
    /// `5s`, the maximum `60s`.
    #[param(example = "5s")]
    timeout: Option<String>,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct NextOptions {
    /// The longest wait for a query, with a unit. The default is `1s`, the maximum
    /// `60s`.
    #[param(example = "30s")]
    timeout: Option<String>,
}

/// Send a query to all members that are alive, and wait for their answers.
///
/// The body is the payload, and its bytes are sent unchanged. On each node, the answer comes from a
/// program that you provide: see `dui run --handler` and `/v1/queries/{name}/next`. The response is
/// sent when all members have answered, or when `timeout` has passed.
#[utoipa::path(
    post, path = "/v1/queries/{name}", operation_id = "askMembers", tag = "queries",
    params(("name" = String, Path, description = "1 to 128 bytes without control characters"), AskQuery),
    request_body(content = inline(Octets), content_type = "application/octet-stream", description = "The payload, at most 8 KiB"),
    responses(
        (status = 200, body = QueryResult, description = "The answers, and the members that did not answer"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_request`"),
        (status = 413, body = Problem, content_type = "application/problem+json", description = "`body_too_large`"),
        Always,
    )
)]
pub(crate) async fn query(
    State(app): State<App>,
    client: Principal,
    Segment(name): Segment,
    Query(options): Query<AskQuery>,
    in_flight: InFlight,
    Body(payload): Body,
) -> Result<Json<QueryResult>, Refusal> {
    check(&name)?;
    check_key(&app, &client, Level::Write, &name)?;
    let time = time(options.timeout.as_deref(), TIME)?;
    let tags = tags(options.tag.as_deref().unwrap_or_default())?;
    let members = live(&app).await?;
    let ids: Vec<NodeId> = members.iter().map(|member| member.id).collect();
    let told = ask(app.handle().tags(&ids)).await?;
    let fits = |told: &dui_node::Tags| tags.iter().all(|(key, value)| told.get(key) == Some(value));
    let asked = ids.into_iter().zip(told).filter(|(_, told)| fits(told));
    let asked = asked.map(|(id, _)| id).collect();
    let answers = app.handle().query(asked, name, payload.into_vec(), time);
    let answers = answers.await?;
    let bytes = |answer: &Answer| answer.payload.as_ref().map_or(0, Vec::len) + ANSWER_BYTES;
    in_flight.answer_now(answers.iter().map(bytes).sum())?;
    Ok(Json(result(answers, &members)))
}

/// Fetch the next incoming query with this name.
///
/// Send your answer with `POST /v1/answers/{id}`. Request the next query soon, even while your
/// program still works on an answer. If no program requests queries with this name for 30 s, the
/// node stops storing such queries. If several programs fetch queries with the same name, only one
/// program gets each query. The node accepts at most 1,024 different names at a time, and refuses
/// further names with `overloaded`.
#[utoipa::path(
    post, path = "/v1/queries/{name}/next", operation_id = "takeQuery", tag = "queries",
    params(("name" = String, Path, description = "The same as for `/v1/queries/{name}`"), NextOptions),
    responses(
        (status = 200, body = NextQuery, description = "The next query. `query` is `null` if no query arrived within `timeout`"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`, `bad_request`"),
        Always,
    )
)]
pub(crate) async fn next(
    State(app): State<App>,
    client: Principal,
    Segment(name): Segment,
    Query(options): Query<NextOptions>,
) -> Result<Json<NextQuery>, Refusal> {
    check(&name)?;
    check_key(&app, &client, Level::Write, &name)?;
    let wait = time(options.timeout.as_deref(), WAIT)?;
    let next = app.taken().next(app.handle(), &name, wait);
    let query = Permit::new(&app, client).wait_for(next).await??;
    Ok(Json(NextQuery { query }))
}

/// Answer a query that your program has fetched from this node.
///
/// The body is the answer, and its bytes are sent unchanged.
#[utoipa::path(
    post, path = "/v1/answers/{id}", operation_id = "answerQuery", tag = "queries",
    params(("id" = String, Path, description = "The id of the query")),
    request_body(content = inline(Octets), content_type = "application/octet-stream", description = "The answer, at most 8 KiB"),
    responses(
        (status = 204, description = "The node has accepted the answer, and forwards it to the sender of the query"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_request`"),
        (status = 404, body = Problem, content_type = "application/problem+json", description = "`unknown_query`"),
        (status = 413, body = Problem, content_type = "application/problem+json", description = "`body_too_large`"),
        Always,
    )
)]
pub(crate) async fn answer(
    State(app): State<App>,
    client: Principal,
    Segment(id): Segment,
    Body(payload): Body,
) -> Result<StatusCode, Refusal> {
    let number = id.parse().ok();
    if let Some(name) = number.and_then(|number| app.taken().name_of(number)) {
        check_key(&app, &client, Level::Write, &name)?;
    }
    if number.is_some_and(|number| app.taken().answer(number, payload.into_vec())) {
        return Ok(StatusCode::NO_CONTENT);
    }
    let detail = "no node is waiting for this answer: the query has timed out, or was fetched from \
                  another node";
    Err(Refusal::new(Code::UnknownQuery, detail))
}

/// The members that are alive or suspected. Other members cannot answer a query.
pub(crate) async fn live(app: &App) -> Result<Vec<Member>, Refusal> {
    let mut members = ask(app.handle().members()).await?;
    members.retain(|it| matches!(it.state, MemberState::Alive | MemberState::Suspect));
    Ok(members)
}

/// Describes a member that has not answered.
pub(crate) fn silent(id: NodeId, why: String, members: &[Member]) -> SilentMember {
    SilentMember {
        id: id.to_string(),
        name: name_of(id, members),
        why,
    }
}

fn result(answers: Vec<Answer>, members: &[Member]) -> QueryResult {
    let mut result = QueryResult {
        answers: Vec::new(),
        silent: Vec::new(),
    };
    for Answer {
        from,
        after,
        payload,
    } in answers
    {
        match payload {
            Ok(payload) => result.answers.push(QueryAnswer {
                id: from.to_string(),
                name: name_of(from, members),
                after_ms: (after.as_secs_f64() * 1e6).round() / 1e3,
                payload: payload.into(),
            }),
            Err(why) => result.silent.push(silent(from, why.to_string(), members)),
        }
    }
    result
}

fn name_of(id: NodeId, members: &[Member]) -> String {
    let member = members.iter().find(|member| member.id == id);
    member.map_or_else(String::new, |member| member.name.to_string())
}

/// Returns a refusal if this query name is invalid or reserved.
fn check(name: &str) -> Result<(), Refusal> {
    let fits = (1..=128).contains(&name.len()) && !name.contains(char::is_control);
    if fits && !name.starts_with("dui/") {
        return Ok(());
    }
    let detail = "the name of a query must have 1 to 128 bytes without control characters, and must not begin with dui/";
    Err(Refusal::new(Code::BadParameter, detail))
}

fn time(given: Option<&str>, default: Duration) -> Result<Duration, Refusal> {
    let Some(text) = given else {
        return Ok(default);
    };
    let time = parse_duration(text).filter(|time| *time <= QUERY_TIME_MAX);
    time.ok_or_else(|| {
        let detail =
            format!("timeout: expected a duration such as 500ms or 5s, at most {QUERY_TIME_MAX:?}");
        Refusal::new(Code::BadParameter, detail)
    })
}

fn tags(list: &str) -> Result<Vec<(String, String)>, Refusal> {
    let pairs = list.split(',').filter(|pair| !pair.is_empty());
    let pair = |pair: &str| {
        let (key, value) = pair.split_once('=')?;
        Some((key.to_owned(), value.to_owned()))
    };
    let pairs: Option<Vec<_>> = pairs.map(pair).collect();
    let detail = "tag: expected KEY=VALUE, comma-separated";
    pairs.ok_or_else(|| Refusal::new(Code::BadParameter, detail))
}
