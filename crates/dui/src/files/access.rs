//! Access: which users can read and write a file with secrets.
//!
//! If this process cannot read such a file, the user may need an explanation, especially in
//! containers. In a container, this process runs as a user that has a numeric uid but no name. A
//! mounted key file belongs to the host user that created it. The message "Permission denied" does
//! not explain this mismatch, so our error message shows both uids.

use std::fs::{self, Metadata, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

use nix::unistd::geteuid;

/// Returns the permission bits of a file. Returns `None` if the file is neither a regular file nor
/// a pipe. The permissions of other file types, such as terminals, do not protect the data.
pub fn permissions(found: &Metadata) -> Option<u32> {
    let protected = found.file_type().is_file() || found.file_type().is_fifo();
    protected.then(|| found.mode() & 0o777)
}

/// Whether these permissions allow anyone other than the owner to write the file.
pub fn others_write(permissions: u32) -> bool {
    permissions & 0o022 != 0
}

/// Returns a warning if the file belongs neither to root nor to the user of this process. The owner
/// of such a file can change it at any time.
///
/// The file is not refused, because a different owner can be legitimate. For example, a file that
/// is mounted into a container has the uid of a host user. In a rootless container, the host's root
/// has the uid of `nobody`. With `sudo`, a node reads the files of the user that started it.
pub fn foreign_owner(path: &Path, found: &Metadata) -> Option<String> {
    let (us, owner, place) = (geteuid().as_raw(), found.uid(), path.display());
    let is_foreign = permissions(found).is_some() && owner != us && owner != 0;
    is_foreign.then(|| {
        format!(
            "{place} belongs to user {owner}, who can change it at any time: run `chown {us} \
             {place}`, so that the user of this process owns it"
        )
    })
}

/// Logs the warning of [`foreign_owner`], if there is one.
pub fn warn_of_owner(path: &Path, found: &Metadata) {
    if let Some(reason) = foreign_owner(path, found) {
        tracing::warn!(target: "dui", event = "file_of_another_user", reason);
    }
}

/// Writes a secret to a new file, which only the file's owner can read.
///
/// # Errors Fails if the file exists or cannot be written. In both cases, no new file is left
/// behind.
pub fn create(path: &Path, secret: &str) -> Result<(), String> {
    let place = path.display();
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
        .map_err(|error| match error.kind() {
            io::ErrorKind::AlreadyExists => {
                format!("{place} exists and is left as it is: choose another name for --out")
            }
            _ => format!("cannot create {place}: {error}"),
        })?;
    let written = file.write_all(secret.as_bytes());
    let written = written.and_then(|()| file.sync_all());
    whole_or_none(path, written).map_err(|error| format!("cannot write {place}: {error}"))
}

/// Removes a new file if it was not written completely. If the incomplete file stayed, the next
/// attempt would refuse to overwrite it.
fn whole_or_none(path: &Path, written: io::Result<()>) -> io::Result<()> {
    if written.is_err() {
        // Ignore an error from the removal. The write error is more useful to the user.
        let _ = fs::remove_file(path);
    }
    written
}

/// Returns a message that explains why this process cannot read the file, and what to do.
pub fn unreadable(path: &Path, error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::PermissionDenied => {}
        io::ErrorKind::FileTooLarge => return format!("{error}: check that the path is right"),
        _ => return error.to_string(),
    }
    let user = geteuid();
    let place = path.display();
    match fs::metadata(path) {
        Ok(file) if file.uid() == user.as_raw() => {
            format!("its owner has no read permission: run `chmod u+r {place}`")
        }
        Ok(file) => format!(
            "this process runs as user {user}, and the file belongs to user {}, with mode {:04o}: \
             run `chown {user} {place}` as root (on the host, if the file is mounted into a \
             container)",
            file.uid(),
            file.mode() & 0o7777,
        ),
        Err(_) => format!(
            "this process runs as user {user}, which has no access to the directory of the file: \
             grant access, or move the file"
        ),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::os::unix::fs::chown;

    use super::*;

    #[test]
    fn a_file_of_another_user_is_a_warning() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path();
        let told = || foreign_owner(path, &fs::metadata(path).unwrap());
        assert_eq!(told(), None);
        // Only root can change the owner of a file.
        if geteuid().is_root() {
            chown(path, Some(65_534), None).unwrap();
            let told = told().unwrap();
            assert!(told.contains("user 65534") && told.contains("chown 0 "));
        }
    }

    #[test]
    fn a_secret_that_a_full_disk_has_cut_short_does_not_stay() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        create(&path, "secret").unwrap();
        whole_or_none(&path, Ok(())).unwrap();
        create(&path, "secret").unwrap_err();
        let full = Err(io::ErrorKind::StorageFull.into());
        whole_or_none(&path, full).unwrap_err();
        create(&path, "secret").unwrap();
    }

    #[test]
    fn who_may_not_read_is_told_both_users_and_the_command() {
        let denied = io::Error::from(io::ErrorKind::PermissionDenied);
        let (user, path) = (geteuid(), Path::new("/etc/passwd"));
        let remedy = if user.is_root() {
            "`chmod u+r /etc/passwd`".to_owned()
        } else {
            format!("belongs to user 0, with mode 0644: run `chown {user} ")
        };
        let text = unreadable(path, &denied);
        assert!(text.contains(&remedy), "{text}");
        let text = unreadable(Path::new("/nonexistent/key"), &denied);
        assert!(text.contains(&format!("as user {user}")), "{text}");
        let missing = io::Error::from(io::ErrorKind::NotFound);
        assert_eq!(unreadable(path, &missing), missing.to_string());
    }
}
