//! Segments: the files of the entry log. Each record is a frame with checksums.
//!
//! A crash leaves at most one incomplete record, at the end of the file. The reader must
//! distinguish such a record from damage.
//!
//! The header of each log file stores the valid length of the previous log file. An invalid record
//! within this length means damage. Data beyond this length was never acknowledged, and is ignored.
//!
//! The newest log file has no stored length. In this file, an invalid record means damage if a
//! valid record follows it. A crash cannot cause this, because each record is synced before the
//! next one is written.

use dui_disk::{FRAME_BYTES_MAX, Format, Frames, ReadError};

pub(crate) const FORMAT: Format = Format {
    magic: *b"duientry",
    version: 1,
    mismatch: "not a file of entries",
};

/// How many bytes are allocated in advance for records.
pub(crate) const AHEAD_BYTES: usize = 512 << 10;

/// The kind of a segment file. In the header of a log file, the field `mark` is the valid length of
/// the previous log file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Changes in their order.
    Log = 1,
    /// The entries that result from all logs up to the number of the checkpoint.
    Checkpoint = 2,
}

/// The place where the records of a segment end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct End {
    /// The end of the last valid record.
    pub(crate) offset: u64,
    /// How many bytes of a torn record are in the file. A torn record is one that a crash
    /// has truncated.
    pub(crate) torn_bytes: u64,
}

/// Passes every record to `take`, up to `end`. If `end` is `None`, stops at the first torn
/// record.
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
