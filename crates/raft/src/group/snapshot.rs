//! Snapshot: sends the state to a manager that lacks purged records.
//!
//! The state is sent in [parts](super::parts), one after the other. If the connection fails, the
//! transfer resumes with the part that was not confirmed.

use std::mem;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dui_managers::rpc;
use dui_managers::version::ClusterVersion;
use openraft::errors::{RPCError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::SnapshotResponse;
use tokio::time::{Instant, sleep};

use super::parts::IDLE_MAX;
use super::remote::{Remote, RpcResult, refusal, unexpected, unreachable};
use super::transfer::Transfer;
use crate::bugs::CopyBug;
use crate::rpc::{INSTALLING, NOT_SAVED, REQUEST_BYTES, Request, Response, SnapshotPart};
use crate::runtime::spawn_blocking;
use crate::types::{SnapshotMeta, Types, Vote};

/// The pause before a part is sent again.
const RESUME_PAUSE: Duration = Duration::from_millis(200);
/// A part is at most this many windows long, so that little is sent twice on a thin link.
const PART_WINDOWS: usize = 8;

/// The pause before a snapshot is sent again, if the receiver could not save it. Without the pause,
/// openraft would retry at once. Such fast retries are useless, because a disk can stay full for
/// hours.
const NOT_SAVED_PAUSE: Duration = Duration::from_secs(5);

pub(super) const DISPUTED: &str = "the state of this manager is disputed";

impl Remote {
    /// Sends a snapshot. After an error, openraft begins again with a newer one.
    pub(super) async fn send_snapshot(
        &self,
        vote: Vote,
        meta: SnapshotMeta,
        version: ClusterVersion,
        mut pieces: Box<dyn Iterator<Item = Vec<u8>> + Send>,
        option: &RPCOption,
    ) -> RpcResult<SnapshotResponse<Types>> {
        // An upper bound for the encoded size of the numeric fields of a `SnapshotPart`.
        const REST_BYTES: usize = 64;
        let empty = Request::Snapshot(vote, meta.clone(), Vec::new());
        let head = empty.encode(self.network.cluster).len() + REST_BYTES;
        let mut room = REQUEST_BYTES.saturating_sub(head).max(REQUEST_BYTES / 2);
        let sending = self.network.sendings.fetch_add(1, Ordering::Relaxed);
        let is_compared =
            version >= ClusterVersion::ANNOUNCED && !CopyBug::UncheckedSnapshot.is_made();
        let mut offset = 0;
        let mut unsent = Unsent {
            bytes: pieces.next().unwrap_or_default(),
            pieces,
        };
        loop {
            self.require(version).await?;
            // An older manager would skip what it does not know. So a later state has at least two
            // parts: the process that takes the last one has shown its version with the first.
            let most = match offset == 0 && version > ClusterVersion::FIRST {
                true => room.min(unsent.bytes.len()),
                false => room,
            };
            let window = self.network.peers.window(self.to);
            let most = window.map_or(most, |it| most.min(PART_WINDOWS * it.bytes()));
            let (bytes, rest) = unsent.split(most).await?;
            let index = meta.last_log_id.map_or(0, |id| id.index);
            if is_compared && rest.is_none() && !self.network.checks.vouch(index).await {
                return Err(unreachable(DISPUTED));
            }
            let end = offset + bytes.len() as u64;
            let call = if offset == 0 && rest.is_none() {
                Request::Snapshot(vote, meta.clone(), bytes)
            } else {
                let part = SnapshotPart {
                    sending,
                    offset,
                    last: rest.is_none(),
                    bytes,
                };
                Request::SnapshotPart(vote, meta.clone(), part)
            };
            // The last part gets a longer timeout, because the other manager answers it only after
            // saving the snapshot. An older manager cannot say that it is still at work.
            let limit = match rest {
                Some(_) => option.hard_ttl(),
                None => option.hard_ttl() + self.network.save_timeout(end),
            };
            let answer = self.send_part(&call, limit, offset > 0).await?;
            match (answer, rest, call) {
                (Response::Snapshot(answer), None, _) => return Ok(answer),
                (Response::Other(rpc::Response::Done), Some(rest), _) => {
                    if is_compared && offset == 0 {
                        self.network.checks.request();
                    }
                    (unsent, offset) = (rest, end);
                }
                (
                    Response::Other(rpc::Response::Refused { code, .. }),
                    Some(rest),
                    Request::SnapshotPart(_, _, first),
                ) if offset == 0 && code == "bad_call" && version == ClusterVersion::FIRST => {
                    tracing::debug!(to = %self.to, "a manager of an older version: it knows no parts");
                    room = usize::MAX;
                    unsent = Unsent {
                        bytes: [first.bytes, rest.bytes].concat(),
                        pieces: rest.pieces,
                    };
                }
                (other, _, _) => {
                    if refusal(&other) == Some(NOT_SAVED) {
                        sleep(NOT_SAVED_PAUSE).await;
                    }
                    return Err(unexpected(&other));
                }
            }
        }
    }

    /// Sends a part. If the manager holds earlier parts, tries for as long as it keeps them.
    async fn send_part(
        &self,
        part: &Request,
        patience: Duration,
        resumes: bool,
    ) -> RpcResult<Response> {
        let mut heard = Instant::now();
        loop {
            let call = part.encode(self.network.cluster);
            match Transfer::new(self, patience).ask(call).await {
                Ok(answer) if refusal(&answer) == Some(INSTALLING) => heard = Instant::now(),
                Err(_) if resumes && heard.elapsed() < patience + IDLE_MAX => {}
                result => return result,
            }
            sleep(RESUME_PAUSE).await;
            if !self.network.checks.differing().is_empty() {
                return Err(unreachable(DISPUTED));
            }
        }
    }
}

/// The unsent data of a snapshot. Each piece is encoded only when it is needed.
struct Unsent {
    bytes: Vec<u8>,
    pieces: Box<dyn Iterator<Item = Vec<u8>> + Send>,
}

impl Unsent {
    /// Returns the next bytes of the snapshot, at most `room` bytes. If more bytes remain, also
    /// returns the rest of the snapshot.
    async fn split(mut self, room: usize) -> RpcResult<(Vec<u8>, Option<Self>)> {
        let splitting = spawn_blocking(move || {
            while self.bytes.len() <= room
                && let Some(piece) = self.pieces.next()
            {
                self.bytes.extend(piece);
            }
            let rest = self.bytes.split_off(room.min(self.bytes.len()));
            let next = mem::replace(&mut self.bytes, rest);
            (next, Some(self).filter(|rest| !rest.bytes.is_empty()))
        });
        let split = splitting.await;
        split.map_err(|gone| RPCError::Unreachable(Unreachable::new(&gone)))
    }
}
