//! Restore: reads a log from its files.
//!
//! The files have consecutive numbers. The store removes old files in ascending order. But a crash
//! can undo some of these removals, and leave a gap in the numbers. All files before such a gap are
//! obsolete.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::Path;
use std::sync::Arc;

use dui_disk::placed::after_frame;
use dui_disk::{Disk, HEADER_BYTES, ReadError};

use super::end::End;
use super::error::{StoreError, failed_at};
use super::file::{self, FORMAT, WHOLE};
use super::format::StoreFormat;
use super::held::{Change, Held};
use super::kept::{Spot, Spots};
use super::writer::{Older, bodies_of};
use crate::bugs::CopyBug;
use crate::types::Entry;

/// A log that was read from disk, and the contents of its newest file. The store rewrites the
/// newest file before it uses the log.
#[derive(Debug)]
pub(super) struct Restored {
    pub(super) held: Held,
    /// The files before the newest one.
    pub(super) older: VecDeque<Older>,
    pub(super) number: u64,
    pub(super) kind: u32,
    pub(super) format: StoreFormat,
    /// The bodies of all frames in the newest file.
    pub(super) bodies: Vec<Vec<u8>>,
}

impl Restored {
    /// A log that is in memory, but not on disk yet. It will be written to one new file with this
    /// sequence number.
    pub(super) fn in_one_file(held: Held, number: u64) -> io::Result<Self> {
        Ok(Self {
            bodies: bodies_of(&held)?,
            held,
            older: VecDeque::new(),
            number,
            kind: WHOLE,
            format: StoreFormat::default(),
        })
    }

    /// Notes the spots of the records in the newest file, after that file has been rewritten.
    pub(super) fn note_rewritten(&mut self, spots: &mut Spots) -> io::Result<()> {
        let mut frame = HEADER_BYTES as u64;
        for body in self.bodies.drain(..) {
            let found = read_frame(&body, &mut frame, spots, |_| Ok(()));
            self.held.note_spots(found.map_err(io::Error::other)?);
        }
        self.held.shed();
        Ok(())
    }

    /// Reads the log from its files. `names` maps each sequence number to a file name.
    pub(super) fn read(
        disk: &dyn Disk,
        dir: &Path,
        names: &BTreeMap<u64, &str>,
    ) -> Result<Self, StoreError> {
        let failed = |name: &str, error: ReadError| StoreError::of(&dir.join(name), &FORMAT, error);
        let newest = names.keys().next_back().copied().unwrap_or_default();
        let name = names.get(&newest);
        if name.is_some_and(|name| file::is_followed(name)) {
            return Err(StoreError::Damaged {
                file: dir.join(file::name_of(newest + 1)),
                offset: 0,
                what: "it is missing, and the last votes with it",
            });
        }
        let mut files = Vec::new();
        let in_a_row = (0..=newest).rev();
        for (number, name) in in_a_row.map_while(|number| names.get_key_value(&number)) {
            let frames = file::open(disk, name).map_err(|error| failed(name, error))?;
            let kind = frames.header().kind;
            files.push((*number, *name, kind, frames));
            if kind == WHOLE {
                break;
            }
        }

        let mut log = Self {
            held: Held::default(),
            older: VecDeque::new(),
            number: newest,
            kind: WHOLE,
            format: StoreFormat::default(),
            bodies: Vec::new(),
        };
        let end = End::read(disk).map_err(failed_at(dir))?;
        while let Some((number, name, kind, mut frames)) = files.pop() {
            let is_newest = number == newest;
            let mut spots = Spots::of(disk, name, frames.header().salt);
            let mut frame = frames.offset();
            let read = file::read(&mut frames, is_newest, |body| {
                if is_newest {
                    log.bodies.push(body.to_vec());
                }
                let apply = |change| log.held.apply(change).map(drop);
                let found = read_frame(body, &mut frame, &mut spots, apply)?;
                log.held.note_spots(found);
                Ok(())
            });
            let torn = read.map_err(|error| failed(name, error))?;
            if is_newest && Some((number, frames.offset())) < end && !CopyBug::TrustedTail.is_made()
            {
                let what = "records that were acknowledged are missing or unreadable from there on";
                return Err(failed(name, frames.damaged(what).into()));
            }
            if torn > 0 {
                tracing::warn!(
                    target: "dui", event = "managers_log_cut",
                    file = %dir.join(name).display(), bytes = torn,
                    reason = "the node or its host ended while this was written; it was never acknowledged",
                );
            }
            if is_newest {
                log.kind = kind;
                log.format = StoreFormat::of(frames.version());
            } else {
                log.older.push_back(Older::new(name.to_owned(), &log.held));
            }
        }
        Ok(log)
    }
}

/// Passes each change of the frame at `offset` to `take`, and moves `offset` to the next frame.
/// Returns the spots of the frame's records.
fn read_frame(
    body: &[u8],
    offset: &mut u64,
    spots: &mut Spots,
    mut take: impl FnMut(Change) -> Result<(), &'static str>,
) -> Result<Vec<Spot>, &'static str> {
    let (mut end, mut found) = (0, Vec::new());
    Change::decode_each(body, |change, bytes| {
        end += bytes;
        if let Change::Append(record, _) = &change {
            found.extend(spots.at(record.id, *offset, end, record.bytes.len()));
        }
        take(change)
    })?;
    *offset = after_frame(*offset, body);
    Ok(found)
}

/// Reads what it can of a damaged log: the records by their index, and the last index that is known
/// to be committed. Each file is read up to its first damage, so the records can have gaps.
pub(crate) fn remains(disk: &dyn Disk) -> io::Result<(BTreeMap<u64, Arc<Entry>>, u64)> {
    let (mut records, mut committed) = (BTreeMap::new(), 0);
    for name in file::files_in(&disk.list()?).values() {
        let mut take = |change, _| {
            match change {
                Change::Append(_, Some(entry)) => drop(records.insert(entry.log_id.index, entry)),
                Change::TruncateAfter(last) => {
                    drop(records.split_off(&last.map_or(0, |last| last + 1)))
                }
                Change::Committed(Some(id)) => committed = id.index,
                _ => {}
            }
            Ok(())
        };
        let read = file::open(disk, name)
            .and_then(|mut frames| frames.each(None, |body| Change::decode_each(body, &mut take)));
        if let Err(ReadError::Io(error)) = read {
            return Err(error);
        }
    }
    Ok((records, committed))
}
