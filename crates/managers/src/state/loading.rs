//! Loading: reads a state from its encoding, piece by piece.
//!
//! A large state consists mostly of consistent entries, which are encoded in parts. Each
//! part is decoded as soon as it is complete. So the whole encoding is never in memory.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use super::State;
use super::format::BadRecord;

/// The Protobuf field number of the consistent entries.
const KV: u32 = 21;
/// The field numbers up to this one belong to `dui-raft`.
const RAFT_LAST: u32 = 2;

/// The largest size of one Protobuf field, in bytes. Valid fields are much smaller. The
/// limit prevents invalid input from using much memory.
const FIELD_BYTES_MAX: usize = 64 << 20;

/// Reads a state from its encoding, piece by piece.
#[derive(Debug, Default)]
pub struct Loading {
    /// The beginning of a field that is not complete yet.
    begun: Vec<u8>,
    /// All fields except the consistent entries.
    others: Vec<u8>,
    kv: dui_kv::Loading,
}

impl Loading {
    /// Reads the next piece. A piece can begin and end anywhere.
    ///
    /// # Errors
    /// [`BadRecord`], if this version cannot read the state.
    pub fn read(&mut self, piece: &[u8]) -> Result<(), BadRecord> {
        self.begun.extend_from_slice(piece);
        let mut rest = &self.begun[..];
        while let Some((number, kv, length)) = first_field(rest) {
            let (field, behind) = rest.split_at(length);
            match kv {
                Some(part) => self.kv.read(part).map_err(|bad| BadRecord(bad.0))?,
                None if number <= RAFT_LAST => {}
                None => self.others.extend_from_slice(field),
            }
            rest = behind;
        }
        let done = self.begun.len() - rest.len();
        self.begun.drain(..done);
        match self.begun.len() > FIELD_BYTES_MAX {
            true => Err(BadRecord("a field that is too large")),
            false => Ok(()),
        }
    }

    /// The revision of the consistent entries. `None` until their first part is read.
    pub fn entries_revision(&self) -> Option<i64> {
        self.kv.revision()
    }

    /// Returns the state. Call this after the last piece.
    ///
    /// # Errors
    /// The same as for [`Self::read`].
    pub fn finish(self) -> Result<State, BadRecord> {
        if !self.begun.is_empty() {
            return Err(BadRecord("not readable"));
        }
        let kv = match self.kv.place() {
            0 => dui_kv::Store::default(),
            _ => self.kv.finish().map_err(|bad| BadRecord(bad.0))?,
        };
        State::decode_with(kv, &self.others)
    }
}

impl State {
    /// Decodes the state in a snapshot.
    ///
    /// # Errors
    /// [`BadRecord`], if this version cannot read the state.
    pub fn decode(bytes: &[u8]) -> Result<Self, BadRecord> {
        let mut loading = Loading::default();
        loading.read(bytes)?;
        loading.finish()
    }
}

/// Parses the first field in `bytes`. Returns `None` if the field is incomplete. Otherwise, returns
/// its number, its value if it holds consistent entries, and its total length.
fn first_field(bytes: &[u8]) -> Option<(u32, Option<&[u8]>, usize)> {
    let mut rest = bytes;
    let (number, kind) = decode_key(&mut rest).ok()?;
    let mut value = rest;
    skip_field(kind, number, &mut rest, DecodeContext::default()).ok()?;
    let length = bytes.len() - rest.len();
    if (number, kind) != (KV, WireType::LengthDelimited) {
        return Some((number, None, length));
    }
    let part = decode_varint(&mut value).ok()?;
    Some((number, value.get(..part as usize), length))
}
