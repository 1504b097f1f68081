//! Snapshot: all consistent entries in a file that etcd's tools can read.
//!
//! `etcdctl snapshot save` stores this file, and `etcdctl snapshot restore` creates an etcd
//! cluster from it. The node generates the file during the transfer, from a clone of the
//! store. So a slow client does not delay any writes. `dui restore` reads such files, whether
//! etcd or dui has written them.

mod pages;
mod read;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use dui_kv::etcd_file::File;
use dui_kv::{Header, Level, Store};
use futures_util::{TryStreamExt, stream};
use prost::Message;
use ring::digest::{Context, SHA256};
use tonic::Status;

pub use self::pages::{BadSnapshot, is_snapshot};
pub use self::read::{SnapshotContent, SnapshotFile};
use crate::codec::Responses;
use crate::maintenance::VERSION;
use crate::proto::etcdserverpb::SnapshotResponse;
use crate::service::{Etcd, apart};

/// The number of bytes of the file in one response, as in etcd.
const PIECE_BYTES: usize = 32 * 1_024;

/// Generates the file from this node's copy of the store, and sends it in many responses.
/// The last response has the hash of the file.
pub(crate) async fn snapshot(etcd: &Etcd, _request: Bytes) -> Result<Responses, Status> {
    etcd.require(Level::Admin, "snapshot").await?;
    let store = etcd.copy()?;
    let header = Header {
        revision: store.revision(),
        ..etcd.header().await?
    };
    let sending = apart(move || Sending::new(&store, header)).await?;
    let parts = stream::try_unfold(sending, |mut sending| async move {
        let (part, sending) = apart(move || (sending.next(), sending)).await?;
        Ok::<_, Status>(part.map(|part| (part, sending)))
    });
    let responses = parts.map_ok(|part| stream::iter(part.into_iter().map(Ok::<_, Status>)));
    Ok(Box::pin(responses.try_flatten()))
}

/// An iterator over the responses. Each item is a batch of responses.
struct Sending {
    header: Header,
    file: File,
    /// Number of bytes of the file that were not sent yet.
    remaining: u64,
    /// The hash of the bytes that were sent. `None` after the hash itself was sent.
    hash: Option<Context>,
}

impl Sending {
    fn new(store: &Store, header: Header) -> Self {
        let file = File::new(store);
        Self {
            header,
            remaining: file.length(),
            file,
            hash: Some(Context::new(&SHA256)),
        }
    }

    fn response(&self, blob: &[u8]) -> Bytes {
        let response = SnapshotResponse {
            header: Some(self.header),
            remaining_bytes: self.remaining,
            blob: blob.into(),
            version: VERSION.into(),
        };
        response.encode_to_vec().into()
    }
}

impl Iterator for Sending {
    type Item = Vec<Bytes>;

    fn next(&mut self) -> Option<Vec<Bytes>> {
        let Some(part) = self.file.next() else {
            let hash = self.hash.take()?.finish();
            return Some(vec![self.response(hash.as_ref())]);
        };
        if let Some(hash) = &mut self.hash {
            hash.update(&part);
        }
        let mut responses = Vec::new();
        for piece in part.chunks(PIECE_BYTES) {
            self.remaining -= piece.len() as u64;
            responses.push(self.response(piece));
        }
        Some(responses)
    }
}
