//! Encoding: turns the agreed state into the pieces of a snapshot, and back. The disk and other
//! managers get the same pieces.

use std::sync::Arc;
use std::{io, iter};

use dui_managers::state::format::{BadRecord, whole};
use dui_managers::state::{self, State};
use prost::Message;

use super::agreed::{Agreed, off_the_runtime};
use crate::codec::{log_id_in, log_id_out, proto, stored_membership_in, stored_membership_out};
use crate::rpc::fields;
use crate::store::{Pieces, Snapshots, StoreError};
use crate::types::SnapshotMeta;

/// The fields of a snapshot that are not part of the [`State`].
#[derive(Clone, PartialEq, Message)]
struct ProtoAgreed {
    #[prost(message, optional, tag = "1")]
    applied: Option<proto::LogId>,
    #[prost(message, optional, tag = "2")]
    membership: Option<proto::StoredMembership>,
}

/// Encodes a snapshot in pieces. Each piece is encoded only when the iterator returns it.
pub(crate) fn pieces(agreed: &Agreed) -> impl Iterator<Item = Vec<u8>> + Send + use<> {
    let ours = ProtoAgreed {
        applied: agreed.applied.as_ref().map(log_id_out),
        membership: Some(stored_membership_out(&agreed.membership)),
    };
    iter::once(ours.encode_to_vec()).chain(agreed.state.pieces())
}

/// Saves a state as the snapshot.
pub(crate) fn save(snapshots: &Snapshots, agreed: &Agreed) -> io::Result<()> {
    snapshots.format.raise(agreed.state.version());
    snapshots.save(agreed.index(), pieces(agreed))
}

/// Reads the last record id and the voters of the snapshot. Also returns the pieces of its state.
pub(crate) fn open_snapshot(snapshots: &Snapshots) -> Result<(Agreed, Option<Pieces>), StoreError> {
    let Some(mut rest) = snapshots.load()? else {
        return Ok((Agreed::default(), None));
    };
    let first = rest.next().transpose()?.unwrap_or_default();
    let saved = beginning_of(&first).map_err(|bad| snapshots.damaged(bad.0))?;
    Ok((saved, Some(Box::new(iter::once(Ok(first)).chain(rest)))))
}

pub(crate) fn read_state(snapshots: &Snapshots, pieces: Pieces) -> Result<Arc<State>, StoreError> {
    let damaged = |bad: BadRecord| snapshots.damaged(bad.0);
    let mut state = state::Loading::default();
    for piece in pieces {
        state.read(&piece?).map_err(damaged)?;
    }
    state.finish().map(Arc::new).map_err(damaged)
}

/// Decodes the first piece of a snapshot, and returns its last record id and its voters.
fn beginning_of(piece: &[u8]) -> Result<Agreed, BadRecord> {
    let mut agreed = Agreed::default();
    // The numbers are those of `ProtoAgreed`. Fields of the state may follow in the same piece.
    for (number, bytes) in fields(piece) {
        match number {
            1 => agreed.applied = Some(log_id_in(&whole(bytes)?)?),
            2 => agreed.membership = stored_membership_in(&whole(bytes)?)?,
            _ => break,
        }
    }
    Ok(agreed)
}

/// Decodes a snapshot that another manager has sent.
pub(crate) async fn receive(meta: &SnapshotMeta, pieces: Vec<Vec<u8>>) -> io::Result<Agreed> {
    let meta = meta.clone();
    off_the_runtime(move || decode(meta, pieces.into_iter().map(Ok))).await
}

pub(super) fn decode(
    meta: SnapshotMeta,
    pieces: impl Iterator<Item = io::Result<Vec<u8>>>,
) -> io::Result<Agreed> {
    let mut state = state::Loading::default();
    for (number, piece) in pieces.enumerate() {
        let piece = piece?;
        if number == 0 {
            beginning_of(&piece).map_err(io::Error::other)?;
        }
        state.read(&piece).map_err(io::Error::other)?;
    }
    Ok(Agreed {
        state: Arc::new(state.finish().map_err(io::Error::other)?),
        applied: meta.last_log_id,
        membership: meta.last_membership,
        is_emptied: false,
    })
}

/// Writes a received snapshot to a temporary file, before openraft installs the snapshot.
///
/// # Errors
/// An error of the disk. After an error, the previous snapshot stays in use.
pub(crate) async fn prepare(snapshots: &Snapshots, state: &Agreed) -> io::Result<()> {
    snapshots.format.raise(state.state.version());
    let (snapshots, state) = (snapshots.clone(), state.clone());
    off_the_runtime(move || snapshots.prepare(state.index(), pieces(&state))).await
}
