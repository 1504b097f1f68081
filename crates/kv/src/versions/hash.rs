//! Hash: shows whether two managers have the same versions.
//!
//! The hash is the same as in etcd's method `HashKV`: a CRC-32C over all versions, oldest first. An
//! etcd server with the same history computes the same value.

use super::Versions;
use crate::error::Error;
use crate::keys::Keys;
use crate::record::Record;

/// The hash of all versions up to a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KvHash {
    /// The hash.
    pub hash: u32,
    /// The first revision that was not compacted. It is -1 if there was no compaction.
    pub compact_revision: i64,
    /// The last revision that the hash covers.
    pub revision: i64,
}

impl Versions {
    /// The hash of all versions up to a revision. 0 means the newest revision.
    /// This reads all versions. For a million keys, it takes a second.
    pub(crate) fn hash(&self, revision: i64) -> Result<KvHash, Error> {
        self.check(revision)?;
        let revision = match revision {
            ..=0 => self.revision(),
            revision => revision,
        };
        // Compacted versions are removed step by step (the *sweep*), and one manager may have
        // removed more versions than another. So finish the sweep in a clone of the store. Then
        // managers with the same history compute the same hash.
        let mut swept = self.clone();
        swept.sweep(u64::MAX);
        let has_keys = swept.count(Keys::ALL, revision) > 0;
        let is_kept = |record: &Record| {
            let fields = record.fields();
            fields.mod_revision > self.compacted
                || !has_keys
                || swept.get_at(fields.key, revision) == Some(record)
        };
        let mut hash = Crc::default();
        hash.add(b"key");
        for record in swept.all().iter_from(0) {
            if record.mod_revision() <= revision && is_kept(record) {
                let (key, value) = record.as_stored();
                hash.add(&key);
                hash.add(&value);
            }
        }
        Ok(KvHash {
            hash: hash.sum(),
            compact_revision: self.compacted,
            revision,
        })
    }
}

/// CRC-32C (Castagnoli). It processes the lowest bit first.
struct Crc(u32);

static OF_BYTES: [u32; 256] = of_bytes();

const fn of_bytes() -> [u32; 256] {
    const POLYNOMIAL: u32 = 0x82f6_3b78;
    let mut table = [0; 256];
    let mut byte = 0;
    while byte < 256 {
        let mut rest = byte as u32;
        let mut bit = 0;
        while bit < 8 {
            let carry = if rest & 1 == 1 { POLYNOMIAL } else { 0 };
            rest = rest >> 1 ^ carry;
            bit += 1;
        }
        table[byte] = rest;
        byte += 1;
    }
    table
}

impl Default for Crc {
    fn default() -> Self {
        Self(!0)
    }
}

impl Crc {
    fn add(&mut self, bytes: &[u8]) {
        for byte in bytes {
            let low = self.0 as u8 ^ byte;
            self.0 = self.0 >> 8 ^ OF_BYTES[usize::from(low)];
        }
    }

    fn sum(&self) -> u32 {
        !self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_is_that_of_the_standard() {
        let mut crc = Crc::default();
        crc.add(b"1234");
        crc.add(b"56789");
        assert_eq!(crc.sum(), 0xe306_9283);
    }
}
