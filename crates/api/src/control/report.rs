//! Report: the files that the managers and this node contribute to `dui doctor --report`.
//!
//! Any member can ask for them, so they have no secret, no key of an entry, and no value.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;
use std::time::Duration;

use axum::extract::State;
use dui_node::QUERY_BYTES_MAX;
use dui_node::core::mutex::lock;
use dui_node::core::{Member, MemberState, NodeId, Role};
use futures_util::future::join_all;
use tokio::time::timeout;

use super::{health, status, timeline};
use crate::access::auth::Principal;
use crate::app::App;
use crate::exchange::ask::ask;
use crate::exchange::refusal::Refusal;

/// Its payload is the number of a page. A page that is not full is the last one.
const QUERY: &str = "dui/report";
const FETCH_MAX: Duration = Duration::from_secs(10);
const WARNINGS_MAX: usize = 200;
const NODES_MAX: usize = 16;
/// So many nodes can fetch pages at the same time.
const READERS_MAX: usize = 4;

/// The text of each file, by its path.
pub(super) type Files = BTreeMap<String, String>;

/// The log and the settings belong to the process, and are there before its node.
static WARNINGS: Mutex<VecDeque<String>> = Mutex::new(VecDeque::new());
static SETTINGS: Mutex<String> = Mutex::new(String::new());

/// Keeps a line of the log, with its line end.
pub fn note_warning(line: String) {
    let mut warnings = lock(&WARNINGS);
    warnings.push_front(line);
    warnings.truncate(WARNINGS_MAX);
}

/// Keeps the settings that are in use.
pub fn note_settings(text: String) {
    *lock(&SETTINGS) = text;
}

pub(super) async fn collect(app: &App) -> Result<Files, Refusal> {
    let me = ask(app.handle().this()).await?.member.id;
    let mut members = ask(app.handle().members()).await?;
    members.retain(|it| it.id == me || it.role == Role::Manager);
    members.sort_by_key(|it| (it.id != me, it.state != MemberState::Alive));
    members.truncate(NODES_MAX);
    let all = join_all(Vec::from_iter(members.iter().map(|it| of_member(app, it)))).await;
    Ok(all.into_iter().flatten().collect())
}

async fn of_member(app: &App, member: &Member) -> Files {
    let fetched = timeout(FETCH_MAX, fetch(app, member.id)).await;
    let fetched = fetched.unwrap_or_else(|_| Err("it is too slow".into()));
    let files = fetched.unwrap_or_else(|why| [("missing.txt".into(), why + "\n")].into());
    let folder = format!("{}-{:.8}", member.name, member.id.to_string());
    files
        .into_iter()
        .map(|(name, text)| (format!("{folder}/{name}"), text))
        .collect()
}

async fn fetch(app: &App, id: NodeId) -> Result<Files, String> {
    let mut whole = Vec::new();
    for number in 0..=u8::MAX {
        let asked = app
            .handle()
            .query(vec![id], QUERY.into(), vec![number], FETCH_MAX / 2)
            .await;
        let answer = asked
            .ok()
            .and_then(|mut it| it.pop())
            .ok_or("it does not answer")?;
        let page = answer.payload.map_err(|why| why.to_string())?;
        whole.extend(&page);
        if page.len() < QUERY_BYTES_MAX {
            break;
        }
    }
    serde_json::from_slice(&whole).map_err(|_| "its answer cannot be read".into())
}

/// Answers the queries for this node's files.
pub async fn answer(app: App) {
    let mut queries = app.handle().answer_queries(Some(QUERY.into()));
    let mut open = VecDeque::<(NodeId, Vec<u8>)>::new();
    while let Some(query) = queries.next().await {
        let number = query.payload.first().copied().unwrap_or_default();
        if number == 0 {
            open.push_front((
                query.from,
                serde_json::to_vec(&own(&app).await).unwrap_or_default(),
            ));
            open.truncate(READERS_MAX);
        }
        let whole = open.iter().find(|it| it.0 == query.from);
        let page = whole.and_then(|it| it.1.chunks(QUERY_BYTES_MAX).nth(number.into()));
        query.answer(page.unwrap_or_default().into());
    }
}

async fn own(app: &App) -> Files {
    let mut timeline = timeline::timeline(State(app.clone()), Principal::Anyone)
        .await
        .0;
    // That is the text of a check or a client.
    for event in timeline.events.iter_mut().filter(|it| it.service.is_some()) {
        event.detail = Default::default();
    }
    let (status, metrics) = (status::of(app).await.ok(), health::page(app).await.ok());
    let files = [
        ("status.json", serde_json::to_string_pretty(&status).ok()),
        (
            "timeline.json",
            serde_json::to_string_pretty(&timeline).ok(),
        ),
        ("metrics.txt", metrics),
        ("settings.toml", Some(lock(&SETTINGS).clone())),
        (
            "warnings.jsonl",
            Some(lock(&WARNINGS).iter().rev().cloned().collect()),
        ),
    ];
    files
        .into_iter()
        .filter_map(|(name, text)| Some((name.into(), text?)))
        .collect()
}
