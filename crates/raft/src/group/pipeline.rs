//! Pipeline: sends a leader's records to one follower, without waiting for earlier responses.
//!
//! openraft gives us a stream of requests, and creates each one when we pull it. The later we pull,
//! the larger the batch. The first request of a stream travels alone, because it finds out whether
//! the logs match. If no records are about to leave, a request without records (a *notice*) tells
//! the follower of a commit at once.
//!
//! openraft confirms a read when a majority has answered requests that it created after the read
//! began. But it finds the request of a response by log id, and can pick a later one. A deposed
//! leader would then serve a stale read. Two rules prevent that:
//!
//! - A success counts for *all* pulled requests that end at its id, and a request without records
//!   ends at the same id as the one before it. So while openraft awaits a response, we pull only if
//!   the log has more records. Notices are our own, and openraft does not see their responses.
//! - A conflict counts for the request that *begins* at its id. So only the first request reports a
//!   conflict. A later conflict fails the stream, and the next stream finds it again.

use std::collections::VecDeque;
use std::future::ready;
use std::sync::atomic::Ordering;

use futures_util::stream::{self, Stream, StreamExt};
use openraft::LogIdOptionExt;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, StreamAppendResult};

use super::link::{Link, RpcResult, last_of, unreachable};
use super::probes;
use super::transfer::Transfer;
use crate::bugs::CopyBug;
use crate::types::{LogId, Types, Vote};

/// A batch of this size leaves as soon as the window has room. A larger one would save little.
const BATCH_BYTES: usize = 256 << 10;
/// The most notices in flight. They must leave room for records.
const NOTICES_MAX: usize = 24;

type Append = AppendEntriesRequest<Types>;
type Outcome = RpcResult<StreamAppendResult<Types>>;

/// Sends the requests, and returns their outcomes in order. The stream ends after a failure.
pub(super) async fn open<'a>(
    link: &'a Link,
    mut requests: impl Stream<Item = Append> + Unpin + 'a,
) -> RpcResult<impl Stream<Item = Outcome> + 'a> {
    let (mut outcome, mut pipeline) = (None, None);
    if let Some(first) = requests.next().await {
        let (response, last) = (begin(link, &first).await?, last_of(&first));
        pipeline = response.is_success().then(|| Pipeline {
            link,
            requests: Some(requests),
            transfer: Transfer::new(link, link.network.append_timeout()),
            sent: VecDeque::new(),
            vote: first.vote,
            last,
            commit: first.leader_commit,
            told: first.leader_commit,
        });
        outcome = Some(Ok(response.into_stream_result(first.prev_log_id, last)));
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
async fn begin(link: &Link, request: &Append) -> RpcResult<AppendEntriesResponse<Types>> {
    check_kept(link, first_of(request))?;
    if let Some(shorter) = probes::without_old_records(request) {
        match ask(link, &shorter).await? {
            AppendEntriesResponse::Conflict => {}
            response => return Ok(response),
        }
    }
    ask(link, request).await
}

async fn ask(link: &Link, request: &Append) -> RpcResult<AppendEntriesResponse<Types>> {
    let patience = link.network.append_timeout();
    let indexes = request.prev_log_id.next_index()..last_of(request).next_index();
    if link.network.log.exceeds(indexes, BATCH_BYTES) {
        let empty = Append {
            entries: Vec::new(),
            ..*request
        };
        let response = link.append(&empty, patience).await?;
        if !response.is_success() {
            return Ok(response);
        }
    }
    let call = link.encode(request, false).await?;
    let mut transfer = Transfer::new(link, patience);
    transfer.push(call);
    loop {
        if let Some(response) = transfer.advance().await? {
            return link.handle_appended(request.vote, last_of(request), response);
        }
        check_kept(link, first_of(request))?;
    }
}

fn first_of(request: &Append) -> Option<u64> {
    request.entries.first().map(|entry| entry.log_id.index)
}

/// Fails if `compaction` waits to purge the record `first`.
fn check_kept(link: &Link, first: Option<u64>) -> RpcResult<()> {
    let first_sent = link.network.peers.first_sent.load(Ordering::Relaxed);
    match first {
        Some(first) if first < first_sent => {
            Err(unreachable("the leader needs the space of these records"))
        }
        _ => Ok(()),
    }
}

/// A stream whose first request has succeeded.
struct Pipeline<'a, S> {
    link: &'a Link,
    /// `None` after the last request.
    requests: Option<S>,
    transfer: Transfer<'a>,
    sent: VecDeque<Sent>,
    vote: Vote,
    /// The last record that was sent.
    last: Option<LogId>,
    /// The last record that is known to be committed.
    commit: Option<LogId>,
    /// The commit that the latest request has carried.
    told: Option<LogId>,
}

/// A request in flight.
struct Sent {
    first: Option<u64>,
    last: Option<LogId>,
    /// Whether openraft gets the response.
    is_awaited: bool,
}

impl<S: Stream<Item = Append> + Unpin> Pipeline<'_, S> {
    /// Sends requests until there is an outcome for openraft.
    async fn next(&mut self) -> RpcResult<Option<StreamAppendResult<Types>>> {
        let log = &self.link.network.log;
        if log.position().1 > self.last {
            // Let openraft count the previous outcome, so that the next batch carries the commit.
            tokio::task::yield_now().await;
        }
        while self.requests.is_some() || !self.sent.is_empty() {
            check_kept(self.link, self.sent.front().and_then(|sent| sent.first))?;
            let changed = log.changed();
            // If this manager is deposed, its log gets the commits of another leader.
            let commit = log
                .committed()
                .filter(|id| id.leader_id == self.vote.leader_id);
            self.commit = self.commit.max(commit);
            let (pulls, notifies) = self.plan();
            tokio::select! {
                biased;
                response = self.transfer.advance() => {
                    if let Some(response) = response?
                        && let Some(sent) = self.sent.pop_front()
                    {
                        let response = self.link.handle_appended(self.vote, sent.last, response)?;
                        if let Some(outcome) = self.outcome(&sent, response)? {
                            return Ok(Some(outcome));
                        }
                    }
                }
                request = async { self.requests.as_mut()?.next().await }, if pulls => match request {
                    Some(request) => self.handle_pulled(request).await?,
                    None => self.requests = None,
                },
                () = ready(()), if notifies => self.send(self.notice(), false).await?,
                () = changed => {}
            }
        }
        Ok(None)
    }

    /// Whether to pull a request, and whether to send a notice.
    fn plan(&self) -> (bool, bool) {
        if self.requests.is_none() || !self.transfer.has_room() {
            return (false, false);
        }
        let log = &self.link.network.log;
        let awaited = self.sent.iter().filter(|sent| sent.is_awaited).count();
        let has_news = self.commit > self.told && self.sent.len() - awaited < NOTICES_MAX;
        match self.transfer.window() {
            _ if awaited == 0 => (true, has_news),
            // An older manager does not keep requests in order.
            None => (false, false),
            Some(window) if log.position().1 > self.last => {
                let is_full = || log.exceeds(self.last.next_index()..u64::MAX, BATCH_BYTES);
                (awaited < window.depth() || is_full(), false)
            }
            Some(_) => (CopyBug::MisdatedResponse.is_made(), has_news),
        }
    }

    fn notice(&self) -> Append {
        Append {
            vote: self.vote,
            prev_log_id: self.last,
            entries: Vec::new(),
            leader_commit: self.commit,
        }
    }

    async fn handle_pulled(&mut self, request: Append) -> RpcResult<()> {
        check_kept(self.link, first_of(&request))?;
        self.commit = self.commit.max(request.leader_commit);
        if request.entries.is_empty() {
            // openraft can see a commit before it sees the records that made us pull. This request
            // must then answer in the place of the one before it: see the first rule.
            match self.sent.iter_mut().rfind(|sent| sent.is_awaited) {
                Some(before) if !CopyBug::MisdatedResponse.is_made() => before.is_awaited = false,
                _ => return Ok(()),
            }
        }
        self.send(request, true).await
    }

    async fn send(&mut self, mut request: Append, is_awaited: bool) -> RpcResult<()> {
        request.leader_commit = self.commit;
        let call = self.link.encode(&request, !self.sent.is_empty()).await?;
        self.transfer.push(call);
        let last = last_of(&request);
        self.sent.push_back(Sent {
            first: first_of(&request),
            last,
            is_awaited,
        });
        (self.last, self.told) = (last, self.commit);
        Ok(())
    }

    fn outcome(
        &self,
        sent: &Sent,
        response: AppendEntriesResponse<Types>,
    ) -> RpcResult<Option<StreamAppendResult<Types>>> {
        use AppendEntriesResponse::{Conflict, HigherVote, PartialSuccess, Success};
        match response {
            Success if CopyBug::AcknowledgedWindow.is_made() => Ok(Some(Ok(self.last))),
            Success => Ok(sent.is_awaited.then_some(Ok(sent.last))),
            HigherVote(_) => Ok(Some(response.into_stream_result(None, None))),
            Conflict | PartialSuccess(_) => Err(unreachable("it has missed a request")),
        }
    }
}
