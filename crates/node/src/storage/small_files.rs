//! Small files: lets a crate above this one keep a file in the data directory.

use std::fs::{OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::sync::{Arc, Weak};

use dui_disk::{Disk, open_own};

use super::{STATE_FILE, StorageError, Store};

/// Access to small files of a running node's data directory. The node recreates them if they are
/// removed, and writes none after another node has taken the directory. All methods block.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct SmallFiles(pub(crate) Weak<Store>);

impl SmallFiles {
    /// Reads a file; `None` if it does not exist.
    pub fn read(&self, name: &'static str, bytes_max: u64) -> io::Result<Option<Vec<u8>>> {
        self.store()?.read(name, bytes_max)
    }

    /// Replaces a file, durably and in one step.
    pub fn replace(&self, name: &'static str, bytes: Vec<u8>) -> io::Result<()> {
        self.store()?.replace(name, bytes)
    }

    /// Whether only the user of this process can use a file. It mends a mode that a platform has
    /// widened, as the kubelet does for `fsGroup`.
    pub fn make_private(&self, name: &'static str) -> io::Result<bool> {
        let path = self.store()?.dir().join(name);
        let file = open_own(&path, OpenOptions::new().read(true))?;
        let found = file.metadata()?;
        let is_own = found.uid() == nix::unistd::geteuid().as_raw();
        if is_own && found.mode() & 0o077 != 0 {
            file.set_permissions(Permissions::from_mode(0o600))?;
        }
        Ok(is_own)
    }

    /// Gives a file another name, under which the node no longer looks after it.
    pub fn put_aside(&self, name: &'static str, aside: &str) -> io::Result<()> {
        let store = self.store()?;
        std::fs::copy(store.dir().join(name), store.dir().join(aside))?;
        store.remove(name)
    }

    pub fn remove(&self, name: &'static str) -> io::Result<()> {
        self.store()?.remove(name)
    }

    fn store(&self) -> io::Result<Arc<Store>> {
        let store = self.0.upgrade();
        store.ok_or_else(|| io::Error::other("the node has stopped"))
    }
}

/// A data directory that is locked, but in which no node runs yet.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Reserved {
    store: Arc<Store>,
    /// Whether a node has met other nodes here, or has begun a log.
    pub has_cluster: bool,
}

impl Reserved {
    /// Creates the directory if it is missing. This waits for the disk.
    pub fn open(dir: &Path) -> Result<Self, StorageError> {
        let (store, state) = Store::open(dir)?;
        let has_log = dir
            .join("raft")
            .try_exists()
            .map_err(|it| StorageError::of(dir, it))?;
        let has_cluster = has_log || state.is_some_and(|it| !it.known.is_empty());
        Ok(Self {
            store: store.into(),
            has_cluster,
        })
    }

    /// Makes the next node here take a new id, unless the directory has a cluster. The directory may
    /// be from the image of many machines. Shared entries and services stay. This waits for the disk.
    pub fn renew_id(&self) -> Result<(), StorageError> {
        if self.has_cluster {
            return Ok(());
        }
        let removed = self.store.remove(STATE_FILE);
        let durable = removed.and_then(|()| self.store.root().sync_names());
        durable.map_err(|it| StorageError::of(self.store.dir(), it))
    }

    pub fn files(&self) -> SmallFiles {
        SmallFiles(Arc::downgrade(&self.store))
    }
}
