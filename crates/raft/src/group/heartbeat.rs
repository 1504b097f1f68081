//! Heartbeat: a manager answers the heartbeats of its leader even while its own disk is busy.
//!
//! The Raft library answers the leader's requests only after all earlier records are on disk. If a
//! sync took one second, every heartbeat in that second would fail. The leader would then conclude
//! that it has lost its majority.
//!
//! But a heartbeat contains no records, and checks only two things. Does this manager still follow
//! the leader? Does this manager's log contain the record that the heartbeat refers to
//! (`prev_log_id`)? If that record is already on disk, the answer does not have to wait for later
//! records.

use openraft::errors::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use tokio::sync::oneshot;

use crate::state_machine::Raft;
use crate::types::{Types, Vote};

/// Passes a leader's request to the Raft library, and returns the answer.
pub(super) async fn answer(
    raft: &Raft,
    append: AppendEntriesRequest<Types>,
) -> Result<AppendEntriesResponse<Types>, RaftError<Types>> {
    let (vote, before) = (append.vote, append.prev_log_id);
    let on_disk = raft.watch_log_progress().get();
    // Check whether the record `prev_log_id` is already on disk. If the sender of this request also
    // sent the last write to the log, the log on disk is a prefix of the sender's log. In that
    // case, it is enough to compare the last log id with `prev_log_id`.
    let has_all = append.entries.is_empty()
        && on_disk.is_some_and(|end| end.vote == vote && end.last_log_id >= before);
    let answering = raft.append_entries(append);
    if !has_all {
        return answering.await;
    }
    tokio::select! {
        // Poll `answering` first, so that openraft gets the append request before the query from
        // the function `follows`.
        biased;
        answer = answering => answer,
        true = follows(raft, vote) => Ok(AppendEntriesResponse::Success),
    }
}

/// Whether this manager still follows `leader`. The leader is identified by its Raft vote. openraft
/// answers this query after it has handled all earlier requests, but without waiting for the disk.
async fn follows(raft: &Raft, leader: Vote) -> bool {
    let (reply, answer) = oneshot::channel();
    let question = raft.external_request(move |state| {
        // Ignore a send error. It means that openraft has already answered the append request, so
        // this result is no longer needed.
        let _ = reply.send(*state.vote_ref() == leader);
    });
    question.await.is_ok() && answer.await.unwrap_or(false)
}
