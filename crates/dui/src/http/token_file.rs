//! Token file: reads the tokens that the API of this node accepts.
//!
//! The node reads the file again after each change. If the file has an error, the node logs the
//! line number, and the earlier tokens stay valid. After the node starts, the API refuses all
//! clients until the node has read a valid file.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use dui_api::{App, Tokens};

use crate::files::access::{others_write, permissions, unreadable, warn_of_owner};
use crate::files::text_file;
use crate::reload::{Files, Outcome, Reloader, User};

/// The maximum size of the token file, in bytes. A file with the maximum number of tokens, and with
/// comments, is much smaller.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The token file of a node.
pub(super) struct TokenFile {
    path: PathBuf,
    file: Files<Tokens>,
    /// `None` if the file is not valid.
    tokens: Option<Tokens>,
}

impl TokenFile {
    pub(super) async fn open(path: PathBuf) -> Self {
        let own = path.clone();
        let (file, tokens) = Files::open(vec![path.clone()], move || read(&own)).await;
        let tokens = tokens.ok();
        Self { path, file, tokens }
    }

    /// Makes the API demand these tokens, and those of each later version.
    pub(super) fn follow(self, app: &App, reloader: &mut Reloader) {
        let mut door = Door {
            app: app.clone(),
            path: self.path,
            has_tokens: false,
        };
        match self.tokens {
            Some(tokens) => door.require(tokens),
            None => app.require_tokens(None),
        }
        reloader.follow(self.file, door);
    }
}

struct Door {
    app: App,
    path: PathBuf,
    has_tokens: bool,
}

impl Door {
    fn require(&mut self, tokens: Tokens) {
        let count = tokens.count();
        self.app.require_tokens(Some(tokens));
        self.has_tokens = true;
        tracing::info!(
            target: "dui", event = "tokens_read", file = %self.path.display(), tokens = count,
        );
    }
}

impl User<Tokens> for Door {
    async fn take(&mut self, tokens: Tokens, _is_asked: bool) -> Outcome {
        self.require(tokens);
        Ok(())
    }

    fn report(&self, reason: &str) {
        let remedy = match self.has_tokens {
            true => "correct the file; until then the earlier tokens stay valid",
            false => "correct the file; until then the API refuses all clients",
        };
        tracing::error!(target: "dui", event = "tokens_not_read", reason, remedy);
    }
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
    let text = text_file::read(file, FILE_BYTES_MAX).map_err(failed)?;
    let tokens = Tokens::parse(&text).inspect(|_| warn_of_owner(path, &found));
    tokens.map_err(|bad| format!("{place}:{}: {}", bad.line, bad.why))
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

    #[test]
    fn a_mistake_is_named_with_its_line() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tokens");
        assert!(read(&path).unwrap_err().contains("dui token generate"));
        crate::files::access::create(&path, &format!("{}\nread:bo\n", line("ann"))).unwrap();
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
