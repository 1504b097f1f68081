//! Frames: finds the header blocks in what a client sends, and puts repaired blocks in their place.
//!
//! A block is held back until its last frame is complete, because a field can span frames. The
//! repaired block is never longer, so it fits into the same frames. Their number, flags, priority
//! and padding stay as they were, and `h2` applies its rules to them as usual.
//!
//! Source: RFC 9113, sections 4.1, 6.2 and 6.10.

use std::mem::take;
use std::ops::Range;

use super::fields::Fields;

const PREFACE_BYTES: usize = 24;
/// A frame begins with its length (3 bytes), kind, flags and stream (4 bytes).
const HEAD_BYTES: usize = 9;
const PRIORITY_BYTES: usize = 5;

const HEADERS: u8 = 0x1;
const CONTINUATION: u8 = 0x9;

const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

/// The default of `SETTINGS_MAX_FRAME_SIZE`, which our server keeps.
const PAYLOAD_BYTES_MAX: usize = 16 << 10;
/// With our limit for headers, `h2` closes a connection whose block has more frames. So we hold
/// no more bytes than `h2` would hold for an unfinished field.
const BLOCK_FRAMES_MAX: usize = 7;

/// Rewrites the incoming bytes of one connection.
pub(super) struct Frames {
    stage: Stage,
    /// The frames of an unfinished block.
    block: Vec<Frame>,
    /// The beginning of the next frame.
    partial: Vec<u8>,
    fields: Fields,
}

/// What the next bytes are. A number counts the bytes that remain in the stage.
#[derive(Clone, Copy)]
enum Stage {
    Head(usize),
    /// The payload of a frame of a header block.
    Hold(usize),
    /// The preface, or the payload of any other frame.
    Pass(usize),
    /// Everything passes from now on.
    Off,
}

impl Frames {
    pub(super) fn new() -> Self {
        Self {
            stage: Stage::Pass(PREFACE_BYTES),
            block: Vec::new(),
            partial: Vec::new(),
            fields: Fields::default(),
        }
    }

    /// Whether nothing is held, and all further input would pass unchanged.
    pub(super) fn is_off(&self) -> bool {
        matches!(self.stage, Stage::Off)
    }

    /// Takes the next bytes from the client, and appends what the server may read now.
    pub(super) fn handle(&mut self, mut input: &[u8], output: &mut Vec<u8>) {
        output.reserve(input.len());
        loop {
            let (remaining, target) = match &mut self.stage {
                Stage::Head(remaining) | Stage::Hold(remaining) => (remaining, &mut self.partial),
                Stage::Pass(remaining) => (remaining, &mut *output),
                Stage::Off => return output.extend_from_slice(input),
            };
            let (taken, rest) = input.split_at(input.len().min(*remaining));
            target.extend_from_slice(taken);
            *remaining -= taken.len();
            input = rest;
            let next = match self.stage {
                Stage::Head(0) => self.handle_head(output),
                Stage::Hold(0) => self.handle_frame(output),
                Stage::Pass(0) => Some(Stage::Head(HEAD_BYTES)),
                _ => return,
            };
            match next {
                Some(stage) => self.stage = stage,
                None => self.turn_off(output),
            }
        }
    }

    /// Appends all held bytes unchanged, and stops rewriting.
    pub(super) fn turn_off(&mut self, output: &mut Vec<u8>) {
        for frame in take(&mut self.block) {
            output.extend(frame.bytes);
        }
        output.extend(take(&mut self.partial));
        self.stage = Stage::Off;
    }

    /// Returns the next stage, or `None` if the frame breaks the protocol.
    fn handle_head(&mut self, output: &mut Vec<u8>) -> Option<Stage> {
        let &[high, middle, low, kind] = self.partial.first_chunk()?;
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        match (kind, self.block.is_empty()) {
            _ if length > PAYLOAD_BYTES_MAX => None,
            (HEADERS, true) | (CONTINUATION, false) => Some(Stage::Hold(length)),
            (_, true) => {
                output.append(&mut self.partial);
                Some(Stage::Pass(length))
            }
            (_, false) => None,
        }
    }

    /// Returns the next stage, or `None` if the block is malformed or the client needs no repairs.
    fn handle_frame(&mut self, output: &mut Vec<u8>) -> Option<Stage> {
        let &[.., kind, flags] = self.partial.first_chunk::<5>()?;
        let fragment = fragment(kind, flags, &self.partial)?;
        let bytes = take(&mut self.partial);
        self.block.push(Frame { bytes, fragment });
        if flags & END_HEADERS == 0 {
            return (self.block.len() < BLOCK_FRAMES_MAX).then_some(Stage::Head(HEAD_BYTES));
        }
        let mut block = Vec::new();
        for frame in &self.block {
            block.extend_from_slice(&frame.bytes[frame.fragment.clone()]);
        }
        let repaired = self.fields.repair(&block)?;
        let mut rest = &repaired[..];
        for frame in self.block.drain(..) {
            rest = frame.refill(rest, output);
        }
        assert!(rest.is_empty(), "a repair never makes a block longer");
        let is_needed = self.fields.has_replaced();
        is_needed.then_some(Stage::Head(HEAD_BYTES))
    }
}

/// A whole HEADERS or CONTINUATION frame.
struct Frame {
    bytes: Vec<u8>,
    /// Where its part of the block is in `bytes`.
    fragment: Range<usize>,
}

impl Frame {
    /// Appends this frame with as much of `block` as its fragment had room for. Returns the rest.
    fn refill<'a>(&self, block: &'a [u8], output: &mut Vec<u8>) -> &'a [u8] {
        let (fragment, rest) = block.split_at(block.len().min(self.fragment.len()));
        let length = self.bytes.len() - HEAD_BYTES - self.fragment.len() + fragment.len();
        output.extend_from_slice(&(length as u32).to_be_bytes()[1..]);
        output.extend_from_slice(&self.bytes[3..self.fragment.start]);
        output.extend_from_slice(fragment);
        output.extend_from_slice(&self.bytes[self.fragment.end..]);
        rest
    }
}

/// Locates the fragment in a frame. Returns `None` if padding and priority do not fit.
fn fragment(kind: u8, flags: u8, frame: &[u8]) -> Option<Range<usize>> {
    let (mut start, mut end) = (HEAD_BYTES, frame.len());
    if kind == HEADERS && flags & PADDED != 0 {
        end = end.checked_sub(usize::from(*frame.get(start)?))?;
        start += 1;
    }
    if kind == HEADERS && flags & PRIORITY != 0 {
        start += PRIORITY_BYTES;
    }
    (start <= end).then_some(start..end)
}
