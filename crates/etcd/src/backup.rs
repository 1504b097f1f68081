//! Backup: sends the whole replicated state of the managers as a file for `dui restore`.
//!
//! The leader sends the file in chunks. It encodes a chunk only after it has sent the previous
//! chunk. So the transfer needs little memory, both on the leader and on a node that forwards the
//! file. A slow client does not delay any writes.

use bytes::Bytes;
use dui_kv::Level;
use futures_util::stream;
use tonic::Status;

use crate::codec::Responses;
use crate::service::{Etcd, apart};

/// Nodes call the gRPC method at this path to get the backup file. Etcd does not have this method.
pub(crate) const PATH: &str = "/dui.Managers/Backup";

/// Sends the backup file as a stream of responses. Before the transfer starts, a majority
/// of the voters confirms that the leader's state is up to date.
pub(crate) async fn backup(etcd: &Etcd, _request: Bytes) -> Result<Responses, Status> {
    etcd.require(Level::Admin, "backup").await?;
    let backup = etcd.handle().backup().await;
    let backup = backup.map_err(|refused| Status::unavailable(refused.why))?;
    let pieces = stream::try_unfold(backup.pieces(), |mut pieces| {
        // `apart` encodes each chunk on another thread. After the last chunk, that thread
        // also drops `pieces`, which frees the copy of the state.
        apart(move || Some((Bytes::from(pieces.next()?), pieces)))
    });
    Ok(Box::pin(pieces))
}
