//! Restore: reads a log from its files.
//!
//! The files have consecutive numbers. The store removes old files in ascending order. But a crash
//! can undo some of these removals, and leave a gap in the numbers. All files before such a gap are
//! obsolete.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;

use dui_disk::{Disk, ReadError};

use super::error::StoreError;
use super::file::{self, FORMAT, WHOLE};
use super::held::{Change, Held};
use super::writer::{Older, bodies_of};

/// A log that was read from disk, and the contents of its newest file. The store rewrites the
/// newest file before it uses the log.
#[derive(Debug)]
pub(super) struct Restored {
    pub(super) held: Held,
    /// The files before the newest one.
    pub(super) older: VecDeque<Older>,
    pub(super) number: u64,
    pub(super) kind: u32,
    /// The bodies of all frames in the newest file.
    pub(super) bodies: Vec<Vec<u8>>,
}

impl Restored {
    /// A log that is in memory, but not on disk yet. It will be written to one new file with this
    /// sequence number.
    pub(super) fn in_one_file(held: Held, number: u64) -> Self {
        Self {
            bodies: bodies_of(&held),
            held,
            older: VecDeque::new(),
            number,
            kind: WHOLE,
        }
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
            bodies: Vec::new(),
        };
        while let Some((number, name, kind, frames)) = files.pop() {
            let is_newest = number == newest;
            let read = file::read(frames, is_newest, |body| {
                if is_newest {
                    log.bodies.push(body.to_vec());
                }
                Change::decode_each(body, |change, bytes| {
                    log.held.apply(change, bytes).map(drop)
                })
            });
            let torn = read.map_err(|error| failed(name, error))?;
            if torn > 0 {
                tracing::warn!(
                    target: "dui", event = "managers_log_cut",
                    file = %dir.join(name).display(), bytes = torn,
                    reason = "the node or its host ended while this was written; it was never acknowledged",
                );
            }
            if is_newest {
                log.kind = kind;
            } else {
                log.older.push_back(Older::new(name.to_owned(), &log.held));
            }
        }
        Ok(log)
    }
}
