//! Fields: replaces each invalid `:authority` in a compressed header block.
//!
//! The client and `h2` each keep a table of recent fields, and evict the oldest when the sizes add
//! up to a limit. We need no copy of it. We add and drop no entry, and we make none larger. So `h2`
//! evicts an entry no earlier than the client does. Indexes count from the newest entry, so every
//! index that the client may use names the same field in both tables.
//!
//! Source: HPACK (RFC 7541), sections 4 to 6.

use std::borrow::Cow;

use httlib_huffman::DecoderSpeed;
use http::uri::Authority;

const NAME: &[u8] = b":authority";
/// The index of [`NAME`] in the static table.
const NAME_INDEX: u32 = 1;
/// The index of the newest entry of the dynamic table.
const NEWEST_INDEX: u32 = 62;

/// The string `*`, after its length. No string with content is shorter, encoded or decoded. It is
/// a valid authority, but no IP address and not `localhost`, so it fails the guard's Host check.
/// gRPC calls are exempt from that check.
const REPLACEMENT: &[u8] = b"\x01*";

/// Repairs the header blocks of one connection. It must see all of them, in order.
#[derive(Default)]
pub(super) struct Fields {
    /// Bit `n` is set if the entry at `NEWEST_INDEX + n` has the name `:authority`. Our server keeps
    /// the default table of 4,096 bytes, and an entry counts at least 32. So 128 bits cover it.
    authorities: u128,
    has_replaced: bool,
}

impl Fields {
    /// Whether any block so far had an invalid authority.
    pub(super) fn has_replaced(&self) -> bool {
        self.has_replaced
    }

    /// Returns the block with valid authorities, or `None` if it is malformed.
    pub(super) fn repair(&mut self, block: &[u8]) -> Option<Vec<u8>> {
        let mut repaired = Vec::with_capacity(block.len());
        let mut rest = block;
        let mut copied = 0;
        while let Some(first) = rest.first() {
            let (index_bits, has_value, is_inserted) = match first {
                0x80.. => (7, false, false), // an entry of a table
                0x40.. => (6, true, true),
                0x20.. => (5, false, false), // a new size for the table
                _ => (4, true, false),
            };
            let index = integer(&mut rest, index_bits)?;
            if !has_value {
                continue;
            }
            let is_authority = match index {
                0 => Literal::read(&mut rest)?.is_authority_name(),
                _ => self.is_authority_at(index),
            };
            if is_inserted {
                self.authorities = self.authorities << 1 | u128::from(is_authority);
            }
            let start = block.len() - rest.len();
            let value = Literal::read(&mut rest)?;
            if is_authority && needs_replacement(&value.decode()?) {
                repaired.extend_from_slice(&block[copied..start]);
                repaired.extend_from_slice(REPLACEMENT);
                copied = block.len() - rest.len();
                self.has_replaced = true;
            }
        }
        repaired.extend_from_slice(&block[copied..]);
        Some(repaired)
    }

    fn is_authority_at(&self, index: u32) -> bool {
        match index.checked_sub(NEWEST_INDEX) {
            Some(age) => self.authorities.unbounded_shr(age) & 1 == 1,
            None => index == NAME_INDEX,
        }
    }
}

/// An empty authority is invalid too. It stays, because a replacement would be larger.
fn needs_replacement(authority: &[u8]) -> bool {
    !authority.is_empty() && Authority::try_from(authority).is_err()
}

/// A name or a value as the client sent it.
struct Literal<'a> {
    bytes: &'a [u8],
    is_huffman: bool,
}

impl<'a> Literal<'a> {
    fn read(rest: &mut &'a [u8]) -> Option<Self> {
        let is_huffman = rest.first()? & 0x80 != 0;
        let length = integer(rest, 7)? as usize;
        let bytes = rest.split_off(..length)?;
        Some(Self { bytes, is_huffman })
    }

    fn is_authority_name(&self) -> bool {
        // The Huffman code makes this name shorter, so a longer literal needs no decoding.
        self.bytes.len() <= NAME.len() && self.decode().as_deref() == Some(NAME)
    }

    fn decode(&self) -> Option<Cow<'a, [u8]>> {
        if !self.is_huffman {
            return Some(self.bytes.into());
        }
        let mut text = Vec::new();
        httlib_huffman::decode(self.bytes, &mut text, DecoderSpeed::FourBits).ok()?;
        Some(text.into())
    }
}

/// Reads an integer that begins in the low `bits` of a byte. Like `h2`, reads five bytes at most.
fn integer(rest: &mut &[u8], bits: u32) -> Option<u32> {
    let full = (1 << bits) - 1;
    let mut value = u32::from(*rest.split_off_first()?) & full;
    if value < full {
        return Some(value);
    }
    for shift in [0, 7, 14, 21] {
        let byte = rest.split_off_first()?;
        value += u32::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}
