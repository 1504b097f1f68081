//! Buffer: a byte buffer for a request or an answer. When a large buffer is dropped, its
//! memory returns to the operating system at once.
//!
//! The allocator keeps memory that was freed until the same thread allocates again, and an idle
//! node rarely allocates. So if large buffers used the allocator, a node could keep ten times its
//! usual memory after many large requests. To avoid this, each large buffer has its own memory
//! mapping. The mapping is larger than almost all messages, so data can grow without being copied.
//! The unused part of a mapping costs nothing, because a page uses no memory before the first write
//! to it.

use std::io;
use std::ops::Deref;

use memmap2::{Advice, MmapMut, MmapOptions};

/// The largest size of a buffer on the heap, in bytes. Larger buffers use a memory mapping. For
/// small buffers, the allocator is faster than a mapping.
const HEAP_BYTES_MAX: usize = 64 << 10;

/// The length of a buffer's first memory mapping, in bytes. Each further mapping is twice as long.
const MAPPING_BYTES: usize = 64 << 20;

/// A growable byte buffer.
#[derive(Debug, Default)]
pub struct Buffer {
    /// The bytes on the heap. If there is a mapping, the mapping holds all bytes, and this
    /// vector is empty.
    heap: Vec<u8>,
    mapping: Option<Mapping>,
}

#[derive(Debug)]
struct Mapping {
    memory: MmapMut,
    length: usize,
}

impl Buffer {
    /// Appends bytes.
    #[inline]
    pub fn push(&mut self, bytes: &[u8]) {
        // This is the fast path. JSON is written in parts of a few bytes, which almost always fit
        // into the current heap allocation.
        if self.heap.len() + bytes.len() <= self.heap.capacity().min(HEAP_BYTES_MAX) {
            self.heap.extend_from_slice(bytes);
        } else {
            self.push_beyond_heap(bytes);
        }
    }

    /// Appends bytes that do not fit into the current heap allocation.
    fn push_beyond_heap(&mut self, bytes: &[u8]) {
        let length = self.len() + bytes.len();
        let room = self.mapping.as_ref().map_or(0, |it| it.memory.len());
        if length > HEAP_BYTES_MAX.max(room) {
            // Move the bytes to a larger memory mapping. If the mapping cannot be created, use the
            // heap.
            if let Some(larger) = Mapping::of(self, length.max(2 * room)) {
                *self = Self {
                    heap: Vec::new(),
                    mapping: Some(larger),
                };
            } else if let Some(full) = self.mapping.take() {
                self.heap = full.bytes().to_vec();
            }
        }
        match &mut self.mapping {
            Some(mapping) => mapping.push(bytes),
            None => {
                if self.heap.capacity() == 0 {
                    // Most answers have at most 512 bytes.
                    self.heap.reserve(bytes.len().max(512));
                }
                self.heap.extend_from_slice(bytes);
            }
        }
    }

    /// Converts the buffer to a vector. Bytes in a mapping are copied.
    pub fn into_vec(self) -> Vec<u8> {
        match self.mapping {
            Some(mapping) => mapping.bytes().to_vec(),
            None => self.heap,
        }
    }
}

impl Mapping {
    /// Creates a mapping with space for at least `length` bytes, and copies `bytes` into it.
    fn of(bytes: &[u8], length: usize) -> Option<Self> {
        let mut options = MmapOptions::new();
        let options = options.len(length.max(MAPPING_BYTES)).no_reserve_swap();
        let memory = options.map_anon().ok()?;
        // Switch huge pages off, because with huge pages, writing one byte would use 2 MiB. Ignore
        // errors: an error means that the system has no huge pages, or cannot switch them off.
        let _ = memory.advise(Advice::NoHugePage);
        let mut mapping = Self { memory, length: 0 };
        mapping.push(bytes);
        Some(mapping)
    }

    fn push(&mut self, bytes: &[u8]) {
        let end = self.length + bytes.len();
        self.memory[self.length..end].copy_from_slice(bytes);
        self.length = end;
    }

    fn bytes(&self) -> &[u8] {
        &self.memory[..self.length]
    }
}

impl Deref for Buffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match &self.mapping {
            Some(mapping) => mapping.bytes(),
            None => &self.heap,
        }
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl io::Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.push(bytes);
        Ok(bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.push(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_goes_in_comes_out_whatever_its_size() {
        for (part, parts) in [
            (0, 1),
            (7, 3),
            (HEAP_BYTES_MAX, 1),
            (60_000, 30),
            (9 << 20, 16),
        ] {
            let mut buffer = Buffer::default();
            let mut expected = Vec::new();
            for number in 0..parts {
                let bytes = vec![number as u8; part];
                buffer.push(&bytes);
                expected.extend(bytes);
            }
            assert!(*buffer == *expected, "{part} bytes {parts} times");
            assert_eq!(buffer.mapping.is_some(), expected.len() > HEAP_BYTES_MAX);
            assert!(buffer.into_vec() == expected);
        }
    }
}
