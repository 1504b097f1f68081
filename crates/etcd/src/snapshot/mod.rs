//! Snapshot: all consistent entries in a file that etcd's tools can read.
//!
//! `etcdctl snapshot save` stores this file, and `etcdctl snapshot restore` creates an etcd
//! cluster from it. A voter generates the file during the transfer, from a clone of the
//! store. So a slow client does not delay any writes. `dui restore` reads such files, whether
//! etcd or dui has written them.

mod pages;
mod read;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use dui_node::service::{Error, Items};
use futures_util::{StreamExt, TryStreamExt, stream};
use ring::digest::{Context, SHA256};
use tonic::Status;

pub use self::pages::{BadSnapshot, is_snapshot};
pub use self::read::{SnapshotContent, SnapshotFile};
use crate::codec::{Responses, encode};
use crate::error::{for_stream, status};
use crate::maintenance::VERSION;
use crate::proto::etcdserverpb::SnapshotResponse;
use crate::service::Etcd;

/// The number of bytes of the file in one response, as in etcd.
const PIECE_BYTES: usize = 32 * 1_024;

/// Sends the file in many responses. The last response has the hash of the file.
pub(crate) async fn snapshot(etcd: &Etcd, _request: Bytes) -> Result<Responses, Status> {
    let parts = etcd.service().snapshot().await;
    Ok(responses(parts.map_err(for_stream(etcd.wants_leader))?))
}

fn responses(parts: Items<SnapshotResponse>) -> Responses {
    let start = Some((parts, Context::new(&SHA256)));
    let batches = stream::try_unfold(start, |sending| async move {
        let Some((mut parts, mut hash)) = sending else {
            return Ok(None);
        };
        let part = parts.try_next().await?.ok_or(Error::ConnectionLost)?;
        let response = |blob: &[u8], remaining_bytes| {
            encode(SnapshotResponse {
                header: part.header,
                remaining_bytes,
                blob: blob.into(),
                version: VERSION.into(),
            })
        };
        let mut remaining = part.remaining_bytes.saturating_add(part.blob.len() as u64);
        let mut batch = Vec::new();
        for piece in part.blob.chunks(PIECE_BYTES) {
            hash.update(piece);
            remaining -= piece.len() as u64;
            batch.push(response(piece, remaining));
        }
        if remaining > 0 {
            return Ok(Some((batch, Some((parts, hash)))));
        }
        batch.push(response(hash.finish().as_ref(), 0));
        // Read to the end, so that the voter frees its copy of the store away from its event loop.
        while let Some(Ok(_)) = parts.next().await {}
        Ok::<_, Error>(Some((batch, None)))
    });
    let batches = batches.map_ok(|batch| stream::iter(batch).map(Ok::<_, Status>));
    Box::pin(batches.map_err(status).try_flatten())
}
