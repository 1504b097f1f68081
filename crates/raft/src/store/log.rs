//! Log: the interface that openraft uses to read and change the log and the vote.

use std::ops::{Range, RangeBounds};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::thread::JoinHandle;
use std::time::Duration;
use std::{fmt, io};

use dui_core::mutex::lock;
use dui_disk::Disk;
use dui_managers::status::StoreMetrics;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::type_config::TypeConfigExt;
use openraft::{EntryPayload, LogIdOptionExt, OptionalSend, RaftTypeConfig};
use tokio::sync::futures::Notified;

use super::format::StoreFormat;
use super::gauge::Gauge;
use super::held::{Change, Held};
use super::kept::{Kept, Reader, Taken};
use super::replace;
use super::shared::Shared;
use super::writer::Writer;
use crate::record::Record;
use crate::rpc::REQUEST_BYTES;
use crate::runtime::spawn_blocking;
use crate::types::{Entry, LogId, Types, Vote};

/// The maximum total size of the records in one request, in bytes. The limit leaves space for the
/// other fields of the request. If a single record is larger, it is sent alone.
const RECORDS_BYTES: usize = REQUEST_BYTES - 1024;

/// A group's log and vote. Clones are handles of the same store. When the last handle is dropped,
/// the store is closed. The effect is the same as a call of [`Self::close`].
#[derive(Clone, Debug)]
pub struct LogStore(Arc<Owner>, User);

/// Who uses a handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum User {
    Any,
    /// See [`LogStore::for_raft`].
    Raft,
}

/// Stops the writer when the last handle is dropped.
#[derive(Debug, Default)]
struct Owner {
    shared: Arc<Shared>,
    /// The writer thread. `None` for an in-memory store, and after the thread has exited.
    thread: Mutex<Option<JoinHandle<()>>>,
    /// The disk that stores the log. `None` for an in-memory store.
    disk: Option<Arc<dyn Disk>>,
    gauge: Gauge,
    /// See [`LogStore::unreadable`].
    unreadable: AtomicU64,
    /// See [`LogStore::offer`].
    offered: Mutex<Vec<Weak<Vec<Record>>>>,
    /// In simulations, the writer has no thread and is stored here.
    #[cfg(feature = "simulation")]
    writer: Mutex<Option<Writer>>,
}

/// The committed records that a start applies again.
pub(crate) struct Replay {
    pub(crate) last: Option<LogId>,
    /// Some of the records, among them all that change the managers.
    pub(crate) memberships: Vec<Entry>,
    records: Vec<Taken>,
}

impl Replay {
    /// Reads the records one by one. This blocks.
    pub(crate) fn records(self) -> impl Iterator<Item = io::Result<Entry>> {
        decode(self.records)
    }
}

/// Runs `read`, on another thread if it needs the disk.
async fn fetch<T: Send + 'static>(
    needs_disk: bool,
    read: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    match needs_disk {
        true => spawn_blocking(read).await?,
        false => read(),
    }
}

fn decode(records: Vec<Taken>) -> impl Iterator<Item = io::Result<Entry>> {
    let mut reader = Reader::default();
    records.into_iter().map(move |taken| reader.entry(taken))
}

impl LogStore {
    pub(super) fn in_memory(held: Held) -> Self {
        let mut owner = Owner::default();
        owner.shared = Arc::new(Shared::in_memory(held));
        Self(Arc::new(owner), User::Any)
    }

    /// Creates a store on disk and starts its writer. `sync` is the duration of the last
    /// sync.
    pub(super) fn start(
        held: Held,
        format: StoreFormat,
        writer: Writer,
        dir: &Path,
        disk: Arc<dyn Disk>,
        sync: Duration,
    ) -> io::Result<Self> {
        let gauge = Gauge::default();
        gauge.measure(&*disk);
        let owner = Owner {
            shared: Arc::new(Shared::on_disk(held, format, dir, sync)),
            thread: Mutex::new(None),
            disk: Some(disk),
            gauge,
            offered: Mutex::default(),
            unreadable: AtomicU64::default(),
            #[cfg(feature = "simulation")]
            writer: Mutex::new(None),
        };
        owner.start(writer)?;
        Ok(Self(Arc::new(owner), User::Any))
    }

    /// Returns a copy of the log and the vote. The copy contains all acknowledged changes,
    /// and may also contain changes that are not durable yet.
    pub(super) fn held(&self) -> Held {
        self.0.shared.look(Held::clone)
    }

    /// The id of the last purged entry. This entry and all earlier entries exist only in a
    /// snapshot.
    pub(crate) fn purged(&self) -> Option<LogId> {
        self.0.shared.look(Held::purged)
    }

    /// Returns the records from `index` up to the last record that is known to be
    /// committed.
    pub(crate) fn committed_from(&self, index: u64) -> io::Result<Replay> {
        let (last, memberships, records) = self.0.shared.read(|held| {
            let range = index..held.committed().next_index();
            let last = held.range(range.clone()).next_back().map(Kept::id);
            (last, held.memberships(range.clone()), held.entries(range))
        })?;
        let memberships = decode(memberships).collect::<io::Result<_>>()?;
        Ok(Replay {
            last,
            memberships,
            records,
        })
    }

    /// Fails the store, so that it is opened again and its damage is found.
    fn refuse(&self, error: &io::Error) -> io::Error {
        self.0
            .shared
            .refuse("an old record cannot be read", error)
            .error()
    }

    /// Notes that a record before `end` cannot be sent. If a snapshot can replace it, this manager goes
    /// on: the follower may be needed for the majority that would repair it.
    fn note_unreadable(&self, first: u64, end: u64, error: &io::Error) {
        let committed = self.0.shared.look(Held::committed).next_index();
        let end = end.min(committed);
        if first >= end {
            self.refuse(error);
        } else if self.0.unreadable.fetch_max(end, Ordering::Relaxed) < end {
            tracing::warn!(
                target: "dui",
                event = "managers_log_unreadable",
                %error,
                remedy = "a snapshot replaces these records; check the disk",
            );
        }
    }

    /// The records before this index must be purged, because some of them cannot be read.
    pub(crate) fn unreadable(&self) -> u64 {
        self.0.unreadable.load(Ordering::Relaxed)
    }

    /// The handle for a group's openraft. It differs in two ways:
    ///
    /// - It gives only *outlines*, entries with just an id, to the replication. The network sends the
    ///   [records](Self::records), so no entry is cloned or encoded again.
    /// - It does not tell that the stored vote has won its election. openraft would grant that leader
    ///   a new lease at the start, to protect reads that we do not have. After a restart of all
    ///   managers, the election would take twice as long.
    pub(crate) fn for_raft(&self) -> Self {
        Self(self.0.clone(), User::Raft)
    }

    /// The records with the ids of these consecutive entries. `None` if one has left the log.
    pub(crate) async fn records(&self, outlines: &[Entry]) -> Option<Vec<Record>> {
        let first = outlines.first().map_or(0, |entry| entry.log_id.index);
        let end = first + outlines.len() as u64;
        let records: Vec<_> = self
            .0
            .shared
            .look(|held| held.range(first..end).map(Kept::record).collect());
        let (needs_disk, mut reader) = (records.iter().any(Result::is_err), Reader::default());
        let read = move || records.into_iter().map(|it| reader.record(it)).collect();
        let records: Vec<Record> = fetch(needs_disk, read)
            .await
            .inspect_err(|error| self.note_unreadable(first, end, error))
            .ok()?;
        let ids = outlines.iter().map(|entry| entry.log_id);
        ids.eq(records.iter().map(|it| it.id)).then_some(records)
    }

    /// Whether the records with these indexes have more than this size together.
    pub(crate) fn exceeds(&self, indexes: Range<u64>, bytes: usize) -> bool {
        let spend = |left: usize, kept: &Kept| left.checked_sub(kept.len());
        self.0
            .shared
            .look(|held| held.range(indexes).try_fold(bytes, spend).is_none())
    }

    /// Offers consecutive records from a leader. If openraft appends their entries while the result
    /// is alive, the log keeps these bytes. Records with equal ids are equal (Raft, section 5.3).
    pub(crate) fn offer(&self, mut records: Vec<Record>) -> Option<Arc<Vec<Record>>> {
        // No leader has written the first record: each founder writes its own.
        records.retain(|record| record.id.index > 0);
        records.first()?;
        let (records, mut offered) = (Arc::new(records), lock(&self.0.offered));
        offered.retain(|offer| offer.strong_count() > 0);
        offered.push(Arc::downgrade(&records));
        Some(records)
    }

    /// Completes at the first change of the log after this call.
    pub(crate) fn changed(&self) -> Notified<'_> {
        self.0.shared.changed.notified()
    }

    /// The total size in bytes of all records that this process has read from its log or added to
    /// it.
    pub(crate) fn appended_bytes(&self) -> u64 {
        self.0.shared.look(Held::appended_bytes)
    }

    /// The total size in bytes of the records that are not purged.
    pub(crate) fn entry_bytes(&self) -> u64 {
        self.0.shared.look(Held::entry_bytes)
    }

    pub(crate) fn has_disk(&self) -> bool {
        self.0.disk.is_some()
    }

    /// How many bytes of the disk the log and the snapshots can use. See [`Gauge::capacity`].
    pub(crate) fn capacity(&self) -> u64 {
        self.0.gauge.capacity()
    }

    /// Updates [`Self::capacity`]. This blocks while the disk hangs.
    pub(crate) fn measure(&self) {
        if let Some(disk) = &self.0.disk {
            self.0.gauge.measure(&**disk);
        }
    }

    /// Counts the records that fit into `bytes`. Starts with the record before the index `end`, and
    /// goes backwards.
    pub(crate) fn count_within(&self, end: u64, bytes: u64) -> u64 {
        let shared = &self.0.shared;
        shared.look(|held| held.count_within(end, bytes))
    }

    /// Returns an error if a file of the log was removed or replaced, or if the check
    /// itself fails.
    pub(crate) fn check(&self) -> io::Result<()> {
        self.0.disk.as_ref().map_or(Ok(()), |disk| disk.check())
    }

    /// For how long the disk has not finished a write that it was given.
    pub(crate) fn waited(&self) -> Duration {
        self.0.shared.waited()
    }

    pub(crate) fn format(&self) -> &StoreFormat {
        &self.0.shared.format
    }

    /// The vote, and the id of the last record.
    pub(crate) fn position(&self) -> (Option<Vote>, Option<LogId>) {
        self.0.shared.look(|held| (held.vote(), held.last()))
    }

    /// Whether the log may lack records that the manager acknowledged before a repair.
    pub(crate) fn is_repairing(&self) -> bool {
        self.0.shared.look(Held::is_repairing)
    }

    /// Makes every later attempt to open the store report damage.
    pub(crate) fn condemn(&self) -> io::Result<()> {
        self.0.disk.as_deref().map_or(Ok(()), replace::condemn)
    }

    /// The metrics of the store.
    pub fn metrics(&self) -> StoreMetrics {
        self.0.shared.metrics()
    }

    pub(crate) fn sync_time(&self) -> std::time::Duration {
        self.0.shared.sync_time()
    }

    /// Writes all queued changes, and waits until they are durable. This takes about two
    /// syncs. Later changes are refused, but reads still work.
    pub fn close(&self) {
        self.0.close();
    }

    /// Applies the changes and returns when they are durable.
    async fn make_durable(&self, changes: Vec<Change>) -> io::Result<()> {
        let (done, is_done) = Types::oneshot();
        self.0.shared.change(changes, IOFlushed::signal(done))?;
        match is_done.await {
            Ok(result) => result,
            // The callback is dropped only if the writer panics.
            Err(_) => Err(io::Error::other("the writer of the managers' log is gone")),
        }
    }
}

/// In a simulation, the writer has no thread. The caller uses these methods to run the writer, so
/// that a write can take virtual time.
#[cfg(feature = "simulation")]
impl LogStore {
    /// Waits until there are changes to write, or the store is closed.
    pub async fn wait_for_changes(&self) {
        self.0.shared.wait_in_simulation().await;
    }

    /// Makes the queued changes durable. Call this only when changes are queued.
    /// Returns `false` if the store is closed or has failed.
    pub fn write_changes(&self) -> bool {
        let mut writer = lock(&self.0.writer);
        let writer = writer.as_mut();
        writer.is_some_and(|writer| writer.write_next(&self.0.shared))
    }
}

impl Owner {
    #[cfg(not(feature = "simulation"))]
    fn start(&self, writer: Writer) -> io::Result<()> {
        let shared = Arc::clone(&self.shared);
        let thread = std::thread::Builder::new()
            .name("dui-raft-log".into())
            .spawn(move || writer.work(&shared))?;
        *lock(&self.thread) = Some(thread);
        Ok(())
    }

    #[cfg(feature = "simulation")]
    fn start(&self, writer: Writer) -> io::Result<()> {
        *lock(&self.writer) = Some(writer);
        Ok(())
    }

    fn close(&self) {
        self.shared.close();
        // Hold this lock until the writer thread has exited, so that a second caller of `close`
        // also waits for the thread.
        let mut thread = lock(&self.thread);
        if let Some(thread) = thread.take() {
            // `join` fails if the thread has panicked. Ignore this error, because the panic
            // was already reported.
            let _ = thread.join();
        }
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.close();
    }
}

// --- for openraft ---

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<Entry>>
    where
        RB: RangeBounds<u64> + Clone + fmt::Debug + OptionalSend,
    {
        let entries = self.0.shared.read(|held| held.entries(range))?;
        let needs_disk = entries.iter().any(|it| matches!(it, Taken::Old(_)));
        let read = fetch(needs_disk, || decode(entries).collect()).await;
        read.map_err(|error| self.refuse(&error))
    }

    /// Returns the first records of `start..end`, up to the size limit of one request to another
    /// manager.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let outlines: Vec<_> = self.0.shared.read(|held| {
            let first = held.first_records(start..end, RECORDS_BYTES);
            let outline = |log_id| Entry {
                log_id,
                payload: EntryPayload::Blank,
            };
            first.map(outline).collect()
        })?;
        match outlines.last() {
            Some(last) if self.1 == User::Any => {
                self.try_get_log_entries(start..=last.log_id.index).await
            }
            _ => Ok(outlines),
        }
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        let vote = self.0.shared.read(|held| held.vote())?;
        Ok(vote.map(|vote| Vote {
            committed: vote.committed && self.1 != User::Raft,
            ..vote
        }))
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        self.0.shared.read(|held| LogState {
            last_purged_log_id: held.purged(),
            last_log_id: held.last(),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        if self.1 == User::Raft && self.0.shared.read(|held| held.vote())? == Some(*vote) {
            // The leader from before the start still leads.
            return Ok(());
        }
        self.make_durable(vec![Change::Vote(*vote)]).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.0.shared.note_committed(committed)
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        self.0.shared.read(|held| held.committed())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = <Types as RaftTypeConfig>::Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let offered: Vec<_> = lock(&self.0.offered)
            .iter()
            .filter_map(Weak::upgrade)
            .collect();
        let entries = entries.into_iter().map(|entry| {
            let received = offered.iter().rev().find_map(|records| {
                let place = entry.log_id.index.checked_sub(records.first()?.id.index)?;
                records
                    .get(place as usize)
                    .filter(|it| it.id == entry.log_id)
                    .cloned()
            });
            Change::append(entry, received)
        });
        self.0.shared.change(entries.collect(), callback)
    }

    /// Waits until the truncation is durable. Until then, a crash could bring the removed entries
    /// back. So the entries that replace them must not be acknowledged earlier.
    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        let index = last_log_id.map(|id| id.index);
        self.make_durable(vec![Change::TruncateAfter(index)]).await
    }

    /// Purges the entries up to `log_id`, without waiting for the disk. After a crash, purged
    /// entries can reappear. This is harmless, because the snapshot contains the same entries.
    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        self.0
            .shared
            .change(vec![Change::Purge(log_id)], IOFlushed::noop())
    }
}
