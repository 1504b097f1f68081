//! Writer: appends frames to a file.
//!
//! ```text
//!   header      see `header`
//!   frame       see `frame`
//!   frame       …
//!   zeros       written ahead, so that a new frame does not change the file's length
//! ```
//!
//! The zeros make syncs faster. If the length of the file has not changed, a sync needs one disk
//! write. If the file has grown, a sync needs two writes.

use std::io;

use crate::directory::{DiskFile, is_full};
use crate::frame::frame_of;
use crate::header::{Format, Header};

/// A file to which frames are appended.
#[derive(Debug)]
pub struct Appender {
    file: Box<dyn DiskFile>,
    salt: u128,
    /// The offset at which the last synced frame ends.
    end: u64,
    /// The offset at which the last written frame ends.
    written: u64,
    /// The offset at which the preallocated zeros end.
    ahead: u64,
}

impl Appender {
    /// Creates a writer that appends frames to `file`, starting at the offset `end`.
    /// Everything before `end` must be synced.
    pub fn new(file: Box<dyn DiskFile>, salt: u128, end: u64) -> Self {
        Self {
            file,
            salt,
            end,
            written: end,
            ahead: end,
        }
    }

    /// The offset at which the last synced frame ends.
    pub fn end(&self) -> u64 {
        self.end
    }

    /// How many bytes of frames are written, but not synced yet.
    pub fn unsynced(&self) -> u64 {
        self.written - self.end
    }

    /// How many bytes of the preallocated zeros are left for further frames.
    pub fn room(&self) -> u64 {
        self.ahead.saturating_sub(self.written)
    }

    /// Writes a frame. It is durable after [`Self::sync`].
    ///
    /// # Errors
    /// An error of the disk. A part of the frame may have been written:
    /// [`Self::cut`] removes it.
    ///
    /// # Panics
    /// In the same cases as [`frame`](crate::frame()).
    pub fn write(&mut self, body: &[u8]) -> io::Result<()> {
        self.write_pieces(&[body])
    }

    /// The same as [`Self::write`], for a body in pieces.
    ///
    /// # Errors
    /// An error of the disk.
    pub fn write_pieces(&mut self, pieces: &[&[u8]]) -> io::Result<()> {
        let bytes = frame_of(self.salt, self.written, pieces);
        self.file.write_at(&bytes, self.written)?;
        self.written += bytes.len() as u64;
        Ok(())
    }

    /// Replaces the header. It is durable after [`Self::sync`]. A header lies within one sector, so
    /// a crash leaves the old one or the new one.
    ///
    /// # Errors
    /// An error of the disk.
    pub fn write_header(&mut self, header: &Header, format: &Format) -> io::Result<()> {
        self.file.write_at(&header.encode(format), 0)
    }

    /// Makes all written frames durable.
    ///
    /// # Errors
    /// An error of the disk. It is then unknown which frames are durable.
    pub fn sync(&mut self) -> io::Result<()> {
        self.file.sync()?;
        self.end = self.written;
        Ok(())
    }

    /// Removes the synced frames from the page cache. Call this regularly if the frames are read
    /// only after a restart. The kernel can then reuse the freed memory for later frames. In a
    /// virtual machine, this saves time: the first access to a new page of memory takes longer than
    /// a sync.
    pub fn uncache(&mut self) {
        self.file.uncache(self.end);
    }

    /// Preallocates space: appends `bytes` zeros if fewer than `bytes / 4` preallocated bytes are
    /// left. Returns `false` if the disk is too full for that. A full disk is not an error, because
    /// writes also work without preallocated space.
    ///
    /// # Errors
    /// An error of the disk, other than a full disk.
    pub fn make_room(&mut self, bytes: usize) -> io::Result<bool> {
        if self.written + bytes as u64 / 4 < self.ahead {
            return Ok(true);
        }
        let from = self.ahead.max(self.written);
        match self.file.write_at(&vec![0; bytes], from) {
            Ok(()) => {
                self.ahead = from + bytes as u64;
                Ok(true)
            }
            Err(error) if is_full(&error) => {
                // The disk is full. Remove the zeros that were just written, because
                // other files may need the space. A failed truncation is harmless: the
                // reader treats the zeros as preallocated space.
                let _ = self.file.truncate(from);
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Removes all frames that were not synced, and the preallocated zeros. Returns
    /// whether the file was truncated successfully.
    pub fn cut(&mut self) -> bool {
        // If the truncation fails, a later reader finds an incomplete frame at the end of the file.
        // This is harmless, because the valid length of this file is stored in other files.
        let cut = self.file.truncate(self.end);
        self.written = self.end;
        self.ahead = self.end;
        cut.is_ok()
    }
}
