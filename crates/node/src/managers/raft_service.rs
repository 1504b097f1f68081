//! Raft service: answers the requests of other managers.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use dui_core::NodeId;
use dui_managers::manager::Reply;
use dui_managers::rpc::{Request, Response};
use dui_raft::group::Group;
use dui_raft::rpc::Call;
use tokio::sync::oneshot;

use super::state::{ManagerRequest, ManagersState, Message};
use crate::rpc::Service;

/// Answers requests for the Raft library at once, so that heartbeats never wait. Passes all other
/// requests to the manager's main task (`Runner`).
pub(crate) struct RaftService(pub(crate) Arc<ManagersState>);

impl Service for RaftService {
    fn answer(
        &self,
        from: NodeId,
        request: Bytes,
    ) -> Pin<Box<dyn Future<Output = Option<Vec<u8>>> + Send>> {
        let managers = self.0.clone();
        Box::pin(async move {
            match Call::decode_shared(request.clone()) {
                Ok(Some(call)) => match group_of(&managers, &call).await {
                    Some(group) => {
                        if let Some(dui_raft::rpc::Request::Append(_)) = call.request() {
                            managers.replica.note_leader();
                        }
                        Some(group.serve(from, call).await)
                    }
                    None => Some(call.refuse()),
                },
                Ok(None) => answer(&managers, from, &request).await,
                Err(bad) => Some(Response::refused("bad_call", bad.to_string()).encode()),
            }
        })
    }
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
    Some(response.encode())
}

/// Returns the Raft group that is called. If the Raft library calls a group that is not running
/// yet, asks the manager's main task to start it.
async fn group_of(managers: &ManagersState, call: &Call) -> Option<Group> {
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
    started.await.ok()?
}
