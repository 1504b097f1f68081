//! Ask: sends requests to other managers, each in its own task.

use std::time::Duration;

use dui_core::{LeaderNews, NodeId};
use dui_managers::backup::Backup;
use dui_managers::claims;
use dui_managers::ids::ClusterId;
use dui_managers::manager::{Input, Output};
use dui_managers::rpc::{Request, Response};
use dui_managers::standing::{self, Standing};
use dui_raft::group::{Lane, Transport};
use tokio::time::timeout;

use super::Runner;
use crate::managers::lead::ASK_MAX;
use crate::managers::state::Message;
use crate::rpc::RpcClient;

/// The total timeout for asking other managers to confirm one gossip message about the leader.
const CONFIRM_MAX: Duration = Duration::from_secs(4);
/// The timeout for checking whether a majority of the voters still follows a leader.
const LED_MAX: Duration = Duration::from_secs(3);

impl Runner {
    /// Sends a request to other managers. The answer is later passed to this manager as an `Input`.
    pub(super) fn ask(&self, question: Output) {
        let (calls, me) = (self.calls.clone(), self.setup.me);
        let sender = self.managers.messages.clone();
        tokio::spawn(async move {
            if let Some(input) = answer_to(question, &calls, me).await {
                // Sending fails only if the runner task has ended, and then the answer is no longer
                // needed.
                let _ = sender.send(Message::Input(input)).await;
            }
        });
    }

    /// Asks the manager `id`, a voter of `cluster`, for its standing.
    pub(super) fn ask_standing(&self, id: NodeId, cluster: ClusterId) {
        let (calls, sender) = (self.calls.clone(), self.managers.messages.clone());
        tokio::spawn(async move {
            let standing = standing_of(&calls, id, cluster).await;
            // Sending fails only if the runner task has ended.
            let _ = sender.send(Message::Standing(id, standing)).await;
        });
    }

    /// Returns whether a majority of the voters still follows one of `leaders`. Also returns `true`
    /// if a remote leader does not answer, because that leader might still have a majority. An
    /// operator can override the result with `dui recover --quorum --force`.
    pub(super) async fn has_majority(&self, leaders: Vec<NodeId>) -> bool {
        let Some(group) = self.groups.group() else {
            return true;
        };
        for leader in leaders {
            let led = if leader == self.setup.me {
                matches!(timeout(LED_MAX, group.confirm()).await, Ok(Ok(())))
            } else {
                // To check a remote leader, ask it for a backup. A leader accepts this request only
                // if a majority confirms its leadership.
                let call = Request::Backup(group.cluster()).encode();
                let answer = self.calls.call(leader, Lane::Bulk, call, LED_MAX).await;
                let answer = answer.ok().and_then(|bytes| Response::decode(&bytes).ok());
                !matches!(answer, Some(Response::Refused { .. }))
            };
            if led {
                return true;
            }
        }
        false
    }
}

async fn answer_to(question: Output, calls: &RpcClient, me: NodeId) -> Option<Input> {
    match question {
        Output::Send(to, call) => {
            // If this request is lost, the manager sends it again later.
            let _ = calls.call(to, Lane::Log, call.encode(), ASK_MAX).await;
            None
        }
        Output::AskStatus(id) => match call(calls, id, &Request::Status).await {
            Some(Response::Status(status)) => Some(Input::Status(id, Some(status))),
            _ => Some(Input::Status(id, None)),
        },
        Output::AskViews(cluster, after, voters) => {
            for voter in voters {
                if let Some(Response::Views(views)) =
                    call(calls, voter, &Request::Views(cluster, after)).await
                    && !views.is_empty()
                {
                    return Some(Input::Views(cluster, Some(views)));
                }
            }
            Some(Input::Views(cluster, None))
        }
        Output::AskWitnesses(claim, asked) => {
            let word = timeout(CONFIRM_MAX, confirm(calls, &asked, &claim, me)).await;
            Some(Input::Claim(claim, word.ok().flatten()))
        }
        Output::AskOrigins(other, voters) => {
            // A voter that has just started might not be able to answer, because its member list is
            // still empty. So ask each voter several times.
            for voter in voters.iter().cycle().take(voters.len() * 5) {
                if let Some(Response::Origins(reported)) =
                    call(calls, *voter, &Request::Origins(other)).await
                {
                    return Some(Input::Origins(other, Some(reported)));
                }
                tokio::time::sleep(ASK_MAX / 4).await;
            }
            Some(Input::Origins(other, None))
        }
        _ => None,
    }
}

async fn standing_of(calls: &RpcClient, id: NodeId, cluster: ClusterId) -> Option<Standing> {
    let answer = calls.call(id, Lane::Log, standing::REQUEST.into(), CONFIRM_MAX);
    if let Some(standing) = Standing::decode(&answer.await.ok()?) {
        return Some(standing);
    }
    match call(calls, id, &Request::News(cluster)).await? {
        Response::News(news) => Some(Standing::of_older(news.map(|_| cluster))),
        _ => None,
    }
}

async fn call(calls: &RpcClient, to: NodeId, call: &Request) -> Option<Response> {
    let bytes = calls.call(to, Lane::Log, call.encode(), ASK_MAX).await;
    bytes.ok().and_then(|bytes| Response::decode(&bytes).ok())
}

/// Asks the managers in `asked` whether `claim.leader` really is the leader. Returns the first
/// answer that confirms this.
///
/// Older versions of dui do not support this request. If `claim.leader` runs such a version, this
/// function asks that manager for a backup instead. A manager sends a backup only after a majority
/// has confirmed its leadership, so a backup is also a valid proof.
async fn confirm(
    calls: &RpcClient,
    asked: &[NodeId],
    claim: &LeaderNews,
    me: NodeId,
) -> Option<LeaderNews> {
    let cluster = ClusterId(claim.cluster_id);
    for id in asked {
        match call(calls, *id, &Request::News(cluster)).await {
            Some(Response::News(Some(reported))) if claims::confirms(&reported, claim, me) => {
                return Some(reported);
            }
            Some(Response::Refused { code, .. }) if code == "bad_call" && *id == claim.leader => {
                if let Some(Response::Backup(file)) =
                    call(calls, *id, &Request::Backup(cluster)).await
                    && let Ok(copy) = Backup::decode(&file)
                    && claims::copy_confirms(&copy, claim)
                {
                    return Some(claim.clone());
                }
            }
            _ => {}
        }
    }
    None
}
