//! Maintenance: hashes, snapshots, backups and moves of the leader, on any node.
//!
//! The messages are etcd's, so a leader of an older release understands them as gRPC.

use std::time::Duration;

use dui_core::NodeId;
use dui_kv::etcd_file::File;
use dui_kv::{Header, Level};
use dui_managers::manager::NotDone;
use dui_managers::version::ClusterVersion;
use futures_util::StreamExt;
use prost::Message;
use prost::bytes::Bytes;

use super::access::Service;
use super::decode::decode;
use super::download::{Download, apart};
use super::error::Error;
use super::forward::method::Method;
use super::forward::older::Items;
use super::route::{Call, Effect, Needs, Plan};
use crate::consistent::member_id;
use crate::query::{CLIENT_URL_QUERY, NoAnswer};

/// The longest wait for a member to tell whether it serves the API.
const QUERY_TIME: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Message)]
pub struct HashKvRequest {
    /// The last revision that the hash covers. 0 means the newest revision.
    #[prost(int64, tag = "1")]
    pub revision: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct HashKvResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    #[prost(uint32, tag = "2")]
    pub hash: u32,
    #[prost(int64, tag = "3")]
    pub compact_revision: i64,
    #[prost(int64, tag = "4")]
    pub hash_revision: i64,
}

/// A part of a snapshot.
#[derive(Clone, PartialEq, Message)]
pub struct SnapshotResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    /// Number of bytes after this part.
    #[prost(uint64, tag = "2")]
    pub remaining_bytes: u64,
    #[prost(bytes = "vec", tag = "3")]
    pub blob: Vec<u8>,
    /// The version of the server.
    #[prost(string, tag = "4")]
    pub version: String,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub struct MoveLeaderRequest {
    #[prost(uint64, tag = "1")]
    pub target_id: u64,
}

#[derive(Clone)]
pub(super) struct Snapshot;

#[derive(Clone)]
pub(super) struct Backup;

impl Service {
    /// The pieces of a file for `dui restore`, if the caller is an administrator. A majority of the
    /// voters confirms first that the leader's state is up to date.
    #[doc(hidden)]
    pub async fn backup(&self) -> Result<Items<Bytes>, Error> {
        Ok(self.call(Backup).await?.0)
    }

    /// The parts of etcd's database file, if the caller is an administrator. A voter answers from
    /// its own copy. Stop after the part with no remaining bytes: an older leader appends a hash.
    #[doc(hidden)]
    pub async fn snapshot(&self) -> Result<Items<SnapshotResponse>, Error> {
        let Download(parts) = self.call(Snapshot).await?;
        Ok(parts.map(|part| decode(part?)).boxed())
    }

    /// The hash of the entries, if the caller may read all. A voter answers from its own copy. For
    /// a million keys, this takes a second.
    #[doc(hidden)]
    pub async fn hash_kv(&self, request: HashKvRequest) -> Result<HashKvResponse, Error> {
        self.call(request).await
    }

    /// Hands the leadership to a voter and waits until it leads, if the caller is an administrator.
    #[doc(hidden)]
    pub async fn move_leader(&self, request: MoveLeaderRequest) -> Result<(), Error> {
        self.call(request).await
    }
}

impl Call for Backup {
    type Output = Download;

    fn plan(&self) -> Plan {
        Plan::new(Method::Backup, Needs::Leader, Effect::Reads)
    }

    fn encoded(&self) -> Vec<u8> {
        Vec::new()
    }

    async fn run(self, service: &Service) -> Result<Download, Error> {
        service.require_here(Level::Admin, "backup")?;
        let pieces = async {
            let backup = service.node().backup().await?;
            // While the managers can return to an older release, that release must read the file.
            let shared = match backup.state.version() >= ClusterVersion::SESSIONS {
                true => Some(service.node().copy_shared().await?),
                false => None,
            };
            Ok::<_, NotDone>(backup.pieces_with(shared))
        };
        match pieces.await {
            Ok(pieces) => Ok(Download::of(pieces)),
            Err(refused) if refused.code == "not_leader" => Err(Error::NotLeader),
            Err(refused) => Err(Error::unavailable(refused.why)),
        }
    }
}

impl Call for Snapshot {
    type Output = Download;

    fn plan(&self) -> Plan {
        Plan::new(Method::Snapshot, Needs::Copy, Effect::Reads)
    }

    fn encoded(&self) -> Vec<u8> {
        Vec::new()
    }

    async fn run(self, service: &Service) -> Result<Download, Error> {
        service.require_here(Level::Admin, "snapshot")?;
        let store = service.copy()?;
        let header = service.header(store.revision())?;
        let file = apart(move || File::new(&store)).await?;
        let parts = SnapshotResponse::parts(file, header);
        Ok(Download::of(parts.map(|part| part.encode_to_vec())))
    }
}

impl SnapshotResponse {
    /// One message for each part of `file`.
    pub fn parts(file: File, header: Header) -> impl Iterator<Item = Self> {
        let mut remaining_bytes = file.length();
        file.map(move |blob| {
            remaining_bytes -= blob.len() as u64;
            Self {
                header: Some(header),
                remaining_bytes,
                blob,
                version: String::new(),
            }
        })
    }
}

impl Call for HashKvRequest {
    type Output = HashKvResponse;

    fn plan(&self) -> Plan {
        Plan::new(Method::Hash, Needs::Copy, Effect::Reads)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<HashKvResponse, Error> {
        service.require_here(Level::Read, "")?;
        let store = service.copy()?;
        let hash = apart(move || store.hash(self.revision)).await??;
        Ok(HashKvResponse {
            header: Some(service.header(hash.revision)?),
            hash: hash.hash,
            compact_revision: hash.compact_revision,
            hash_revision: match self.revision {
                1.. => self.revision,
                _ => hash.revision,
            },
        })
    }
}

impl Call for MoveLeaderRequest {
    type Output = ();

    fn plan(&self) -> Plan {
        Plan::new(Method::MoveLeader, Needs::Leader, Effect::Writes)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<(), Error> {
        service.require_here(Level::Admin, "move")?;
        let status = service.node().leader().await.map_err(|_| Error::Stopped)?;
        let voters = status.news.map(|news| news.voters).unwrap_or_default();
        let successor = voters
            .into_iter()
            .find(|id| member_id(*id) == self.target_id);
        let successor = successor.ok_or(Error::BadSuccessor)?;
        let moved = service.consistent.hand_over(successor).await;
        if moved.is_err() && lacks_api(service, successor).await {
            return Err(Error::BadSuccessor);
        }
        Ok(moved?)
    }
}

/// Whether the member `id` reports that no API runs there.
async fn lacks_api(service: &Service, id: NodeId) -> bool {
    let node = service.node();
    let asked = node.query(vec![id], CLIENT_URL_QUERY.into(), Vec::new(), QUERY_TIME);
    let answers = asked.await.unwrap_or_default();
    answers.iter().any(|it| it.payload == Err(NoAnswer::Nobody))
}
