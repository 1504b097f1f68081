//! Spool: a large snapshot that goes to the disk while it arrives from another manager.

use std::{io, iter};

use dui_disk::placed::{ReadAt, after_frame};
use dui_disk::{HEADER_BYTES, unfinished};

use super::file::salt;
use super::snapshots::{ARRIVING, Snapshots, Writing};

/// A temporary file, which is removed when this is dropped. All methods block, and so does the drop.
#[derive(Debug)]
pub(crate) struct Spool {
    name: Temporary,
    writing: Writing,
    reading: Box<dyn ReadAt>,
}

#[derive(Debug)]
struct Temporary(Snapshots, String);

impl Spool {
    pub(crate) fn begin(snapshots: &Snapshots) -> io::Result<Self> {
        let name = Temporary(
            snapshots.clone(),
            unfinished(&format!("{ARRIVING}{:x}", salt())),
        );
        snapshots.attempt(|disk| {
            let (writing, reading) = (Writing::begin(disk, &name.1)?, disk.open(&name.1)?);
            Ok(Self {
                name,
                writing,
                reading,
            })
        })
    }

    /// Adds bytes. After the last ones, the disk has taken the whole file.
    pub(crate) fn push(&mut self, bytes: &[u8], are_last: bool) -> io::Result<()> {
        self.name.0.attempt(|disk| {
            self.writing.push(disk, bytes)?;
            if are_last {
                self.writing.file.sync()?;
                // Removed files can be written anew only while the entries are in memory.
                disk.check()?;
            }
            Ok(())
        })
    }

    /// Reads the bytes back. The caller stops at the first error.
    pub(crate) fn pieces(&self) -> impl Iterator<Item = io::Result<Vec<u8>>> {
        let (Writing { salt, end, .. }, mut offset) = (&self.writing, HEADER_BYTES as u64);
        iter::from_fn(move || {
            let read = || self.name.0.attempt(|_| self.reading.frame(*salt, offset));
            let piece = (offset < *end).then(read)?;
            Some(piece.inspect(|body| offset = after_frame(offset, body)))
        })
    }

    /// Makes this file the [prepared](Snapshots::prepare) snapshot.
    pub(crate) fn prepare(mut self, index: u64) -> io::Result<()> {
        self.name.0.adopt(index, &self.name.1, &mut self.writing)
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        // If the file cannot be removed now, it is removed at the next start.
        let _ = self.0.disk().map(|disk| disk.remove(&self.1));
    }
}
