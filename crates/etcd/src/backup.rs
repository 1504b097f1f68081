//! Backup: sends the whole replicated state of the managers as a file for `dui restore`.

use bytes::Bytes;
use futures_util::TryStreamExt;
use tonic::Status;

use crate::codec::Responses;
use crate::error::{for_stream, status};
use crate::service::Etcd;

/// Sends the file as a stream of responses. Nodes of older releases ask for it in this way.
pub(crate) async fn backup(etcd: &Etcd, _request: Bytes) -> Result<Responses, Status> {
    let pieces = etcd.service().backup().await;
    let pieces = pieces.map_err(for_stream(etcd.wants_leader))?;
    Ok(Box::pin(pieces.map_err(status)))
}
