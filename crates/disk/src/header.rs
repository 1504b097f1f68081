//! Header: the first bytes of a file, which identify it.
//!
//! ```text
//!   magic 8 · version 4 · kind 4 · number 8 · mark 8 · salt 16 · check 8
//! ```
//!
//! `check` is a truncated BLAKE3 hash of all bytes before it. Numbers are little-endian. A file is
//! renamed to its final name only after its header is complete. So an invalid header always means
//! damage, and never an interrupted write.

/// The size of a file header, in bytes.
pub const HEADER_BYTES: usize = 56;

/// The number of bytes at the start of a header that the header's checksum covers.
const CHECKED_BYTES: usize = 48;

/// What all files of one log have in common.
#[derive(Clone, Copy, Debug)]
pub struct Format {
    /// The first bytes of each file.
    pub magic: [u8; 8],
    /// The newest format version that this build of dui can read. New files get this version.
    pub version: u32,
    /// The error message for a file that does not begin with `magic`.
    pub mismatch: &'static str,
}

/// The header of one file, without the parts that are the same in all files of a
/// log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The kind of the file. Each log defines its own kinds.
    pub kind: u32,
    /// A copy of the number in the file's name. A mismatch shows that the file was
    /// renamed by mistake.
    pub number: u64,
    /// An offset in this file or in another file of the log. All data before this offset was synced
    /// before this file got its final name. So if data before this offset is invalid, the file is
    /// damaged. An interrupted write cannot be the cause.
    pub mark: u64,
    /// A random number that is different for every file. It is an input to the checksums of each
    /// frame.
    pub salt: u128,
}

/// Why a file cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wrong {
    /// A newer dui has written the file. The value is the format version of the file.
    Newer(u32),
    /// The file has changed since it was written, and a crash cannot be the cause.
    Damaged {
        /// The offset of the damage in the file.
        offset: u64,
        /// What is wrong at this offset.
        what: &'static str,
    },
}

impl Header {
    /// Encodes the header.
    pub fn encode(&self, format: &Format) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        bytes[..8].copy_from_slice(&format.magic);
        bytes[8..12].copy_from_slice(&format.version.to_le_bytes());
        bytes[12..16].copy_from_slice(&self.kind.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.number.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.mark.to_le_bytes());
        bytes[32..CHECKED_BYTES].copy_from_slice(&self.salt.to_le_bytes());
        let check = blake3::hash(&bytes[..CHECKED_BYTES]);
        bytes[CHECKED_BYTES..].copy_from_slice(&check.as_bytes()[..8]);
        bytes
    }

    /// Decodes the header at the beginning of these bytes.
    ///
    /// # Errors
    /// [`Wrong`], if there is no valid header.
    pub fn decode(bytes: &[u8], format: &Format) -> Result<Self, Wrong> {
        let damaged = |what| Err(Wrong::Damaged { offset: 0, what });
        let Some(bytes) = bytes.first_chunk::<HEADER_BYTES>() else {
            return damaged("too short for a header");
        };
        if bytes[..8] != format.magic {
            return damaged(format.mismatch);
        }
        let check = blake3::hash(&bytes[..CHECKED_BYTES]);
        if check.as_bytes()[..8] != bytes[CHECKED_BYTES..] {
            return damaged("its header's checksum is wrong");
        }
        // Check the version only after the checksum. The checksum has the same format in
        // all versions, but the other fields may differ.
        let version = version_of(bytes);
        if version > format.version {
            return Err(Wrong::Newer(version));
        }
        Ok(Self {
            kind: u32::from_le_bytes(array(&bytes[12..16])),
            number: u64::from_le_bytes(array(&bytes[16..24])),
            mark: u64::from_le_bytes(array(&bytes[24..32])),
            salt: u128::from_le_bytes(array(&bytes[32..CHECKED_BYTES])),
        })
    }
}

/// The format version in a complete header.
pub(crate) fn version_of(header: &[u8]) -> u32 {
    u32::from_le_bytes(array(&header[8..12]))
}

pub(crate) fn array<const N: usize>(bytes: &[u8]) -> [u8; N] {
    bytes.try_into().expect("a slice of this length")
}
