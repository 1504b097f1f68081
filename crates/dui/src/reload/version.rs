//! Version: tells whether a file has changed, without reading all of it.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use zeroize::Zeroizing;

/// A file system can count time in seconds, or cache it. A rewritten key has its old size too. So
/// this much of the contents is compared as well.
const HEAD_BYTES: u64 = 64 << 10;
const DEV_NULL: u64 = nix::sys::stat::makedev(1, 3);

/// One version of a file, or of the files in a directory. Symbolic links are followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Version {
    Known {
        /// Of the metadata, and of the first bytes.
        digest: blake3::Hash,
        /// Of all bytes, if the file is small.
        contents: Option<blake3::Hash>,
        changed_at: SystemTime,
    },
    /// A pipe or a terminal, which cannot be read a second time.
    Stream,
    Unreadable(ErrorKind),
}

/// Selects the files of a directory that count.
pub(super) type Counts = fn(&Path) -> bool;

impl Version {
    pub(super) fn of(path: &Path, counts: Counts) -> Self {
        Self::read(path, counts).unwrap_or_else(|error| Self::Unreadable(error.kind()))
    }

    /// For how long the file has been as it is. Zero if that is not known.
    pub(super) fn age(&self) -> Duration {
        match self {
            Self::Known { changed_at, .. } => changed_at.elapsed().unwrap_or_default(),
            _ => Duration::ZERO,
        }
    }

    /// Whether the file is unchanged, or was written again with the same bytes.
    pub(super) fn says_the_same_as(&self, other: &Self) -> bool {
        match (self, other) {
            (
                Self::Known {
                    contents: Some(own),
                    ..
                },
                Self::Known { contents, .. },
            ) => *contents == Some(*own),
            _ => self == other,
        }
    }

    fn read(path: &Path, counts: Counts) -> io::Result<Self> {
        let (found, mut digest) = (fs::metadata(path)?, blake3::Hasher::new());
        let (mut contents, mut changed_at) = (None, UNIX_EPOCH);
        if found.file_type().is_file() {
            let mut head = Zeroizing::new(vec![0; found.len().min(HEAD_BYTES) as usize]);
            let count = File::open(path)?.read(&mut head)?;
            digest.update(&head[..count]);
            contents = (count as u64 == found.len()).then(|| digest.finalize());
            changed_at = add(&mut digest, &found);
        } else if found.file_type().is_dir() {
            for entry in fs::read_dir(path)? {
                let file = Some(entry?.path()).filter(|it| counts(it));
                if let Some(Ok(found)) = file.map(fs::metadata) {
                    changed_at = changed_at.max(add(&mut digest, &found));
                }
            }
        } else if found.rdev() != DEV_NULL {
            return Ok(Self::Stream);
        }
        Ok(Self::Known {
            digest: digest.finalize(),
            contents,
            changed_at,
        })
    }
}

/// Returns the `ctime`. It also changes with permissions and owner, and no program can set it back.
fn add(digest: &mut blake3::Hasher, found: &Metadata) -> SystemTime {
    let [seconds, nanos] = [found.ctime(), found.ctime_nsec()].map(i64::unsigned_abs);
    for number in [found.dev(), found.ino(), found.len(), seconds, nanos] {
        digest.update(&number.to_le_bytes());
    }
    let since = Duration::from_secs(seconds) + Duration::from_nanos(nanos);
    UNIX_EPOCH.checked_add(since).unwrap_or(UNIX_EPOCH)
}
