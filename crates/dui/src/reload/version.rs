//! Version: tells whether a file has changed, without reading all of it.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use zeroize::Zeroizing;

/// A file system can count time in seconds, or cache it. A rewritten key has its old size too. So
/// this much of the contents is compared as well.
const HEAD_BYTES: u64 = 64 << 10;

/// One version of a file, or of the files in a directory. Symbolic links are followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Version {
    Digest(blake3::Hash),
    /// A pipe or a terminal, which cannot be read a second time.
    Stream,
    Unreadable(ErrorKind),
}

impl Version {
    pub(super) fn of(path: &Path) -> Self {
        Self::read(path).unwrap_or_else(|error| Self::Unreadable(error.kind()))
    }

    fn read(path: &Path) -> io::Result<Self> {
        let (found, mut digest) = (fs::metadata(path)?, blake3::Hasher::new());
        add(&mut digest, &found);
        if found.file_type().is_file() {
            let mut head = Zeroizing::new(vec![0; found.len().min(HEAD_BYTES) as usize]);
            let count = File::open(path)?.read(&mut head)?;
            digest.update(&head[..count]);
        } else if found.file_type().is_dir() {
            for entry in fs::read_dir(path)? {
                if let Ok(found) = fs::metadata(entry?.path()) {
                    add(&mut digest, &found);
                }
            }
        } else {
            return Ok(Self::Stream);
        }
        Ok(Self::Digest(digest.finalize()))
    }
}

/// `ctime` also changes with the permissions and the owner, and no program can set it back.
fn add(digest: &mut blake3::Hasher, found: &Metadata) {
    let changed_at = [found.ctime(), found.ctime_nsec()].map(i64::cast_unsigned);
    for number in [found.dev(), found.ino(), found.len()]
        .iter()
        .chain(&changed_at)
    {
        digest.update(&number.to_le_bytes());
    }
}
