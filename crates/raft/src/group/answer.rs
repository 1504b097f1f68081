//! Answer: handles the requests of the other managers of a group.

use std::error::Error;
use std::mem;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dui_core::NodeId;
use dui_core::mutex::lock;
use dui_managers::rpc;
use openraft::LogIdOptionExt;
use openraft::raft::{AppendEntriesRequest, SnapshotResponse};
use tokio::time::{Instant, timeout};

use super::Group;
use super::parts::Installed;
use crate::codec::log_id_out;
use crate::rpc::call::{Note, Question, Reply};
use crate::rpc::{
    AppendEntriesResponse, Call, INSTALLING, NOT_SAVED, Request, Response, SnapshotPart,
};
use crate::runtime::spawn_blocking;
use crate::state_machine::{self, Snapshot};
use crate::store::Spool;
use crate::types::{LogId, SnapshotMeta, Types, Vote};

/// How long an append request waits for the requests that it has overtaken.
const OVERTAKEN_MAX: Duration = Duration::from_secs(1);
/// The leader is told of a sync that has lasted longer.
const SLOW_SYNC: Duration = Duration::from_millis(200);
/// How long a part of a snapshot waits for an installation that is under way.
const INSTALLING_MAX: Duration = Duration::from_secs(5);

/// Why the group could not handle a request of another manager.
type Unanswered = Box<dyn Error + Send + Sync>;

impl Group {
    /// Answers a call of the manager `from`, and returns the encoded response.
    pub async fn serve(&self, from: NodeId, call: Call) -> Vec<u8> {
        let (arrived, mut reply) = (Instant::now(), Reply::default());
        if let Some(vote) = call.reader {
            reply.read_index = self.read_index(from, vote).await;
            return reply.after(Vec::new());
        }
        let response = match self.complete(from, call) {
            Ok(Some(call)) => self.serve_whole(from, call, &mut reply).await,
            Ok(None) => {
                reply.is_incomplete = true;
                Vec::new()
            }
            Err(why) => Response::refused("bad_fragment", why).encode(),
        };
        reply.report = Some(self.report());
        reply.is_syncing = self.store.log.waited() > SLOW_SYNC;
        reply.held_us = Some(arrived.elapsed().as_micros() as u64);
        reply.after(response)
    }

    /// If `call` is a fragment, returns the call that it completes.
    fn complete(&self, from: NodeId, call: Call) -> Result<Option<Call>, &'static str> {
        let Some(fragment) = call.fragment else {
            return Ok(Some(call));
        };
        let Some(bytes) = self.fragments.take(from, fragment)? else {
            return Ok(None);
        };
        match Call::decode_shared(bytes).map_err(|bad| bad.0)? {
            Some(call) if call.request.is_some() && call.cluster() == self.cluster() => {
                Ok(Some(call))
            }
            _ => Err("the fragments are no request for this group"),
        }
    }

    async fn serve_whole(&self, from: NodeId, call: Call, reply: &mut Reply) -> Vec<u8> {
        let _offer = self.store.log.offer(call.records);
        match call.request {
            Some(request) => self.answer_noted(from, request, call.note).await.encode(),
            None => {
                if call.question == Question::Barrier {
                    let written = timeout(call.question.timeout(), self.write_barrier()).await;
                    reply.barrier = written.ok().flatten().as_ref().map(log_id_out);
                }
                reply.digest = Some(self.network.checks.digest());
                reply.version = self.version().0;
                Vec::new()
            }
        }
    }

    /// Answers a request of the Raft library alone. A manager that uses this instead of
    /// [`Self::serve`] counts as one of cluster version 2.
    pub async fn answer(&self, from: NodeId, call: Request) -> Response {
        self.answer_noted(from, call, Note::default()).await
    }

    async fn answer_noted(&self, from: NodeId, call: Request, note: Note) -> Response {
        if let Err(why) = call.check(from) {
            tracing::warn!(target: "dui", event = "call_refused", %from, reason = why);
            return Response::refused("bad_call", why);
        }
        if let Request::Append(append) = &call {
            self.hear_leader(append, note);
            if note.follows {
                // If the earlier requests are lost, openraft answers with a conflict.
                let _ = timeout(OVERTAKEN_MAX, self.until_logged(append.prev_log_id)).await;
            }
        }
        if let Some(fault) = self.condemned.get() {
            return Response::refused("log_stopped", fault);
        }
        if matches!(
            call,
            Request::Vote(_) | Request::PreVote(_) | Request::Transfer(_)
        ) && self.abstains()
        {
            return Response::refused(
                "log_stopped",
                "this manager does not vote during its repair",
            );
        }
        let answered = self.handle(from, call).await;
        answered.unwrap_or_else(|why| Response::refused("log_stopped", why))
    }

    async fn until_logged(&self, id: Option<LogId>) {
        loop {
            let changed = self.store.log.changed();
            if self.store.log.position().1 >= id {
                return;
            }
            changed.await;
        }
    }

    /// Compares this manager's log with what the leader says about it.
    fn hear_leader(&self, append: &AppendEntriesRequest<Types>, note: Note) {
        let (vote, last) = self.store.log.position();
        if vote > Some(append.vote) {
            return;
        }
        let last = last.max(self.agreed.borrow().applied).index();
        if let Some(acknowledged) = note.acknowledged
            && last < Some(acknowledged)
            && !self.store.log.is_repairing()
        {
            self.condemn(format!(
                "this manager has acknowledged record {acknowledged}, but its log ends before it"
            ));
        }
        // A leader knows what is committed only when it has committed a record of its own.
        let commit = append
            .leader_commit
            .filter(|id| id.leader_id == append.vote.leader_id);
        if commit.is_some() && !note.is_alone {
            self.note_led(Instant::now(), commit.next_index());
        }
    }

    /// Passes a validated request to openraft, and returns the response.
    async fn handle(&self, from: NodeId, call: Request) -> Result<Response, Unanswered> {
        let voted = |vote| Response::Vote(vote, self.network.election_timeout.min_ms());
        let attempts = self.store.snapshots.attempts();
        let first_kept = self.network.peers.first_sent.load(Ordering::Relaxed);
        Ok(match call {
            Request::Append(append)
                if !append.entries.is_empty() && !self.room().takes_from_leader(first_kept) =>
            {
                Response::refused("no_room", "this manager must save a snapshot first")
            }
            Request::Append(append) => {
                let result = self.raft.append_entries(append).await?;
                Response::Append(AppendEntriesResponse::of(result))
            }
            Request::Vote(mut vote) => {
                // openraft waives the lease only for a handover from the leader that this manager
                // follows, and the request does not name one. No read depends on the lease, so any
                // handover may end it.
                let (own, _) = self.store.log.position();
                vote.leadership_transfer_from = vote.leadership_transfer_from.and(own);
                voted(self.raft.vote(vote).await?)
            }
            Request::PreVote(vote) => voted(self.raft.pre_vote(vote).await?),
            Request::Snapshot(vote, meta, bytes) => {
                let _turn = self.installing.lock().await;
                self.install(vote, meta, vec![bytes]).await?
            }
            Request::SnapshotPart(_, _, part)
                if part.offset == 0 && attempts.paused_until().is_some() =>
            {
                let why = "this manager could not save a snapshot, and tries again later";
                Response::refused(NOT_SAVED, why)
            }
            Request::SnapshotPart(vote, meta, part) => {
                self.take_part(from, vote, meta, part).await?
            }
            Request::Transfer(transfer) => {
                // The response is `Done` even if openraft declines the transfer.
                let _ = self.raft.handle_transfer_leader(transfer).await?;
                Response::Other(rpc::Response::Done)
            }
        })
    }

    /// The sender repeats a part until it learns the result, however slow this disk is.
    async fn take_part(
        &self,
        from: NodeId,
        vote: Vote,
        meta: SnapshotMeta,
        part: SnapshotPart,
    ) -> Result<Response, Unanswered> {
        let Ok(mut installed) = timeout(INSTALLING_MAX, self.installing.lock()).await else {
            return Ok(Response::refused(
                INSTALLING,
                "this manager is saving a snapshot",
            ));
        };
        let this = Installed {
            vote,
            sending: part.sending,
            last: meta.last_log_id,
        };
        if part.last && *installed == Some(this) {
            return Ok(Response::Snapshot(SnapshotResponse::new(vote)));
        }
        let (snapshots, has_disk) = (&self.store.snapshots, self.store.log.has_disk());
        let taken = match self.parts.take(from, &vote, &meta, part) {
            Err(why) => return Ok(Response::refused("bad_part", why)),
            Ok(body) if !has_disk => Ok(body),
            Ok(Some(body)) => body.spooled(snapshots, true).await.map(Some),
            Ok(None) => self.parts.spool(from, snapshots).await.map(|()| None),
        };
        let response = match taken {
            Err(error) => Response::refused(NOT_SAVED, error),
            Ok(None) => Response::Other(rpc::Response::Done),
            Ok(Some(mut body)) => match body.spool.take() {
                Some(spool) => self.install_spool(vote, meta, spool).await?,
                None => {
                    self.install(vote, meta, mem::take(&mut body.pieces))
                        .await?
                }
            },
        };
        if matches!(&response, Response::Snapshot(answer) if answer.vote == vote) {
            *installed = Some(this);
        }
        Ok(response)
    }

    /// Like [`Self::install`], for a snapshot on disk. The state machine decodes it.
    async fn install_spool(
        &self,
        vote: Vote,
        meta: SnapshotMeta,
        spool: Spool,
    ) -> Result<Response, Unanswered> {
        *lock(&self.arrived) = Some(spool);
        let snapshot = Snapshot {
            meta,
            snapshot: None,
        };
        let answer = self.raft.install_full_snapshot(vote, snapshot).await;
        let unused = lock(&self.arrived).take();
        let _ = spawn_blocking(|| drop(unused)).await;
        Ok(Response::Snapshot(answer?))
    }

    /// Decodes a received snapshot, saves it to disk, and passes it to openraft. The caller holds
    /// `installing`.
    async fn install(
        &self,
        vote: Vote,
        meta: SnapshotMeta,
        pieces: Vec<Vec<u8>>,
    ) -> Result<Response, Unanswered> {
        let snapshots = self.store.snapshots.clone();
        let state = state_machine::receive(&meta, pieces).await?;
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
