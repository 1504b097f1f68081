//! Openness: finds the nodes whose API is more open than that of the managers.
//!
//! If managers demand tokens, a node without a token file undoes that: as a manager in any case,
//! and as a worker if the managers give its clients the role `admin`.

use std::collections::BTreeSet;
use std::time::Duration;

use dui_client::Finding;
use dui_kv::Level;
use dui_node::consistent::Place;
use dui_node::core::{self, Member};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::access::auth::Policy;
use crate::app::App;
use crate::queries::live;

const QUERY: &str = "dui/access";
const QUERY_TIME: Duration = Duration::from_secs(2);
/// How often a leader with a token file looks for members that it has not asked yet.
const LOOK_EVERY: Duration = Duration::from_secs(2);
const CODE: &str = "api_more_open";

/// What a node tells about its API.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Access {
    demands_tokens: bool,
    /// Whether it allows everything to a call that a worker forwards without a token.
    trusts_workers: bool,
}

impl Access {
    fn of(app: &App) -> Self {
        Self {
            demands_tokens: app.demands_tokens(),
            trusts_workers: app.handle().forwarded_role() == Level::Admin,
        }
    }

    /// The finding, if the API of `member` is more open than this manager's.
    fn compared(self, member: &Member, theirs: Self) -> Option<Finding> {
        let is_manager = member.role == core::Role::Manager;
        let remedy = match is_manager {
            true => "start it with --token-file",
            false => {
                "give the cluster a managers' key (\"dui keys generate --managers\"), set --forwarded-role on the managers, or start this node with --token-file"
            }
        };
        let is_open = !theirs.demands_tokens && (is_manager || self.trusts_workers);
        (self.demands_tokens && is_open).then(|| Finding {
            code: CODE.into(),
            subject: member.name.to_string(),
            detail:
                "managers demand a token, but this node gives the role admin to clients without one"
                    .into(),
            remedy: remedy.into(),
        })
    }
}

/// Answers the questions of other nodes. On the leader, logs each node that is too open, once.
pub async fn serve(app: App) {
    let app = &app;
    let mut queries = app.handle().answer_queries(Some(QUERY.into()));
    let answering = async {
        while let Some(query) = queries.next().await {
            query.answer(serde_json::to_vec(&Access::of(app)).unwrap_or_default());
        }
    };
    tokio::select! {
        () = answering => {}
        () = warn(app) => {}
    }
}

async fn warn(app: &App) {
    let (consistent, mut policies) = (app.handle().consistent(), app.policies());
    let mut asked = BTreeSet::new();
    while policies
        .wait_for(|it| matches!(it, Policy::Tokens(_)))
        .await
        .is_ok()
    {
        consistent.voting().await;
        sleep(LOOK_EVERY).await;
        if !matches!(consistent.leader(Duration::ZERO).await, Ok(Place::Here)) {
            continue;
        }
        let mut members = live(app).await.unwrap_or_default();
        let before = std::mem::replace(&mut asked, members.iter().map(|it| it.run).collect());
        members.retain(|member| !before.contains(&member.run));
        for (member, theirs) in ask(app, members).await {
            if let Some(found) = Access::of(app).compared(&member, theirs) {
                tracing::warn!(
                    target: "dui", event = CODE, member = found.subject, id = %member.id,
                    reason = found.detail, remedy = found.remedy,
                );
            }
        }
    }
}

/// A finding for each live node that is too open.
pub(crate) async fn findings(app: &App) -> Vec<Finding> {
    let all = ask(app, live(app).await.unwrap_or_default()).await;
    let managers: Vec<_> = all
        .iter()
        .filter(|(it, _)| it.role == core::Role::Manager)
        .collect();
    let finding = |(member, theirs): &(Member, Access)| {
        managers
            .iter()
            .find_map(|(_, it)| it.compared(member, *theirs))
    };
    all.iter().filter_map(finding).collect()
}

/// Nodes without the API, and those of older releases, do not answer.
async fn ask(app: &App, mut members: Vec<Member>) -> Vec<(Member, Access)> {
    let ids = members.iter().map(|member| member.id).collect();
    let answers = app
        .handle()
        .query(ids, QUERY.into(), Vec::new(), QUERY_TIME)
        .await;
    let told = answers
        .unwrap_or_default()
        .into_iter()
        .filter_map(|answer| {
            let access = serde_json::from_slice(&answer.payload.ok()?).ok()?;
            let place = members.iter().position(|member| member.id == answer.from)?;
            Some((members.swap_remove(place), access))
        });
    told.collect()
}
