//! Remote: single requests to one other manager, and what their responses tell about it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dui_core::NodeId;
use dui_managers::election_timeout::ElectionTimeout;
use dui_managers::ids::ClusterId;
use dui_managers::rpc;
use dui_managers::version::ClusterVersion;
use openraft::AnyError;
use openraft::errors::{NetworkError, RPCError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesRequest, AppendResult, VoteResponse};
use tokio::sync::watch;

use super::peers::Peers;
use crate::bugs::CopyBug;
use crate::checkpoints::Checks;
use crate::rpc::call::Reply;
use crate::rpc::{AppendEntriesResponse, Request, Response, SnapshotPart, encode_append};
use crate::state_machine::Agreed;
use crate::store::{LogStore, SYNC_BYTES};
use crate::transport::{Lane, Transport};
use crate::types::{LogId, RaftId, SnapshotMeta, Types, Vote};

/// The shortest timeout for a request with records. It is long enough for four syncs of 300 ms
/// each. If a sync takes longer, the election timeout exceeds this value. Such requests then use
/// the election timeout.
const APPEND_TIMEOUT_MIN: Duration = Duration::from_millis(1_200);

/// The result of a request to another manager.
pub(super) type RpcResult<T> = Result<T, RPCError<Types>>;

/// Creates the connections through which openraft sends requests to other managers.
#[derive(Clone)]
pub(super) struct Network {
    pub(super) cluster: ClusterId,
    pub(super) transport: Arc<dyn Transport>,
    /// The election timeout of this manager.
    pub(super) election_timeout: ElectionTimeout,
    /// The longest election timeout that a voter has reported, in ms.
    pub(super) reported: Arc<AtomicU64>,
    /// The next id for a snapshot that is sent in parts, or for a call in fragments.
    pub(super) sendings: Arc<AtomicU64>,
    pub(super) me: NodeId,
    pub(super) agreed: watch::Receiver<Agreed>,
    pub(super) peers: Arc<Peers>,
    pub(super) checks: Arc<Checks>,
    pub(super) log: LogStore,
}

/// Another manager, as this one calls it on one lane.
pub(super) struct Remote {
    pub(super) network: Network,
    pub(super) to: NodeId,
    pub(super) lane: Lane,
}

impl Network {
    pub(super) fn remote(&self, to: RaftId, lane: Lane) -> Remote {
        Remote {
            network: self.clone(),
            to: to.0,
            lane,
        }
    }

    /// The longest election timeout that another voter has reported.
    pub(super) fn reported(&self) -> Duration {
        Duration::from_millis(self.reported.load(Ordering::Relaxed))
    }

    /// The timeout for a request with records. Like the election timeout, it is long enough
    /// for four syncs of the slowest disk.
    pub(super) fn append_timeout(&self) -> Duration {
        let longest = self.election_timeout.at_least(self.reported());
        APPEND_TIMEOUT_MIN.max(Duration::from_millis(longest.min_ms()))
    }

    /// An estimate of the longest time that the slowest disk needs to save a snapshot of this size.
    pub(super) fn save_timeout(&self, bytes: u64) -> Duration {
        // The snapshot is synced once for every `SYNC_BYTES`. `append_timeout` is long enough for
        // four syncs, so a quarter of this timeout is long enough for one sync.
        self.append_timeout() / 4 * (bytes / SYNC_BYTES) as u32
    }
}

impl Remote {
    pub(super) async fn ask(
        &self,
        call: &Request,
        lane: Lane,
        timeout: Duration,
    ) -> RpcResult<Response> {
        self.call(call.encode(self.network.cluster), lane, timeout)
            .await
    }

    async fn call(&self, call: Vec<u8>, lane: Lane, timeout: Duration) -> RpcResult<Response> {
        let calling = self.network.transport.call(self.to, lane, call, timeout);
        let bytes = calling.await.map_err(unreachable)?;
        self.hear(&bytes);
        Response::decode(&bytes).map_err(|bad| RPCError::Network(NetworkError::new(&bad)))
    }

    /// Notes what the manager says about itself in this response.
    pub(super) fn hear(&self, response: &[u8]) -> Reply {
        let reply = Reply::of(response);
        self.network.peers.handle_response(self.to, &reply);
        reply
    }

    /// Finds out the version of the manager. Versions 1 and 2 announce none, but they refuse a
    /// stray part of a snapshot differently: version 1 knows no parts.
    pub(super) async fn probe(&self) -> RpcResult<()> {
        let stray = SnapshotPart {
            sending: u64::MAX,
            offset: 1,
            last: false,
            bytes: Vec::new(),
        };
        let vote = Vote::new(0, RaftId(self.network.me));
        let call = Request::SnapshotPart(vote, SnapshotMeta::default(), stray);
        let answer = self.ask(&call, self.lane, APPEND_TIMEOUT_MIN).await?;
        let peers = &self.network.peers;
        match refusal(&answer) {
            _ if peers.newest(self.to) >= Some(ClusterVersion::ANNOUNCED) => {}
            Some("bad_part") => peers.handle_probe(self.to, ClusterVersion::ENTRIES),
            Some("bad_call") => peers.handle_probe(self.to, ClusterVersion::FIRST),
            _ => return Err(unexpected(&answer)),
        }
        Ok(())
    }

    /// Fails unless the manager can hold records and states of this version.
    pub(super) async fn require(&self, needed: ClusterVersion) -> RpcResult<()> {
        let knows = || {
            self.network
                .peers
                .newest(self.to)
                .unwrap_or(ClusterVersion::FIRST)
                >= needed
                || CopyBug::AssumedVersion.is_made()
        };
        if !knows() {
            self.probe().await?;
        }
        match knows() {
            true => Ok(()),
            false => Err(unreachable(format!(
                "it does not know cluster version {needed}"
            ))),
        }
    }

    /// Encodes a request whose entries are outlines, with the records from the log. `follows` says
    /// whether earlier requests are in flight.
    pub(super) async fn encode(
        &self,
        request: &AppendEntriesRequest<Types>,
        follows: bool,
    ) -> RpcResult<Vec<u8>> {
        let network = &self.network;
        if network.peers.is_silent() {
            return Err(unreachable("this leader waits for a successor"));
        }
        let records = network.log.records(&request.entries).await;
        let records = records.ok_or_else(|| unreachable("these records have left the log"))?;
        if let Some(needed) = records.iter().map(|record| record.version).max() {
            // An older learner does not even get older records, or it might seem caught up.
            let version = network.agreed.borrow().state.version();
            self.require(needed.max(version)).await?;
        }
        let note = network.peers.note_for(self.to, request.vote, follows);
        let entries = records.into_iter().map(|record| record.bytes).collect();
        Ok(encode_append(
            network.cluster,
            request,
            entries,
            &note.encoded(),
        ))
    }

    /// Sends an append request at once, whatever else is in flight.
    pub(super) async fn append(
        &self,
        request: &AppendEntriesRequest<Types>,
        timeout: Duration,
    ) -> RpcResult<AppendEntriesResponse<Types>> {
        let call = self.encode(request, false).await?;
        let response = self.call(call, self.lane, timeout).await?;
        self.handle_appended(request.vote, last_of(request), response)
    }

    /// Reads the response to an append request that ends at `last`.
    pub(super) fn handle_appended(
        &self,
        vote: Vote,
        last: Option<LogId>,
        response: Response,
    ) -> RpcResult<AppendEntriesResponse<Types>> {
        let Response::Append(answer) = response else {
            return Err(unexpected(&response));
        };
        if let (AppendEntriesResponse::Success, Some(last)) = (&answer, last) {
            self.network
                .peers
                .handle_acknowledged(self.to, vote, last.index);
        }
        Ok(answer)
    }

    pub(super) async fn ask_for_vote(
        &self,
        call: Request,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<Types>> {
        match self.ask(&call, Lane::Heartbeat, option.hard_ttl()).await? {
            Response::Vote(answer, election_timeout_ms) => {
                let reported = &self.network.reported;
                reported.fetch_max(election_timeout_ms, Ordering::Relaxed);
                Ok(answer)
            }
            other => Err(unexpected(&other)),
        }
    }
}

/// The id at which the follower's log matches if the request succeeds.
pub(super) fn last_of(request: &AppendEntriesRequest<Types>) -> Option<LogId> {
    let last = request.entries.last();
    last.map(|it| it.log_id).or(request.prev_log_id)
}

/// What the response to this request means for openraft.
pub(super) fn result_of(
    request: &AppendEntriesRequest<Types>,
    response: AppendEntriesResponse<Types>,
) -> RpcResult<AppendResult<Types>> {
    let result = response.into_result(request.prev_log_id, last_of(request));
    result.map_err(unreachable)
}

pub(super) fn unexpected(answer: &Response) -> RPCError<Types> {
    let what = match answer {
        Response::Other(rpc::Response::Refused { why, .. }) => why.clone(),
        _ => "a response to another request".into(),
    };
    unreachable(what)
}

pub(super) fn unreachable(why: impl ToString) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::new(&AnyError::error(why)))
}

/// The error code of a response.
pub(super) fn refusal(answer: &Response) -> Option<&str> {
    match answer {
        Response::Other(rpc::Response::Refused { code, .. }) => Some(code),
        _ => None,
    }
}
