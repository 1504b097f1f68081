//! Serving: finds the managers that answer forwarded requests of clients.
//!
//! The API is a layer above this crate, so an embedded node may lack it. Every node with the API
//! answers the query [`CLIENT_URL_QUERY`]. While a node without it leads, it sends this query to
//! the other managers, and its manager hands over to one that answers.

use std::collections::BTreeMap;
use std::time::Duration;

use dui_core::{Event, NodeId, Role};
use dui_managers::join::is_manager_here;
use dui_managers::manager::NotDone;
use dui_managers::rpc::{ManagerStatus, Request, Response};
use dui_raft::group::{Lane, Transport};
use tokio::time::{sleep, timeout};

use super::lead::ASK_MAX;
use super::state::Message;
use crate::handle::Handle;
use crate::history::NodeEvent;
use crate::query::{Answer, CLIENT_URL_QUERY, NO_API};

/// The pause between two searches. It is short after a manager has appeared, and then doubles.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Searches while the manager `me` leads. Ends when the node serves the API itself, or stops.
pub(crate) async fn seek_heirs(node: Handle, me: NodeId) {
    let mut events = node.history.subscribe_to(|event| match event {
        NodeEvent::Core(Event::MemberAlive(member)) => member.role == Role::Manager,
        event => matches!(event, NodeEvent::Core(Event::LeaderNews(_))),
    });
    let report = async |serving| {
        // Sending fails only if the node has stopped.
        let _ = node.managers.messages.send(Message::Serving(serving)).await;
    };
    let seeking = async {
        let mut pause = PAUSE_MIN;
        while !node.desk.serves_api() {
            if node.group().is_some_and(|group| group.status.leads) {
                report(serving(&node, me).await.unwrap_or_default()).await;
            }
            sleep(PAUSE_MIN).await;
            pause = match timeout(pause, events.next_event()).await {
                Ok(_) => PAUSE_MIN,
                Err(_) => PAUSE_MAX.min(pause * 2),
            };
        }
        report(BTreeMap::new()).await;
    };
    tokio::select! {
        () = seeking => {}
        () = node.core.stopped() => {}
    }
}

/// Refuses to move leadership from a manager with the API to one without it, which would hand it
/// back at once.
pub(super) async fn check_move(node: &Handle, leader: NodeId, to: NodeId) -> Result<(), NotDone> {
    let answers = ask(node, vec![leader, to]).await;
    let lacks_api = |it: &Answer| it.from == to && it.payload.as_deref() == Ok(NO_API);
    if answers.iter().any(lacks_api) && answers.iter().any(has_api) {
        let why = format!(
            "{to} runs inside a program that serves no API, so it could not answer clients: \
             choose another voter"
        );
        return Err(NotDone::new("serves_no_api", why));
    }
    Ok(())
}

/// The other managers that serve the API. `None` if the node has stopped.
async fn serving(node: &Handle, me: NodeId) -> Option<BTreeMap<NodeId, ManagerStatus>> {
    let (calls, members) = (node.rpc.as_ref()?, node.members().await.ok()?);
    let managers = members.into_iter().filter(is_manager_here).map(|it| it.id);
    let others = managers.filter(|id| *id != me).collect();
    let mut serving = BTreeMap::new();
    for answer in ask(node, others).await {
        let request = Request::Status.encode();
        if has_api(&answer)
            && let Ok(bytes) = calls.call(answer.from, Lane::Log, request, ASK_MAX).await
            && let Ok(Response::Status(status)) = Response::decode(&bytes)
        {
            serving.insert(answer.from, status);
        }
    }
    Some(serving)
}

async fn ask(node: &Handle, managers: Vec<NodeId>) -> Vec<Answer> {
    let asked = node.query(managers, CLIENT_URL_QUERY.into(), NO_API.into(), ASK_MAX);
    asked.await.unwrap_or_default()
}

fn has_api(answer: &Answer) -> bool {
    answer
        .payload
        .as_ref()
        .is_ok_and(|url| url.starts_with(b"http"))
}
