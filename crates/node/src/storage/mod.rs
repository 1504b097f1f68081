//! Storage: the data that a node keeps when it restarts, in its own directory.
//!
//! The state is one small file. To change it, the node writes a new file, syncs it, renames it, and
//! syncs the directory. So if the process is killed or the disk is full, the file contains either
//! the complete old state or the complete new state. A running node holds a lock on a separate lock
//! file, so that no second node can use the directory. Otherwise, both nodes would have the same
//! id, and each would report the other as failed.
//!
//! Another process may remove, move or replace the directory while the node runs. In that case, all
//! syncs still succeed, but the data would be missing after a restart. [`Store::heal`] detects this
//! situation. When the directory exists again, `heal` recreates the state file and the other small
//! files. Before it writes, `heal` locks the directory, so that no other node can use the
//! directory.

mod access;
mod format;
mod owner;
mod reckoning;
pub(crate) mod small_files;
mod state;
mod writer;

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use dui_core::mutex::lock;
use dui_disk::{
    Directory, Disk, FILES_REMEDY, Missing, is_out_of_files, is_own_directory, make_directory,
    open_own, put, read_whole,
};

use format::FormatError;
pub(crate) use reckoning::Reckoning;
pub(crate) use state::State;
pub(crate) use writer::Writer;

const STATE_FILE: &str = "node.state";
/// The advice for the operator if the data directory is missing.
pub(crate) const GONE_REMEDY: &str = "put the data directory back or create it again, and the \
                                      node rewrites its files; or restart the node";
const LOCK_FILE: &str = "lock";
/// The subdirectories of the data directory that other modules use.
const DIRECTORIES: [&str; 2] = ["entries", "raft"];

/// The size limit for reading a state file, in bytes. A state with 1,024 peers and 10,000 forgotten
/// ids takes half a MiB.
const STATE_BYTES_MAX: u64 = 16 << 20;

/// Why a data directory cannot be used. The directory was not changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// Another node uses the directory.
    #[error(
        "data directory {} is in use by {by}: stop that node, or give this one a directory of its \
         own", dir.display()
    )]
    Locked {
        /// The directory.
        dir: PathBuf,
        /// The process that uses the directory, as far as it is known.
        by: String,
    },
    /// The directory is mounted read-only.
    #[error(
        "data directory {} is read-only: mount it writable, or run without --data-dir", dir.display()
    )]
    ReadOnly {
        /// The directory.
        dir: PathBuf,
    },
    /// The disk is full, or the user has reached a quota.
    #[error(
        "data directory {} is full: free some space (a node needs 1 MiB), or choose another",
        dir.display()
    )]
    Full {
        /// The directory.
        dir: PathBuf,
    },
    /// The process has reached its limit of open files. The directory itself is not the problem.
    #[error(
        "cannot open the files of data directory {}: {source}; {FILES_REMEDY}", dir.display()
    )]
    OutOfFiles {
        /// The directory.
        dir: PathBuf,
        /// The error from the operating system.
        source: io::Error,
    },
    /// The directory belongs to another user.
    #[error(
        "this node runs as user {user}, which has no access to data directory {}: give the \
         directory to that user (`chown -R {user} {}` as root), or choose another",
        dir.display(), dir.display()
    )]
    Forbidden {
        /// The directory.
        dir: PathBuf,
        /// The id of the user that runs this process.
        user: u32,
    },
    /// A newer version of dui has written the file.
    #[error(
        "{} has format {found}, this dui reads up to {supported}: upgrade it, or choose another \
         data directory", file.display()
    )]
    Newer {
        /// The file.
        file: PathBuf,
        /// The format version of the file.
        found: u32,
        /// The newest format version that this build of dui can read.
        supported: u32,
    },
    /// The file is damaged.
    #[error(
        "{} is damaged ({what}): check the disk, then delete the file: the node starts as a new \
         node and keeps its shared entries. Do not put back an older copy: the node would forget \
         what it has told other nodes", file.display()
    )]
    Corrupt {
        /// The file.
        file: PathBuf,
        /// What is wrong with the file.
        what: String,
    },
    /// The shared entries are damaged.
    #[error(
        "{} is damaged at byte {offset} ({what}): check the disk, then move the directory {} \
         away: the node fetches all entries from its peers, and entries that only this node \
         stored are lost. If it has no peers, put an older copy of that directory back, but do \
         not restore any other file",
        file.display(), file.parent().unwrap_or(file).display()
    )]
    Entries {
        /// The file.
        file: PathBuf,
        /// The offset at which the damage begins.
        offset: u64,
        /// What is wrong with the file.
        what: &'static str,
    },
    /// Any other error.
    #[error("cannot use data directory {}: {source}; choose another with --data-dir", dir.display())]
    Io {
        /// The directory.
        dir: PathBuf,
        /// The error from the operating system.
        source: io::Error,
    },
}

/// A data directory that this process has locked. The lock is released when this value is dropped,
/// or when the process ends.
#[derive(Debug)]
pub(crate) struct Store {
    /// The data directory itself. This value keeps the lock file open.
    root: Arc<Directory>,
    /// The device number of the directory's file system.
    device: u64,
    /// The most recent contents of the small files in the data directory (such as the state file),
    /// by file name.
    kept: Mutex<BTreeMap<&'static str, Vec<u8>>>,
}

impl Store {
    /// Locks the directory, and reads its state. If the directory does not exist, it is created.
    /// The returned state is `None` if the directory has no state yet.
    ///
    /// # Errors
    /// Any [`StorageError`]. Success does not prove that the state can be written. Only
    /// [`Self::save`] checks that.
    pub(crate) fn open(dir: &Path) -> Result<(Self, Option<State>), StorageError> {
        let failed = |source| StorageError::of(dir, source);
        make_directory(dir).map_err(failed)?;
        let found = fs::metadata(dir).map_err(failed)?;
        if let Some((reason, remedy)) = access::of_others(dir, &found) {
            let dir = dir.display();
            tracing::warn!(target: "dui", event = "data_dir_open", %dir, reason, remedy);
        }
        for inner in DIRECTORIES {
            is_own_directory(&dir.join(inner)).map_err(failed)?;
        }
        let root = Directory::new(dir);
        let lock = lock_directory(dir)?;
        root.hold(LOCK_FILE, &lock).map_err(failed)?;
        let store = Self {
            device: found.dev(),
            root: Arc::new(root),
            kept: Mutex::default(),
        };
        let state = read(&store.root)?;
        Ok((store, state))
    }

    /// The path of the directory.
    pub(crate) fn dir(&self) -> &Path {
        self.root.path()
    }

    /// The data directory as a `Directory`. Subdirectories can be opened from this value. When such
    /// a subdirectory checks for missing files, it also checks the files of the data directory.
    pub(crate) fn root(&self) -> &Arc<Directory> {
        &self.root
    }

    /// Replaces the state. The new state is durable when this function returns.
    ///
    /// # Errors
    /// An error of the file system. It is then unknown whether the file contains the old state or
    /// the new state.
    pub(crate) fn save(&self, state: &State) -> io::Result<()> {
        self.replace(STATE_FILE, format::encode(state))
    }

    /// The same as [`Self::save`], but the error also tells the operator what to do. Used when the
    /// node starts.
    ///
    /// # Errors
    /// The same as for [`Self::save`].
    pub(crate) fn save_at_start(&self, state: &State) -> Result<(), StorageError> {
        self.save(state)
            .map_err(|source| StorageError::of(self.dir(), source))
    }

    /// Replaces a small file. The new file is durable when this function returns.
    ///
    /// # Errors
    /// An error of the file system. It is then unknown whether the file has the old contents or the
    /// new contents.
    pub(crate) fn replace(&self, name: &'static str, bytes: Vec<u8>) -> io::Result<()> {
        let mut kept = self.kept();
        // Do not write if our lock file is gone, because the directory may belong to another node
        // now.
        self.root.check_file(LOCK_FILE)?;
        put(&*self.root, name, &bytes)?;
        kept.insert(name, bytes);
        // Check again, because the lock file may have been removed during the write.
        self.root.check_file(LOCK_FILE)
    }

    /// Reads a small file; `None` if it does not exist.
    ///
    /// # Errors
    /// An error of the file system.
    pub(crate) fn read(&self, name: &'static str, bytes_max: u64) -> io::Result<Option<Vec<u8>>> {
        let mut kept = self.kept();
        let bytes = read_whole(&*self.root, name, bytes_max)?;
        if let Some(bytes) = &bytes {
            kept.insert(name, bytes.clone());
        }
        Ok(bytes)
    }

    /// Removes a small file, if it exists.
    ///
    /// # Errors
    /// An error of the file system.
    pub(crate) fn remove(&self, name: &'static str) -> io::Result<()> {
        self.kept().remove(name);
        match self.root.remove(name) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// Recreates the small files of the data directory, such as the state file, if they were
    /// removed. The directory itself must exist. If this function fails, none of the node's data is
    /// durable.
    ///
    /// # Errors
    /// An error of the file system. If the directory is missing, the error contains [`Missing`].
    pub(crate) fn heal(&self) -> io::Result<()> {
        let kept = self.kept();
        match self.root.check() {
            Err(error) if Missing::of(&error).is_some() => self.write_anew(&kept, error),
            checked => checked,
        }
    }

    fn write_anew(
        &self,
        kept: &BTreeMap<&'static str, Vec<u8>>,
        missing: io::Error,
    ) -> io::Result<()> {
        let found = match fs::metadata(self.dir()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(missing),
            found => found?,
        };
        if found.dev() != self.device {
            // The original disk is not mounted, or a different disk is mounted here. Any files that
            // are written now would be hidden after the right disk is mounted.
            let what = "it is on a different file system than when the node started: mount the \
                        right one, or start the node again";
            return Err(io::Error::other(what));
        }
        if self.is_missing(LOCK_FILE)? {
            let lock = lock_directory(self.dir()).map_err(io::Error::other)?;
            self.check_owner(kept)?;
            self.root.hold(LOCK_FILE, &lock)?;
        }
        for (name, bytes) in kept {
            if self.is_missing(name)? {
                put(&*self.root, name, bytes)?;
            }
        }
        self.root.check()
    }

    fn is_missing(&self, name: &str) -> io::Result<bool> {
        match self.root.check_file(name) {
            Err(error) if Missing::of(&error).is_some() => Ok(true),
            checked => checked.map(|()| false),
        }
    }

    /// Returns an error if the directory contains the state of another node. That state must not be
    /// overwritten.
    fn check_owner(&self, kept: &BTreeMap<&'static str, Vec<u8>>) -> io::Result<()> {
        let own = kept.get(STATE_FILE).map(|bytes| format::decode(bytes));
        // Use a new `Directory` and not `self.root`, because `self.root` would keep the other
        // node's file open.
        let there = read_whole(&Directory::new(self.dir()), STATE_FILE, STATE_BYTES_MAX)?;
        let there = there.map(|bytes| format::decode(&bytes));
        match (own, there) {
            (Some(Ok(own)), Some(Ok(there))) if own.id != there.id => Err(io::Error::other(
                "it belongs to another node now: give that node a directory of its own",
            )),
            _ => Ok(()),
        }
    }

    fn kept(&self) -> MutexGuard<'_, BTreeMap<&'static str, Vec<u8>>> {
        lock(&self.kept)
    }
}

impl StorageError {
    pub(crate) fn of(dir: &Path, source: io::Error) -> Self {
        let dir = dir.to_owned();
        match source.kind() {
            io::ErrorKind::ReadOnlyFilesystem => Self::ReadOnly { dir },
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::Full { dir },
            io::ErrorKind::PermissionDenied => {
                let user = nix::unistd::geteuid().as_raw();
                Self::Forbidden { dir, user }
            }
            _ if is_out_of_files(&source) => Self::OutOfFiles { dir, source },
            _ => Self::Io { dir, source },
        }
    }
}

/// Returns advice for the operator after a running node has failed to write a small file, such as
/// the state file.
pub(crate) fn remedy(error: &io::Error) -> &'static str {
    if is_out_of_files(error) {
        FILES_REMEDY
    } else {
        "free some space or mount it writable"
    }
}

/// Reads the state of a directory; `None` if there is none yet.
fn read(root: &Directory) -> Result<Option<State>, StorageError> {
    let file = root.path().join(STATE_FILE);
    let bytes = match read_whole(root, STATE_FILE, STATE_BYTES_MAX) {
        Ok(Some(bytes)) => bytes,
        Ok(None) => return Ok(None),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            let what = error.to_string();
            return Err(StorageError::Corrupt { file, what });
        }
        Err(source) => return Err(StorageError::of(root.path(), source)),
    };
    format::decode(&bytes)
        .map(Some)
        .map_err(|error| match error {
            FormatError::Newer { found } => StorageError::Newer {
                file,
                found,
                supported: format::VERSION,
            },
            FormatError::Damaged(what) => StorageError::Corrupt { file, what },
        })
}

/// Reads where the node of a data directory has last run, and its peers, most recent first.
///
/// # Errors
/// Any [`StorageError`].
pub(crate) fn addresses_of(
    dir: &Path,
) -> Result<(Option<SocketAddr>, Vec<SocketAddr>), StorageError> {
    let kept = read(&Directory::new(dir))?;
    let (own, known) = kept.map(|it| (it.address, it.known)).unwrap_or_default();
    Ok((own, known.into_iter().map(|peer| peer.address).collect()))
}

/// Runs `work`, which uses the data directory, on another thread. So a hanging disk cannot block
/// the tokio runtime.
///
/// # Errors
/// The errors of `work`.
pub(crate) async fn off_thread<T, E>(
    dir: &Path,
    work: impl FnOnce(&Path) -> Result<T, E> + Send + 'static,
) -> Result<T, E>
where
    T: Send + 'static,
    E: From<StorageError> + Send + 'static,
{
    let place = dir.to_owned();
    let done = tokio::task::spawn_blocking(move || work(&place)).await;
    done.unwrap_or_else(|gone| Err(StorageError::of(dir, io::Error::other(gone)).into()))
}

/// Locks the directory, and writes the identity of this process to the lock file.
fn lock_directory(dir: &Path) -> Result<File, StorageError> {
    let failed = |source| StorageError::of(dir, source);
    // Like the other files of the data directory, the lock file is accessible only to its owner.
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).mode(0o600);
    let mut file = open_own(&dir.join(LOCK_FILE), &mut options).map_err(failed)?;
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            return Err(StorageError::Locked {
                dir: dir.to_owned(),
                by: owner::read(&file),
            });
        }
        Err(TryLockError::Error(source)) => return Err(failed(source)),
    }
    owner::write(&mut file).map_err(failed)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::os::unix::fs::{PermissionsExt, symlink};

    use dui_core::{Incarnation, Known, NodeId};

    use super::*;

    fn state() -> State {
        State {
            id: NodeId(7),
            incarnation: Incarnation(1_000),
            founding: true,
            address: None,
            known: vec![Known {
                id: NodeId(8),
                address: "127.0.0.1:7782".parse().unwrap(),
            }],
            forgotten: vec![NodeId(9)],
            contacts: Vec::new(),
            reckoning: None,
        }
    }

    #[test]
    fn a_fresh_directory_remembers_what_it_was_told() {
        let base = tempfile::tempdir().unwrap();
        let dir = base.path().join("deep/inside");
        let (store, nothing) = Store::open(&dir).unwrap();
        assert_eq!(nothing, None);
        store.save(&state()).unwrap();
        drop(store);
        assert_eq!(Store::open(&dir).unwrap().1, Some(state()));
    }

    #[test]
    fn directory_and_file_are_private() {
        let base = tempfile::tempdir().unwrap();
        let dir = base.path().join("data");
        let (store, _) = Store::open(&dir).unwrap();
        store.save(&state()).unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(&dir), 0o700);
        assert_eq!(mode(&dir.join(STATE_FILE)), 0o600);
    }

    #[test]
    fn a_second_node_is_kept_out_and_learns_who_is_in() {
        let base = tempfile::tempdir().unwrap();
        let held = Store::open(base.path()).unwrap();
        let error = Store::open(base.path()).unwrap_err();
        assert!(
            error
                .to_string()
                .contains(&format!("process {}", std::process::id())),
            "{error}"
        );
        drop(held);
        Store::open(base.path()).unwrap();
    }

    #[test]
    fn known_peers_are_read_while_a_node_holds_the_directory_and_not_of_a_damaged_one() {
        let base = tempfile::tempdir().unwrap();
        assert_eq!(addresses_of(&base.path().join("missing")).unwrap().1, []);
        let (store, _) = Store::open(base.path()).unwrap();
        store.save(&state()).unwrap();
        let (_, known) = addresses_of(base.path()).unwrap();
        assert_eq!(known, ["127.0.0.1:7782".parse().unwrap()]);
        fs::write(base.path().join(STATE_FILE), "junk").unwrap();
        addresses_of(base.path()).unwrap_err();
    }

    #[test]
    fn a_full_disk_keeps_what_was_there() {
        let base = tempfile::tempdir().unwrap();
        let (store, _) = Store::open(base.path()).unwrap();
        store.save(&state()).unwrap();
        store.root().fill(true);
        let newer = State {
            incarnation: Incarnation(2_000),
            ..state()
        };
        let error = store.save_at_start(&newer).unwrap_err();
        assert!(matches!(error, StorageError::Full { .. }), "{error}");
        drop(store);
        let (store, kept) = Store::open(base.path()).unwrap();
        assert_eq!(kept, Some(state()));
        store
            .save(&newer)
            .expect("the half-written file is out of the way");
    }

    #[test]
    fn a_state_that_is_no_file_is_refused_instead_of_waited_for() {
        let base = tempfile::tempdir().unwrap();
        let state = base.path().join(STATE_FILE);
        nix::unistd::mkfifo(&state, nix::sys::stat::Mode::S_IRWXU).unwrap();
        let error = Store::open(base.path()).unwrap_err();
        assert!(error.to_string().contains("no regular file"), "{error}");
    }

    #[test]
    fn what_is_no_directory_is_refused_with_its_name() {
        let base = tempfile::tempdir().unwrap();
        let file = base.path().join("file");
        fs::write(&file, "").unwrap();
        let error = Store::open(&file).unwrap_err();
        assert!(
            error.to_string().contains(&file.display().to_string()),
            "{error}"
        );
    }

    #[test]
    fn a_directory_that_was_taken_away_takes_nothing_before_it_is_whole_again() {
        let base = tempfile::tempdir().unwrap();
        let dir = base.path().join("data");
        let (store, _) = Store::open(&dir).unwrap();
        store.save(&state()).unwrap();
        store.replace("founding", b"promised".to_vec()).unwrap();
        store.heal().unwrap();

        fs::remove_file(dir.join(STATE_FILE)).unwrap();
        store.root().check().unwrap_err();
        store.heal().unwrap();
        store.root().check().unwrap();

        // Remove the directory. `heal` must not create it again, because the cause of a missing
        // directory might be an unmounted disk.
        fs::remove_dir_all(&dir).unwrap();
        for _ in 0..2 {
            let error = store.heal().unwrap_err();
            assert!(Missing::of(&error).is_some(), "{error}");
        }
        store.save(&state()).unwrap_err();
        fs::create_dir(&dir).unwrap();
        store.save(&state()).unwrap_err();
        store.heal().unwrap();
        assert_eq!(fs::read(dir.join("founding")).unwrap(), b"promised");
        // This node has locked the directory again, so no other node can use it.
        let error = Store::open(&dir).unwrap_err();
        assert!(matches!(error, StorageError::Locked { .. }), "{error}");
        drop(store);
        assert_eq!(Store::open(&dir).unwrap().1, Some(state()));
    }

    #[test]
    fn a_directory_that_another_node_has_taken_meanwhile_is_left_to_it() {
        let base = tempfile::tempdir().unwrap();
        let dir = base.path().join("data");
        let (store, _) = Store::open(&dir).unwrap();
        store.save(&state()).unwrap();
        fs::rename(&dir, base.path().join("away")).unwrap();
        let (other, _) = Store::open(&dir).unwrap();
        let foreign = State {
            id: NodeId(0xfe),
            ..state()
        };
        other.save(&foreign).unwrap();
        let error = store.heal().unwrap_err().to_string();
        assert!(error.contains("in use"), "{error}");
        drop(other);
        let error = store.heal().unwrap_err().to_string();
        assert!(error.contains("another node"), "{error}");
        assert_eq!(Store::open(&dir).unwrap().1, Some(foreign));
        // Put the node's own directory back. Now `heal` must succeed.
        fs::remove_dir_all(&dir).unwrap();
        fs::rename(base.path().join("away"), &dir).unwrap();
        store.heal().unwrap();
        drop(store);
        assert_eq!(Store::open(&dir).unwrap().1, Some(state()));
    }

    #[test]
    fn an_error_of_the_disk_is_no_fresh_directory() {
        let base = tempfile::tempdir().unwrap();
        let file = base.path().join(STATE_FILE);
        symlink(&file, &file).unwrap();
        Store::open(base.path()).unwrap_err();
        addresses_of(base.path()).unwrap_err();
    }

    #[test]
    fn damage_is_told_apart_from_a_newer_version() {
        let base = tempfile::tempdir().unwrap();
        let path = base.path().join(STATE_FILE);
        let (store, _) = Store::open(base.path()).unwrap();
        store.save(&state()).unwrap();
        let good = fs::read(&path).unwrap();
        drop(store);

        fs::write(&path, &good[..good.len() - 3]).unwrap();
        let error = Store::open(base.path()).unwrap_err();
        assert!(matches!(error, StorageError::Corrupt { .. }), "{error}");
        assert!(error.to_string().contains("delete the file"), "{error}");

        let newer = String::from_utf8(good)
            .unwrap()
            .replacen("dui-node 1 ", "dui-node 7 ", 1);
        fs::write(&path, newer).unwrap();
        let error = Store::open(base.path()).unwrap_err();
        assert!(
            matches!(error, StorageError::Newer { found: 7, .. }),
            "{error}"
        );
    }
}
