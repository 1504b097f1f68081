//! Backup: a file that contains the replicated state of the managers, and the shared entries.
//!
//! ```text
//!   magic 8 · version 4 · zeros 4 · length 8 · check 32 (BLAKE3 of all else) · body
//! ```
//!
//! In version 1, the body ends with the state. In version 2, the shared entries follow it, each as
//! `length 4 · entry`.
//!
//! The file contains neither the Raft log nor the list of voters. A restore creates a new Raft
//! group, which has its own log and its own voters.
//!
//! A state can be gigabytes in size. So the file is written and read in pieces, and is never in
//! memory as a whole. The header comes first, but it contains the length and the checksum of the
//! file. So the state is encoded three times: to compute the length, to compute the checksum, and
//! to write the file.

mod shared;

use std::iter;
use std::sync::Arc;

use dui_core::{ClusterName, Entry};
use prost::Message;
use prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field,
};

use crate::ids::ClusterId;
use crate::state::format::{BadRecord, cluster_in, clusters_out, whole};
use crate::state::{self, State};

const MAGIC: &[u8; 8] = b"duibckup";
/// The newest version of the backup format that dui can read.
pub const VERSION: u32 = 2;
/// The version without shared entries, which all releases read.
const STATE_ONLY: u32 = 1;
const CHECK: std::ops::Range<usize> = 24..56;
/// The Protobuf field number of the state. The state is the last field of the body.
const STATE: u32 = 5;
/// An encoded Raft configuration without voters. A backup encodes the state in the snapshot
/// format, and this format requires a configuration.
const NO_VOTERS: &[u8] = &[0x12, 6, 0x12, 4, 0x12, 0, 0x1a, 0];
/// The largest offset, in bytes, at which the state can begin in a backup file.
const HEAD_BYTES_MAX: usize = 4 << 10;

/// A copy of the replicated state of a cluster's managers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    /// The name of the cluster.
    pub name: ClusterName,
    /// The id of the cluster.
    pub cluster: ClusterId,
    /// When the backup was made, in ms since the Unix epoch.
    pub made_ms: u64,
    /// What the managers agreed on.
    pub state: State,
}

/// Why a file cannot be restored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadBackup {
    /// The file is not a backup.
    #[error("this is no backup of dui: pass a file that \"dui backup\" has written")]
    Foreign,
    /// A newer dui has written the file.
    #[error("this backup has format {found}, this dui reads up to {VERSION}: upgrade it")]
    Newer {
        /// The format version of the file.
        found: u32,
    },
    /// The length of the file differs from the length in its header.
    #[error("this backup has {found} bytes instead of {wanted}: take another copy")]
    Length {
        /// The length in the header.
        wanted: u64,
        /// The actual length.
        found: u64,
    },
    /// The checksum does not match.
    #[error("this backup is damaged: its checksum is wrong; take another copy")]
    Damaged,
    /// The checksum is correct, but this version of dui cannot decode a part of the file.
    #[error("this backup cannot be read: {}", .0.0)]
    Unknown(BadRecord),
}

/// The fields before the state.
#[derive(Clone, PartialEq, Message)]
struct Proto {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(bytes = "vec", tag = "2")]
    cluster: Vec<u8>,
    #[prost(uint64, tag = "3")]
    made_ms: u64,
    /// The revision of the state. It is repeated here, so that a tool can read it without decoding
    /// the state.
    #[prost(uint64, tag = "4")]
    revision: u64,
}

impl Backup {
    /// Returns the bytes of the backup file, in pieces. The iterator encodes each piece on demand.
    /// For a million entries, the iteration takes seconds. Most of this time passes before the
    /// first piece is returned. So run the iterator on another thread.
    pub fn pieces(self) -> impl Iterator<Item = Vec<u8>> + Send {
        self.pieces_with(None)
    }

    /// The same, for a file that also has shared entries.
    #[doc(hidden)]
    pub fn pieces_with(self, shared: Option<Vec<Entry>>) -> impl Iterator<Item = Vec<u8>> + Send {
        let version = if shared.is_some() {
            VERSION
        } else {
            STATE_ONLY
        };
        let shared: Arc<[Entry]> = shared.unwrap_or_default().into();
        let rest = self.encoded_state().chain(shared::pieces(shared.clone()));
        iter::once_with(move || self.head(version, shared)).chain(rest)
    }

    /// Encodes the backup as the bytes of a file.
    pub fn encode(&self) -> Vec<u8> {
        let pieces: Vec<_> = self.clone().pieces().collect();
        pieces.concat()
    }

    /// Decodes a backup from the bytes of a file. Its shared entries are left out.
    ///
    /// # Errors
    /// [`BadBackup`], if the file is not a valid backup.
    pub fn decode(bytes: &[u8]) -> Result<Self, BadBackup> {
        let mut file = Loading::default();
        file.read(bytes);
        file.finish()
    }

    /// Encodes the part of the file that comes before the replicated state.
    fn head(&self, version: u32, shared: Arc<[Entry]>) -> Vec<u8> {
        let state_bytes: usize = self.encoded_state().map(|piece| piece.len()).sum();
        let mut fields = Proto {
            name: self.name.as_str().into(),
            cluster: clusters_out(&[self.cluster]),
            made_ms: self.made_ms,
            revision: self.state.revision(),
        }
        .encode_to_vec();
        encode_key(STATE, WireType::LengthDelimited, &mut fields);
        encode_varint(state_bytes as u64, &mut fields);

        let mut head = MAGIC.to_vec();
        head.extend(version.to_be_bytes());
        head.extend([0; 4]);
        head.extend(((fields.len() + state_bytes + shared::length(&shared)) as u64).to_be_bytes());
        let mut hasher = blake3::Hasher::new();
        hasher.update(&head).update(&fields);
        for piece in self.encoded_state().chain(shared::pieces(shared)) {
            hasher.update(&piece);
        }
        head.extend(hasher.finalize().as_bytes());
        head.extend(fields);
        head
    }

    fn encoded_state(&self) -> impl Iterator<Item = Vec<u8>> + Send + use<> {
        iter::once(NO_VOTERS.to_vec()).chain(self.state.pieces())
    }
}

/// Whether a file that begins with these bytes is a backup. It takes 8 bytes to tell.
pub fn is_backup(beginning: &[u8]) -> bool {
    beginning.starts_with(MAGIC)
}

/// Reads a backup from a file, piece by piece. If the file is not a valid backup, the error is
/// reported at the end, by [`Self::finish`].
#[derive(Debug, Default)]
pub struct Loading {
    /// The first bytes of the file, up to the Protobuf field that holds the state.
    head: Vec<u8>,
    /// The number of bytes that were read.
    length: u64,
    /// The decoder for the state. `None` until the start of the state has been read.
    body: Option<Body>,
}

/// The decoded state and the running checksum of the bytes that have been read so far.
#[derive(Debug)]
struct Body {
    hasher: blake3::Hasher,
    state: Result<state::Loading, BadRecord>,
    state_bytes_left: u64,
    shared: shared::Loading,
}

impl Body {
    fn read(&mut self, piece: &[u8]) {
        self.hasher.update(piece);
        let (piece, rest) = piece.split_at(self.state_bytes_left.min(piece.len() as u64) as usize);
        self.state_bytes_left -= piece.len() as u64;
        self.shared.read(rest);
        if let Ok(state) = &mut self.state
            && let Err(bad) = state.read(piece)
        {
            self.state = Err(bad);
        }
    }
}

impl Loading {
    /// Reads the next piece of the file. The caller can split the file at any offsets.
    pub fn read(&mut self, piece: &[u8]) {
        self.length += piece.len() as u64;
        if let Some(body) = &mut self.body {
            return body.read(piece);
        }
        let room = HEAD_BYTES_MAX - self.head.len();
        let (beginning, rest) = piece.split_at(piece.len().min(room));
        self.head.extend_from_slice(beginning);
        let Some((field, content, state_bytes_left)) = place_of_state(&self.head) else {
            return;
        };
        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.head[..CHECK.start]);
        hasher.update(&self.head[CHECK.end..content]);
        let mut body = Body {
            hasher,
            state: Ok(state::Loading::default()),
            state_bytes_left,
            shared: shared::Loading::default(),
        };
        body.read(&self.head[content..]);
        body.read(rest);
        self.head.truncate(field);
        self.body = Some(body);
    }

    /// Returns the cluster name and the revision of the backup. Returns `None` if `read` has not
    /// yet received these fields and the start of the state.
    pub fn title(&self) -> Option<(String, u64)> {
        self.body.as_ref()?;
        let fields = Proto::decode(self.head.get(CHECK.end..)?).ok()?;
        Some((fields.name, fields.revision))
    }

    /// The id of the cluster, and the time of the backup. `None` until the header is read.
    #[doc(hidden)]
    pub fn origin(&self) -> Option<(ClusterId, u64)> {
        self.body.as_ref()?;
        let fields = Proto::decode(self.head.get(CHECK.end..)?).ok()?;
        Some((cluster_in(&fields.cluster).ok()?, fields.made_ms))
    }

    /// The revision of the consistent entries. `None` until their beginning is read, and if no
    /// client has ever written one.
    pub fn entries_revision(&self) -> Option<i64> {
        self.body.as_ref()?.state.as_ref().ok()?.entries_revision()
    }

    /// Whether the header announces shared entries.
    #[doc(hidden)]
    pub fn has_shared(&self) -> bool {
        self.head
            .get(8..12)
            .is_some_and(|version| *version > STATE_ONLY.to_be_bytes()[..])
    }

    /// Whether the whole state is read.
    #[doc(hidden)]
    pub fn has_state(&self) -> bool {
        self.body
            .as_ref()
            .is_some_and(|it| it.state_bytes_left == 0)
    }

    /// The length of the whole file, as its header states it.
    pub fn announced_bytes(&self) -> Option<u64> {
        let length = self.head.get(16..)?.first_chunk()?;
        Some(u64::from_be_bytes(*length).saturating_add(CHECK.end as u64))
    }

    /// Returns the backup. Call this after the last piece.
    ///
    /// # Errors
    /// [`BadBackup`], if the file is not a valid backup.
    pub fn finish(self) -> Result<Backup, BadBackup> {
        Ok(self.finish_with_shared()?.0)
    }

    /// The same, with the shared entries of the file.
    #[doc(hidden)]
    pub fn finish_with_shared(self) -> Result<(Backup, Vec<Entry>), BadBackup> {
        let Self { head, length, body } = self;
        if !head.starts_with(MAGIC) {
            return Err(BadBackup::Foreign);
        }
        let cut = |wanted: u64| BadBackup::Length {
            wanted,
            found: length,
        };
        let (header, fields) = head
            .split_at_checked(CHECK.end)
            .ok_or(cut(CHECK.end as u64))?;
        let number = |range: std::ops::Range<usize>| {
            let bytes = header[range].iter();
            bytes.fold(0, |number, byte| number << 8 | u64::from(*byte))
        };
        let version = number(8..12) as u32;
        if version > VERSION {
            return Err(BadBackup::Newer { found: version });
        }
        let wanted = number(16..24).saturating_add(CHECK.end as u64);
        if wanted != length {
            return Err(cut(wanted));
        }
        // Every backup has a state field. If `read` did not find this field, the bytes
        // before the field are damaged.
        let body = body.ok_or(BadBackup::Damaged)?;
        if header[CHECK] != *body.hasher.finalize().as_bytes() {
            return Err(BadBackup::Damaged);
        }
        let unknown = |what| BadBackup::Unknown(BadRecord(what));
        let fields: Proto = whole(fields).map_err(BadBackup::Unknown)?;
        let cluster = cluster_in(&fields.cluster).map_err(BadBackup::Unknown)?;
        let name = fields.name.parse();
        let state = body.state.and_then(state::Loading::finish);
        let state = state.map_err(BadBackup::Unknown)?;
        if state.decision() != Some(crate::bootstrap::Decision::Created) {
            return Err(unknown("the state of a cluster that was never formed"));
        }
        let backup = Backup {
            name: name.map_err(|_| unknown("no name of a cluster"))?,
            cluster,
            made_ms: fields.made_ms,
            state,
        };
        Ok((
            backup,
            body.shared
                .finish()
                .ok_or(unknown("a shared entry of an unknown form"))?,
        ))
    }
}

/// Returns the offset of the state field, and the offset and the length of its value.
/// Returns `None` if `head` ends before the state. Also returns `None` if the file is not a backup.
/// This prevents the caller from loading such a file into memory.
fn place_of_state(head: &[u8]) -> Option<(usize, usize, u64)> {
    if !head.starts_with(MAGIC) {
        return None;
    }
    let mut rest = head.get(CHECK.end..)?;
    loop {
        let field = head.len() - rest.len();
        let (number, kind) = decode_key(&mut rest).ok()?;
        if (number, kind) == (STATE, WireType::LengthDelimited) {
            let length = decode_varint(&mut rest).ok()?;
            return Some((field, head.len() - rest.len(), length));
        }
        skip_field(kind, number, &mut rest, DecodeContext::default()).ok()?;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_core::NodeId;
    use dui_kv::{Change, PutRequest};

    use super::*;
    use crate::bootstrap::Decision;
    use crate::rpc::{Request, Response};
    use crate::state::{Command, ViewMember};

    fn backup() -> Backup {
        let mut state = State::default();
        for command in [
            Command::Decide {
                decision: Decision::Created,
                base: 5,
            },
            Command::Demote {
                manager: NodeId(3),
                demoted: true,
            },
            Command::View {
                joined: vec![ViewMember {
                    id: NodeId(3),
                    name: "cy".into(),
                    address: "127.0.0.1:7783".into(),
                    manager: true,
                }],
                gone: Vec::new(),
            },
        ] {
            state.apply(&command);
        }
        Backup {
            name: "green".parse().unwrap(),
            cluster: ClusterId(9),
            made_ms: 1_000,
            state: state.continued(NodeId(1), ClusterId(8), 1_000),
        }
    }

    /// A backup that is so large that its entries are encoded in several pieces.
    fn large() -> Backup {
        let mut backup = backup();
        for number in 0..5 {
            let put = PutRequest {
                key: vec![number],
                value: vec![number; 200 << 10],
                ..PutRequest::default()
            };
            let change = Some(Change::Put(put));
            let command = dui_kv::Command { now_ms: 1, change };
            backup.state.apply(&Command::Kv(command));
        }
        backup
    }

    #[test]
    fn a_backup_is_decoded_as_it_was_encoded() {
        assert_eq!(Backup::decode(&backup().encode()), Ok(backup()));
    }

    #[test]
    fn a_file_is_read_in_pieces_of_any_size() {
        for backup in [backup(), large()] {
            let file = backup.encode();
            for size in [7, 56, 57, 100, 5_000, 300_000, file.len()] {
                let mut loading = Loading::default();
                file.chunks(size).for_each(|piece| loading.read(piece));
                let title = ("green".to_owned(), backup.state.revision());
                assert_eq!(loading.title(), Some(title));
                let read = loading.finish().unwrap();
                assert!(read == backup, "in pieces of {size} bytes");
            }
        }
        assert!(large().pieces().all(|piece| piece.len() < 500_000));
    }

    fn with_shared(value_bytes: usize) -> (Vec<u8>, Vec<Entry>) {
        let version = dui_core::Version {
            timestamp: dui_core::Timestamp(7),
            origin: NodeId(3),
        };
        let value =
            |key| Entry::value_of(key, version, &vec![0x2a; value_bytes], Some(b"a/b"), None);
        let shared = vec![value("a"), Entry::tombstone("b", version), value("c")];
        (
            Vec::from_iter(backup().pieces_with(Some(shared.clone()))).concat(),
            shared,
        )
    }

    #[test]
    fn shared_entries_are_read_in_pieces_of_any_size() {
        for (value_bytes, size) in [(0, 1), (9, 7), (1 << 20, 5_000), (1 << 20, usize::MAX)] {
            let (file, shared) = with_shared(value_bytes);
            let mut loading = Loading::default();
            file.chunks(size).for_each(|piece| loading.read(piece));
            assert!(loading.has_shared());
            assert_eq!(loading.finish_with_shared(), Ok((backup(), shared)));
        }
    }

    /// The body of a backup as a single Protobuf message. Earlier versions of dui encoded
    /// the body in this way.
    #[derive(Clone, PartialEq, Message)]
    struct Whole {
        #[prost(string, tag = "1")]
        name: String,
        #[prost(bytes = "vec", tag = "2")]
        cluster: Vec<u8>,
        #[prost(uint64, tag = "3")]
        made_ms: u64,
        #[prost(uint64, tag = "4")]
        revision: u64,
        #[prost(bytes = "vec", tag = "5")]
        state: Vec<u8>,
    }

    #[test]
    fn the_bytes_are_those_of_earlier_versions() {
        for backup in [backup(), large()] {
            let body = Whole {
                name: "green".into(),
                cluster: clusters_out(&[backup.cluster]),
                made_ms: backup.made_ms,
                revision: backup.state.revision(),
                state: [NO_VOTERS, &backup.state.encode()].concat(),
            }
            .encode_to_vec();
            let length = (body.len() as u64).to_be_bytes();
            let start = [&b"duibckup\0\0\0\x01\0\0\0\0"[..], &length].concat();
            let check = blake3::hash(&[&start[..], &body].concat());
            let file = [&start[..], check.as_bytes(), &body].concat();
            assert!(backup.encode() == file);
        }
    }

    #[test]
    fn a_large_file_that_is_no_backup_takes_no_memory() {
        let mut loading = Loading::default();
        // 0x2a is the Protobuf key of the state field. These bytes must not be read as a
        // state, because the file does not start with `MAGIC`.
        loading.read(&[0x2a; 100_000]);
        assert!(loading.body.is_none() && loading.head.len() <= HEAD_BYTES_MAX);
        assert_eq!(loading.finish(), Err(BadBackup::Foreign));
    }

    #[test]
    fn a_flipped_bit_or_a_missing_byte_is_refused() {
        let (good, _) = with_shared(9);
        for place in 0..good.len() {
            let mut bad = good.clone();
            bad[place] ^= 4;
            assert!(Backup::decode(&bad).is_err(), "byte {place}");
            assert!(Backup::decode(&good[..place]).is_err(), "cut at {place}");
        }
        let longer = [&good[..], &[0]].concat();
        assert!(matches!(
            Backup::decode(&longer),
            Err(BadBackup::Length { .. })
        ));
    }

    #[test]
    fn a_backup_request_and_its_response_are_decoded_as_they_were_encoded() {
        let asked = |request: Request| Request::decode(&request.encode());
        let here = ClusterId(9);
        assert!(matches!(asked(Request::Backup(here)), Ok(Request::Backup(id)) if id == here));
        assert!(matches!(asked(Request::Origins(here)), Ok(Request::Origins(id)) if id == here));
        let answered = |answer: Response| Response::decode(&answer.encode());
        let file = backup().encode();
        let copied = answered(Response::Backup(file.clone()));
        assert!(matches!(copied, Ok(Response::Backup(bytes)) if bytes == file));
        for origins in [vec![], vec![ClusterId(7), here]] {
            let reported = answered(Response::Origins(origins.clone()));
            assert!(matches!(reported, Ok(Response::Origins(ids)) if ids == origins));
        }
    }

    #[test]
    fn a_refusal_says_what_is_wrong() {
        let good = backup().encode();
        let why = |bytes: &[u8]| Backup::decode(bytes).unwrap_err().to_string();
        assert!(why(b"PK\x03\x04 something else").contains("no backup of dui"));
        assert!(why(&good[..good.len() - 1]).contains("take another copy"));
        let mut damaged = good.clone();
        *damaged.last_mut().unwrap() ^= 1;
        assert!(why(&damaged).contains("checksum"));
        let mut newer = good;
        newer[11] = 7;
        assert!(why(&newer).contains("format 7"));
    }
}
