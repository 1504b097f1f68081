//! Segments: the files of the entry log. Each record is a frame with checksums.
//!
//! A crash leaves at most one incomplete record, at the end of the file. Only zeros or parts of
//! this record follow the valid records. If the end of a log is known, an invalid record before
//! this end means damage. Data after the end is ignored, because no client was told that this data
//! was stored. If the end of a log is not known, an invalid record may be the incomplete last
//! record. But if a valid record follows an invalid one, the file is damaged: each record is synced
//! before the next one is written.

use dui_disk::{FRAME_BYTES_MAX, Format, Frames, ReadError};

pub(crate) const FORMAT: Format = Format {
    magic: *b"duientry",
    version: 1,
    mismatch: "not a file of entries",
};

/// How many bytes are allocated in advance for records.
pub(crate) const AHEAD_BYTES: usize = 512 << 10;

/// The kinds of segments. The field `mark` in a segment's header is the offset at which the records
/// of the previous log end.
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
