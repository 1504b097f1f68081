//! Frame: a record with checksums. The checksums also prove that the record has not moved to
//! another offset.
//!
//! ```text
//!   length 4 · check of this head 4 · check of the body 8 · body
//! ```
//!
//! Both checksums are truncated BLAKE3 hashes. Their input includes the frame's offset, so a frame
//! is invalid at any other offset. The input also includes the salt, a random number in the file's
//! header. A client can choose the stored data, but it does not know the salt. So it cannot forge a
//! frame. Numbers are little-endian.

use crate::header::array;

/// The size of the head of a frame, in bytes. The head has the body's length and the checksums.
pub(crate) const HEAD_BYTES: usize = 16;

/// The largest size of the body of a frame, in bytes.
pub const BODY_BYTES_MAX: usize = 16 << 20;

/// The largest size of a frame (head and body), in bytes.
pub const FRAME_BYTES_MAX: usize = HEAD_BYTES + BODY_BYTES_MAX;

/// Encodes a frame. `place` is the offset of the frame in its file, and `salt` is the salt from the
/// header of that file.
///
/// # Panics
/// If the body is empty, or longer than [`BODY_BYTES_MAX`].
pub fn frame(salt: u128, place: u64, body: &[u8]) -> Vec<u8> {
    frame_of(salt, place, &[body])
}

/// The same as [`frame`], for a body in pieces.
pub(crate) fn frame_of(salt: u128, place: u64, pieces: &[&[u8]]) -> Vec<u8> {
    let length: usize = pieces.iter().map(|piece| piece.len()).sum();
    let mut bytes = Vec::with_capacity(HEAD_BYTES + length);
    bytes.resize(HEAD_BYTES, 0);
    for piece in pieces {
        bytes.extend_from_slice(piece);
    }
    let (head, body) = bytes.split_at_mut(HEAD_BYTES);
    head.copy_from_slice(&frame_head(salt, place, body));
    bytes
}

/// The bytes that [`frame`] puts before `body`. With these, a large body is written without a copy.
/// That copy would move the bytes by 16 within their pages, which is 15 times slower than other
/// copies on AMD's Zen 3.
///
/// # Panics
/// In the same cases as [`frame`].
pub fn frame_head(salt: u128, place: u64, body: &[u8]) -> [u8; HEAD_BYTES] {
    let length = body.len();
    assert!(
        (1..=BODY_BYTES_MAX).contains(&length),
        "the caller splits data into bodies that fit a frame: {length}"
    );
    Head::of(salt, place, body).encode()
}

/// The body of the frame at the start of these bytes; `None` if there is no valid
/// frame.
pub(crate) fn body_in(bytes: &[u8], salt: u128, place: u64) -> Option<&[u8]> {
    let (head, rest) = bytes.split_first_chunk()?;
    // Do the cheap checks first, because this function is called for every byte offset after a
    // partly written frame.
    let length = Head::length_of(head)?;
    let body = rest.get(..length)?;
    let head = Head::decode(head, salt, place)?;
    head.is_of(salt, place, body).then_some(body)
}

/// The first bytes of a frame: the length of the body, and two checksums.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    length: u32,
    own_check: u32,
    body_check: u64,
}

impl Head {
    fn of(salt: u128, place: u64, body: &[u8]) -> Self {
        let body_check = check(salt, place, body);
        let length = u32::try_from(body.len()).unwrap_or(u32::MAX);
        Self {
            length,
            own_check: Self::own_check(salt, place, length, body_check),
            body_check,
        }
    }

    fn own_check(salt: u128, place: u64, length: u32, body_check: u64) -> u32 {
        let mut bytes = [0; 12];
        bytes[..4].copy_from_slice(&length.to_le_bytes());
        bytes[4..].copy_from_slice(&body_check.to_le_bytes());
        // Invert the salt, so that a head and a body with the same bytes get different checksums.
        check(!salt, place, &bytes) as u32
    }

    fn encode(&self) -> [u8; HEAD_BYTES] {
        let mut bytes = [0; HEAD_BYTES];
        bytes[..4].copy_from_slice(&self.length.to_le_bytes());
        bytes[4..8].copy_from_slice(&self.own_check.to_le_bytes());
        bytes[8..].copy_from_slice(&self.body_check.to_le_bytes());
        bytes
    }

    /// Decodes the head of a frame at the offset `place`. Returns `None` if the head is not valid.
    pub(crate) fn decode(bytes: &[u8; HEAD_BYTES], salt: u128, place: u64) -> Option<Self> {
        let head = Self {
            length: Self::length_of(bytes)? as u32,
            own_check: u32::from_le_bytes(array(&bytes[4..8])),
            body_check: u64::from_le_bytes(array(&bytes[8..])),
        };
        let own_check = Self::own_check(salt, place, head.length, head.body_check);
        (head.own_check == own_check).then_some(head)
    }

    /// The body's length according to this head. Returns `None` if the length is out of
    /// range.
    fn length_of(bytes: &[u8; HEAD_BYTES]) -> Option<usize> {
        let length = u32::from_le_bytes(array(&bytes[..4])) as usize;
        (1..=BODY_BYTES_MAX).contains(&length).then_some(length)
    }

    /// Length of the body.
    pub(crate) fn length(&self) -> usize {
        self.length as usize
    }

    /// Whether `body` has the length and the checksum that this head specifies.
    pub(crate) fn is_of(&self, salt: u128, place: u64, body: &[u8]) -> bool {
        body.len() == self.length() && check(salt, place, body) == self.body_check
    }
}

fn check(salt: u128, place: u64, bytes: &[u8]) -> u64 {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&salt.to_le_bytes());
    hasher.update(&place.to_le_bytes());
    hasher.update(bytes);
    u64::from_le_bytes(array(&hasher.finalize().as_bytes()[..8]))
}
