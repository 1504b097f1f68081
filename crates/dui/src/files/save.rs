//! Save: replaces a file atomically. The file is either replaced completely or left unchanged.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Writes a file atomically and durably. Only the owner of the file can read it.
///
/// # Errors
/// If an I/O operation fails. Even then, the file has either its complete old content or the
/// complete new content.
pub fn save(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut draft = Draft::new(file)?;
    draft.write(bytes)?;
    draft.finish()
}

/// A temporary file that will replace a target file in the same directory. If the draft is dropped
/// before [`Self::finish`], the temporary file is removed, and the target file does not change.
pub struct Draft {
    contents: File,
    temporary: PathBuf,
    file: PathBuf,
}

impl Draft {
    /// Creates the temporary file that will replace `file`. Only the owner of the temporary file
    /// can read it.
    ///
    /// # Errors
    /// If an I/O operation fails.
    pub fn new(file: &Path) -> io::Result<Self> {
        // Refuse a target that is not a regular file, such as /dev/null. The rename would replace
        // the device with a regular file.
        match fs::metadata(file) {
            Ok(there) if !there.file_type().is_file() => {
                let what = "it is not a regular file";
                return Err(io::Error::new(io::ErrorKind::InvalidInput, what));
            }
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let mut temporary = file.as_os_str().to_owned();
        temporary.push(format!(".{}.new", std::process::id()));
        // Use `create_new`, so that this process never opens a file or a link that another user has
        // created.
        let mut options = OpenOptions::new();
        options.write(true).create_new(true).mode(0o600);
        let opened = options.open(&temporary).or_else(|error| {
            if error.kind() != io::ErrorKind::AlreadyExists {
                return Err(error);
            }
            // An earlier process with the same PID was killed and left the temporary file behind.
            // Remove that file. If the file is a symbolic link, only the link is removed.
            fs::remove_file(&temporary)?;
            options.open(&temporary)
        });
        Ok(Self {
            contents: opened?,
            temporary: temporary.into(),
            file: file.to_owned(),
        })
    }

    /// Appends `bytes` to the temporary file.
    ///
    /// # Errors
    /// If an I/O operation fails.
    pub fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.contents.write_all(bytes)
    }

    /// Renames the temporary file to the target path. When this function returns, the file is
    /// durable on disk.
    ///
    /// # Errors
    /// If an I/O operation fails.
    pub fn finish(self) -> io::Result<()> {
        let dir = match self.file.parent() {
            Some(dir) if !dir.as_os_str().is_empty() => dir,
            _ => Path::new("."),
        };
        self.contents.sync_all()?;
        fs::rename(&self.temporary, &self.file)?;
        File::open(dir)?.sync_all()
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        // Ignore the error. After `finish`, the temporary file no longer exists.
        let _ = fs::remove_file(&self.temporary);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_backup_is_whole_and_private_and_replaces_the_one_before() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("dui.backup");
        for bytes in [b"one".as_slice(), b"another"] {
            save(&file, bytes).unwrap();
            assert_eq!(fs::read(&file).unwrap(), bytes);
        }
        let mode = fs::metadata(&file).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
        assert!(save(&dir.path().join("missing/file"), b"one").is_err());
    }

    #[test]
    fn a_backup_that_was_killed_leaves_nothing_in_the_way() {
        let dir = tempfile::tempdir().unwrap();
        let (file, other) = (dir.path().join("dui.backup"), dir.path().join("other"));
        fs::write(&other, b"of somebody else").unwrap();
        // Simulate a file that a killed process left behind. In a container, the next process may
        // have the same PID as the killed process.
        let left = dir
            .path()
            .join(format!("dui.backup.{}.new", std::process::id()));
        std::os::unix::fs::symlink(&other, &left).unwrap();
        save(&file, b"one").unwrap();
        assert_eq!(fs::read(&file).unwrap(), b"one");
        assert!(!fs::symlink_metadata(&file).unwrap().is_symlink());
        assert_eq!(fs::read(&other).unwrap(), b"of somebody else");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
    }

    #[test]
    fn a_backup_that_is_not_finished_leaves_the_one_before() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("dui.backup");
        save(&file, b"one").unwrap();
        let mut draft = Draft::new(&file).unwrap();
        draft.write(b"the beginning of another").unwrap();
        drop(draft);
        assert_eq!(fs::read(&file).unwrap(), b"one");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_backup_replaces_no_directory_and_no_device() {
        let dir = tempfile::tempdir().unwrap();
        let link = dir.path().join("link");
        std::os::unix::fs::symlink("/dev/null", &link).unwrap();
        for file in [dir.path(), &link] {
            let refused = save(file, b"one").unwrap_err().to_string();
            assert!(refused.contains("not a regular file"), "{refused}");
        }
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
