//! Answer: handles the requests of the other managers of a group.

use std::error::Error;

use dui_core::NodeId;
use dui_managers::rpc;

use super::{Group, heartbeat};
use crate::rpc::{NOT_SAVED, Request, Response};
use crate::runtime::spawn_blocking;
use crate::state_machine::{self, Snapshot};
use crate::types::{SnapshotMeta, Vote};

/// Why the group could not handle a request of another manager.
type Unanswered = Box<dyn Error + Send + Sync>;

impl Group {
    /// Answers a request. The sender `from` is another manager of the group.
    pub async fn answer(&self, from: NodeId, call: Request) -> Response {
        if let Err(why) = call.check(from) {
            tracing::warn!(target: "dui", event = "call_refused", %from, reason = why);
            return Response::refused("bad_call", why);
        }
        let answered = self.handle(from, call).await;
        answered.unwrap_or_else(|why| Response::refused("log_stopped", why))
    }

    /// Passes a validated request to openraft, and returns the response.
    async fn handle(&self, from: NodeId, call: Request) -> Result<Response, Unanswered> {
        let voted = |vote| Response::Vote(vote, self.network.election_timeout.min_ms());
        let attempts = self.store.snapshots.attempts();
        Ok(match call {
            Request::Append(append)
                if !append.entries.is_empty() && !self.room().takes_records(0) =>
            {
                Response::refused("no_room", "this manager must save a snapshot first")
            }
            Request::Append(append) => {
                Response::Append(heartbeat::answer(&self.raft, append).await?)
            }
            Request::Vote(vote) => voted(self.raft.vote(vote).await?),
            Request::PreVote(vote) => voted(self.raft.pre_vote(vote).await?),
            Request::Snapshot(vote, meta, bytes) => self.install(vote, meta, vec![bytes]).await?,
            Request::SnapshotPart(_, _, part)
                if part.offset == 0 && attempts.paused_until().is_some() =>
            {
                let why = "this manager could not save a snapshot, and tries again later";
                Response::refused(NOT_SAVED, why)
            }
            Request::SnapshotPart(vote, meta, part) => {
                match self.parts.take(from, &vote, &meta, part) {
                    Ok(Some(snapshot)) => self.install(vote, meta, snapshot).await?,
                    Ok(None) => Response::Other(rpc::Response::Done),
                    Err(why) => Response::refused("bad_part", why),
                }
            }
            Request::Transfer(transfer) => {
                // The response is `Done` even if openraft declines the transfer.
                let _ = self.raft.handle_transfer_leader(transfer).await?;
                Response::Other(rpc::Response::Done)
            }
        })
    }

    /// Decodes a received snapshot, saves it to disk, and passes it to openraft.
    async fn install(
        &self,
        vote: Vote,
        meta: SnapshotMeta,
        pieces: Vec<Vec<u8>>,
    ) -> Result<Response, Unanswered> {
        let snapshots = self.store.snapshots.clone();
        let state = state_machine::receive(&meta, pieces).await?;
        let _turn = self.installing.lock().await;
        let is_news = state.applied > self.agreed.borrow().applied;
        // openraft shuts down if it fails to save a snapshot. So save the snapshot here first,
        // where a disk error is not fatal.
        if is_news && let Err(error) = state_machine::prepare(&snapshots, &state).await {
            state_machine::free(state).await;
            return Ok(Response::refused(NOT_SAVED, error));
        }
        let snapshot = Snapshot {
            meta,
            snapshot: Some(state.clone()),
        };
        let answer = self.raft.install_full_snapshot(vote, snapshot).await;
        // If openraft already has a newer state, it does not install the snapshot. In that case,
        // the snapshot file that was saved above must be removed, and the received state must be
        // freed here.
        let index = state.index();
        let _ = spawn_blocking(move || snapshots.drop_prepared(index)).await;
        state_machine::free(state).await;
        Ok(Response::Snapshot(answer?))
    }
}
