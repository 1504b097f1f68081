//! Frame: reads and writes frames incrementally. A frame consists of a length (a big-endian u32),
//! followed by that many bytes.
//!
//! The reader and the writer both store their progress. So a task can wait for both directions of a
//! socket at the same time, without losing a partly transferred frame.

use std::collections::VecDeque;
use std::io::{self, IoSlice, IoSliceMut, Read};

use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// The maximum size of an encrypted frame in bytes, without its length prefix. A frame is one Noise
/// message.
pub(super) const WIRE_BYTES_MAX: usize = 65_535;

/// The maximum size of a frame in bytes before encryption, without its length prefix.
pub(super) const FRAME_BYTES_MAX: usize = dui_core::wire::FRAME_BYTES_MAX;

const LENGTH_BYTES: usize = 4;
const AHEAD_BYTES: usize = 4 << 10;

/// The result of one read.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// A complete frame.
    Frame(Vec<u8>),
    /// Only a part of a frame has arrived.
    Partial,
    /// The other side has closed the stream.
    End,
    /// The length prefix is above [`WIRE_BYTES_MAX`], so the data is not a frame. The value
    /// contains the four bytes of the prefix.
    TooLarge([u8; LENGTH_BYTES]),
}

/// Reads frames. Each frame gets its own buffer, so an idle reader holds no buffer.
#[derive(Debug, Default)]
pub(super) struct Incoming {
    length: [u8; LENGTH_BYTES],
    length_read: usize,
    body: Vec<u8>,
    body_read: usize,
}

impl Incoming {
    /// Calls `read` once.
    ///
    /// # Errors
    /// The errors of `read`, including `WouldBlock`. The bytes that were already read are kept.
    pub(super) fn step(
        &mut self,
        mut read: impl FnMut(&mut [u8]) -> io::Result<usize>,
    ) -> io::Result<Step> {
        if self.length_read < LENGTH_BYTES {
            let read = read(&mut self.length[self.length_read..])?;
            if read == 0 {
                return Ok(Step::End);
            }
            self.length_read += read;
            if self.length_read < LENGTH_BYTES {
                return Ok(Step::Partial);
            }
            let length = u32::from_be_bytes(self.length) as usize;
            if length > WIRE_BYTES_MAX {
                return Ok(Step::TooLarge(self.length));
            }
            self.body = vec![0; length];
        } else {
            let read = read(&mut self.body[self.body_read..])?;
            if read == 0 {
                return Ok(Step::End);
            }
            self.body_read += read;
        }
        if self.body_read < self.body.len() {
            return Ok(Step::Partial);
        }
        Ok(Step::Frame(std::mem::take(self).body))
    }
}

/// Reads more than it is asked for, so that small frames and their lengths share one system call.
#[derive(Debug, Default)]
pub(super) struct ReadAhead(VecDeque<u8>);

impl ReadAhead {
    /// While bytes are left, the caller must not wait for the socket.
    pub(super) fn has_bytes(&self) -> bool {
        !self.0.is_empty()
    }

    /// A short read has emptied the socket. Tokio is told so, or it would need another system call
    /// to find that out.
    pub(super) fn read_from(&mut self, socket: &TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
        let room = buffer.len() + AHEAD_BYTES;
        self.read(buffer, |into| {
            let mut short = None;
            let read = socket.try_io(Interest::READABLE, || {
                let length = (&*SockRef::from(socket)).read_vectored(into)?;
                short = (1..room).contains(&length).then_some(length);
                short.map_or(Ok(length), |_| Err(io::ErrorKind::WouldBlock.into()))
            });
            short.map_or(read, Ok)
        })
    }

    fn read(
        &mut self,
        buffer: &mut [u8],
        read: impl FnOnce(&mut [IoSliceMut<'_>]) -> io::Result<usize>,
    ) -> io::Result<usize> {
        if self.has_bytes() {
            let read = self.0.read(buffer);
            if !self.has_bytes() {
                // An idle stream holds no buffer.
                self.0 = VecDeque::new();
            }
            return read;
        }
        let mut ahead = [0; AHEAD_BYTES];
        let length = read(&mut [IoSliceMut::new(buffer), IoSliceMut::new(&mut ahead)])?;
        self.0.extend(&ahead[..length.saturating_sub(buffer.len())]);
        Ok(length.min(buffer.len()))
    }
}

/// A frame that is being written.
#[derive(Debug)]
pub(super) struct Outgoing {
    length: [u8; LENGTH_BYTES],
    body: Vec<u8>,
    written: usize,
}

impl Outgoing {
    /// Adds the length prefix to `frame`. `frame` must have at most [`WIRE_BYTES_MAX`] bytes.
    pub(super) fn new(frame: Vec<u8>) -> Self {
        let length = u32::try_from(frame.len()).expect("the sender checked the frame's length");
        Self {
            length: length.to_be_bytes(),
            body: frame,
            written: 0,
        }
    }

    /// Calls `write` once. Returns `true` if the frame is completely written.
    ///
    /// # Errors
    /// The errors of `write`, including `WouldBlock`. The bytes that are not yet written are kept.
    pub(super) fn step(
        &mut self,
        mut write: impl FnMut(&[IoSlice<'_>]) -> io::Result<usize>,
    ) -> io::Result<bool> {
        let length = &self.length[self.written.min(LENGTH_BYTES)..];
        let body = &self.body[self.written.saturating_sub(LENGTH_BYTES)..];
        self.written += write(&[length, body].map(IoSlice::new))?;
        Ok(self.written == LENGTH_BYTES + self.body.len())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::io::Write;

    use super::*;

    fn wire(frames: &[&[u8]]) -> Vec<u8> {
        let mut wire = Vec::new();
        for frame in frames {
            let mut outgoing = Outgoing::new(frame.to_vec());
            // Write one byte at a time, so that every possible interruption is
            // tested.
            let first = |rest: &[IoSlice<'_>]| *rest.iter().find_map(|it| it.first()).unwrap();
            while !outgoing.step(|rest| wire.write(&[first(rest)])).unwrap() {}
        }
        wire
    }

    #[test]
    fn frames_survive_any_cut_between_any_two_bytes() {
        let frames: [&[u8]; 4] = [b"so long", b"", b"and thanks", &[7; 300]];
        let wire = wire(&frames);
        for piece in [1, 2, 3, 5, 300] {
            let mut incoming = Incoming::default();
            let mut rest = &wire[..];
            let mut seen = Vec::new();
            loop {
                let step = incoming.step(|buffer| {
                    let take = buffer.len().min(piece);
                    (&mut rest).read(&mut buffer[..take])
                });
                match step.unwrap() {
                    Step::Frame(frame) => seen.push(frame),
                    Step::Partial => {}
                    other => break assert_eq!(other, Step::End),
                }
            }
            assert_eq!(seen, frames);
        }
    }

    #[test]
    fn small_frames_are_read_together() {
        let frames: [&[u8]; 4] = [b"so", b"long", &[7; 2 * AHEAD_BYTES], b"and thanks"];
        let wire = wire(&frames);
        let (mut incoming, mut ahead) = (Incoming::default(), ReadAhead::default());
        let (mut rest, mut seen, mut calls) = (&wire[..], Vec::new(), 0);
        let mut read = |into: &mut [IoSliceMut<'_>]| {
            calls += 1;
            rest.read_vectored(into)
        };
        while seen.len() < frames.len() {
            match incoming
                .step(|buffer| ahead.read(buffer, &mut read))
                .unwrap()
            {
                Step::Frame(frame) => seen.push(frame),
                other => assert_eq!(other, Step::Partial),
            }
        }
        assert_eq!(seen, frames);
        assert_eq!(calls, 2);
    }

    #[tokio::test]
    async fn a_short_read_misses_neither_later_bytes_nor_the_end() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut other = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let ((socket, _), mut ahead) = (listener.accept().await.unwrap(), ReadAhead::default());
        other.write_all(b"ab").unwrap();
        socket.readable().await.unwrap();
        let (mut byte, mut seen) = ([0], Vec::new());
        assert_eq!(ahead.read_from(&socket, &mut byte).unwrap(), 1);
        assert!(socket.try_io(Interest::READABLE, || Ok(())).is_err());
        other.write_all(b"c").unwrap();
        drop(other);
        loop {
            seen.push(byte[0]);
            if !ahead.has_bytes() {
                socket.readable().await.unwrap();
            }
            if ahead.read_from(&socket, &mut byte).unwrap() == 0 {
                break assert_eq!(seen, b"abc");
            }
        }
    }

    #[test]
    fn a_huge_length_is_refused_before_any_memory_is_taken() {
        let mut incoming = Incoming::default();
        let mut wire = &[0xff; 4][..];
        assert_eq!(
            incoming.step(|buffer| wire.read(buffer)).unwrap(),
            Step::TooLarge([0xff; 4])
        );
        assert_eq!(incoming.body.capacity(), 0);
    }
}
