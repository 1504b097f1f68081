//! Segments: the files of the entry log. Each record is a frame with checksums.
//!
//! A crash leaves at most one incomplete record, at the end of the file. The reader must
//! distinguish an incomplete record from a damaged file.
//!
//! The header of each log file stores how many bytes of the previous log file are valid. If an
//! invalid record is within these bytes, the previous file is damaged. Any data after these bytes
//! was never acknowledged, and is ignored.
//!
//! The valid length of the newest log file is not stored anywhere. The newest file counts as
//! damaged if a valid record follows an invalid record. A crash cannot have this effect, because
//! each record is synced before the next record is written.

use dui_disk::{FRAME_BYTES_MAX, Format, Frames, ReadError};

pub(crate) const FORMAT: Format = Format {
    magic: *b"duientry",
    version: 1,
    mismatch: "not a file of entries",
};

/// The file space that is preallocated for future records, in bytes.
pub(crate) const AHEAD_BYTES: usize = 512 << 10;

/// The kind of a segment file. In the header of a log file, the field `mark` is the valid length of
/// the previous log file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A log file: changes in the order in which they were made.
    Log = 1,
    /// A copy of all entries. Files are numbered, and checkpoint N replaces the log files up to N.
    Checkpoint = 2,
}

/// The place where the records of a segment end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct End {
    /// The file offset at which the last valid record ends.
    pub(crate) offset: u64,
    /// The size in bytes of the incomplete record that a crash left at the end of the file.
    pub(crate) torn_bytes: u64,
}

/// Passes every record to `take`, up to `end`. If `end` is `None`, stops at the first record that a
/// crash left incomplete.
pub(crate) fn read(
    mut frames: Frames,
    end: Option<u64>,
    take: impl FnMut(&[u8]) -> Result<(), &'static str>,
) -> Result<End, ReadError> {
    frames.each(end, take)?;
    let offset = frames.offset();
    let torn_bytes = match end {
        Some(end) if offset < end => {
            return Err(frames.damaged("a record's checksum is wrong").into());
        }
        Some(_) => 0,
        None => {
            let rest = frames.rest((FRAME_BYTES_MAX + AHEAD_BYTES) as u64)?;
            if rest.good {
                let what = "a record's checksum is wrong, and valid records follow";
                return Err(frames.damaged(what).into());
            }
            rest.bytes
        }
    };
    Ok(End { offset, torn_bytes })
}
