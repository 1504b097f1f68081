//! Maintenance: the state of the managers, for operators and monitoring.

use std::time::Duration;

use bytes::Bytes;
use dui_kv::{AlarmAction, AlarmRequest, AlarmType, Change, Header, KvHash, Level};
use dui_node::consistent::Place;
use dui_node::core::NodeId;
use prost::Message;
use tokio::time::timeout;
use tonic::Status;

use crate::caller::client_of;
use crate::cluster::{lacks_api, member_id, voters};
use crate::codec::decode;
use crate::error::{Problem, refused, status as failed};
use crate::kv::write;
use crate::proto::etcdserverpb::{
    HashKvRequest, HashKvResponse, HashResponse, MoveLeaderRequest, StatusResponse,
};
use crate::reply::Reply;
use crate::service::{Etcd, apart};

/// The version of etcd whose clients this node serves. kubeadm and etcd's own client refuse old ones.
pub(crate) const VERSION: &str = "3.6.0";

const STATUS: &str = "/etcdserverpb.Maintenance/Status";
/// How long a worker waits for the leader's status. If the leader does not answer in time,
/// the worker returns only its own status.
const STATUS_TIME: Duration = Duration::from_secs(1);

pub(crate) async fn status(etcd: &Etcd, _request: Bytes) -> Result<Bytes, Status> {
    let header = etcd.header().await?;
    let place = etcd.consistent().leader(Duration::ZERO).await;
    let leader = match place {
        Ok(Place::Here) => header.member_id,
        Ok(Place::There(id)) => member_id(id),
        Err(_) => 0,
    };
    let mut response = StatusResponse {
        version: VERSION.into(),
        storage_version: VERSION.into(),
        downgrade_info: Some(()),
        leader,
        raft_term: header.raft_term,
        ..StatusResponse::default()
    };
    if leader == 0 {
        let problem = Problem::NoLeader.status();
        response.errors.push(problem.message().into());
    }
    if let Some(group) = etcd.handle().group() {
        response.raft_index = group.status.committed;
        response.raft_applied_index = group.status.applied;
    }
    let mut revision = 0;
    if let Some(store) = etcd.consistent().copy() {
        revision = store.revision();
        response.db_size = store.bytes() as i64;
        response.db_size_quota = store.quota_bytes().try_into().unwrap_or(i64::MAX);
        let alarms = store.alarms(leader).into_iter();
        let alarms = alarms.map(|alarm| format!("memberID:{} alarm:NOSPACE", alarm.member_id));
        response.errors.extend(alarms);
    } else if let Ok(Place::There(id)) = place
        && let Ok(Ok(leader)) = timeout(STATUS_TIME, status_of(etcd, id)).await
    {
        // A worker has no copy of the consistent entries. So report the leader's revision,
        // database size and Raft indexes.
        revision = leader.header.map_or(0, |header| header.revision);
        response.db_size = leader.db_size;
        response.db_size_quota = leader.db_size_quota;
        response.raft_index = leader.raft_index;
        response.raft_applied_index = leader.raft_applied_index;
        response.errors.extend(leader.errors);
    }
    // etcdctl divides by the size.
    response.db_size = response.db_size.max(1);
    response.db_size_in_use = response.db_size;
    response.header = Some(Header { revision, ..header });
    Ok(response.encode_to_vec().into())
}

async fn status_of(etcd: &Etcd, node: NodeId) -> Result<StatusResponse, Status> {
    let tunnels = etcd.tunnels();
    decode(
        tunnels
            .call(node, STATUS, &client_of(etcd.service()), Bytes::new())
            .await?,
    )
}

/// Lists, sets or clears alarms. Dui reports the quota alarm as an alarm of the leader.
/// Etcd reports it as an alarm of the member that noticed the problem.
pub(crate) async fn alarm(etcd: &Etcd, request: Bytes) -> Result<Reply, Status> {
    let asked: AlarmRequest = decode(request)?;
    if asked.action() == AlarmAction::Activate && asked.alarm() != AlarmType::NoSpace {
        let why = "dui: there is only the alarm NOSPACE";
        return Err(Status::unimplemented(why));
    }
    write(etcd, Change::Alarm(asked)).await
}

/// Does nothing. The entries are in memory, so there is nothing to defragment.
pub(crate) async fn defragment(etcd: &Etcd, _request: Bytes) -> Result<Bytes, Status> {
    etcd.require(Level::Admin, "").await?;
    Ok(Bytes::new())
}

pub(crate) async fn hash(etcd: &Etcd, _request: Bytes) -> Result<Bytes, Status> {
    let (header, KvHash { hash, .. }) = hash_of(etcd, 0).await?;
    Ok(HashResponse { header, hash }.encode_to_vec().into())
}

pub(crate) async fn hash_kv(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let HashKvRequest { revision } = decode(request)?;
    let (header, hash) = hash_of(etcd, revision).await?;
    let response = HashKvResponse {
        header,
        hash_revision: if revision > 0 {
            revision
        } else {
            hash.revision
        },
        hash: hash.hash,
        compact_revision: hash.compact_revision,
    };
    Ok(response.encode_to_vec().into())
}

/// Computes the hash of this node's copy of the store. For a million keys, this takes a second.
async fn hash_of(etcd: &Etcd, revision: i64) -> Result<(Option<Header>, KvHash), Status> {
    etcd.require(Level::Read, "").await?;
    let header = etcd.header().await?;
    let store = etcd.copy()?;
    let hash = apart(move || store.hash(revision))
        .await?
        .map_err(refused)?;
    let revision = hash.revision;
    Ok((Some(Header { revision, ..header }), hash))
}

pub(crate) async fn move_leader(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    etcd.require(Level::Admin, "move").await?;
    let MoveLeaderRequest { target_id } = decode(request)?;
    let voters = voters(etcd).await?;
    let successor = voters.into_iter().find(|id| member_id(*id) == target_id);
    let successor = successor.ok_or_else(|| Problem::BadTransferee.status())?;
    let moved = etcd.consistent().hand_over(successor).await;
    if moved.is_err() && lacks_api(etcd, successor).await {
        return Err(Problem::BadTransferee.status());
    }
    moved.map_err(failed)?;
    Ok(Bytes::new())
}
