//! Backup: sends the whole replicated state of the managers as a file for `dui restore`.
//!
//! The leader sends the file in pieces, and encodes each piece only when the one before it
//! was sent. So neither the leader nor a node that forwards the file needs much memory, and
//! a slow client does not delay any writes.

use bytes::Bytes;
use futures_util::stream;
use tonic::Status;

use crate::codec::Responses;
use crate::service::{Etcd, apart};

/// The method by which nodes get the file. Etcd does not have this method.
pub(crate) const PATH: &str = "/dui.Managers/Backup";

/// Sends the file in many responses. A majority first confirms that the state is up to date.
pub(crate) async fn backup(etcd: &Etcd, _request: Bytes) -> Result<Responses, Status> {
    let backup = etcd.handle().backup().await;
    let backup = backup.map_err(|refused| Status::unavailable(refused.why))?;
    let pieces = stream::try_unfold(backup.pieces(), |mut pieces| {
        // After the last piece, this thread also frees the state.
        apart(move || Some((Bytes::from(pieces.next()?), pieces)))
    });
    Ok(Box::pin(pieces))
}
