//! Kept: a record of the log, in memory or only on disk.
//!
//! The log can be as large as the state, and its old records are rarely read: at a start, and for a
//! follower that was away. So memory keeps only their *spots*, of 32 bytes each. A spot keeps its
//! file open, and stays readable if another process removes the file.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use dui_disk::Disk;
use dui_disk::placed::ReadAt;

use crate::codec::decode_entry;
use crate::record::Record;
use crate::types::{Entry, LogId};

/// A record of the log.
#[derive(Clone, Debug)]
pub(super) enum Kept {
    Recent(Box<Recent>),
    Old(Spot),
}

#[derive(Clone, Debug)]
pub(super) struct Recent {
    pub(super) record: Record,
    /// The first reader takes this. Normally that is the state machine, and no other follows.
    pub(super) decoded: Option<Arc<Entry>>,
    /// `None` until the record is durable.
    pub(super) spot: Option<Spot>,
}

/// Where a record is on disk.
#[derive(Clone, Debug)]
pub(super) struct Spot {
    run: Arc<Run>,
    index: u64,
    /// The offset of the frame in the file.
    frame: u64,
    /// The offset of the record in the frame's body.
    start: u32,
    length: u32,
}

/// What the records of one leader in one file share.
#[derive(Debug)]
struct Run {
    file: Arc<dyn ReadAt>,
    salt: u128,
    first: LogId,
}

/// Makes the spots of one file.
#[derive(Debug)]
pub(super) struct Spots {
    /// If the file cannot be opened for reading, its records stay in memory.
    file: Option<Arc<dyn ReadAt>>,
    salt: u128,
    run: Option<Arc<Run>>,
}

/// A record that was taken from the log. It is read and decoded outside of the lock.
pub(super) enum Taken {
    Decoded(Arc<Entry>),
    Encoded(Bytes),
    Old(Spot),
}

/// Reads records. It keeps the last frame, which often has the next record too.
#[derive(Default)]
pub(super) struct Reader {
    /// The salt of the frame's file, and the frame's offset.
    place: Option<(u128, u64)>,
    body: Bytes,
}

impl Kept {
    pub(super) fn id(&self) -> LogId {
        match self {
            Self::Recent(recent) => recent.record.id,
            Self::Old(spot) => spot.id(),
        }
    }

    /// The size of the encoded record.
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Recent(recent) => recent.record.bytes.len(),
            Self::Old(spot) => spot.length as usize,
        }
    }

    /// The memory that becomes free if only the spot is kept.
    pub(super) fn memory(&self) -> usize {
        match self {
            Self::Recent(_) => size_of::<Recent>() + self.len(),
            Self::Old(_) => 0,
        }
    }

    /// The record, or where to read it.
    pub(super) fn record(&self) -> Result<Record, Spot> {
        match self {
            Self::Recent(recent) => Ok(recent.record.clone()),
            Self::Old(spot) => Err(spot.clone()),
        }
    }

    /// The file that this record keeps open.
    pub(super) fn file(&self) -> Option<&Arc<dyn ReadAt>> {
        let spot = match self {
            Self::Recent(recent) => recent.spot.as_ref()?,
            Self::Old(spot) => spot,
        };
        Some(&spot.run.file)
    }

    pub(super) fn take(&mut self) -> Taken {
        match self {
            Self::Recent(recent) => match recent.decoded.take() {
                Some(entry) => Taken::Decoded(entry),
                None => Taken::Encoded(recent.record.bytes.clone()),
            },
            Self::Old(spot) => Taken::Old(spot.clone()),
        }
    }
}

impl Spot {
    pub(super) fn id(&self) -> LogId {
        LogId::new(self.run.first.leader_id, self.index)
    }
}

impl Spots {
    pub(super) fn of(disk: &dyn Disk, name: &str, salt: u128) -> Self {
        let file = disk.open(name).inspect_err(|error| {
            tracing::warn!(target: "dui", event = "managers_log_in_memory", file = name, %error);
        });
        Self {
            file: file.ok().map(Arc::from),
            salt,
            run: None,
        }
    }

    /// The spot of a record whose bytes end at `end` in the body of `frame`.
    pub(super) fn at(&mut self, id: LogId, frame: u64, end: usize, length: usize) -> Option<Spot> {
        let file = self.file.as_ref()?;
        self.run.take_if(|run| run.first.leader_id != id.leader_id);
        let run = self.run.get_or_insert_with(|| {
            Arc::new(Run {
                file: file.clone(),
                salt: self.salt,
                first: id,
            })
        });
        Some(Spot {
            run: run.clone(),
            index: id.index,
            frame,
            start: (end - length).try_into().ok()?,
            length: length.try_into().ok()?,
        })
    }
}

impl Reader {
    pub(super) fn entry(&mut self, taken: Taken) -> io::Result<Entry> {
        let bytes = match taken {
            Taken::Decoded(entry) => return Ok(Arc::unwrap_or_clone(entry)),
            Taken::Encoded(bytes) => bytes,
            Taken::Old(spot) => self.bytes(&spot)?,
        };
        decode_entry(bytes).map_err(io::Error::other)
    }

    pub(super) fn record(&mut self, kept: Result<Record, Spot>) -> io::Result<Record> {
        kept.or_else(|spot| {
            let bytes = self.bytes(&spot)?;
            Ok(Record::of(
                &self.entry(Taken::Encoded(bytes.clone()))?,
                bytes,
            ))
        })
    }

    fn bytes(&mut self, spot: &Spot) -> io::Result<Bytes> {
        let Run { file, salt, .. } = &*spot.run;
        if self.place != Some((*salt, spot.frame)) {
            self.body = file.frame(*salt, spot.frame)?.into();
            self.place = Some((*salt, spot.frame));
        }
        let start = spot.start as usize;
        let bytes = self.body.get(start..start + spot.length as usize);
        Ok(self
            .body
            .slice_ref(bytes.ok_or(io::ErrorKind::UnexpectedEof)?))
    }
}
