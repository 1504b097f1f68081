//! Call: what managers of cluster version 3 add to the requests and responses of Raft.
//!
//! These are further fields of the same messages. An older manager skips a [`Note`] and a
//! [`Report`], and refuses a [`Question`] with `bad_call`.

use std::time::Duration;

use bytes::Bytes;
use dui_core::NodeId;
use dui_managers::ids::ClusterId;
use dui_managers::state::format::{BadRecord, cluster_in, clusters_out};
use dui_managers::version::ClusterVersion;
use prost::{Enumeration, Message};

use super::{Request, Response};
use crate::codec::{log_id_in, proto, vote_in, vote_out};
use crate::record::Record;
use crate::transport::{Lane, Transport};
use crate::types::{LogId, Vote};

/// Any request that a group answers. See [`Group::serve`](crate::group::Group::serve).
#[derive(Debug)]
pub struct Call {
    cluster: ClusterId,
    /// `None` if the call is a question or a fragment.
    pub(crate) request: Option<Request>,
    /// The entries of an append request, as they have arrived.
    pub(crate) records: Vec<Record>,
    pub(crate) fragment: Option<Fragment>,
    pub(crate) note: Note,
    pub(crate) question: Question,
    /// The vote of a follower that asks for the read index.
    pub(crate) reader: Option<Vote>,
}

impl Call {
    /// Decodes a call. Returns `None` if the request is not for a group.
    ///
    /// # Errors
    /// [`BadRecord`], if this version cannot read the request.
    pub fn decode(bytes: &[u8]) -> Result<Option<Self>, BadRecord> {
        Self::decode_shared(Bytes::copy_from_slice(bytes))
    }

    /// The same as [`Self::decode`], without a copy. The log keeps the buffer of its records.
    ///
    /// # Errors
    /// [`BadRecord`].
    pub fn decode_shared(bytes: Bytes) -> Result<Option<Self>, BadRecord> {
        let mut records = Vec::new();
        let request =
            Request::decode_keeping(bytes.clone(), &mut records)?.map(|(_, request)| request);
        let added = Added::decode(bytes).map_err(|_| BadRecord("not readable"))?;
        if request.is_none() && added.fragment.is_none() && added.question() == Question::None {
            return Ok(None);
        }
        Ok(Some(Self {
            cluster: cluster_in(&added.cluster)?,
            request,
            note: added.note.unwrap_or_default(),
            question: added.question(),
            reader: added.reader.as_ref().map(vote_in).transpose()?,
            records,
            fragment: added.fragment,
        }))
    }

    /// The cluster whose group is called.
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The request of the Raft library. A call without one is no reason to start a group.
    pub fn request(&self) -> Option<&Request> {
        self.request.as_ref()
    }

    /// The response of a manager that does not run the group.
    pub fn refuse(&self) -> Vec<u8> {
        self.refuse_holding(false)
    }

    /// The same, from a manager that may hold the cluster version.
    #[doc(hidden)]
    pub fn refuse_holding(&self, holds_version: bool) -> Vec<u8> {
        let why = format!("this manager has no part in cluster {}", self.cluster);
        let report = Report {
            newest: ClusterVersion::NEWEST.0,
            holds_version,
            ..Report::default()
        };
        Reply {
            report: Some(report),
            ..Reply::default()
        }
        .after(Response::refused("other_cluster", why).encode())
    }
}

/// The further fields of a request.
#[derive(Clone, PartialEq, Message)]
struct Added {
    #[prost(bytes = "vec", tag = "1")]
    cluster: Vec<u8>,
    #[prost(message, optional, tag = "60")]
    note: Option<Note>,
    #[prost(enumeration = "Question", tag = "61")]
    question: i32,
    #[prost(message, optional, tag = "64")]
    reader: Option<proto::Vote>,
    #[prost(message, optional, tag = "70")]
    fragment: Option<Fragment>,
}

/// Some bytes of an encoded call.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Fragment {
    /// Differs for each call of a process.
    #[prost(uint64, tag = "1")]
    pub(crate) number: u64,
    /// BLAKE3 of the whole call.
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) hash: Vec<u8>,
    /// The length of the whole call.
    #[prost(uint64, tag = "3")]
    pub(crate) length: u64,
    #[prost(uint64, tag = "4")]
    pub(crate) offset: u64,
    #[prost(bytes = "bytes", tag = "5")]
    pub(crate) bytes: Bytes,
}

impl Fragment {
    pub(crate) fn encoded(self, cluster: ClusterId) -> Vec<u8> {
        Added {
            cluster: clusters_out(&[cluster]),
            fragment: Some(self),
            ..Added::default()
        }
        .encode_to_vec()
    }
}

/// What a leader says with each append request.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Note {
    /// The highest index that the receiver has acknowledged to this leader.
    #[prost(uint64, optional, tag = "1")]
    pub(crate) acknowledged: Option<u64>,
    /// Whether no majority answers the leader. Another leader may then have later records.
    #[prost(bool, tag = "2")]
    pub(crate) is_alone: bool,
    /// Whether earlier requests were in flight. This one may overtake them.
    #[prost(bool, tag = "3")]
    pub(crate) follows: bool,
}

impl Note {
    pub(crate) fn encoded(self) -> Vec<u8> {
        Added {
            note: Some(self),
            ..Added::default()
        }
        .encode_to_vec()
    }
}

/// A request that the Raft library has no part in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub(crate) enum Question {
    None = 0,
    /// Asks for the manager's latest [`Digest`].
    Digest = 1,
    /// Asks the leader to commit a blank record.
    Barrier = 2,
    /// Asks the leader which record a linearizable read must wait for.
    ReadIndex = 3,
}

impl Question {
    pub(crate) const fn timeout(self) -> Duration {
        Duration::from_secs(match self {
            // Four syncs of the slowest disk that elections allow for.
            Self::Barrier => 20,
            _ => 1,
        })
    }

    /// Returns `None` if the manager does not answer. The reply of an older manager is empty.
    pub(crate) async fn ask(
        self,
        transport: &dyn Transport,
        cluster: ClusterId,
        to: NodeId,
    ) -> Option<Reply> {
        let call = Added {
            cluster: clusters_out(&[cluster]),
            question: self.into(),
            ..Added::default()
        };
        let bytes = transport
            .call(to, Lane::Bulk, call.encode_to_vec(), self.timeout())
            .await;
        Some(Reply::of(&bytes.ok()?))
    }

    /// Asks [`Self::ReadIndex`] of the leader for which this manager has `vote`.
    pub(crate) async fn read_index(
        transport: &dyn Transport,
        cluster: ClusterId,
        vote: Vote,
    ) -> Option<u64> {
        let call = Added {
            cluster: clusters_out(&[cluster]),
            question: Self::ReadIndex.into(),
            reader: Some(vote_out(&vote)),
            ..Added::default()
        };
        let (leader, limit) = (vote.leader_id.node_id.0, Self::ReadIndex.timeout());
        let asking = transport.call(leader, Lane::Heartbeat, call.encode_to_vec(), limit);
        Reply::of(&asking.await.ok()?).read_index
    }
}

/// The further fields of a response.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Reply {
    #[prost(message, optional, tag = "60")]
    pub(crate) report: Option<Report>,
    #[prost(message, optional, tag = "61")]
    pub(crate) digest: Option<Digest>,
    #[prost(message, optional, tag = "62")]
    pub(crate) barrier: Option<proto::LogId>,
    /// The cluster version, in the reply to a question.
    #[prost(uint32, tag = "63")]
    pub(crate) version: u32,
    #[prost(uint64, optional, tag = "64")]
    pub(crate) read_index: Option<u64>,
    /// How long the manager took to answer. Only a manager that says this takes fragments, and
    /// keeps append requests in order.
    #[prost(uint64, optional, tag = "70")]
    pub(crate) held_us: Option<u64>,
    /// Whether the request was a fragment, and its call lacks others.
    #[prost(bool, tag = "71")]
    pub(crate) is_incomplete: bool,
    /// Whether the manager waits for a slow disk, and so owes answers.
    #[prost(bool, tag = "72")]
    pub(crate) is_syncing: bool,
}

impl Reply {
    pub(crate) fn of(response: &[u8]) -> Self {
        Self::decode(response).unwrap_or_default()
    }

    pub(crate) fn after(&self, mut response: Vec<u8>) -> Vec<u8> {
        response.extend(self.encode_to_vec());
        response
    }

    pub(crate) fn barrier(&self) -> Option<LogId> {
        log_id_in(self.barrier.as_ref()?).ok()
    }
}

/// What a manager says about itself with each response.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct Report {
    /// The newest cluster version that its binary knows.
    #[prost(uint32, tag = "1")]
    pub newest: u32,
    /// Whether it is [fit](crate::group::Fitness::Fit).
    #[prost(bool, tag = "2")]
    pub is_fit: bool,
    /// Whether its [disk hangs](crate::group::Fitness::DiskHangs).
    #[prost(bool, tag = "3")]
    pub disk_hangs: bool,
    /// `None` if it does not run the group.
    #[prost(message, optional, tag = "4")]
    pub disk: Option<DiskUse>,
    /// Whether it often has to wait for its host, or has just been stopped. `None` from an older
    /// manager.
    #[prost(bool, optional, tag = "5")]
    #[doc(hidden)]
    pub(crate) is_starved: Option<bool>,
    /// Whether it asks that the cluster version stays. It still takes all that `newest` allows, so
    /// it can follow a cluster whose version has already risen.
    #[prost(bool, tag = "6")]
    pub(crate) holds_version: bool,
}

/// How far a manager has come with the comparison of copies. The numbers are log indexes.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Digest {
    /// The last blank record after which it has hashed its state.
    #[prost(uint64, tag = "1")]
    pub(crate) index: u64,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) hash: Vec<u8>,
    /// The last blank record at which it has finished a comparison.
    #[prost(uint64, tag = "3")]
    pub(crate) compared: u64,
    /// The last one at which its copy was found sound.
    #[prost(uint64, tag = "4")]
    pub(crate) sound: u64,
    /// The last one that it has applied.
    #[prost(uint64, tag = "5")]
    pub(crate) begun: u64,
}

/// How a manager uses its disk.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct DiskUse {
    /// The space beside the log and the snapshot. [`u64::MAX`] if there is no known limit.
    #[prost(uint64, tag = "1")]
    pub free_bytes: u64,
    /// The size of the records in the log.
    #[prost(uint64, tag = "2")]
    pub log_bytes: u64,
    /// The size of the latest snapshot.
    #[prost(uint64, tag = "3")]
    pub snapshot_bytes: u64,
}
