//! Pieces: encodes an answer bit by bit.
//!
//! Protobuf and gRPC put the length of a message before the message. So the answer is first laid
//! out as a list of parts with known lengths. No value is copied until its piece is taken.

use std::collections::VecDeque;
use std::vec;

use crate::record::Record;
use crate::response::{
    Body, Header, Response, field_length, number_field, open_field, record_field, record_length,
};
use crate::versions::Scan;

/// The size at which a piece ends. The last record of a piece can make it as long again.
const PIECE_BYTES: usize = if cfg!(test) { 40 } else { 64 << 10 };

/// An encoded response, in pieces of at most 128 KiB. Only the key of a read without values is
/// never cut.
#[derive(Debug, Default)]
pub struct Pieces {
    parts: VecDeque<Part>,
    left: usize,
    memory: usize,
}

#[derive(Debug)]
enum Part {
    Bytes(Vec<u8>),
    /// A response that is small enough for one piece.
    Whole(Response, Header),
    Records(vec::IntoIter<Record>, Field),
    /// The message of a large record, from this offset on.
    Tail(Record, usize),
    Scan(Box<Scan>, Field),
}

/// How records are encoded.
#[derive(Clone, Copy, Debug)]
struct Field {
    number: u8,
    keys_only: bool,
}

/// The records of a range that was only measured.
#[derive(Clone, Debug)]
pub(super) struct Unread {
    pub(super) scan: Box<Scan>,
    /// The size of the encoded records.
    pub(super) length: usize,
    /// The memory for a batch of them.
    pub(super) memory: usize,
}

type Unreads = vec::IntoIter<Option<Unread>>;

impl Pieces {
    pub(super) fn new(response: Response, header: &Header, unread: Vec<Option<Unread>>) -> Self {
        let mut pieces = Self::default();
        pieces.lay_out(response, header, &mut unread.into_iter());
        pieces
    }

    /// The exact number of bytes in the remaining pieces.
    pub fn left(&self) -> usize {
        self.left
    }

    /// The most memory for finding records, in bytes. It is 0 if all records were found before.
    pub fn memory(&self) -> usize {
        self.memory
    }

    /// Whether the next piece begins with a search for records. A search can visit the whole
    /// range, so it belongs on a thread that may block. Any other piece only copies its bytes.
    pub fn must_search(&self) -> bool {
        matches!(self.parts.front(), Some(Part::Scan(..)))
    }

    /// Appends the next piece to `out`. It can be empty after a search that has found nothing.
    pub fn write(&mut self, out: &mut Vec<u8>) {
        let begin = out.len();
        out.reserve(self.left.min(PIECE_BYTES + PIECE_BYTES / 8));
        while let Some(part) = self.parts.pop_front() {
            self.write_part(part, begin + PIECE_BYTES, out);
            if out.len() >= begin + PIECE_BYTES || self.must_search() {
                break;
            }
        }
        self.left -= out.len() - begin;
    }

    /// Writes a part until `out` has `full` bytes, and puts its rest back.
    fn write_part(&mut self, part: Part, full: usize, out: &mut Vec<u8>) {
        match part {
            Part::Bytes(bytes) => out.extend_from_slice(&bytes),
            Part::Whole(response, header) => response.encode_to(&header, out),
            Part::Tail(record, from) => {
                let to = record.message().len().min(from + full - out.len());
                out.extend_from_slice(&record.message()[from..to]);
                if to < record.message().len() {
                    self.parts.push_front(Part::Tail(record, to));
                }
            }
            Part::Scan(mut scan, field) => {
                let batch = scan.batch().into_iter();
                if !scan.is_over() {
                    self.parts.push_front(Part::Scan(scan, field));
                }
                self.parts.push_front(Part::Records(batch, field));
            }
            Part::Records(mut records, field) => {
                let mut large = None;
                while out.len() < full && large.is_none() {
                    let Some(record) = records.next() else { return };
                    if field.keys_only || record.message().len() < PIECE_BYTES - 8 {
                        record_field(field.number, &record, field.keys_only, out);
                    } else {
                        open_field(field.number, record.message().len(), out);
                        large = Some(Part::Tail(record, 0));
                    }
                }
                // An empty part would hide the search behind it from `must_search`.
                if records.len() > 0 {
                    self.parts.push_front(Part::Records(records, field));
                }
                if let Some(large) = large {
                    self.parts.push_front(large);
                }
            }
        }
    }

    /// Adds the parts of a response. The fields are those of [`Body::encode`].
    fn lay_out(&mut self, response: Response, header: &Header, unread: &mut Unreads) {
        let length = response.length(header);
        if unread.len() == 0 && length <= PIECE_BYTES {
            return self.push(Part::Whole(response, *header), length);
        }
        self.bytes(|out| response.encode_header(header, out));
        let field = |number, keys_only| Field { number, keys_only };
        match response.body {
            Body::Put { prev_kv } => self.records(Vec::from_iter(prev_kv), field(2, false)),
            Body::Range(range) => {
                let field = field(2, range.keys_only);
                self.records(range.kvs, field);
                if let Some(unread) = unread.next().flatten() {
                    self.memory = self.memory.max(unread.memory);
                    self.push(Part::Scan(unread.scan, field), unread.length);
                }
                self.bytes(|out| {
                    number_field(3, u64::from(range.more), out);
                    number_field(4, range.count as u64, out);
                });
            }
            Body::Delete { deleted, prev_kvs } => {
                self.bytes(|out| number_field(2, deleted as u64, out));
                self.records(prev_kvs, field(3, false));
            }
            Body::Txn {
                succeeded,
                responses,
            } => {
                self.bytes(|out| number_field(2, u64::from(succeeded), out));
                for response in responses {
                    let (operation, mut inner) = (response.body.operation(), Self::default());
                    inner.lay_out(response, &Header::default(), unread);
                    self.bytes(|out| {
                        open_field(3, field_length(inner.left), out);
                        open_field(operation, inner.left, out);
                    });
                    self.parts.append(&mut inner.parts);
                    self.left += inner.left;
                    self.memory = self.memory.max(inner.memory);
                }
            }
            other => self.bytes(|out| other.encode(out)),
        }
    }

    fn bytes(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = Vec::new();
        write(&mut bytes);
        let length = bytes.len();
        self.push(Part::Bytes(bytes), length);
    }

    fn records(&mut self, records: Vec<Record>, field: Field) {
        let lengths = records.iter().map(|it| record_length(it, field.keys_only));
        let length = lengths.sum();
        self.push(Part::Records(records.into_iter(), field), length);
    }

    fn push(&mut self, part: Part, length: usize) {
        if length > 0 {
            self.parts.push_back(part);
            self.left += length;
        }
    }
}

impl Iterator for Pieces {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        let mut piece = Vec::new();
        while piece.is_empty() && !self.parts.is_empty() {
            self.write(&mut piece);
        }
        (!piece.is_empty()).then_some(piece)
    }
}
