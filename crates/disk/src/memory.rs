//! Memory: an in-memory disk for tests. It can crash, fill up, slow down, damage files,
//! and delay its syncs.
//!
//! Like a kernel, this disk keeps two versions of each file: the version that readers see, and the
//! durable version. A test runs its steps many times, and lets the disk crash at a different call
//! in each run. Then random numbers from [`dice`] decide which unsynced writes are lost. Every
//! acknowledged write must survive.

use std::collections::BTreeMap;
use std::io::{self, Cursor};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use crate::directory::{Disk, DiskFile, Reader};
use crate::missing::Missing;
use crate::placed::ReadAt;

/// The size of a sector, in bytes. In a crash, each sector of an unsynced write either
/// survives or is lost.
const SECTOR: usize = 512;

/// A disk in memory. Clones share one disk.
#[derive(Clone, Debug, Default)]
pub struct Memory(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Clone, Debug, Default)]
struct State {
    files: Vec<Contents>,
    names: BTreeMap<String, usize>,
    durable_names: BTreeMap<String, usize>,
    /// A snapshot of the directory after each unsynced change to it.
    pending_names: Vec<BTreeMap<String, usize>>,
    calls: usize,
    /// After this number of calls, all further calls fail, as after a crash.
    crash_at: Option<usize>,
    /// The largest total size of all files, in bytes.
    room: Option<usize>,
    was_full: bool,
    /// How many more files the process can open.
    files_left: Option<usize>,
    /// If `true`, syncs fail. A failed sync loses the unsynced data, as on Linux.
    fail_syncs: bool,
    /// The error number with which renames fail.
    rename_error: Option<i32>,
    hold_syncs: bool,
    /// How long a sync takes.
    sync_takes: Duration,
    /// Whether a sync is waiting now, because of `hold_syncs`.
    held: bool,
    /// A file that another process has removed. `check` reports this file as missing.
    taken: Option<String>,
}

#[derive(Clone, Debug, Default)]
struct Contents {
    seen: Vec<u8>,
    durable: Vec<u8>,
    pending: Vec<(usize, Vec<u8>)>,
    /// The bytes before this offset are not in the simulated page cache.
    uncached: usize,
}

#[derive(Debug)]
struct MemoryFile(Memory, usize);

impl State {
    fn call(&mut self) -> io::Result<()> {
        self.calls += 1;
        match self.crash_at {
            Some(at) if self.calls > at => Err(io::Error::other("crashed")),
            _ => Ok(()),
        }
    }

    fn open(&mut self) -> io::Result<()> {
        const EMFILE: i32 = 24;
        match &mut self.files_left {
            Some(0) => return Err(io::Error::from_raw_os_error(EMFILE)),
            Some(left) => *left -= 1,
            None => {}
        }
        Ok(())
    }

    fn rename(&mut self, change: impl FnOnce(&mut BTreeMap<String, usize>)) -> io::Result<()> {
        self.call()?;
        change(&mut self.names);
        let after = self.names.clone();
        self.pending_names.push(after);
        Ok(())
    }

    fn index_of(&self, name: &str) -> io::Result<usize> {
        let index = self.names.get(name).copied();
        index.ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn used(&self) -> usize {
        let files = self.names.values();
        files.map(|index| self.files[*index].seen.len()).sum()
    }
}

/// The panic message for a poisoned lock.
const POISONED: &str = "the test has failed elsewhere";

fn put(bytes: &mut Vec<u8>, offset: usize, write: &[u8]) {
    let end = offset + write.len();
    bytes.resize(bytes.len().max(end), 0);
    bytes[offset..end].copy_from_slice(write);
}

impl Memory {
    /// A disk that crashes after this many calls.
    pub fn crashing_at(call: usize) -> Self {
        let disk = Self::default();
        disk.state().crash_at = Some(call);
        disk
    }

    /// How many bytes of all files are in the simulated page cache.
    pub fn cached(&self) -> usize {
        let state = self.state();
        let files = state.names.values().map(|index| &state.files[*index]);
        let cached = files.map(|file| file.seen.len().saturating_sub(file.uncached));
        cached.sum()
    }

    /// A disk with one file.
    pub fn with_file(name: &str, bytes: &[u8]) -> Self {
        let disk = Self::default();
        let names = BTreeMap::from([(name.to_owned(), 0)]);
        let contents = Contents {
            seen: bytes.to_vec(),
            durable: bytes.to_vec(),
            ..Contents::default()
        };
        *disk.state() = State {
            files: vec![contents],
            durable_names: names.clone(),
            names,
            ..State::default()
        };
        disk
    }

    /// Simulates a crash, and returns the disk with the data that has survived. `chance` decides
    /// which unsynced directory changes and sectors survive.
    pub fn after_crash(&self, mut chance: impl FnMut(usize) -> usize) -> Self {
        let before = self.state().clone();
        let kept = chance(before.pending_names.len() + 1);
        let names = match kept {
            0 => before.durable_names,
            kept => before.pending_names[kept - 1].clone(),
        };
        let mut files = before.files;
        for (index, file) in files.iter_mut().enumerate() {
            let mut bytes = std::mem::take(&mut file.durable);
            for (offset, write) in std::mem::take(&mut file.pending) {
                for (index, sector) in write.chunks(SECTOR).enumerate() {
                    if chance(2) == 1 {
                        put(&mut bytes, offset + index * SECTOR, sector);
                    }
                }
            }
            if !names.values().any(|named| *named == index) {
                // The file has no directory entry, so no process can find it.
                bytes.clear();
            }
            file.seen.clone_from(&bytes);
            file.durable = bytes;
        }
        let disk = Self::default();
        *disk.state() = State {
            files,
            durable_names: names.clone(),
            names,
            ..State::default()
        };
        disk
    }

    /// Makes the disk crash after this many more calls. `None` cancels a planned crash.
    pub fn crash_after(&self, calls: Option<usize>) {
        let mut state = self.state();
        let had = state.calls;
        state.crash_at = calls.map(|calls| had + calls);
    }

    /// Whether a call has failed because of a crash.
    pub fn has_crashed(&self) -> bool {
        let state = self.state();
        state.crash_at.is_some_and(|at| state.calls > at)
    }

    /// How many calls the disk has received.
    pub fn calls(&self) -> usize {
        self.state().calls
    }

    /// The names of all files, in order.
    pub fn names(&self) -> Vec<String> {
        self.state().names.keys().cloned().collect()
    }

    /// The contents of the file as a reader sees them, including unsynced writes.
    ///
    /// # Panics
    /// If no file has this name.
    pub fn contents(&self, name: &str) -> Vec<u8> {
        let state = self.state();
        state.files[state.names[name]].seen.clone()
    }

    /// Changes the contents of the file, to simulate a failing disk.
    ///
    /// # Panics
    /// If no file has this name.
    pub fn rot(&self, name: &str, rot: impl FnOnce(&mut Vec<u8>)) {
        let mut state = self.state();
        let index = state.names[name];
        rot(&mut state.files[index].seen);
    }

    /// Simulates the removal of all files by another process. Files that are already open can still
    /// be written.
    pub fn take_away(&self) {
        let mut state = self.state();
        state.taken = state.names.keys().next().cloned();
        state.names.clear();
        state.durable_names.clear();
        state.pending_names.clear();
    }

    /// Bytes in all files.
    pub fn used(&self) -> usize {
        self.state().used()
    }

    /// Whether a write has ever exceeded [`Self::room`].
    pub fn was_full(&self) -> bool {
        self.state().was_full
    }

    /// Limits the total size of all files, in bytes.
    pub fn room(&self, room: Option<usize>) {
        self.state().room = room;
    }

    /// Limits how many more files and directories the process can open.
    pub fn files_left(&self, files: Option<usize>) {
        self.state().files_left = files;
    }

    /// If `fail` is `true`, later syncs of files fail, and the unsynced data is lost.
    pub fn fail_syncs(&self, fail: bool) {
        self.state().fail_syncs = fail;
    }

    /// Makes later renames fail with this error number of the system. `None` lets them succeed.
    pub fn fail_renames(&self, error: Option<i32>) {
        self.state().rename_error = error;
    }

    /// Sets how long syncs of files take.
    pub fn slow_syncs(&self, sync_takes: Duration) {
        self.state().sync_takes = sync_takes;
    }

    /// From now on, a sync of a file waits for [`Self::release_syncs`].
    pub fn hold_syncs(&self) {
        self.state().hold_syncs = true;
    }

    /// Blocks until a sync has started and is waiting for [`Self::release_syncs`].
    pub fn wait_for_sync(&self) {
        let state = self.state();
        let waited = self.0.changed.wait_while(state, |state| !state.held);
        drop(waited.expect(POISONED));
    }

    /// Unblocks the syncs that are waiting. Later syncs no longer wait.
    pub fn release_syncs(&self) {
        self.state().hold_syncs = false;
        self.0.changed.notify_all();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().expect(POISONED)
    }
}

impl Disk for Memory {
    fn list(&self) -> io::Result<Vec<String>> {
        self.state().call()?;
        Ok(self.names())
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let mut state = self.state();
        state.open()?;
        let index = state.files.len();
        state.files.push(Contents::default());
        state.rename(|names| {
            names.insert(name.into(), index);
        })?;
        Ok(Box::new(MemoryFile(self.clone(), index)))
    }

    fn read(&self, name: &str) -> io::Result<Reader> {
        let mut state = self.state();
        state.open()?;
        state.call()?;
        let index = state.index_of(name)?;
        Ok(Box::new(Cursor::new(state.files[index].seen.clone())))
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn ReadAt>> {
        let index = self.state().index_of(name)?;
        Ok(Box::new(MemoryFile(self.clone(), index)))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.state();
        if let Some(error) = state.rename_error {
            return Err(io::Error::from_raw_os_error(error));
        }
        let index = state.index_of(from)?;
        state.rename(|names| {
            names.remove(from);
            names.insert(to.into(), index);
        })
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.state();
        state.index_of(name)?;
        state.rename(|names| {
            names.remove(name);
        })
    }

    fn sync_names(&self) -> io::Result<()> {
        let mut state = self.state();
        state.open()?;
        state.call()?;
        state.durable_names = state.names.clone();
        state.pending_names.clear();
        Ok(())
    }

    fn check(&self) -> io::Result<()> {
        match &self.state().taken {
            Some(name) => Err(io::Error::other(Missing {
                file: name.into(),
                here: true,
            })),
            None => Ok(()),
        }
    }

    fn renew(&self) -> io::Result<()> {
        self.state().taken = None;
        Ok(())
    }

    fn used_bytes(&self, counts: fn(&str) -> bool) -> io::Result<u64> {
        let state = self.state();
        let files = state.names.iter().filter(|(name, _)| counts(name));
        let sizes = files.map(|(_, index)| state.files[*index].seen.len() as u64);
        Ok(sizes.sum())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let state = self.state();
        let free = state.room.map(|room| room.saturating_sub(state.used()));
        Ok(free.map_or(u64::MAX, |free| free as u64))
    }
}

impl ReadAt for MemoryFile {
    fn fill(&self, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        let state = self.0.state();
        let rest = state.files[self.1].seen.get(offset as usize..);
        io::Read::read_exact(&mut rest.unwrap_or_default(), bytes)
    }
}

impl DiskFile for MemoryFile {
    fn write_at(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut state = self.0.state();
        state.call()?;
        let offset = offset as usize;
        let length = state.files[self.1].seen.len();
        let grows = (offset + bytes.len()).saturating_sub(length);
        let left = state.room.map(|room| room.saturating_sub(state.used()));
        let fits = left.is_none_or(|left| grows <= left);
        state.was_full |= !fits;
        // When a disk becomes full, it still writes the part that fits.
        let taken = match left {
            Some(left) if !fits => (bytes.len() + left).saturating_sub(grows),
            _ => bytes.len(),
        };
        let file = &mut state.files[self.1];
        put(&mut file.seen, offset, &bytes[..taken]);
        file.pending.push((offset, bytes[..taken].to_vec()));
        fits.then_some(())
            .ok_or_else(|| io::ErrorKind::StorageFull.into())
    }

    fn truncate(&mut self, length: u64) -> io::Result<()> {
        let mut state = self.0.state();
        state.call()?;
        let file = &mut state.files[self.1];
        file.seen.truncate(length as usize);
        file.durable.truncate(length as usize);
        file.pending.retain_mut(|(offset, write)| {
            write.truncate((length as usize).saturating_sub(*offset));
            !write.is_empty()
        });
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        let sync_takes = self.0.state().sync_takes;
        thread::sleep(sync_takes);
        let mut state = self.0.state();
        state.call()?;
        while state.hold_syncs {
            state.held = true;
            self.0.0.changed.notify_all();
            state = self.0.0.changed.wait(state).expect(POISONED);
        }
        state.held = false;
        let fails = state.fail_syncs;
        let file = &mut state.files[self.1];
        for (offset, write) in std::mem::take(&mut file.pending) {
            if !fails {
                put(&mut file.durable, offset, &write);
            }
        }
        match fails {
            true => Err(io::Error::other("the disk lost it")),
            false => Ok(()),
        }
    }

    fn uncache(&mut self, end: u64) {
        self.0.state().files[self.1].uncached = end as usize;
    }
}

/// Random numbers for tests. Each call returns a number below its argument. The
/// same seed gives the same numbers.
pub fn dice(seed: u64) -> impl FnMut(usize) -> usize {
    let mut random = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    move |below| {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        (random >> 33) as usize % below
    }
}

/// A file on a full disk: see [`Directory::fill`](crate::Directory::fill).
#[derive(Debug)]
pub(crate) struct Full;

impl DiskFile for Full {
    fn write_at(&mut self, _: &[u8], _: u64) -> io::Result<()> {
        Err(io::ErrorKind::StorageFull.into())
    }

    fn truncate(&mut self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }
}
