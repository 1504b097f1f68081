//! Record file: stores a manager's bootstrap record. The record contains the promises that this
//! manager made to other managers during the creation of the cluster.
//!
//! The record is one small file next to the node's state file. Each change replaces the whole file.
//! The file contains the id of the node that wrote it. A starting node might find the id of another
//! node in the file. Or the file might be missing, although the state file says that a record was
//! written. In both cases, the promises of this node are unknown. So the node must get a new id,
//! and start with an empty record.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use dui_core::NodeId;
use dui_disk::{Directory, is_there};
use dui_managers::bootstrap::{Proposal, Record};
use dui_managers::ids::ClusterId;
pub(crate) use dui_managers::manager::Written;
use dui_raft::store;
use prost::Message;

use crate::storage::Store;

/// The largest size of a record file that this node reads, in bytes. A real record is much smaller,
/// because it has at most a few thousand ids.
const RECORD_BYTES_MAX: u64 = 16 << 20;

const FILE: &str = "founding";
const RAFT: &str = "raft";
/// The name of the file that marks a reset. If this file exists, the node gets a new id
/// at its next start.
const GIVEN_UP: &str = "reset";
const MAGIC: &[u8; 8] = b"duifound";
const CHECK_BYTES: usize = 16;

#[derive(Clone, PartialEq, Message)]
struct Proto {
    #[prost(bytes = "vec", tag = "1")]
    id: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    slot: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    slot_voters: Vec<u8>,
    /// The ids of the proposals that this manager will never accept. The ids are concatenated, 16
    /// bytes each.
    #[prost(bytes = "vec", tag = "4")]
    vetoed: Vec<u8>,
    #[prost(bytes = "vec", tag = "5")]
    abandoned: Vec<u8>,
    #[prost(bytes = "vec", tag = "6")]
    member: Vec<u8>,
    #[prost(bytes = "vec", tag = "7")]
    group: Vec<u8>,
}

/// Why this node cannot use the bootstrap record in its data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Lost {
    /// The record is missing, or another node wrote it.
    Record,
    /// The record is damaged.
    Damaged,
    /// The bootstrap record exists, but the data of its Raft group is missing.
    Group,
    /// An operator has asked for a reset.
    GivenUp,
}

impl Lost {
    /// The reason as a keyword for log messages.
    pub(crate) fn word(&self) -> &'static str {
        match self {
            Self::Record => "record",
            Self::Damaged => "damaged",
            Self::Group => "group",
            Self::GivenUp => "given_up",
        }
    }
}

/// The directory that contains a Raft group's data.
pub(crate) fn group_dir(dir: &Path, cluster: ClusterId) -> PathBuf {
    dir.join(group_name(cluster))
}

/// The directory that contains a Raft group's data, as a `Directory` value.
pub(crate) fn group_directory(store: &Store, cluster: ClusterId) -> Directory {
    Directory::inside(store.root(), group_name(cluster))
}

/// The directory that contains a Raft group's data. The path is relative to the node's data
/// directory.
fn group_name(cluster: ClusterId) -> PathBuf {
    Path::new(RAFT).join(cluster.to_string())
}

/// Writes the bootstrap record. The record is durable when this function returns.
///
/// # Errors
/// An error of the file system. It is then unknown whether the file contains the old record or the
/// new record.
pub(crate) fn write(store: &Store, id: NodeId, written: &Written) -> io::Result<()> {
    let Written { record, group } = written;
    let cluster = |cluster: &ClusterId| cluster.0.to_be_bytes();
    let one = |id: Option<&ClusterId>| id.map_or(Vec::new(), |id| cluster(id).to_vec());
    let many = |ids: &BTreeSet<ClusterId>| ids.iter().flat_map(cluster).collect();
    let slot = record.slot.as_ref();
    let body = Proto {
        id: id.to_bytes().into(),
        slot: one(slot.map(Proposal::id).as_ref()),
        slot_voters: slot
            .iter()
            .flat_map(|slot| slot.voters())
            .flat_map(|id| id.to_bytes())
            .collect(),
        vetoed: many(&record.vetoed),
        abandoned: many(&record.abandoned),
        member: one(record.member.as_ref()),
        group: one(group.as_ref()),
    }
    .encode_to_vec();
    let mut bytes = MAGIC.to_vec();
    bytes.extend(&blake3::hash(&body).as_bytes()[..CHECK_BYTES]);
    bytes.extend(body);
    store.replace(FILE, bytes)
}

/// Reads the record that the node `id` has written.
///
/// # Errors
/// The outer `Result` is an error if the file system fails. The inner `Result` is the error
/// [`Lost`] if the record cannot be used.
pub(crate) fn read(store: &Store, id: NodeId) -> io::Result<Result<Written, Lost>> {
    let Some(bytes) = store.read(FILE, RECORD_BYTES_MAX)? else {
        return Ok(Err(Lost::Record));
    };
    let Some((owner, written)) = decode(&bytes) else {
        return Ok(Err(Lost::Damaged));
    };
    if owner != id {
        return Ok(Err(Lost::Record));
    }
    if let Some(group) = written.group
        && !store::is_in(&group_dir(store.dir(), group))?
    {
        return Ok(Err(Lost::Group));
    }
    Ok(Ok(written))
}

/// Removes the temporary files that a crash left in the directory of this Raft group. Returns how
/// many there were. Call this only before the group starts.
///
/// # Errors
/// An error of the file system.
pub(crate) fn remove_unfinished(store: &Store, group: ClusterId) -> io::Result<usize> {
    store::remove_unfinished(&group_directory(store, group))
}

/// Renames the bootstrap record and the Raft data in this directory, because they belong to an
/// earlier node id. These files must not be used again, but they are not deleted.
///
/// # Errors
/// An error of the file system.
pub(crate) fn put_aside(dir: &Path, stamp_ms: u64) -> io::Result<()> {
    rename_as_lost(dir, FILE, stamp_ms)?;
    rename_as_lost(dir, RAFT, stamp_ms)
}

/// Renames the directory of a Raft group after this node has left the group. Does nothing if the
/// directory does not exist.
///
/// # Errors
/// An error of the file system.
pub(crate) fn put_group_aside(dir: &Path, cluster: ClusterId, stamp_ms: u64) -> io::Result<()> {
    rename_as_lost(&dir.join(RAFT), &cluster.to_string(), stamp_ms)
}

/// Appends `.lost-STAMP` to the name of a file or directory in `dir`. Does nothing if `name` does
/// not exist.
fn rename_as_lost(dir: &Path, name: &str, stamp_ms: u64) -> io::Result<()> {
    match std::fs::rename(dir.join(name), dir.join(format!("{name}.lost-{stamp_ms}"))) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Creates the marker file `GIVEN_UP`, which makes the node take a new id at its next start. The
/// file is durable when this function returns.
///
/// # Errors
/// An error of the file system.
pub(crate) fn give_up(store: &Store) -> io::Result<()> {
    let why = "The next start makes this a new node.\n";
    store.replace(GIVEN_UP, why.into())
}

/// Whether the directory contains the file that marks a reset. If so, the node must get a new id.
///
/// # Errors
/// An error of the file system. After an error, it is unknown whether the file exists.
pub(crate) fn is_given_up(dir: &Path) -> io::Result<bool> {
    is_there(&dir.join(GIVEN_UP))
}

/// Removes the file that marks a reset of this node. The caller must already have stored the node's
/// new id.
///
/// # Errors
/// An error of the file system. After such an error, the node gets a new id again at its next
/// start.
pub(crate) fn begun_anew(store: &Store) -> io::Result<()> {
    store.remove(GIVEN_UP)
}

fn decode(bytes: &[u8]) -> Option<(NodeId, Written)> {
    let rest = bytes.strip_prefix(MAGIC)?;
    let (check, body) = rest.split_at_checked(CHECK_BYTES)?;
    if blake3::hash(body).as_bytes()[..CHECK_BYTES] != *check {
        return None;
    }
    let body = Proto::decode(body).ok()?;
    let cluster = |bytes: &[u8]| Some(ClusterId(u128::from_be_bytes(bytes.try_into().ok()?)));
    let one = |bytes: &[u8]| match bytes {
        [] => Some(None),
        bytes => cluster(bytes).map(Some),
    };
    let many = |bytes: &[u8]| bytes.chunks(16).map(cluster).collect::<Option<_>>();
    let slot = match one(&body.slot)? {
        None => None,
        Some(id) => {
            let voters = body.slot_voters.chunks(16).map(NodeId::from_slice);
            Some(Proposal::received(id, voters.collect::<Option<Vec<_>>>()?)?)
        }
    };
    let written = Written {
        record: Record {
            slot,
            vetoed: many(&body.vetoed)?,
            abandoned: many(&body.abandoned)?,
            member: one(&body.member)?,
        },
        group: one(&body.group)?,
    };
    Some((NodeId::from_slice(&body.id)?, written))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    const ANN: NodeId = NodeId(1);
    const BO: NodeId = NodeId(2);

    fn written() -> Written {
        Written {
            record: Record {
                slot: Proposal::new("green", BTreeSet::from([ANN, BO]), 7),
                vetoed: BTreeSet::from([ClusterId(3), ClusterId(4)]),
                abandoned: BTreeSet::from([ClusterId(5)]),
                member: Some(ClusterId(6)),
            },
            group: Some(ClusterId(6)),
        }
    }

    fn open(dir: &Path) -> Store {
        Store::open(dir).unwrap().0
    }

    /// Creates the log of a Raft group.
    fn begin_group(dir: &Path) -> PathBuf {
        let group = group_dir(dir, ClusterId(6));
        std::fs::create_dir_all(&group).unwrap();
        store::open(Directory::new(&group)).unwrap();
        group
    }

    #[test]
    fn a_record_is_read_only_by_the_node_that_wrote_it() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path());
        begin_group(dir.path());
        for written in [Written::default(), written()] {
            write(&store, ANN, &written).unwrap();
            assert_eq!(read(&store, ANN).unwrap(), Ok(written));
            assert_eq!(read(&store, BO).unwrap(), Err(Lost::Record));
        }
    }

    #[test]
    fn a_missing_part_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path());
        assert_eq!(read(&store, ANN).unwrap(), Err(Lost::Record));
        write(&store, ANN, &written()).unwrap();
        assert_eq!(read(&store, ANN).unwrap(), Err(Lost::Group));
        // The directory exists, but the log with the votes is missing.
        std::fs::create_dir_all(group_dir(dir.path(), ClusterId(6))).unwrap();
        assert_eq!(read(&store, ANN).unwrap(), Err(Lost::Group));
        begin_group(dir.path());
        assert_eq!(read(&store, ANN).unwrap(), Ok(written()));
        put_aside(dir.path(), 9).unwrap();
        assert_eq!(read(&store, ANN).unwrap(), Err(Lost::Record));
        assert!(dir.path().join("founding.lost-9").exists());
    }

    /// A regression test: an earlier version treated each of these errors as a missing file.
    #[test]
    fn a_disk_error_does_not_count_as_a_missing_file() {
        use std::os::unix::fs::symlink;

        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path());
        let group = begin_group(dir.path());
        write(&store, ANN, &written()).unwrap();
        let aside = dir.path().join("aside");
        for name in [group, dir.path().join(RAFT), dir.path().join(FILE)] {
            // Replace the path with a symlink to itself, so that every access fails. `read` must
            // return this error, because it cannot know whether the file exists.
            std::fs::rename(&name, &aside).unwrap();
            symlink(&name, &name).unwrap();
            read(&store, ANN).unwrap_err();
            std::fs::remove_file(&name).unwrap();
            std::fs::rename(&aside, &name).unwrap();
        }
        assert_eq!(read(&store, ANN).unwrap(), Ok(written()));
        is_given_up(&dir.path().join(FILE)).unwrap_err();
    }

    #[test]
    fn a_group_is_moved_aside_and_a_reset_is_marked_once() {
        let dir = tempfile::tempdir().unwrap();
        let group = group_dir(dir.path(), ClusterId(6));
        std::fs::create_dir_all(&group).unwrap();
        for _ in 0..2 {
            put_group_aside(dir.path(), ClusterId(6), 9).unwrap();
            assert!(!group.exists());
        }
        let aside = format!("{}.lost-9", ClusterId(6));
        assert!(dir.path().join(RAFT).join(aside).exists());

        let store = open(dir.path());
        let given_up = || is_given_up(dir.path()).unwrap();
        assert!(!given_up());
        give_up(&store).unwrap();
        assert!(given_up());
        for _ in 0..2 {
            begun_anew(&store).unwrap();
            assert!(!given_up());
        }
    }

    #[test]
    fn a_flipped_bit_or_a_missing_byte_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        write(&open(dir.path()), ANN, &written()).unwrap();
        let good = std::fs::read(dir.path().join(FILE)).unwrap();
        for place in 0..good.len() {
            let mut bad = good.clone();
            bad[place] ^= 4;
            assert_eq!(decode(&bad), None, "byte {place}");
            assert_eq!(decode(&good[..place]), None, "cut at {place}");
        }
    }
}
