//! Placed: reads single frames of an open file, by their offsets.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::{fmt, io};

use crate::frame::{HEAD_BYTES, Head};

/// An open file that several threads can read. It stays readable after its name is removed.
pub trait ReadAt: fmt::Debug + Send + Sync {
    /// Fills `bytes` with the contents at this offset.
    fn fill(&self, bytes: &mut [u8], offset: u64) -> io::Result<()>;

    /// The body of the frame at this offset. `InvalidData` if a checksum is wrong.
    fn frame(&self, salt: u128, offset: u64) -> io::Result<Vec<u8>> {
        let damaged = || {
            let what = format!("the checksum of the frame at byte {offset} is wrong");
            io::Error::new(io::ErrorKind::InvalidData, what)
        };
        let mut head = [0; HEAD_BYTES];
        self.fill(&mut head, offset)?;
        let head = Head::decode(&head, salt, offset).ok_or_else(damaged)?;
        let mut body = vec![0; head.length()];
        self.fill(&mut body, after_frame(offset, &[]))?;
        head.is_of(salt, offset, &body)
            .then_some(body)
            .ok_or_else(damaged)
    }
}

/// Where the frame with this offset and this body ends.
pub fn after_frame(offset: u64, body: &[u8]) -> u64 {
    offset + (HEAD_BYTES + body.len()) as u64
}

impl ReadAt for File {
    fn fill(&self, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        self.read_exact_at(bytes, offset)
    }
}
