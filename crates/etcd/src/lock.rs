//! Lock: translates etcd's lock API, and dui's own methods for queues, to the service.

use bytes::Bytes;
use dui_kv::{Change, DeleteRangeRequest};
use dui_node::service::{Campaign, Error};
use tonic::Status;

use crate::codec::{decode, encode};
use crate::error::{of_recipe, status};
use crate::proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest};
use crate::service::Etcd;

/// The method that waits for a lock or an election for a limited time. Etcd does not have it.
pub const WAIT: &str = "/dui.Lock/Wait";
/// The method that lists all queues. Etcd does not have it.
pub const LIST: &str = "/dui.Lock/List";
/// The method that shows one queue, and can wait until its front changes. Etcd does not have it.
pub const LOOK: &str = "/dui.Lock/Look";

/// Waits until the client has the lock.
pub(crate) async fn lock(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let mut campaign = Campaign::default();
    LockRequest {
        name: campaign.name,
        lease: campaign.lease,
    } = decode(request)?;
    let elected = etcd
        .service()
        .campaign(campaign)
        .await
        .map_err(|error| match error {
            Error::LockLost => Status::unknown("mutex: session is expired"),
            error => of_recipe(error),
        })?;
    Ok(encode(LockResponse {
        header: elected.header,
        key: elected.place.unwrap_or_default().key,
    }))
}

/// Releases a lock, or removes a waiting client from the queue.
pub(crate) async fn unlock(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let UnlockRequest { key } = decode(request)?;
    let delete = Change::Delete(DeleteRangeRequest {
        key,
        ..DeleteRangeRequest::default()
    });
    let deleted = etcd.service().change(delete).await.map_err(of_recipe)?;
    etcd.done(deleted.revision).await
}

pub(crate) async fn wait(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    etcd.service()
        .wait(decode(request)?)
        .await
        .map(encode)
        .map_err(status)
}

pub(crate) async fn look(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    etcd.service()
        .look(decode(request)?)
        .await
        .map(encode)
        .map_err(status)
}

pub(crate) async fn list(etcd: &Etcd, _request: Bytes) -> Result<Bytes, Status> {
    etcd.service().queues().await.map(encode).map_err(status)
}
