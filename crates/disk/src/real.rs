//! Real: a directory on the real file system. This module detects when a file in the directory is
//! removed or replaced.
//!
//! Suppose that another process removes, moves or replaces the directory of a log. Writes and syncs
//! of the open files still succeed, but the data is missing after a restart. To detect this,
//! `Directory` keeps each important file open. It compares the inode of the open file with the
//! inode that is now at the file's path. The comparison is reliable, because no other file can get
//! the inode number of an open file.
//!
//! Only the error *not found* means that a file is absent. Every other error is returned to the
//! caller, because the files of a failing disk might still exist.
//!
//! Inside a data directory, no symbolic link is followed. Otherwise, another user with write access
//! to the directory could create a link there. The node would then overwrite the link's target,
//! which can be any file of the node's user.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Instant;

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::sys::statvfs::statvfs;

use crate::directory::{Disk, DiskFile, Reader};
use crate::missing::Missing;
use crate::placed::ReadAt;
use crate::unchanged::{Unchanged, mark_of};

/// A directory on a real disk.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    /// The directory that contains this directory. `check` also checks the files of `outer`.
    outer: Option<Weak<Directory>>,
    /// The number of directory levels from `outer` down to this directory. 1 if `outer` is `None`.
    depth: usize,
    /// The files that must exist, by name.
    held: Mutex<BTreeMap<String, Held>>,
    unchanged: Mutex<Option<Unchanged>>,
    #[cfg(any(test, feature = "memory"))]
    full: std::sync::atomic::AtomicBool,
}

/// A file that is kept open, so that no other file can get the same inode number.
#[derive(Debug)]
struct Held {
    _file: File,
    inode: (u64, u64),
}

impl Directory {
    /// The directory at `path`. It need not exist yet.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self {
            path: path.into(),
            outer: None,
            depth: 1,
            held: Mutex::default(),
            unchanged: Mutex::default(),
            #[cfg(any(test, feature = "memory"))]
            full: Default::default(),
        }
    }

    /// A directory inside `outer`. Its `check` method also checks the files of `outer`, and fails
    /// if `outer` was dropped.
    pub fn inside(outer: &Arc<Self>, name: impl AsRef<Path>) -> Self {
        Self {
            outer: Some(Arc::downgrade(outer)),
            depth: name.as_ref().components().count(),
            ..Self::new(outer.path.join(name))
        }
    }

    /// Creates this directory if it is missing. Also creates the missing directories between
    /// `self.outer` and this directory. Only the owner can access the new directories. `self.outer`
    /// itself is never created, because it might be on a disk that is not mounted yet.
    ///
    /// # Errors
    /// An error of the system. It is also an error if one of these directories is a
    /// symbolic link.
    pub fn make(&self) -> io::Result<()> {
        let mut inner: Vec<&Path> = self.path.ancestors().take(self.depth).collect();
        while let Some(path) = inner.pop() {
            if !is_own_directory(path)? {
                DirBuilder::new().mode(0o700).create(path)?;
                if let Some(parent) = path.parent() {
                    File::open(parent)?.sync_all()?;
                }
            }
        }
        Ok(())
    }

    /// For tests: if `full` is `true`, simulates a full disk, so that writes to new files
    /// fail.
    #[cfg(any(test, feature = "memory"))]
    pub fn fill(&self, full: bool) {
        self.full.store(full, std::sync::atomic::Ordering::Relaxed);
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Remembers that `name` refers to `file`. From now on, `check` and `check_file` fail if the
    /// file is removed, moved or replaced.
    ///
    /// # Errors
    /// An error of the system.
    pub fn hold(&self, name: &str, file: &File) -> io::Result<()> {
        let found = file.metadata()?;
        let held = Held {
            inode: (found.dev(), found.ino()),
            _file: file.try_clone()?,
        };
        self.held().insert(name.into(), held);
        *self.unchanged() = None;
        Ok(())
    }

    /// Checks that `name` still refers to the file that was passed to `hold`. If `hold` was not
    /// called for `name`, the check succeeds.
    ///
    /// # Errors
    /// An error of the system. It contains a [`Missing`] if the file was removed, moved
    /// or replaced.
    pub fn check_file(&self, name: &str) -> io::Result<()> {
        match self.held().get(name) {
            Some(held) => self.compare(name, held),
            None => Ok(()),
        }
    }

    fn compare(&self, name: &str, held: &Held) -> io::Result<()> {
        let file = self.path.join(name);
        match inode_of(&file) {
            Ok(inode) if inode == held.inode => Ok(()),
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Err(io::Error::other(Missing { file, here: true })),
        }
    }

    fn check_own(&self) -> io::Result<()> {
        let held = self.held();
        let each = || {
            held.iter()
                .try_for_each(|(name, it)| self.compare(name, it))
        };
        let mark = match fs::metadata(&self.path) {
            // The files tell what is missing.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return each(),
            found => mark_of(&found?),
        };
        let mut unchanged = self.unchanged();
        let now = Instant::now();
        if !unchanged.is_some_and(|it| it.vouches(mark, now)) {
            each()?;
            *unchanged = Some(Unchanged::after(*unchanged, mark, now));
        }
        Ok(())
    }

    fn check_outer(&self) -> io::Result<()> {
        let Some(outer) = &self.outer else {
            return Ok(());
        };
        let Some(outer) = outer.upgrade() else {
            return Err(io::Error::other("the data directory was let go"));
        };
        outer.check().map_err(|error| match Missing::of(&error) {
            Some(missing) => io::Error::other(Missing {
                file: missing.file.clone(),
                here: false,
            }),
            None => error,
        })
    }

    fn unchanged(&self) -> MutexGuard<'_, Option<Unchanged>> {
        self.unchanged
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn held(&self) -> MutexGuard<'_, BTreeMap<String, Held>> {
        // A poisoned lock is safe to use, because no code can panic while the map is
        // partly updated.
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Disk for Directory {
    fn list(&self) -> io::Result<Vec<String>> {
        let names = fs::read_dir(&self.path)?.map(|entry| {
            // A name that is not UTF-8 becomes an empty string. Such a file belongs to
            // another program, because our file names are ASCII.
            Ok(entry?.file_name().into_string().unwrap_or_default())
        });
        names.collect()
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true).mode(0o600);
        let file = open_own(&self.path.join(name), &mut options)?;
        self.hold(name, &file)?;
        #[cfg(any(test, feature = "memory"))]
        if self.full.load(std::sync::atomic::Ordering::Relaxed) {
            return Ok(Box::new(crate::memory::Full));
        }
        Ok(Box::new(file))
    }

    fn read(&self, name: &str) -> io::Result<Reader> {
        let file = open_own(&self.path.join(name), OpenOptions::new().read(true))?;
        self.hold(name, &file)?;
        Ok(Box::new(file))
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn ReadAt>> {
        let file = open_own(&self.path.join(name), OpenOptions::new().read(true))?;
        Ok(Box::new(file))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut held = self.held();
        fs::rename(self.path.join(from), self.path.join(to))?;
        let moved = held.remove(from);
        let replaced = moved.and_then(|file| held.insert(to.into(), file));
        // Release the lock before closing the replaced file. Closing makes the system free the
        // file's blocks, which takes a long time for a large snapshot. The log needs this lock
        // after each sync, so the lock must be released quickly.
        drop(held);
        drop(replaced);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        // First remove the file from the list of files that must exist. The file is no longer
        // needed, even if its removal from the disk fails.
        self.held().remove(name);
        fs::remove_file(self.path.join(name))
    }

    fn sync_names(&self) -> io::Result<()> {
        File::open(&self.path)?.sync_all()
    }

    fn check(&self) -> io::Result<()> {
        self.check_own()?;
        self.check_outer()
    }

    fn renew(&self) -> io::Result<()> {
        self.check_outer()?;
        self.make()?;
        self.held().clear();
        Ok(())
    }

    fn used_bytes(&self, counts: fn(&str) -> bool) -> io::Result<u64> {
        // The unit of `st_blocks`, on every file system.
        const BLOCK_BYTES: u64 = 512;
        let names = self.list()?.into_iter().filter(|name| counts(name));
        let sizes = names.map(|name| match fs::symlink_metadata(self.path.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
            found => Ok(found?.blocks() * BLOCK_BYTES),
        });
        sizes.sum()
    }

    fn free_bytes(&self) -> io::Result<u64> {
        #[cfg(any(test, feature = "memory"))]
        if self.full.load(std::sync::atomic::Ordering::Relaxed) {
            return Ok(0);
        }
        let found = statvfs(&self.path)?;
        // Some network file systems report a size of 0 blocks. Then the free space is
        // unknown.
        match found.blocks() {
            0 => Ok(u64::MAX),
            _ => Ok(found
                .fragment_size()
                .saturating_mul(found.blocks_available())),
        }
    }
}

/// Returns the device number and the inode number of the file at `path`. A symbolic link is
/// not followed.
///
/// This function avoids requesting the timestamps of the file. After such a request,
/// Linux 6.13 and later update the file's timestamp at the next write. Then the next sync
/// would have to write the inode, too.
fn inode_of(path: &Path) -> io::Result<(u64, u64)> {
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{AtFlags, CWD, StatxFlags, makedev, statx};
        match statx(CWD, path, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::INO) {
            Ok(it) => return Ok((makedev(it.stx_dev_major, it.stx_dev_minor), it.stx_ino)),
            // An old kernel or an old seccomp profile does not support `statx`. Fall back
            // to `symlink_metadata` below.
            Err(rustix::io::Errno::NOSYS) => {}
            Err(error) => return Err(error.into()),
        }
    }
    fs::symlink_metadata(path).map(|found| (found.dev(), found.ino()))
}

impl DiskFile for File {
    fn write_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn truncate(&mut self, length: u64) -> io::Result<()> {
        self.set_len(length)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.sync_data()
    }

    #[cfg(target_os = "linux")]
    fn uncache(&mut self, end: u64) {
        use rustix::fs::{Advice, fadvise};
        const PAGE_BYTES_MAX: u64 = 64 << 10;
        // Keep the last page, or the next write would have to read it from the disk. Skip the call
        // if no other page is left: for `fadvise`, a length of 0 means the whole file.
        if let Some(length) = std::num::NonZeroU64::new(end - end % PAGE_BYTES_MAX) {
            // Ignore errors. If the call fails, the bytes stay in the page cache, which
            // is harmless.
            let _ = fadvise(&*self, 0, Some(length), Advice::DontNeed);
        }
    }
}

// --- inside a data directory ---

/// Opens a file inside of a data directory.
///
/// # Errors
/// An error of the system. It is also an error if the path is a symbolic link, or not a
/// regular file.
pub fn open_own(path: &Path, options: &mut OpenOptions) -> io::Result<File> {
    // Without `O_NONBLOCK`, opening a pipe would block until another process opens the other end.
    let flags = OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK;
    let opened = options.custom_flags(flags.bits()).open(path);
    let file = opened.map_err(|error| match error.raw_os_error() {
        Some(code) if code == Errno::ELOOP as i32 => link(path),
        // The file is a pipe without a reader, or a socket.
        Some(code) if code == Errno::ENXIO as i32 => no_file(),
        _ => error,
    })?;
    if !file.metadata()?.file_type().is_file() {
        return Err(no_file());
    }
    Ok(file)
}

/// Whether this path exists, and is a directory.
///
/// # Errors
/// An error of the system. It is also an error if the path exists but is not a directory. A
/// symbolic link does not count as a directory.
pub fn is_own_directory(path: &Path) -> io::Result<bool> {
    match fs::symlink_metadata(path) {
        Ok(found) if found.file_type().is_symlink() => Err(link(path)),
        Ok(found) if found.file_type().is_dir() => Ok(true),
        Ok(_) => Err(io::ErrorKind::NotADirectory.into()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

fn link(path: &Path) -> io::Error {
    io::Error::other(format!(
        "{} is a symbolic link, and none is followed inside of a data directory: put there what \
         it leads to, or mount it there",
        path.display()
    ))
}

fn no_file() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "it is no regular file")
}

// --- checks that distinguish an error from a missing file ---

/// Whether this path exists.
///
/// # Errors
/// An error of the system. It is then unknown whether the path exists.
pub fn is_there(path: &Path) -> io::Result<bool> {
    match fs::symlink_metadata(path) {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether this path exists, and is a directory. Symbolic links are followed.
///
/// # Errors
/// An error of the system. It is also an error if the path exists but is not a directory.
pub fn is_directory(path: &Path) -> io::Result<bool> {
    match fs::metadata(path) {
        Ok(found) if found.file_type().is_dir() => Ok(true),
        Ok(_) => Err(io::ErrorKind::NotADirectory.into()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Creates a directory and its missing parents. Only the owner can access the new directories.
///
/// # Errors
/// An error of the system.
pub fn make_directory(path: &Path) -> io::Result<()> {
    if is_directory(path)? {
        return Ok(());
    }
    let made = DirBuilder::new().recursive(true).mode(0o700).create(path);
    made.map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => in_the_way(path).unwrap_or(error),
        _ => error,
    })
}

/// Finds the real cause of the error "File exists" after an attempt to create `path`. The standard
/// library also returns that error if a disk does not answer, or if a symbolic link points to a
/// disk that is not mounted.
fn in_the_way(path: &Path) -> Option<io::Error> {
    path.ancestors()
        .find_map(|place| match is_directory(place) {
            Ok(true) => None,
            Ok(false) => {
                let to = fs::read_link(place).ok()?;
                let (place, to) = (place.display(), to.display());
                let what =
                    format!("{place} is a link to {to}, which is not there: mount it or make it");
                Some(io::Error::new(io::ErrorKind::NotFound, what))
            }
            Err(error) => Some(error),
        })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::os::unix::fs::symlink;

    use super::*;
    use crate::{put, read_whole};

    fn missing(directory: &Directory) -> (String, bool) {
        let error = directory.check().unwrap_err();
        let missing = Missing::of(&error).unwrap();
        let name = missing.file.file_name().unwrap();
        (name.to_string_lossy().into_owned(), missing.here)
    }

    #[test]
    fn a_file_is_missed_at_once_in_a_directory_that_was_long_unchanged() {
        let base = tempfile::tempdir().unwrap();
        let directory = Directory::new(base.path());
        put(&directory, "a", b"1").unwrap();
        let mark = mark_of(&fs::metadata(base.path()).unwrap());
        let known = || *directory.unchanged();
        while mark.3 != 0 && !known().is_some_and(|it| it.vouches(mark, Instant::now())) {
            directory.check().unwrap();
        }
        fs::remove_file(base.path().join("a")).unwrap();
        assert_eq!(missing(&directory), ("a".into(), true));
    }

    #[test]
    fn a_file_that_was_removed_replaced_or_moved_away_is_missed() {
        let base = tempfile::tempdir().unwrap();
        let path = base.path().join("data");
        make_directory(&path).unwrap();
        let directory = Directory::new(&path);
        let _open = put(&directory, "a", b"1").unwrap();
        put(&directory, "b", b"2").unwrap();
        directory.check().unwrap();

        fs::remove_file(path.join("b")).unwrap();
        assert_eq!(missing(&directory), ("b".into(), true));
        put(&directory, "b", b"2").unwrap();
        directory.check().unwrap();

        // Replace the file with a copy. The copy has the same bytes and the same name,
        // but a different inode, so the check must fail.
        fs::copy(path.join("a"), path.join("copy")).unwrap();
        fs::rename(path.join("copy"), path.join("a")).unwrap();
        assert_eq!(missing(&directory), ("a".into(), true));
        put(&directory, "a", b"1").unwrap();

        fs::rename(&path, base.path().join("elsewhere")).unwrap();
        assert_eq!(missing(&directory), ("a".into(), true));
        make_directory(&path).unwrap();
        assert_eq!(missing(&directory), ("a".into(), true));
        fs::remove_dir(&path).unwrap();
        fs::rename(base.path().join("elsewhere"), &path).unwrap();
        directory.check().unwrap();

        // A file that we removed ourselves is not reported as missing.
        directory.remove("a").unwrap();
        directory.check().unwrap();
    }

    #[test]
    fn what_lies_around_a_directory_matters_to_it_and_is_not_its_own() {
        let base = tempfile::tempdir().unwrap();
        let outer = Arc::new(Directory::new(base.path()));
        put(&*outer, "lock", b"").unwrap();
        let inner = Directory::inside(&outer, "inner");
        inner.renew().unwrap();
        put(&inner, "log", b"").unwrap();
        inner.check().unwrap();
        fs::remove_file(base.path().join("lock")).unwrap();
        assert_eq!(missing(&inner), ("lock".into(), false));
        assert!(Missing::of(&inner.renew().unwrap_err()).is_some());
        put(&*outer, "lock", b"").unwrap();
        fs::remove_dir_all(base.path().join("inner")).unwrap();
        assert_eq!(missing(&inner), ("log".into(), true));
        inner.renew().unwrap();
        inner.check().unwrap();
        // After `outer` is dropped, `inner.check()` must fail.
        drop(outer);
        inner.check().unwrap_err();
    }

    #[test]
    fn no_link_inside_is_followed() {
        let base = tempfile::tempdir().unwrap();
        let path = |name: &str| base.path().join(name);
        fs::write(path("victim"), "precious").unwrap();
        fs::create_dir(path("elsewhere")).unwrap();
        fs::create_dir(path("real")).unwrap();
        // The data directory itself is allowed to be a symbolic link.
        symlink(path("real"), path("data")).unwrap();
        let data = Arc::new(Directory::new(path("data")));
        put(&*data, "lock", b"").unwrap();
        symlink(path("victim"), path("real/state")).unwrap();
        symlink(path("victim"), path("real/state.new")).unwrap();
        symlink(path("elsewhere"), path("real/raft")).unwrap();
        let refused = [
            put(&*data, "state", b"mine").map(drop),
            read_whole(&*data, "state", 99).map(drop),
            Directory::inside(&data, "raft").make(),
            Directory::inside(&data, "raft/group").make(),
        ];
        for refused in refused {
            let said = refused.unwrap_err().to_string();
            assert!(said.contains("symbolic link"), "{said}");
        }
        assert_eq!(fs::read(path("victim")).unwrap(), b"precious");
        assert_eq!(fs::read_dir(path("elsewhere")).unwrap().count(), 0);
        // This `put` succeeds, because the failed `put` above has removed the link
        // `state.new`.
        put(&*data, "state", b"mine").unwrap();
        assert_eq!(fs::read(path("victim")).unwrap(), b"precious");
        assert_eq!(fs::read(path("real/state")).unwrap(), b"mine");
    }

    #[test]
    fn directories_are_made_for_their_owner_alone_and_never_the_outer_one() {
        use std::os::unix::fs::PermissionsExt;

        let base = tempfile::tempdir().unwrap();
        let data = Arc::new(Directory::new(base.path().join("data")));
        let group = Directory::inside(&data, "raft/group");
        group.make().unwrap_err();
        fs::create_dir(data.path()).unwrap();
        group.make().unwrap();
        for made in [group.path(), group.path().parent().unwrap()] {
            let mode = fs::metadata(made).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o700, "{}", made.display());
        }
    }

    #[test]
    fn only_not_found_is_an_absence() {
        let base = tempfile::tempdir().unwrap();
        let path = |name: &str| base.path().join(name);
        assert!(!is_there(&path("none")).unwrap());
        assert!(!is_directory(&path("none")).unwrap());
        assert!(is_directory(base.path()).unwrap());
        fs::write(path("file"), "12345").unwrap();
        is_directory(&path("file")).unwrap_err();
        // In `file/below`, `file` is not a directory. In `round/below`, `round` is a link to
        // itself. Both lookups must return an error, and not "does not exist".
        symlink(path("round"), path("round")).unwrap();
        for unknown in ["file/below", "round/below"] {
            is_there(&path(unknown)).unwrap_err();
            is_directory(&path(unknown)).unwrap_err();
            make_directory(&path(unknown)).unwrap_err();
        }
        // The link exists, but the disk that it leads to is not mounted.
        symlink(path("unmounted"), path("disk")).unwrap();
        for unknown in ["disk", "disk/below"] {
            let error = make_directory(&path(unknown)).unwrap_err().to_string();
            assert!(error.contains("unmounted, which is not there"), "{error}");
        }
        let directory = Directory::new(base.path());
        assert_eq!(read_whole(&directory, "none", 9).unwrap(), None);
        assert_eq!(
            read_whole(&directory, "file", 5).unwrap().unwrap(),
            b"12345"
        );
        for (name, bytes_max) in [("file", 4), ("round", 9), (".", 9)] {
            read_whole(&directory, name, bytes_max).unwrap_err();
        }
    }
}
