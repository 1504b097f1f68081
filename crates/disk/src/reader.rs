//! Reader: reads the frames of a file in order, and the bytes after the last valid
//! frame.
//!
//! A frame can be invalid because a crash interrupted its write, or because the disk damaged it.
//! The frame alone does not show the cause. The caller must determine the cause. It can use the
//! bytes after the frame, and its own knowledge of the file.

use std::io::{self, BufReader, Read};

use crate::directory::Reader;
use crate::frame::{HEAD_BYTES, Head, body_in};
use crate::header::{Format, HEADER_BYTES, Header, Wrong, version_of};

/// Why the reader stopped.
#[derive(Debug)]
pub enum ReadError {
    /// An error of the disk.
    Io(io::Error),
    /// The contents of the file are not valid.
    Wrong(Wrong),
}

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl From<Wrong> for ReadError {
    fn from(wrong: Wrong) -> Self {
        Self::Wrong(wrong)
    }
}

/// Reads the frames of a file one by one, so the file does not have to fit into memory.
pub struct Frames {
    reader: BufReader<Reader>,
    header: Header,
    version: u32,
    /// The offset at which the last valid frame ends.
    offset: u64,
    /// Bytes after `offset` that were already read, and do not form a valid frame.
    rest: Vec<u8>,
}

/// Describes the bytes that remain in a file after the reader has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rest {
    /// The number of remaining bytes, without trailing zeros.
    pub bytes: u64,
    /// Whether the remaining bytes contain a valid frame. If so, that frame was written after the
    /// invalid frame at which the reader stopped.
    pub good: bool,
}

impl Frames {
    /// Opens a file, and reads its header.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn open(reader: Reader, format: &Format) -> Result<Self, ReadError> {
        let mut reader = BufReader::with_capacity(256 << 10, reader);
        let mut bytes = Vec::new();
        read_up_to(&mut reader, HEADER_BYTES, &mut bytes)?;
        Ok(Self {
            reader,
            header: Header::decode(&bytes, format)?,
            version: version_of(&bytes),
            offset: HEADER_BYTES as u64,
            rest: Vec::new(),
        })
    }

    /// The header of the file.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// The format version in the header of the file.
    pub fn version(&self) -> u32 {
        self.version
    }

    /// The offset directly after the last valid frame that was read.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Passes the body of every frame to `take`. Stops at `end`, or at the first
    /// invalid frame. After that, only [`Self::rest`] can be called.
    ///
    /// # Errors
    /// Returns a [`ReadError`] if reading fails, or if `take` returns an error for a
    /// body.
    pub fn each(
        &mut self,
        end: Option<u64>,
        mut take: impl FnMut(&[u8]) -> Result<(), &'static str>,
    ) -> Result<(), ReadError> {
        let salt = self.header.salt;
        while end.is_none_or(|end| self.offset < end) {
            read_up_to(&mut self.reader, HEAD_BYTES, &mut self.rest)?;
            let head = self.rest.first_chunk();
            let Some(head) = head.and_then(|head| Head::decode(head, salt, self.offset)) else {
                break;
            };
            read_up_to(&mut self.reader, head.length(), &mut self.rest)?;
            let body = &self.rest[HEAD_BYTES..];
            if !head.is_of(salt, self.offset, body) {
                break;
            }
            take(body).map_err(|what| self.damaged(what))?;
            self.offset += self.rest.len() as u64;
            self.rest.clear();
        }
        Ok(())
    }

    /// Examines the bytes after the last frame that [`Self::each`] has read. Reads
    /// at most `bytes_max` more bytes.
    ///
    /// # Errors
    /// An error of the disk.
    pub fn rest(&mut self, bytes_max: u64) -> io::Result<Rest> {
        let more = &mut self.reader;
        more.take(bytes_max).read_to_end(&mut self.rest)?;
        let last = self.rest.iter().rposition(|byte| *byte != 0);
        let used = last.map_or(0, |last| last + 1);
        let mut places = 1..used.max(1);
        let good = places.any(|at| {
            let place = self.offset + at as u64;
            body_in(&self.rest[at..], self.header.salt, place).is_some()
        });
        Ok(Rest {
            bytes: used as u64,
            good,
        })
    }

    /// Creates an error that reports damage directly after the last valid frame.
    pub fn damaged(&self, what: &'static str) -> Wrong {
        Wrong::Damaged {
            offset: self.offset,
            what,
        }
    }
}

/// Reads this many bytes and appends them to `out`. At the end of the file, it may read fewer
/// bytes.
fn read_up_to(reader: &mut impl Read, bytes: usize, out: &mut Vec<u8>) -> io::Result<()> {
    let mut got = out.len();
    out.resize(got + bytes, 0);
    while got < out.len() {
        match reader.read(&mut out[got..]) {
            Ok(0) => break,
            Ok(more) => got += more,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    out.truncate(got);
    Ok(())
}
