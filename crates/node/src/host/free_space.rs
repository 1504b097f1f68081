//! Free space: how many bytes are free on the disk of the data directory.
//!
//! A disk can hang. So the `statvfs` call runs in another thread. Only one call runs at a time.
//! Without this limit, a hanging disk would block one more thread with each call.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::statvfs::statvfs;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// The timeout for a query of the free disk space.
const ANSWER_MAX: Duration = Duration::from_secs(1);

/// Queries the free space of a disk. Only one query runs at a time.
#[derive(Clone, Debug, Default)]
pub(crate) struct FreeSpace(Arc<Mutex<()>>);

impl FreeSpace {
    /// The free bytes on the disk that contains `dir`.
    ///
    /// # Errors
    /// An error of the operating system, or [`io::ErrorKind::TimedOut`] if the disk does not
    /// answer.
    pub(crate) async fn at(&self, dir: &Path) -> io::Result<u64> {
        let (turns, dir) = (self.0.clone(), dir.to_owned());
        let asked = async move {
            let turn = turns.lock_owned().await;
            let asking = spawn_blocking(move || {
                let found = statvfs(&dir);
                drop(turn);
                found
            });
            let found = asking.await.map_err(io::Error::other)??;
            Ok::<_, io::Error>(found.fragment_size() * found.blocks_available())
        };
        let asked = timeout(ANSWER_MAX, asked).await;
        asked.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[tokio::test]
    async fn a_disk_says_what_is_left_and_a_missing_directory_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let space = FreeSpace::default();
        assert!(space.at(dir.path()).await.unwrap() > 0);
        let missing = space.at(&dir.path().join("missing")).await;
        assert_eq!(missing.unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[tokio::test(start_paused = true)]
    async fn while_one_request_waits_for_the_disk_no_other_takes_a_thread() {
        let space = FreeSpace::default();
        let _hangs = space.0.lock().await;
        let late = space.at(Path::new("/")).await;
        assert_eq!(late.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}
