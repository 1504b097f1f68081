//! Token file: reads the tokens that the API of this node accepts.
//!
//! The node reads the file again after each change. If the file has an error, the node logs the
//! line number, and the earlier tokens stay valid. After the node starts, the API refuses all
//! clients until the node has read a valid file.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use dui::files::access::{others_write, permissions, unreadable, warn_of_owner};
use dui::files::file_version::FileVersion;
use dui::files::text_file;
use dui_api::{App, Tokens};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::signals::Signals;

/// How often the node checks the token file for changes.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a changed file must stay unchanged before the node uses it. The wait is needed because
/// another program may be writing the file line by line.
const SETTLED_AFTER: Duration = Duration::from_millis(200);
/// The maximum size of the token file, in bytes. A file with the maximum number of tokens, and with
/// comments, is much smaller.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The token file of a node.
pub(crate) struct TokenFile {
    path: PathBuf,
    /// The version that the file had when it was last read. `None` if the file must be read again.
    seen: Option<FileVersion>,
    /// The last error that was logged.
    problem: Option<String>,
    /// Whether the file was valid at least once.
    was_valid: bool,
}

impl TokenFile {
    /// Reads the file for the first time. Also returns its tokens, if it is valid.
    pub(crate) async fn open(path: PathBuf) -> (Self, Option<Tokens>) {
        let mut file = Self {
            path,
            seen: None,
            problem: None,
            was_valid: false,
        };
        // Do not wait to see whether the file is still being written. That would delay the startup,
        // and the file is usually complete at startup.
        let tokens = file.changed(Duration::ZERO).await;
        (file, tokens)
    }

    /// Polls the file for changes, and passes new tokens to the API.
    pub(crate) async fn follow(mut self, app: App, mut signals: Signals) {
        loop {
            tokio::select! {
                () = sleep(LOOK_INTERVAL) => {}
                () = signals.reload() => {
                    self.seen = None;
                    self.problem = None;
                }
            }
            if let Some(tokens) = self.changed(SETTLED_AFTER).await {
                app.require_tokens(Some(tokens));
            }
        }
    }

    /// If the file has changed, reads it, pauses for the duration `settle`, and returns its tokens.
    /// Returns `None` if the file is unchanged, is not valid, or changes again during the wait.
    async fn changed(&mut self, settle: Duration) -> Option<Tokens> {
        let (path, seen) = (self.path.clone(), self.seen);
        // Read in a separate thread, so that a hanging file system does not block the node.
        let wait = move || std::thread::sleep(settle);
        let read = spawn_blocking(move || read_if_changed(&path, seen, wait)).await;
        // `spawn_blocking` fails only if the process is exiting.
        let (version, tokens) = read.ok().flatten()?;
        self.seen = version;
        match tokens {
            Ok(tokens) => {
                self.problem = None;
                self.was_valid = true;
                tracing::info!(
                    target: "dui", event = "tokens_read", file = %self.path.display(),
                    tokens = tokens.count(),
                );
                Some(tokens)
            }
            Err(problem) => {
                if self.problem.as_ref() != Some(&problem) {
                    let remedy = if self.was_valid {
                        "correct the file; until then the earlier tokens stay valid"
                    } else {
                        "correct the file; until then the API refuses all clients"
                    };
                    tracing::error!(
                        target: "dui", event = "tokens_not_read", reason = problem, remedy,
                    );
                    self.problem = Some(problem);
                }
                None
            }
        }
    }
}

/// Reads the tokens from the file. Also returns the `FileVersion` of the file, if it is known.
/// Returns `None` if the version still equals `seen`. After the read, this function calls `wait` to
/// pause. If the file has changed by the end of the pause, the result is also `None`.
fn read_if_changed(
    path: &Path,
    seen: Option<FileVersion>,
    wait: impl FnOnce(),
) -> Option<(Option<FileVersion>, Result<Tokens, String>)> {
    let version = match fs::metadata(path) {
        Ok(found) => FileVersion::of(&found),
        Err(error) => return Some((None, Err(failed(path, &error)))),
    };
    if seen == Some(version) {
        return None;
    }
    let found = read(path);
    wait();
    let now = fs::metadata(path).map(|found| FileVersion::of(&found));
    now.ok().filter(|now| *now == version)?;
    Some((Some(version), found))
}

fn read(path: &Path) -> Result<Tokens, String> {
    let place = path.display();
    let failed = |error: io::Error| failed(path, &error);
    let file = File::open(path).map_err(failed)?;
    let found = file.metadata().map_err(failed)?;
    if let Some(mode) = permissions(&found).filter(|mode| others_write(*mode)) {
        return Err(format!(
            "other users can write the token file {place} (mode {mode:04o}), so they could give \
             themselves tokens: run chmod go-w {place}"
        ));
    }
    warn_of_owner(path, &found);
    let text = text_file::read(file, FILE_BYTES_MAX).map_err(failed)?;
    Tokens::parse(&text).map_err(|bad| format!("{place}:{}: {}", bad.line, bad.why))
}

fn failed(path: &Path, error: &io::Error) -> String {
    let place = path.display();
    match error.kind() {
        ErrorKind::NotFound => format!(
            "there is no token file {place}: create it with the first line that \"dui token \
             generate\" prints"
        ),
        _ => format!(
            "cannot read the token file {place}: {}",
            unreadable(path, error)
        ),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::os::unix::fs::PermissionsExt;

    use dui_api::{Role, Token};

    use super::*;

    fn line(name: &str) -> String {
        Token::new(Role::Read, name, name).unwrap().to_string()
    }

    /// Reads the file. Returns the number of tokens, or what is wrong with the
    /// file.
    fn read_now(path: &Path, seen: &mut Option<FileVersion>) -> Option<Result<usize, String>> {
        let (version, tokens) = read_if_changed(path, *seen, || {})?;
        *seen = version;
        Some(tokens.map(|tokens| tokens.count()))
    }

    #[test]
    fn a_file_is_read_again_when_it_changes_and_only_then() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tokens");
        let mut seen = None;
        let missing = read_now(&path, &mut seen).unwrap().unwrap_err();
        assert!(missing.contains("dui token generate"), "{missing}");

        std::fs::write(&path, line("ann")).unwrap();
        assert_eq!(read_now(&path, &mut seen), Some(Ok(1)));
        assert_eq!(read_now(&path, &mut seen), None);

        // Replace the file by a rename, as Kubernetes does when it updates a secret. The same path
        // then refers to a different file.
        let next = directory.path().join("next");
        std::fs::write(&next, format!("{}\n{}\n", line("ann"), line("bo"))).unwrap();
        std::fs::rename(&next, &path).unwrap();
        assert_eq!(read_now(&path, &mut seen), Some(Ok(2)));

        std::fs::remove_file(&path).unwrap();
        assert!(read_now(&path, &mut seen).unwrap().is_err());
    }

    #[test]
    fn a_new_file_is_not_used_while_it_grows() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tokens");
        std::fs::write(&path, line("ann")).unwrap();
        let grow = || std::fs::write(&path, format!("{}\n{}\n", line("ann"), line("bo"))).unwrap();
        assert!(read_if_changed(&path, None, grow).is_none());
        assert_eq!(read_now(&path, &mut None), Some(Ok(2)));
    }

    #[test]
    fn a_mistake_is_named_with_its_line() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tokens");
        std::fs::write(&path, format!("{}\nread:bo\n", line("ann"))).unwrap();
        let problem = read(&path).unwrap_err();
        assert!(
            problem.contains("tokens:2: it is not role:name:hash"),
            "{problem}"
        );
    }

    #[test]
    fn a_file_that_others_can_write_is_refused_and_all_may_read_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tokens");
        std::fs::write(&path, line("ann")).unwrap();
        for (mode, valid) in [
            (0o600, true),
            (0o644, true),
            (0o444, true),
            (0o660, false),
            (0o602, false),
        ] {
            std::fs::set_permissions(&path, PermissionsExt::from_mode(mode)).unwrap();
            let read = read(&path);
            assert_eq!(read.is_ok(), valid, "{mode:o}: {read:?}");
        }
    }
}
