//! Raft service: answers the requests of other managers.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use dui_core::{NodeId, Unsigned};
use dui_managers::manager::Reply;
use dui_managers::rpc::{Request, Response};
use dui_managers::standing;
use dui_raft::group::Group;
use dui_raft::rpc::Call;
use prost::Message as _;
use tokio::sync::oneshot;

use super::state::{ManagerRequest, ManagersState, Message};
use crate::rpc::{Caller, Prover, Service};

/// Answers requests for the Raft library at once, so that heartbeats never wait. Passes all other
/// requests to the manager's main task (`Runner`).
pub(crate) struct RaftService {
    pub(crate) managers: Arc<ManagersState>,
    pub(crate) prover: Prover,
}

impl Service for RaftService {
    fn answer(
        &self,
        caller: Caller,
        request: Bytes,
    ) -> Pin<Box<dyn Future<Output = Option<Vec<u8>>> + Send>> {
        if request[..] == standing::REQUEST {
            let messages = self.managers.messages.clone();
            return Box::pin(async move {
                let (reply, standing) = oneshot::channel();
                messages.send(Message::AskStanding(reply)).await.ok()?;
                Some(standing.await.ok()?.encode())
            });
        }
        if !caller.may_manage && !is_for_workers(&request) {
            let prover = self.prover.clone();
            return Box::pin(async move {
                prover.refuse(Unsigned::Call, caller.address).await;
                let why = "only a node that proves the managers' key may ask this: ask a manager";
                Some(Response::refused("not_a_manager", why).encode())
            });
        }
        let (managers, from) = (self.managers.clone(), caller.id);
        Box::pin(async move {
            match Call::decode_shared(request.clone()) {
                Ok(Some(call)) => match group_of(&managers, &call).await {
                    Some(group) => {
                        if let Some(dui_raft::rpc::Request::Append(_)) = call.request() {
                            managers.replica.leader.note_leader();
                        }
                        Some(group.serve(from, call).await)
                    }
                    None => Some(call.refuse_holding(managers.holds_version())),
                },
                Ok(None) => answer(&managers, from, &request).await,
                Err(bad) => Some(Response::refused("bad_call", bad.to_string()).encode()),
            }
        })
    }
}

/// Whether any node may make this request. Raft's calls use other fields of the same message, and
/// take precedence. So one of them could hide behind a harmless request.
fn is_for_workers(bytes: &Bytes) -> bool {
    matches!(
        Request::decode(bytes),
        Ok(Request::Views(..) | Request::News(_))
    ) && matches!(Call::decode_shared(bytes.clone()), Ok(None))
}

/// Answers a request that is not for the Raft library.
async fn answer(managers: &ManagersState, from: NodeId, request: &[u8]) -> Option<Vec<u8>> {
    let response = match Request::decode(request) {
        Ok(request) => {
            let request = ManagerRequest::Rpc(from, request);
            match managers.request(request).await? {
                Reply::Response(response) => response,
                // Do not send the backup data, which can be too large for one message. Other nodes
                // do not need the data. They request a backup to check whether this leader still
                // has a majority.
                Reply::Backup(_) => Response::Done,
                _ => return None,
            }
        }
        // The request cannot be decoded. It may come from a newer version of dui, so refuse it with
        // an error code.
        Err(bad) => Response::refused("bad_call", bad.to_string()),
    };
    let mut bytes = response.encode();
    if let Response::Status(_) = response
        && let Some(site) = managers.site()
    {
        bytes.extend(site.encode_to_vec());
    }
    Some(bytes)
}

/// Returns the Raft group that is called. If the Raft library calls a group that is not running
/// yet, asks the manager's main task to start it.
async fn group_of(managers: &ManagersState, call: &Call) -> Option<Arc<Group>> {
    let cluster = call.cluster();
    if let Some(group) = managers.group()
        && group.cluster() == cluster
    {
        return Some(group);
    }
    call.request()?;
    let (reply, started) = oneshot::channel();
    let message = Message::Group(cluster, reply);
    managers.messages.send(message).await.ok()?;
    started.await.ok()?.map(Arc::new)
}

#[cfg(test)]
mod tests {
    use dui_managers::ids::ClusterId;
    use dui_managers::rpc::Operation;

    use super::*;

    #[test]
    fn a_worker_may_ask_for_views_and_news_and_hide_nothing_behind_them() {
        let cluster = ClusterId(7);
        let may = |parts: &[&[u8]]| is_for_workers(&parts.concat().into());
        let views = Request::Views(cluster, 0).encode();
        assert!(may(&[&views]) && may(&[&Request::News(cluster).encode()]));
        let demote = Request::Operate(cluster, Operation::Demote(NodeId(1)));
        for other in [demote, Request::Status, Request::Backup(cluster)] {
            assert!(!may(&[&other.encode()]), "{other:?}");
        }
        // A request for a vote in term 4, without a log.
        let vote = [&[0x1a, 22, 0x0a, 20, 0x08, 4, 0x12, 16][..], &[2; 16]].concat();
        assert!(Call::decode(&[&views[..], &vote].concat()).is_ok_and(|call| call.is_some()));
        assert!(!may(&[&views, &vote]));
    }
}
