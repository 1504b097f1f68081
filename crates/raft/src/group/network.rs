//! Network: sends the requests of the Raft library to the other managers of the group.
//!
//! By default, openraft waits only one heartbeat interval for the answer to a leader's request. But
//! if a request contains records, the receiver must write them to disk before it answers. The write
//! may take longer than a heartbeat interval. The leader would then resend the same records again
//! and again. So requests with records get a timeout that is long enough for the slowest disk.

use std::future::Future;
use std::iter;

use dui_managers::ids::ManagerKind;
use dui_managers::rpc;
use futures_util::{Stream, StreamExt};
use openraft::AnyError;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};

use super::pipeline;
use super::remote::{Network, Remote, RpcResult, result_of, unexpected, unreachable};
use super::snapshot::DISPUTED;
use crate::rpc::{Request, Response};
use crate::state_machine::{Kept, Snapshot, SnapshotData, pieces};
use crate::transport::Lane;
use crate::types::{RaftId, Types, Vote};

/// The stream of responses to a stream of append requests.
type Appending<'s> = BoxFuture<'s, RpcResult<BoxStream<'s, RpcResult<AppendResult<Types>>>>>;

impl RaftNetworkFactory<Types> for Network {
    type Network = Remote;

    async fn new_client(&mut self, target: RaftId, _node: &ManagerKind) -> Remote {
        self.remote(target, Lane::Log)
    }

    async fn new_heartbeat_client(&mut self, target: RaftId, _node: &ManagerKind) -> Remote {
        self.remote(target, Lane::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: RaftId, _node: &ManagerKind) -> Remote {
        self.remote(target, Lane::Bulk)
    }
}

impl RaftNetworkV2<Types> for Remote {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<AppendResult<Types>> {
        result_of(&rpc, self.append(&rpc, option.hard_ttl()).await?)
    }

    fn stream_append<'s, S>(&'s mut self, requests: S, option: RPCOption) -> Appending<'s>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        match self.lane {
            Lane::Heartbeat => stream_append_sequential(self, requests, option),
            _ => Box::pin(async move { Ok(pipeline::open(self, requests).await?.boxed()) }),
        }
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
        // However the transfer ends, the event loop must not be the one that frees this state. It goes
        // with the last piece, because it keeps replaced entries in memory.
        let (pieces, kept) = (pieces(&state), Kept(state));
        let pieces = Box::new(pieces.chain(iter::once(kept).filter_map(|_| None)));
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

    use std::sync::atomic::AtomicU64;
    use std::sync::{Arc, Mutex};
    use std::time::Duration;

    use dui_core::NodeId;
    use dui_managers::election_timeout::ElectionTimeout;
    use dui_managers::ids::ClusterId;
    use futures_util::stream;
    use openraft::storage::{IOFlushed, RaftLogStorage};
    use tokio::sync::watch;

    use super::super::probes::tests::request;
    use super::super::transfer::SYNCING_MAX;
    use super::*;
    use crate::rpc::AppendEntriesResponse;
    use crate::state_machine::Agreed;
    use crate::transport::{ResponseFuture, Transport};

    const HEARTBEAT: Duration = Duration::from_millis(300);

    async fn append(remote: &mut Remote, request: AppendEntriesRequest<Types>) {
        let opening = remote.stream_append(stream::iter([request]), RPCOption::new(HEARTBEAT));
        let outcomes: Vec<_> = opening.await.unwrap().collect().await;
        assert!(matches!(outcomes[..], [Ok(Ok(_))]), "{outcomes:?}");
    }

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
            log: crate::store::in_memory().log,
        }
    }

    #[tokio::test]
    async fn a_new_leader_sends_old_records_only_to_a_follower_that_lacks_them() {
        for (length, sent) in [(3, &[1][..]), (2, &[1, 4])] {
            let follower = Arc::new(Holder(length, Mutex::default()));
            let mut remote = network(follower.clone()).remote(RaftId(NodeId(2)), Lane::Log);
            let request = request(3, &[1, 1, 2, 3]);
            let log = &mut remote.network.log;
            log.append(request.entries.clone(), IOFlushed::noop())
                .await
                .unwrap();
            append(&mut remote, request).await;
            assert_eq!(*follower.1.lock().unwrap(), sent);
        }
    }

    #[tokio::test]
    async fn records_may_take_four_syncs_of_the_slowest_disk_and_a_heartbeat_takes_no_longer() {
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
            let remotes = [
                network.new_client(to, &kind).await,
                network.new_heartbeat_client(to, &kind).await,
            ];
            for mut remote in remotes {
                append(&mut remote, request(3, &[])).await;
            }
            let limits = follower.0.lock().unwrap().clone();
            assert_eq!(
                limits,
                [Duration::from_millis(limit_ms) + SYNCING_MAX, HEARTBEAT]
            );
        }
    }
}
