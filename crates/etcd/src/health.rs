//! Health: the health-check protocol of gRPC.
//!
//! The answer describes the whole process, and not a single service. Etcd behaves in the same way.

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use prost::Message;
use tonic::Status;

use crate::codec::{Responses, decode};
use crate::service::Etcd;

const SERVING: i32 = 1;
const SERVICE_UNKNOWN: i32 = 3;

#[derive(Clone, PartialEq, Message)]
struct HealthCheckRequest {
    /// The name of a service. Empty means all services.
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct HealthCheckResponse {
    #[prost(int32, tag = "1")]
    status: i32,
}

pub(crate) async fn check(_etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    match status(request)? {
        SERVING => Ok(encode(SERVING)),
        _ => Err(Status::not_found("unknown service")),
    }
}

/// Sends the status once, and then keeps the stream open. No update is needed: the status
/// changes only when the node stops, and then the connection is closed.
pub(crate) async fn watch(_etcd: &Etcd, request: Bytes) -> Result<Responses, Status> {
    let status = status(request)?;
    let first = stream::iter([Ok::<_, Status>(encode(status))]);
    Ok(Box::pin(first.chain(stream::pending())))
}

fn status(request: Bytes) -> Result<i32, Status> {
    let HealthCheckRequest { service } = decode(request)?;
    Ok(match service.is_empty() {
        true => SERVING,
        false => SERVICE_UNKNOWN,
    })
}

fn encode(status: i32) -> Bytes {
    HealthCheckResponse { status }.encode_to_vec().into()
}
