//! Unchanged: spares a busy log the check of each file after each sync.
//!
//! Removing, moving or replacing a file sets the change time of its directory. So while the
//! directory keeps its inode and that time, its files are still there. But two changes within one
//! tick of the kernel's clock get the same time, and some file systems keep none. So a time counts
//! only once it has lasted, and a check is good only for a short while.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::time::{Duration, Instant};

/// Ten times the longest tick.
const WHILE: Duration = Duration::from_millis(100);

/// The device, the inode and the change time of a directory.
pub(crate) type Mark = (u64, u64, i64, i64);

pub(crate) fn mark_of(it: &Metadata) -> Mark {
    (it.dev(), it.ino(), it.ctime(), it.ctime_nsec())
}

/// The checks that have found all files under one mark.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unchanged {
    mark: Mark,
    first: Instant,
    last: Instant,
}

impl Unchanged {
    /// `now` lies between the reading of `mark` and the check.
    pub(crate) fn after(earlier: Option<Self>, mark: Mark, now: Instant) -> Self {
        let earlier = earlier.filter(|it| it.mark == mark);
        Self {
            mark,
            first: earlier.map_or(now, |it| it.first),
            last: now,
        }
    }

    pub(crate) fn vouches(&self, mark: Mark, now: Instant) -> bool {
        // A file system that keeps whole seconds has a far longer tick.
        let is_fine = mark.3 != 0;
        is_fine && mark == self.mark && self.last - self.first >= WHILE && now - self.last < WHILE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_recent_check_under_a_lasting_mark_spares_the_next() {
        let (mark, other, began) = ((1, 2, 3, 4), (1, 2, 3, 5), Instant::now());
        let young = Unchanged::after(None, mark, began);
        assert!(!young.vouches(mark, began));
        let now = began + WHILE;
        let lasting = Unchanged::after(Some(young), mark, now);
        assert!(lasting.vouches(mark, now + WHILE / 2));
        assert!(!lasting.vouches(mark, now + WHILE) && !lasting.vouches(other, now));
        assert!(!Unchanged::after(Some(lasting), other, now).vouches(other, now));
        let mark = (1, 2, 3, 0);
        assert!(!Unchanged { mark, ..lasting }.vouches(mark, now));
    }
}
