//! Lock: etcd's lock API. One client holds a lock at a time. The next holder is the client
//! that has waited longest.

pub(crate) mod order;
pub(crate) mod queue;
pub(crate) mod rounds;
pub(crate) mod shown;

use bytes::Bytes;
use dui_kv::{Body, Change, DeleteRangeRequest, Header, Response};
use prost::Message;
use tonic::Status;

use self::queue::Place;
use crate::codec::decode;
use crate::proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest};
use crate::service::Etcd;

/// Waits until the client has the lock.
pub(crate) async fn lock(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let LockRequest { name, lease } = decode(request)?;
    let header = etcd.header().await?;
    let (place, first) = Place::reach(etcd, name, lease, b"").await?;
    let Some(revision) = first else {
        return Err(Status::unknown("mutex: session is expired"));
    };
    let response = LockResponse {
        header: Some(Header { revision, ..header }),
        key: place.key,
    };
    Ok(response.encode_to_vec().into())
}

/// Releases a lock, or removes a waiting client from the queue.
pub(crate) async fn unlock(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let UnlockRequest { key } = decode(request)?;
    let header = etcd.header().await?;
    let delete = Change::Delete(DeleteRangeRequest {
        key,
        ..DeleteRangeRequest::default()
    });
    let deleted = etcd.write(delete).await?;
    let response = Response {
        revision: deleted.revision,
        body: Body::Done,
    };
    Ok(response.encode(&header).into())
}
