//! Lease: grants, renews, revokes and lists leases.

use bytes::Bytes;
use dui_kv::{Body, Change, Header, LeaseGrantRequest, Response, Store};
use prost::Message;
use tonic::Status;

use crate::codec::decode;
use crate::error::status;
use crate::kv::write;
use crate::proto::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseLeasesResponse, LeaseStatus, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
};
use crate::service::Etcd;

/// The path of the method that renews leases.
pub(crate) const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";

pub(crate) async fn grant(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    write(etcd, Change::Grant(with_id(request)?)).await
}

/// Decodes a request for a new lease. If the client has not chosen a lease id, this
/// function chooses a random id.
pub(crate) fn with_id(request: Bytes) -> Result<LeaseGrantRequest, Status> {
    let mut request: LeaseGrantRequest = decode(request)?;
    if request.id == 0 {
        request.id = new_id()?;
    }
    Ok(request)
}

pub(crate) async fn revoke(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    write(etcd, Change::Revoke(decode(request)?)).await
}

pub(crate) async fn keep_alive(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let LeaseKeepAliveRequest { id } = decode(request)?;
    let header = etcd.header().await?;
    // Get the revision for the response first, and renew the lease afterwards. If the
    // revision were read after the renewal, the lease might no longer exist at that
    // revision.
    let revision = etcd.copy()?.revision();
    let renewed = etcd.consistent().keep_alive(id).await.map_err(status)?;
    let body = Body::Lease(renewed);
    Ok(Response { revision, body }.encode(&header).into())
}

pub(crate) async fn time_to_live(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let LeaseTimeToLiveRequest { id, keys } = decode(request)?;
    let (store, header) = read(etcd).await?;
    let mut response = LeaseTimeToLiveResponse {
        header,
        id,
        ttl: -1,
        ..LeaseTimeToLiveResponse::default()
    };
    if let Some(lease) = store.lease(id, etcd.consistent().now_ms()) {
        response.ttl = lease.left;
        response.granted_ttl = lease.ttl;
        if keys {
            response.keys = store.lease_keys(id).map(<[u8]>::to_vec).collect();
        }
    }
    Ok(response.encode_to_vec().into())
}

pub(crate) async fn leases(etcd: &Etcd, _request: Bytes) -> Result<Bytes, Status> {
    let (store, header) = read(etcd).await?;
    let leases = store.leases().map(|id| LeaseStatus { id }).collect();
    let response = LeaseLeasesResponse { header, leases };
    Ok(response.encode_to_vec().into())
}

/// Returns the newest state of the store, and a response header with the revision of this state.
async fn read(etcd: &Etcd) -> Result<(Store, Option<Header>), Status> {
    let header = etcd.header().await?;
    let store = etcd.consistent().read().await.map_err(status)?;
    let revision = store.revision();
    Ok((store, Some(Header { revision, ..header })))
}

/// A random id above 0.
pub(crate) fn new_id() -> Result<i64, Status> {
    let id = getrandom::u64().map_err(|error| {
        Status::internal(format!("dui: the system gives no random numbers: {error}"))
    })?;
    Ok((id as i64 & i64::MAX).max(1))
}
