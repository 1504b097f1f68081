//! Rpc: the requests that the Raft library sends to other managers, and their encoding.
//!
//! All other requests between managers are defined in `dui-managers`. Both kinds of requests are
//! encoded as the same protobuf message, but use different fields.

mod appended;
pub(crate) mod call;
mod wire;

use bytes::{Buf, Bytes};
use dui_core::NodeId;
use dui_managers::ids::ClusterId;
use dui_managers::rpc;
use dui_managers::state::format::{BadRecord, cluster_in, clusters_out, id_in, ids_out};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use prost::Message;

use crate::codec::{
    decode_entry, encode_entry, log_id_in, log_id_out, proto, stored_membership_in,
    stored_membership_out, vote_in, vote_out,
};
use crate::record::Record;
use crate::types::{LogId, RaftId, SnapshotMeta, Types, Vote};
#[doc(hidden)]
pub use appended::AppendEntriesResponse;
pub use call::Call;

/// The maximum number of records in one request.
pub const ENTRIES_MAX: usize = 1_024;
/// The maximum size of a request, in bytes. A request can be larger only if a single record exceeds
/// this size.
pub(crate) const REQUEST_BYTES: usize = 1 << 20;
/// The error code that a manager returns if it cannot save a snapshot to its disk.
pub(crate) const NOT_SAVED: &str = "not_saved";
/// The error code for the last part of a snapshot, while the manager is still installing one.
pub(crate) const INSTALLING: &str = "installing";

/// A message of the Raft library.
#[derive(Debug)]
pub enum Request {
    /// Appends records. A request without records is a heartbeat.
    Append(AppendEntriesRequest<Types>),
    /// A candidate asks for a vote.
    Vote(VoteRequest<Types>),
    /// Before it starts an election, a candidate asks whether the receiver would vote for it.
    PreVote(VoteRequest<Types>),
    /// A whole snapshot of the state, in one message.
    Snapshot(Vote, SnapshotMeta, Vec<u8>),
    /// One part of a snapshot. A snapshot is split if it is too large for one message.
    SnapshotPart(Vote, SnapshotMeta, SnapshotPart),
    /// The leader transfers the leadership to another manager.
    Transfer(TransferLeaderRequest<Types>),
}

/// A part of a snapshot. If the sender restarts the transfer, it sends all parts again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotPart {
    /// The id of the transfer. Each attempt to send a snapshot has a new id.
    pub sending: u64,
    /// The position of `bytes` in the snapshot.
    pub offset: u64,
    /// Whether this is the last part of the snapshot.
    pub last: bool,
    /// The contents.
    pub bytes: Vec<u8>,
}

/// The highest term or index that a request may contain. Real values stay far below this
/// limit. Larger values are refused, because openraft assumes that they never occur.
const NUMBER_MAX: u64 = 1 << 62;

impl Request {
    /// Checks whether the manager `from` could have sent the message. For example, the
    /// candidate or leader in the message must be `from` itself. The check is needed
    /// because openraft terminates the process if it gets impossible input.
    ///
    /// # Errors
    /// What is wrong with the message.
    pub fn check(&self, from: NodeId) -> Result<(), &'static str> {
        let (vote, ids): (&Vote, Vec<Option<&LogId>>) = match self {
            Request::Append(append) => {
                let mut last = append.prev_log_id.as_ref();
                for entry in &append.entries {
                    let next = last.map_or(0, |id| id.index.saturating_add(1));
                    // If there is no previous record, accept any index for the first record,
                    // because a log can begin at any index.
                    let follows = last.is_none() || entry.log_id.index == next;
                    if !follows || last.is_some_and(|id| *id > entry.log_id) {
                        return Err("its records do not follow one another");
                    }
                    last = Some(&entry.log_id);
                }
                let prev = append.prev_log_id.as_ref();
                (
                    &append.vote,
                    vec![prev, last, append.leader_commit.as_ref()],
                )
            }
            Request::Vote(vote) | Request::PreVote(vote) => {
                (&vote.vote, vec![vote.last_log_id.as_ref()])
            }
            Request::Snapshot(vote, meta, _) | Request::SnapshotPart(vote, meta, _) => {
                let membership = meta.last_membership.log_id().as_ref();
                (vote, vec![meta.last_log_id.as_ref(), membership])
            }
            Request::Transfer(transfer) => (transfer.from_leader(), vec![transfer.last_log_id()]),
        };
        if vote.leader_id.node_id.0 != from {
            return Err("it uses another manager's id");
        }
        let late = ids.iter().flatten().any(|id| id.leader_id > vote.leader_id);
        // Skip this check for vote requests, because the term of a candidate's last record can be
        // higher than the candidate's own term.
        if late && !matches!(self, Request::Vote(_) | Request::PreVote(_)) {
            return Err("its records come from a later leader than the sender");
        }
        let huge = |id: &&LogId| id.index > NUMBER_MAX || id.leader_id.term > NUMBER_MAX;
        if vote.leader_id.term > NUMBER_MAX || ids.into_iter().flatten().any(|id| huge(&id)) {
            return Err("its numbers are impossible");
        }
        Ok(())
    }
}

/// The response to a [`Request`].
#[derive(Debug)]
pub enum Response {
    /// The response to [`Request::Append`].
    Append(AppendEntriesResponse<Types>),
    /// The response to a vote or pre-vote request, with the voter's election timeout in ms. The
    /// timeout is 0 if the voter runs an older version of dui that does not send its timeout.
    Vote(VoteResponse<Types>, u64),
    /// The response to [`Request::Snapshot`].
    Snapshot(SnapshotResponse<Types>),
    /// The response to [`Request::Transfer`], or to any snapshot part except the last. This variant
    /// is also the response if a request of any kind is refused.
    Other(rpc::Response),
}

impl Request {
    /// Encodes the request, and addresses it to the Raft group of `cluster`.
    pub fn encode(&self, cluster: ClusterId) -> Vec<u8> {
        let mut out = wire::Request {
            cluster: clusters_out(&[cluster]),
            ..wire::Request::default()
        };
        match self {
            Request::Append(append) => {
                let entries = append.entries.iter().map(|it| encode_entry(it).into());
                return encode_append(cluster, append, entries.collect(), &[]);
            }
            Request::Vote(vote) => out.vote = Some(vote_for_out(vote)),
            Request::PreVote(vote) => out.pre_vote = Some(vote_for_out(vote)),
            Request::Snapshot(vote, meta, bytes) => {
                out.snapshot = Some(snapshot_out(vote, meta, bytes));
            }
            Request::SnapshotPart(vote, meta, part) => {
                out.snapshot_part = Some(wire::SnapshotPart {
                    snapshot: Some(snapshot_out(vote, meta, &part.bytes)),
                    sending: part.sending,
                    offset: part.offset,
                    last: part.last,
                });
            }
            Request::Transfer(transfer) => {
                out.transfer = Some(wire::Transfer {
                    from: Some(vote_out(transfer.from_leader())),
                    to: ids_out([transfer.to_node_id().0]),
                    last: transfer.last_log_id().map(log_id_out),
                });
            }
        }
        out.encode_to_vec()
    }

    /// Decodes a request. Returns `None` if the request is not a Raft request.
    ///
    /// # Errors
    /// [`BadRecord`], if this version cannot read the request.
    pub fn decode(bytes: &[u8]) -> Result<Option<(ClusterId, Self)>, BadRecord> {
        Self::decode_keeping(bytes, &mut Vec::new())
    }

    /// The same as [`Self::decode`]. Also adds the records of an append request to `records`.
    fn decode_keeping(
        bytes: impl Buf + AsRef<[u8]>,
        records: &mut Vec<Record>,
    ) -> Result<Option<(ClusterId, Self)>, BadRecord> {
        counts(bytes.as_ref()).ok_or(BadRecord("too many records"))?;
        let call = wire::Request::decode(bytes).map_err(|_| BadRecord("not readable"))?;
        let raft = if let Some(append) = call.append {
            records.reserve(append.entries.len());
            let entries = append.entries.into_iter().map(|bytes| {
                decode_entry(bytes.clone()).inspect(|entry| records.push(Record::of(entry, bytes)))
            });
            Request::Append(AppendEntriesRequest {
                vote: wanted_vote_in(&append.vote)?,
                prev_log_id: maybe_log_id_in(&append.prev)?,
                leader_commit: maybe_log_id_in(&append.commit)?,
                entries: entries.collect::<Result<_, _>>()?,
            })
        } else if let Some(vote) = &call.vote {
            Request::Vote(vote_for_in(vote)?)
        } else if let Some(vote) = &call.pre_vote {
            Request::PreVote(vote_for_in(vote)?)
        } else if let Some(snapshot) = call.snapshot {
            let (vote, meta, bytes) = snapshot_in(snapshot)?;
            Request::Snapshot(vote, meta, bytes)
        } else if let Some(part) = call.snapshot_part {
            let snapshot = part.snapshot.ok_or(BadRecord("a part of nothing"))?;
            let (vote, meta, bytes) = snapshot_in(snapshot)?;
            let part = SnapshotPart {
                sending: part.sending,
                offset: part.offset,
                last: part.last,
                bytes,
            };
            Request::SnapshotPart(vote, meta, part)
        } else if let Some(transfer) = &call.transfer {
            Request::Transfer(TransferLeaderRequest::new(
                wanted_vote_in(&transfer.from)?,
                RaftId(id_in(&transfer.to)?),
                maybe_log_id_in(&transfer.last)?,
            ))
        } else {
            return Ok(None);
        };
        Ok(Some((cluster_in(&call.cluster)?, raft)))
    }
}

/// Encodes an append request whose entries are already encoded. `further` has further fields.
pub(crate) fn encode_append(
    cluster: ClusterId,
    append: &AppendEntriesRequest<Types>,
    entries: Vec<Bytes>,
    further: &[u8],
) -> Vec<u8> {
    let request = wire::Request {
        cluster: clusters_out(&[cluster]),
        append: Some(wire::Append {
            vote: Some(vote_out(&append.vote)),
            prev: append.prev_log_id.as_ref().map(log_id_out),
            commit: append.leader_commit.as_ref().map(log_id_out),
            entries,
        }),
        ..wire::Request::default()
    };
    let mut bytes = Vec::with_capacity(request.encoded_len() + further.len());
    request.encode_raw(&mut bytes);
    bytes.extend_from_slice(further);
    bytes
}

/// Counts the records of an encoded request, and returns `None` if there are too many.
/// This must happen before decoding, because a decoded record can take a hundred times its
/// encoded size in memory. The decoder does all other checks.
fn counts(bytes: &[u8]) -> Option<()> {
    const APPEND: u32 = 2;
    const ENTRIES: u32 = 4;
    let mut entries = 0;
    for (tag, append) in fields(bytes) {
        if tag == APPEND {
            entries += fields(append).filter(|(tag, _)| *tag == ENTRIES).count();
        }
    }
    (entries <= ENTRIES_MAX).then_some(())
}

/// The length-delimited fields of a message. The iteration stops at the first invalid field.
pub(crate) fn fields(mut bytes: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

    std::iter::from_fn(move || {
        loop {
            let (tag, kind) = decode_key(&mut bytes).ok()?;
            if kind != WireType::LengthDelimited {
                skip_field(kind, tag, &mut bytes, DecodeContext::default()).ok()?;
                continue;
            }
            let length = usize::try_from(decode_varint(&mut bytes).ok()?).ok()?;
            let (field, rest) = bytes.split_at_checked(length)?;
            bytes = rest;
            return Some((tag, field));
        }
    })
}

impl Response {
    /// Refuses a request with this error code and this reason.
    pub(crate) fn refused(code: &str, why: impl ToString) -> Self {
        Response::Other(rpc::Response::refused(code, why.to_string()))
    }

    /// Encodes the response.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = wire::Response::default();
        match self {
            Response::Append(AppendEntriesResponse::Success) => out.append = 1,
            Response::Append(AppendEntriesResponse::Conflict) => out.append = 2,
            Response::Append(AppendEntriesResponse::PartialSuccess(last)) => {
                let last = last.as_ref().map(log_id_out);
                out.partial = Some(wire::Partial { last });
            }
            Response::Append(AppendEntriesResponse::HigherVote(vote)) => {
                out.higher = Some(vote_out(vote));
            }
            Response::Vote(vote, election_timeout_ms) => {
                out.vote = Some(wire::Voted {
                    vote: Some(vote_out(&vote.vote)),
                    granted: vote.vote_granted,
                    last: vote.last_log_id.as_ref().map(log_id_out),
                    election_timeout_ms: *election_timeout_ms,
                });
            }
            Response::Snapshot(snapshot) => out.snapshot = Some(vote_out(&snapshot.vote)),
            Response::Other(answer) => return answer.encode(),
        }
        out.encode_to_vec()
    }

    /// Decodes a response.
    ///
    /// # Errors
    /// [`BadRecord`], if this version cannot read the response.
    pub fn decode(bytes: &[u8]) -> Result<Self, BadRecord> {
        let answer = wire::Response::decode(bytes).map_err(|_| BadRecord("not readable"))?;
        Ok(if answer.append == 1 {
            Response::Append(AppendEntriesResponse::Success)
        } else if answer.append == 2 {
            Response::Append(AppendEntriesResponse::Conflict)
        } else if let Some(partial) = &answer.partial {
            let last = maybe_log_id_in(&partial.last)?;
            Response::Append(AppendEntriesResponse::PartialSuccess(last))
        } else if let Some(vote) = &answer.higher {
            Response::Append(AppendEntriesResponse::HigherVote(vote_in(vote)?))
        } else if let Some(voted) = &answer.vote {
            let last = maybe_log_id_in(&voted.last)?;
            let response = VoteResponse::new(wanted_vote_in(&voted.vote)?, last, voted.granted);
            Response::Vote(response, voted.election_timeout_ms)
        } else if let Some(vote) = &answer.snapshot {
            Response::Snapshot(SnapshotResponse::new(vote_in(vote)?))
        } else {
            Response::Other(rpc::Response::decode(bytes)?)
        })
    }
}

fn vote_for_out(vote: &VoteRequest<Types>) -> wire::VoteFor {
    wire::VoteFor {
        vote: Some(vote_out(&vote.vote)),
        last: vote.last_log_id.as_ref().map(log_id_out),
        transfer: vote.leadership_transfer_from.is_some(),
    }
}

fn vote_for_in(vote: &wire::VoteFor) -> Result<VoteRequest<Types>, BadRecord> {
    let candidate = wanted_vote_in(&vote.vote)?;
    Ok(VoteRequest {
        vote: candidate,
        last_log_id: maybe_log_id_in(&vote.last)?,
        // The wire does not say which leader has handed over. The group fills that in.
        leadership_transfer_from: vote.transfer.then_some(candidate),
    })
}

fn snapshot_out(vote: &Vote, meta: &SnapshotMeta, bytes: &[u8]) -> wire::Snapshot {
    wire::Snapshot {
        vote: Some(vote_out(vote)),
        last: meta.last_log_id.as_ref().map(log_id_out),
        membership: Some(stored_membership_out(&meta.last_membership)),
        bytes: bytes.to_vec(),
    }
}

fn snapshot_in(snapshot: wire::Snapshot) -> Result<(Vote, SnapshotMeta, Vec<u8>), BadRecord> {
    let membership = snapshot.membership.unwrap_or_default();
    let meta = SnapshotMeta {
        last_log_id: maybe_log_id_in(&snapshot.last)?,
        last_membership: stored_membership_in(&membership)?,
    };
    Ok((wanted_vote_in(&snapshot.vote)?, meta, snapshot.bytes))
}

fn wanted_vote_in(vote: &Option<proto::Vote>) -> Result<Vote, BadRecord> {
    vote_in(vote.as_ref().ok_or(BadRecord("no vote"))?)
}

fn maybe_log_id_in(id: &Option<proto::LogId>) -> Result<Option<LogId>, BadRecord> {
    id.as_ref().map(log_id_in).transpose()
}

#[cfg(test)]
mod tests;
