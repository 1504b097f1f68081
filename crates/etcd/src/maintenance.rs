//! Maintenance: the state of the managers, for operators and monitoring.

use std::time::Duration;

use bytes::Bytes;
use dui_kv::{AlarmAction, AlarmRequest, AlarmType, Change, Header, Level};
use dui_node::consistent::{Place, member_id};
use dui_node::core::NodeId;
use prost::Message;
use tokio::time::timeout;
use tonic::Status;

use crate::caller::client_of;
use crate::codec::{decode, encode};
use crate::error::{Problem, status as failed};
use crate::kv::write;
use crate::proto::etcdserverpb::{HashKvRequest, HashKvResponse, HashResponse, StatusResponse};
use crate::reply::Reply;
use crate::service::Etcd;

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
    let granted = etcd.service().require(Level::Admin, "").await;
    granted.map_err(failed)?;
    Ok(Bytes::new())
}

pub(crate) async fn hash(etcd: &Etcd, _request: Bytes) -> Result<Bytes, Status> {
    let hashed = etcd.service().hash_kv(HashKvRequest::default()).await;
    let HashKvResponse { header, hash, .. } = hashed.map_err(failed)?;
    Ok(encode(HashResponse { header, hash }))
}

pub(crate) async fn hash_kv(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let hashed = etcd.service().hash_kv(decode(request)?).await;
    hashed.map(encode).map_err(failed)
}

pub(crate) async fn move_leader(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let moved = etcd.service().move_leader(decode(request)?).await;
    moved.map(|()| Bytes::new()).map_err(failed)
}
