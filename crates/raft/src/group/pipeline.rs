//! Pipeline: sends a leader's records to one follower, without waiting for earlier responses.
//!
//! openraft gives us a stream of requests, and creates each one when we pull it. The later we pull,
//! the larger the batch. The first request of a stream travels alone, because it finds out whether
//! the logs match. If no records are about to leave, a request without records (a *notice*) tells
//! the follower of a commit. [`Pace`] says when.
//!
//! Only the first request reports a conflict. A later one may just have overtaken the request before
//! it, and openraft would conclude that the follower has lost records. So a later conflict fails the
//! stream, and the next stream finds it again if it is real.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::stream::{self, Stream, StreamExt};
use openraft::LogIdOptionExt;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use tokio::time::{Instant, sleep_until};

use super::pace::Pace;
use super::probes;
use super::remote::{Remote, RpcResult, last_of, result_of, unreachable};
use super::transfer::Transfer;
use crate::bugs::CopyBug;
use crate::rpc::AppendEntriesResponse;
use crate::types::{LogId, Types, Vote};

/// A batch of this size leaves as soon as the window has room. A larger one would save little.
const BATCH_BYTES: usize = 256 << 10;
/// A small batch waits no longer than this after the previous one. Otherwise a renewal behind large
/// batches would miss a second sync of a slow disk.
const HOLD_MAX: Duration = Duration::from_millis(100);
/// The most notices in flight. They must leave room for records.
const NOTICES_MAX: usize = 24;

type Append = AppendEntriesRequest<Types>;
type Outcome = RpcResult<AppendResult<Types>>;

/// Sends the requests, and returns their outcomes in order. The stream ends after a failure.
pub(super) async fn open<'a>(
    remote: &'a Remote,
    mut requests: impl Stream<Item = Append> + Unpin + 'a,
) -> RpcResult<impl Stream<Item = Outcome> + 'a> {
    let (mut outcome, mut pipeline) = (None, None);
    if let Some(first) = requests.next().await {
        let (response, last) = (begin(remote, &first).await?, last_of(&first));
        pipeline = response.is_success().then(|| Pipeline {
            remote,
            requests: Some(requests),
            transfer: Transfer::new(remote, remote.network.append_timeout()),
            sent: VecDeque::new(),
            vote: first.vote,
            held_until: Instant::now(),
            pace: Pace::new(Instant::now()),
            last,
        });
        outcome = Some(result_of(&first, response));
    }
    let rest = stream::unfold(pipeline.map(Box::new), |pipeline| async {
        let mut pipeline = pipeline?;
        let outcome = pipeline.next().await.transpose()?;
        let goes_on = matches!(outcome, Ok(Ok(_)));
        Some((outcome, goes_on.then_some(pipeline)))
    });
    Ok(stream::iter(outcome).chain(rest))
}

/// Sends the first request. Records travel only if the follower needs them and can use them.
async fn begin(remote: &Remote, request: &Append) -> RpcResult<AppendEntriesResponse<Types>> {
    check_kept(remote, first_of(request))?;
    if let Some(shorter) = probes::without_old_records(request) {
        match ask(remote, &shorter).await? {
            AppendEntriesResponse::Conflict => {}
            response => return Ok(response),
        }
    }
    ask(remote, request).await
}

async fn ask(remote: &Remote, request: &Append) -> RpcResult<AppendEntriesResponse<Types>> {
    let patience = remote.network.append_timeout();
    let indexes = request.prev_log_id.next_index()..last_of(request).next_index();
    if remote.network.log.exceeds(indexes, BATCH_BYTES) {
        let empty = Append {
            entries: Vec::new(),
            ..*request
        };
        let response = remote.append(&empty, patience).await?;
        if !response.is_success() {
            return Ok(response);
        }
    }
    let call = remote.encode(request, false).await?;
    let mut transfer = Transfer::new(remote, patience);
    transfer.push(call);
    loop {
        if let Some(response) = transfer.advance().await? {
            return remote.handle_appended(request.vote, last_of(request), response);
        }
        check_kept(remote, first_of(request))?;
    }
}

fn first_of(request: &Append) -> Option<u64> {
    request.entries.first().map(|entry| entry.log_id.index)
}

/// Fails if `compaction` waits to purge the record `first`.
fn check_kept(remote: &Remote, first: Option<u64>) -> RpcResult<()> {
    let first_sent = remote.network.peers.first_sent.load(Ordering::Relaxed);
    match first {
        Some(first) if first < first_sent => {
            Err(unreachable("the leader needs the space of these records"))
        }
        _ => Ok(()),
    }
}

/// A stream whose first request has succeeded.
struct Pipeline<'a, S> {
    remote: &'a Remote,
    /// `None` after the last request.
    requests: Option<S>,
    transfer: Transfer<'a>,
    sent: VecDeque<Sent>,
    vote: Vote,
    held_until: Instant,
    pace: Pace,
    /// The last record that was sent.
    last: Option<LogId>,
}

/// A request in flight.
struct Sent {
    /// `None` for a notice.
    first: Option<u64>,
    last: Option<LogId>,
}

impl<S: Stream<Item = Append> + Unpin> Pipeline<'_, S> {
    /// Sends requests until there is an outcome for openraft.
    async fn next(&mut self) -> RpcResult<Option<AppendResult<Types>>> {
        let log = &self.remote.network.log;
        if log.position().1 > self.last {
            // Let openraft count the previous outcome, so that the next batch carries the commit.
            tokio::task::yield_now().await;
        }
        while self.requests.is_some() || !self.sent.is_empty() {
            check_kept(self.remote, self.sent.front().and_then(|sent| sent.first))?;
            let changed = log.changed();
            let held_until = match log.position().1 > self.last {
                true => self.held_until,
                false => self.pace.quiet_until(),
            };
            let holds = Instant::now() < held_until;
            let pulls = self.pulls(holds);
            let is_held = !pulls && self.pulls(false);
            tokio::select! {
                biased;
                response = self.transfer.advance() => {
                    if let Some(response) = response?
                        && let Some(sent) = self.sent.pop_front()
                    {
                        let response = self.remote.handle_appended(self.vote, sent.last, response)?;
                        return self.outcome(&sent, response).map(Some);
                    }
                }
                // Before the pull: if that was meant for a notice, new records may have to wait.
                () = changed => {}
                () = async { sleep_until(held_until).await }, if is_held => {}
                request = async { self.requests.as_mut()?.next().await }, if pulls => match request {
                    Some(request) => self.send(&request).await?,
                    None => self.requests = None,
                },
            }
        }
        Ok(None)
    }

    /// Whether the next request may leave. It is a notice unless the log has more records.
    fn pulls(&self, holds: bool) -> bool {
        if self.requests.is_none() || !self.transfer.has_room() {
            return false;
        }
        let log = &self.remote.network.log;
        let batches = self.sent.iter().filter(|sent| sent.first.is_some()).count();
        let has_records = log.position().1 > self.last;
        match self.transfer.window() {
            // An older manager does not keep requests in order.
            None if batches > 0 => false,
            _ if !has_records => !holds && self.sent.len() - batches < NOTICES_MAX,
            None => true,
            Some(window) => {
                !holds
                    || batches < window.depth()
                    || log.exceeds(self.last.next_index()..u64::MAX, BATCH_BYTES)
            }
        }
    }

    async fn send(&mut self, request: &Append) -> RpcResult<()> {
        let (first, last) = (first_of(request), last_of(request));
        check_kept(self.remote, first)?;
        let call = self.remote.encode(request, !self.sent.is_empty()).await?;
        self.transfer.push(call);
        self.sent.push_back(Sent { first, last });
        if first.is_some() {
            let now = Instant::now();
            self.held_until = now + HOLD_MAX;
            self.pace.handle_batch(now);
        }
        self.last = last;
        Ok(())
    }

    fn outcome(&self, sent: &Sent, response: AppendEntriesResponse<Types>) -> Outcome {
        use AppendEntriesResponse::{Conflict, HigherVote, PartialSuccess, Success};
        match response {
            Success if CopyBug::AcknowledgedWindow.is_made() => Ok(Ok(self.last)),
            Success => Ok(Ok(sent.last)),
            HigherVote(vote) => Ok(Err(AppendError::HigherVote(vote))),
            Conflict | PartialSuccess(_) => Err(unreachable("it has missed a request")),
        }
    }
}
