//! Network: sends the requests of the Raft library to the other managers of the group.
//!
//! By default, openraft waits only one heartbeat interval for the answer to a leader's request. But
//! if a request contains records, the receiver must write them to disk before it answers. The write
//! may take longer than a heartbeat interval. The leader would then resend the same records again
//! and again. So requests with records get a timeout that is long enough for the slowest disk.

use std::future::Future;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dui_core::NodeId;
use dui_managers::election_timeout::ElectionTimeout;
use dui_managers::ids::{ClusterId, ManagerKind};
use dui_managers::rpc;
use dui_managers::version::ClusterVersion;
use futures_util::Stream;
use openraft::AnyError;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tokio::sync::watch;

use super::peers::Peers;
use super::transport::{Lane, Transport};
use super::{Checks, commits, probes};
use crate::bugs::CopyBug;
use crate::rpc::call::Reply;
use crate::rpc::{NOT_SAVED, REQUEST_BYTES, Request, Response, SnapshotPart};
use crate::runtime::spawn_blocking;
use crate::state_machine::{Agreed, Snapshot, SnapshotData, pieces};
use crate::store::SYNC_BYTES;
use crate::types::{RaftId, SnapshotMeta, Types, Vote, version_of};

/// The shortest timeout for a request with records. It is long enough for four syncs of 300 ms
/// each. If a sync takes longer, the election timeout exceeds this value. Such requests then use
/// the election timeout.
const APPEND_TIMEOUT_MIN: Duration = Duration::from_millis(1_200);

/// The pause before a snapshot is sent again, if the receiver could not save it. Without the pause,
/// openraft would retry at once. Such fast retries are useless, because a disk can stay full for
/// hours.
const NOT_SAVED_PAUSE: Duration = Duration::from_secs(5);

const DISPUTED: &str = "the state of this manager is disputed";

/// The result of a request to another manager.
type RpcResult<T> = Result<T, RPCError<Types>>;
/// The stream of responses to a stream of append requests.
type Appending<'s> = BoxFuture<'s, RpcResult<BoxStream<'s, RpcResult<StreamAppendResult<Types>>>>>;

/// Creates the connections through which openraft sends requests to other managers.
#[derive(Clone)]
pub(super) struct Network {
    pub(super) cluster: ClusterId,
    pub(super) transport: Arc<dyn Transport>,
    /// The election timeout of this manager.
    pub(super) election_timeout: ElectionTimeout,
    /// The longest election timeout that a voter has reported, in ms.
    pub(super) reported: Arc<AtomicU64>,
    /// Counts the attempts to send a snapshot. Each attempt uses the current count as its id, and
    /// sends this id with each part of the snapshot.
    pub(super) sendings: Arc<AtomicU64>,
    pub(super) me: NodeId,
    pub(super) agreed: watch::Receiver<Agreed>,
    pub(super) peers: Arc<Peers>,
    pub(super) checks: Arc<Checks>,
}

/// The connection to one manager.
pub(super) struct Link {
    network: Network,
    to: NodeId,
    lane: Lane,
    /// Whether the other manager has reported that it lacks a record from an earlier leader. After
    /// such a report, requests to that manager include the records from earlier leaders.
    is_behind: bool,
}

impl Network {
    pub(super) fn link(&self, to: RaftId, lane: Lane) -> Link {
        Link {
            network: self.clone(),
            to: to.0,
            lane,
            is_behind: false,
        }
    }

    /// The longest election timeout that another voter has reported.
    pub(super) fn reported(&self) -> Duration {
        Duration::from_millis(self.reported.load(Ordering::Relaxed))
    }

    /// The timeout for a request with records. Like the election timeout, it is long enough
    /// for four syncs of the slowest disk.
    fn append_timeout(&self) -> Duration {
        let longest = self.election_timeout.at_least(self.reported());
        APPEND_TIMEOUT_MIN.max(Duration::from_millis(longest.min_ms()))
    }

    /// An estimate of the longest time that the slowest disk needs to save a snapshot of this size.
    fn save_timeout(&self, bytes: u64) -> Duration {
        // The snapshot is synced once for every `SYNC_BYTES`. `append_timeout` is long enough for
        // four syncs, so a quarter of this timeout is long enough for one sync.
        self.append_timeout() / 4 * (bytes / SYNC_BYTES) as u32
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: RaftId, _node: &ManagerKind) -> Link {
        self.link(target, Lane::Log)
    }

    async fn new_heartbeat_client(&mut self, target: RaftId, _node: &ManagerKind) -> Link {
        self.link(target, Lane::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: RaftId, _node: &ManagerKind) -> Link {
        self.link(target, Lane::Bulk)
    }
}

impl Link {
    async fn ask(&self, call: &Request, lane: Lane, timeout: Duration) -> RpcResult<Response> {
        let Network {
            transport,
            peers,
            cluster,
            ..
        } = &self.network;
        let mut bytes = call.encode(*cluster);
        if let Request::Append(append) = call {
            let note = peers.note_for(self.to, append.vote).encoded();
            bytes.reserve_exact(note.len());
            bytes.extend(note);
        }
        let bytes = transport.call(self.to, lane, bytes, timeout).await;
        let bytes = bytes.map_err(|error| RPCError::Unreachable(Unreachable::new(&error)))?;
        peers.handle_response(self.to, Reply::of(&bytes).report);
        Response::decode(&bytes).map_err(|bad| RPCError::Network(NetworkError::new(&bad)))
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
    async fn require(&self, needed: ClusterVersion) -> RpcResult<()> {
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

    async fn append(
        &self,
        request: AppendEntriesRequest<Types>,
        timeout: Duration,
    ) -> RpcResult<AppendEntriesResponse<Types>> {
        if let Some(needed) = request.entries.iter().map(version_of).max() {
            // An older learner does not even get older records, or it might seem caught up.
            let version = self.network.agreed.borrow().state.version();
            self.require(needed.max(version)).await?;
        }
        let vote = request.vote;
        let last = request
            .entries
            .last()
            .map(|it| it.log_id)
            .or(request.prev_log_id);
        let call = Request::Append(request);
        match self.ask(&call, self.lane, timeout).await? {
            Response::Append(answer) => {
                if let (AppendEntriesResponse::Success, Some(last)) = (&answer, last) {
                    self.network
                        .peers
                        .handle_acknowledged(self.to, vote, last.index);
                }
                Ok(answer)
            }
            other => Err(unexpected(&other)),
        }
    }

    async fn ask_for_vote(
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

    /// Sends a snapshot. Most snapshots are too large for one request, so they are sent in parts,
    /// one after the other. If a part is lost, openraft sends the whole snapshot again.
    pub(super) async fn send_snapshot(
        &self,
        vote: Vote,
        meta: SnapshotMeta,
        version: ClusterVersion,
        mut pieces: Box<dyn Iterator<Item = Vec<u8>> + Send>,
        option: &RPCOption,
    ) -> RpcResult<SnapshotResponse<Types>> {
        // An upper bound for the encoded size of the numeric fields of a `SnapshotPart`.
        const REST_BYTES: usize = 64;
        let empty = Request::Snapshot(vote, meta.clone(), Vec::new());
        let head = empty.encode(self.network.cluster).len() + REST_BYTES;
        let mut room = REQUEST_BYTES.saturating_sub(head).max(REQUEST_BYTES / 2);
        let sending = self.network.sendings.fetch_add(1, Ordering::Relaxed);
        let is_compared =
            version >= ClusterVersion::ANNOUNCED && !CopyBug::UncheckedSnapshot.is_made();
        let mut offset = 0;
        let mut unsent = Unsent {
            bytes: pieces.next().unwrap_or_default(),
            pieces,
        };
        loop {
            self.require(version).await?;
            // An older manager would skip what it does not know. So a later state has at least two
            // parts: the process that takes the last one has shown its version with the first.
            let most = match offset == 0 && version > ClusterVersion::FIRST {
                true => room.min(unsent.bytes.len()),
                false => room,
            };
            let (bytes, rest) = unsent.split(most).await?;
            let index = meta.last_log_id.map_or(0, |id| id.index);
            if is_compared && rest.is_none() && !self.network.checks.vouch(index).await {
                return Err(unreachable(DISPUTED));
            }
            let end = offset + bytes.len() as u64;
            let call = if offset == 0 && rest.is_none() {
                Request::Snapshot(vote, meta.clone(), bytes)
            } else {
                let part = SnapshotPart {
                    sending,
                    offset,
                    last: rest.is_none(),
                    bytes,
                };
                Request::SnapshotPart(vote, meta.clone(), part)
            };
            // The last part gets a longer timeout, because the other manager answers it only after
            // saving the snapshot. If this part timed out, openraft would send a newer snapshot,
            // and that transfer would time out too. These timeouts would repeat until the clients
            // stop writing.
            let limit = match rest {
                Some(_) => option.hard_ttl(),
                None => option.hard_ttl() + self.network.save_timeout(end),
            };
            let answer = self.ask(&call, Lane::Bulk, limit).await?;
            match (answer, rest, call) {
                (Response::Snapshot(answer), None, _) => return Ok(answer),
                (Response::Other(rpc::Response::Done), Some(rest), _) => {
                    if is_compared && offset == 0 {
                        self.network.checks.request();
                    }
                    (unsent, offset) = (rest, end);
                }
                (
                    Response::Other(rpc::Response::Refused { code, .. }),
                    Some(rest),
                    Request::SnapshotPart(_, _, first),
                ) if offset == 0 && code == "bad_call" && version == ClusterVersion::FIRST => {
                    tracing::debug!(to = %self.to, "a manager of an older version: it knows no parts");
                    room = usize::MAX;
                    unsent = Unsent {
                        bytes: [first.bytes, rest.bytes].concat(),
                        pieces: rest.pieces,
                    };
                }
                (other, _, _) => {
                    if refusal(&other) == Some(NOT_SAVED) {
                        tokio::time::sleep(NOT_SAVED_PAUSE).await;
                    }
                    return Err(unexpected(&other));
                }
            }
        }
    }
}

/// The unsent data of a snapshot. Each piece is encoded only when it is needed.
struct Unsent {
    bytes: Vec<u8>,
    pieces: Box<dyn Iterator<Item = Vec<u8>> + Send>,
}

impl Unsent {
    /// Returns the next bytes of the snapshot, at most `room` bytes. If more bytes remain, also
    /// returns the rest of the snapshot.
    async fn split(mut self, room: usize) -> RpcResult<(Vec<u8>, Option<Self>)> {
        let splitting = spawn_blocking(move || {
            while self.bytes.len() <= room
                && let Some(piece) = self.pieces.next()
            {
                self.bytes.extend(piece);
            }
            let rest = self.bytes.split_off(room.min(self.bytes.len()));
            let next = mem::replace(&mut self.bytes, rest);
            (next, Some(self).filter(|rest| !rest.bytes.is_empty()))
        });
        let split = splitting.await;
        split.map_err(|gone| RPCError::Unreachable(Unreachable::new(&gone)))
    }
}

fn unexpected(answer: &Response) -> RPCError<Types> {
    let what = match answer {
        Response::Other(rpc::Response::Refused { why, .. }) => why.clone(),
        _ => "a response to another request".into(),
    };
    unreachable(what)
}

fn unreachable(why: impl ToString) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::new(&AnyError::error(why)))
}

/// The error code of a response.
fn refusal(answer: &Response) -> Option<&str> {
    match answer {
        Response::Other(rpc::Response::Refused { code, .. }) => Some(code),
        _ => None,
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<AppendEntriesResponse<Types>> {
        let timeout = match self.lane {
            Lane::Heartbeat => option.hard_ttl(),
            Lane::Log | Lane::Bulk | Lane::Program => self.network.append_timeout(),
        };
        let first_sent = self.network.peers.first_sent.load(Ordering::Relaxed);
        let first = rpc.entries.first();
        if first.is_some_and(|first| first.log_id.index < first_sent) {
            return Err(unreachable("the disk needs the space of these records"));
        }
        if !self.is_behind
            && let Some(shorter) = probes::without_old_records(&rpc)
        {
            match self.append(shorter, timeout).await? {
                AppendEntriesResponse::Conflict => self.is_behind = true,
                answer => return Ok(answer),
            }
        }
        self.append(rpc, timeout).await
    }

    fn stream_append<'s, S>(&'s mut self, requests: S, option: RPCOption) -> Appending<'s>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        stream_append_sequential(self, Box::pin(commits::merged(requests)), option)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<Types>> {
        self.ask_for_vote(Request::Vote(rpc), option).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<Types>> {
        self.ask_for_vote(Request::PreVote(rpc), option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let Some(state) = snapshot.snapshot else {
            let loading = AnyError::error("the state of this manager is still being read");
            return Err(StreamingError::Unreachable(Unreachable::new(&loading)));
        };
        if !self.network.checks.differing().is_empty() {
            return Err(unreachable(DISPUTED).into());
        }
        let version = state.state.version();
        let pieces = Box::new(pieces(&state));
        // After this `drop`, only `pieces` holds this copy of the state. So the copy is freed on
        // the thread that encodes the last piece.
        drop(state);
        let sent = self.send_snapshot(vote, snapshot.meta, version, pieces, &option);
        tokio::select! {
            // Poll the branches in a fixed order, so that simulations are reproducible.
            biased;
            closed = cancel => Err(closed.into()),
            answer = sent => Ok(answer?),
        }
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<Types>> {
        let call = Request::Transfer(req);
        match self.ask(&call, Lane::Heartbeat, option.hard_ttl()).await? {
            Response::Other(rpc::Response::Done) => Ok(Ok(())),
            other => Err(unexpected(&other)),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::Mutex;

    use super::super::probes::tests::request;
    use super::super::transport::ResponseFuture;
    use super::*;

    /// A manager that accepts everything, and records the timeout of each request.
    #[derive(Default)]
    struct Follower(Mutex<Vec<Duration>>);

    impl Transport for Follower {
        fn call(&self, _: NodeId, _: Lane, _: Vec<u8>, timeout: Duration) -> ResponseFuture {
            self.0.lock().unwrap().push(timeout);
            let accepted = Response::Append(AppendEntriesResponse::Success);
            Box::pin(async move { Ok(accepted.encode()) })
        }
    }

    /// A fake follower whose log has the given length. For each request that it receives, it stores
    /// the number of records.
    struct Holder(u64, Mutex<Vec<usize>>);

    impl Transport for Holder {
        fn call(&self, _: NodeId, _: Lane, call: Vec<u8>, _: Duration) -> ResponseFuture {
            let Ok(Some((_, Request::Append(append)))) = Request::decode(&call) else {
                panic!("another request");
            };
            self.1.lock().unwrap().push(append.entries.len());
            let answer = match append.prev_log_id.is_none_or(|id| id.index < self.0) {
                true => AppendEntriesResponse::Success,
                false => AppendEntriesResponse::Conflict,
            };
            Box::pin(async move { Ok(Response::Append(answer).encode()) })
        }
    }

    fn network(transport: Arc<dyn Transport>) -> Network {
        Network {
            cluster: ClusterId(7),
            transport,
            election_timeout: ElectionTimeout::of(Duration::ZERO),
            reported: Arc::default(),
            sendings: Arc::default(),
            me: NodeId(1),
            agreed: watch::channel(Agreed::default()).1,
            peers: Arc::default(),
            checks: Arc::default(),
        }
    }

    #[tokio::test]
    async fn a_new_leader_sends_old_records_only_to_a_follower_that_lacks_them() {
        for (length, sent) in [(3, &[1, 1][..]), (2, &[1, 4, 4])] {
            let follower = Arc::new(Holder(length, Mutex::default()));
            let mut link = network(follower.clone()).link(RaftId(NodeId(2)), Lane::Log);
            for _ in 0..2 {
                let option = RPCOption::new(APPEND_TIMEOUT_MIN);
                let answer = link.append_entries(request(3, &[1, 1, 2, 3]), option);
                assert!(answer.await.unwrap().is_success());
            }
            assert_eq!(*follower.1.lock().unwrap(), sent);
        }
    }

    #[tokio::test]
    async fn records_may_take_four_syncs_of_the_slowest_disk_and_a_heartbeat_takes_no_longer() {
        const HEARTBEAT: Duration = Duration::from_millis(300);
        let to = RaftId(NodeId(2));
        let kind = ManagerKind { ephemeral: false };
        for (own_sync_ms, reported_ms, limit_ms) in [
            (1, 0, 1_200),
            (300, 600, 1_200),
            (1, 8_000, 8_000),
            (2_000, 600, 8_000),
            (1, u64::MAX, 20_000),
        ] {
            let follower = Arc::new(Follower::default());
            let own_sync = Duration::from_millis(own_sync_ms);
            let mut network = Network {
                election_timeout: ElectionTimeout::of(own_sync),
                reported: Arc::new(AtomicU64::new(reported_ms)),
                ..network(follower.clone())
            };
            let links = [
                network.new_client(to, &kind).await,
                network.new_heartbeat_client(to, &kind).await,
            ];
            for mut link in links {
                let option = RPCOption::new(HEARTBEAT);
                link.append_entries(request(3, &[]), option).await.unwrap();
            }
            let limits = follower.0.lock().unwrap().clone();
            assert_eq!(limits, [Duration::from_millis(limit_ms), HEARTBEAT]);
        }
    }
}
