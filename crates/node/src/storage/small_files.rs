//! Small files: lets a crate above this one keep a file in the data directory.

use std::io;
use std::sync::{Arc, Weak};

use super::Store;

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

    /// Gives a file another name, under which the node no longer looks after it.
    pub fn put_aside(&self, name: &'static str, aside: &str) -> io::Result<()> {
        let store = self.store()?;
        std::fs::copy(store.dir().join(name), store.dir().join(aside))?;
        store.remove(name)
    }

    fn store(&self) -> io::Result<Arc<Store>> {
        let store = self.0.upgrade();
        store.ok_or_else(|| io::Error::other("the node has stopped"))
    }
}
