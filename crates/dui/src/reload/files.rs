//! Files: reads files that belong together, once they are complete.
//!
//! Half a file can look valid, such as the first of two keys. The one rule is: *files are complete
//! when none of them has changed for [`SETTLE`].* Whoever starts a node or asks for a reload says
//! that they are complete. A file system can hang, so all reads run in other threads.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::version::{Counts, Version};

const SETTLE: Duration = Duration::from_secs(1);
/// The shortest wait after the read of a changed file. The clock of a file system can be wrong.
const SETTLE_MIN: Duration = Duration::from_millis(200);

/// Why the node looks at files.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Occasion {
    Routine,
    /// The last read has failed.
    Retry,
    Asked,
}

/// Files, and the function that reads them.
pub struct Files<T> {
    paths: Arc<[PathBuf]>,
    counts: Counts,
    read: Arc<dyn Fn() -> Result<T, String> + Send + Sync>,
    /// The versions at the last read.
    versions: Vec<Version>,
    /// Why those versions are not in use.
    pub(super) problem: Option<String>,
}

impl<T: Send + 'static> Files<T> {
    /// Files that were read in another way. The first look reads them again.
    pub fn new(
        paths: Vec<PathBuf>,
        read: impl Fn() -> Result<T, String> + Send + Sync + 'static,
    ) -> Self {
        Self {
            paths: paths.into(),
            counts: |_| false,
            read: Arc::new(read),
            versions: Vec::new(),
            problem: None,
        }
    }

    /// Of a path that is a directory, follows the files that `counts` selects.
    #[must_use]
    pub fn selecting(self, counts: Counts) -> Self {
        Self { counts, ..self }
    }

    /// Reads the files for the first time.
    pub(crate) async fn open(
        paths: Vec<PathBuf>,
        read: impl Fn() -> Result<T, String> + Send + Sync + 'static,
    ) -> (Self, Result<T, String>) {
        let mut files = Self::new(paths, read);
        files.versions = files.look().await;
        let contents = files.read().await;
        files.problem = contents.as_ref().err().cloned();
        (files, contents)
    }

    /// Waits until the files are complete, and returns their contents. `None` if a routine look
    /// finds them as they were.
    pub(super) async fn changed(&mut self, occasion: Occasion) -> Option<Result<T, String>> {
        let mut before = self.look().await;
        loop {
            let is_known = before == self.versions;
            if let Some(stream) = before.iter().position(|it| *it == Version::Stream) {
                let is_first = std::mem::replace(&mut self.versions, before).is_empty();
                let path = self.paths[stream].display();
                let why = format!(
                    "{path} is a pipe or a device, so it is read only at the start: restart the node"
                );
                return (!is_known && !is_first).then_some(Err(why));
            } else if is_known && occasion == Occasion::Routine {
                return None;
            }
            let contents = self.read().await;
            let was_still = self.look().await == before;
            if !is_known {
                let age = before
                    .iter()
                    .map(Version::age)
                    .min()
                    .filter(|_| occasion != Occasion::Asked);
                sleep(SETTLE.saturating_sub(age.unwrap_or(SETTLE)).max(SETTLE_MIN)).await;
            }
            let after = self.look().await;
            // A program that keeps writing the same bytes must not keep them from being used.
            if was_still
                && before
                    .iter()
                    .zip(&after)
                    .all(|(it, now)| it.says_the_same_as(now))
            {
                self.versions = before;
                return Some(contents);
            }
            before = after;
        }
    }

    /// The paths, for people.
    pub fn names(&self) -> String {
        let names: Vec<_> = self.paths.iter().map(|it| it.to_string_lossy()).collect();
        names.join(", ")
    }

    async fn read(&self) -> Result<T, String> {
        let read = self.read.clone();
        let done = spawn_blocking(move || read()).await;
        done.map_err(|error| error.to_string())?
    }

    async fn look(&self) -> Vec<Version> {
        if self.paths.is_empty() {
            return Vec::new();
        }
        let (paths, counts) = (self.paths.clone(), self.counts);
        let all = spawn_blocking(move || paths.iter().map(|it| Version::of(it, counts)).collect());
        // It fails only if the runtime shuts down.
        all.await.unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::fs;
    use std::path::Path;

    use super::Occasion::{Asked, Routine};
    use super::*;

    /// Whenever the file says "half", its writer goes on just after the read.
    fn reader(path: &Path) -> impl Fn() -> Result<String, String> + use<> {
        let path = path.to_owned();
        move || {
            let text = fs::read_to_string(&path).map_err(|error| error.kind().to_string())?;
            if text == "half" {
                fs::write(&path, "half and half").unwrap();
            }
            Ok(text)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_file_is_read_again_when_it_has_changed_and_is_complete() {
        let directory = tempfile::tempdir().unwrap();
        let [path, next] = ["file", "next"].map(|it| directory.path().join(it));
        let (mut files, missing) = Files::open(vec![path.clone()], reader(&path)).await;
        assert!(missing.is_err());
        for (written, read) in [("ann", "ann"), ("bob", "bob"), ("half", "half and half")] {
            assert_eq!(files.changed(Routine).await, None);
            fs::write(&path, written).unwrap();
            assert_eq!(files.changed(Routine).await, Some(Ok(read.into())));
            assert_eq!(files.changed(Asked).await, Some(Ok(read.into())));
        }
        // So Kubernetes updates a secret.
        fs::write(&next, "cy").unwrap();
        fs::rename(&next, &path).unwrap();
        assert_eq!(files.changed(Routine).await, Some(Ok("cy".into())));
        fs::remove_file(&path).unwrap();
        assert_eq!(files.changed(Routine).await, Some(missing));
    }

    #[tokio::test(start_paused = true)]
    async fn a_pipe_is_not_read_again_and_a_change_beside_it_is_reported() {
        let directory = tempfile::tempdir().unwrap();
        let [pipe, other] = ["pipe", "other"].map(|it| directory.path().join(it));
        nix::unistd::mkfifo(&pipe, nix::sys::stat::Mode::S_IRWXU).unwrap();
        let (mut files, _) = Files::open(vec![pipe, other.clone()], || Ok(())).await;
        assert_eq!(files.changed(Asked).await, None);
        fs::write(other, "new").unwrap();
        let problem = files.changed(Routine).await.unwrap().unwrap_err();
        assert!(problem.contains("restart the node"), "{problem}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_file_that_keeps_getting_the_same_bytes_is_complete() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let mut files = Files::new(vec![path.clone()], reader(&path));
        let writer = async {
            for _ in 0..100 {
                crate::files::save::save(&path, b"ann").unwrap();
                sleep(Duration::from_millis(70)).await;
            }
        };
        tokio::select! {
            biased;
            () = writer => panic!("it was never complete"),
            read = files.changed(Routine) => assert_eq!(read, Some(Ok("ann".into()))),
        }
    }

    #[tokio::test]
    async fn a_file_is_not_taken_before_it_has_settled() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut files = Files::new(vec![file.path().into()], || Ok(()));
        assert_eq!(files.changed(Routine).await, Some(Ok(())));
        let written = file.path().metadata().unwrap().modified().unwrap();
        assert!(written.elapsed().unwrap() >= Duration::from_secs(1));
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_selected_files_of_a_directory_count_also_beside_dev_null() {
        let directory = tempfile::tempdir().unwrap();
        let files = Files::new(vec!["/dev/null".into(), directory.path().into()], || Ok(()));
        let mut files = files.selecting(|it| it.ends_with("web.json"));
        for (name, is_read) in [("first", true), ("out.log", false), ("web.json", true)] {
            fs::write(directory.path().join(name), "").unwrap();
            assert_eq!(
                files.changed(Routine).await,
                is_read.then_some(Ok(())),
                "{name}"
            );
        }
    }
}
