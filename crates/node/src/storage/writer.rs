//! Writer: writes the node's state file in a separate task, so that the node's main task need not
//! wait for the disk.
//!
//! The core passes copies of the node's state to the writer. Such a copy is called a *record*. Only
//! the latest record is written, and only one write runs at a time. Normally, there are at least
//! five seconds between two writes.
//!
//! The core can mark a record as urgent. Such a record must be durable before the node sends
//! anything else. So the record is written at once, and the main task waits for the write.
//!
//! If a write fails, the error is logged once, and the node continues. A failed write is retried
//! every second. The writer also checks every second that the files still exist, and recreates
//! missing files.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dui_core::{NodeId, Record};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use super::{GONE_REMEDY, Reckoning, State, Store};

const LAZY_INTERVAL: Duration = Duration::from_secs(5);
/// How often the writer checks that the files of the data directory still exist. Each check takes
/// five calls of `stat`.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The latest record and its sequence number. The sequence numbers begin at 1.
type Job = Option<(u64, Record)>;

/// Passes records to the task that writes them.
#[derive(Debug)]
pub(crate) struct Writer {
    jobs: watch::Sender<Job>,
    address: watch::Sender<Option<SocketAddr>>,
    tried: watch::Receiver<Tried>,
    task: JoinHandle<()>,
}

/// The result of the most recent attempt to write a record.
#[derive(Debug, Default)]
struct Tried {
    number: u64,
    /// The reason why the record could not be made durable; `None` on success.
    failure: Option<String>,
}

impl Writer {
    /// Starts the writer task on the current runtime.
    pub(crate) fn start(store: Arc<Store>, state: &State) -> Self {
        let (jobs, incoming) = watch::channel(None);
        let (outgoing, tried) = watch::channel(Tried::default());
        let address = watch::Sender::new(state.address);
        let disk = Disk {
            store,
            address: address.subscribe(),
            id: state.id,
            founding: state.founding,
            failing: false,
            ailing: false,
        };
        let task = tokio::spawn(write_jobs(disk, incoming, outgoing));
        Self {
            jobs,
            address,
            tried,
            task,
        }
    }

    /// Sets the address that is stored with the next record.
    pub(crate) fn set_address(&self, address: SocketAddr) {
        self.address.send_replace(Some(address));
    }

    /// Stores `record`. If the record is urgent, this function waits until the record is durable or
    /// the write has failed. Otherwise, this function returns at once.
    ///
    /// # Errors
    /// The reason why an urgent record could not be written. The writer retries until it succeeds
    /// or gets a newer record.
    pub(crate) async fn write(&mut self, record: Record) -> Result<(), String> {
        let urgent = record.urgent;
        let mut number = 0;
        self.jobs.send_modify(|job| {
            number = job.as_ref().map_or(0, |(last, _)| *last) + 1;
            *job = Some((number, record));
        });
        if !urgent {
            return Ok(());
        }
        let tried = self.tried.wait_for(|tried| tried.number >= number).await;
        // Waiting fails only if the writer task has ended. In that case, no record can be written.
        let tried = tried.map_err(|gone| gone.to_string())?;
        tried.failure.clone().map_or(Ok(()), Err)
    }

    /// Writes the latest record, and then unlocks the data directory.
    pub(crate) async fn finish(self) {
        drop(self.jobs);
        // Ignore the result. If the task has panicked, the panic was already reported.
        let _ = self.task.await;
    }
}

async fn write_jobs(mut disk: Disk, mut jobs: watch::Receiver<Job>, tried: watch::Sender<Tried>) {
    let mut not_before = Instant::now();
    let mut look_at = Instant::now() + LOOK_INTERVAL;
    let mut pending: Job = None;
    loop {
        let more = tokio::select! {
            changed = jobs.changed() => {
                // The channel delivers the last record before it reports that it is closed. So no
                // record is lost when the node stops.
                if changed.is_ok() {
                    pending = jobs.borrow_and_update().clone();
                }
                changed.is_ok()
            }
            () = sleep_until(not_before), if pending.is_some() => true,
            () = sleep_until(look_at) => {
                if disk.heal().await {
                    // The missing files exist again, so retry any failed write at once.
                    not_before = Instant::now();
                }
                look_at = Instant::now() + LOOK_INTERVAL;
                true
            }
        };
        let due = |record: &Record| record.urgent || disk.failing || Instant::now() >= not_before;
        if let Some((number, record)) = &pending
            && (!more || due(record))
        {
            let failure = disk
                .write(record)
                .await
                .err()
                .map(|error| error.to_string());
            let written = failure.is_none();
            let number = *number;
            tried.send_replace(Tried { number, failure });
            not_before = Instant::now() + LAZY_INTERVAL;
            if written {
                pending = None;
            }
        }
        if !more {
            return;
        }
    }
}

/// The data directory, and whether it has problems.
struct Disk {
    store: Arc<Store>,
    id: NodeId,
    founding: bool,
    address: watch::Receiver<Option<SocketAddr>>,
    /// Whether the last write has failed.
    failing: bool,
    /// Whether the last attempt to recreate missing files has failed.
    ailing: bool,
}

impl Disk {
    /// Recreates missing files. Returns `true` if this attempt has succeeded and the previous
    /// attempt has failed.
    async fn heal(&mut self) -> bool {
        let store = self.store.clone();
        let healed = tokio::task::spawn_blocking(move || store.heal()).await;
        let healed = healed.unwrap_or_else(|gone| Err(io::Error::other(gone)));
        if let Err(error) = &healed
            && !self.ailing
            && !self.failing
        {
            tracing::warn!(
                target: "dui", event = "storage_failed", dir = %self.store.dir().display(), %error,
                remedy = GONE_REMEDY,
            );
        }
        let again = self.ailing && healed.is_ok();
        self.ailing = healed.is_err();
        if again && !self.failing {
            self.tell_recovery();
        }
        again
    }

    fn tell_recovery(&self) {
        let dir = self.store.dir().display();
        tracing::info!(target: "dui", event = "storage_recovered", %dir);
    }

    async fn write(&mut self, record: &Record) -> io::Result<()> {
        let state = State {
            id: self.id,
            incarnation: record.incarnation,
            founding: self.founding,
            address: *self.address.borrow(),
            known: record.known.clone(),
            forgotten: record.forgotten.clone(),
            contacts: record.contacts.clone(),
            reckoning: record.reckoning.and_then(Reckoning::of),
        };
        let store = self.store.clone();
        let result = tokio::task::spawn_blocking(move || store.save(&state))
            .await
            .unwrap_or_else(|gone| Err(io::Error::other(gone)));
        match &result {
            Err(error) if !self.failing && !self.ailing => tracing::warn!(
                target: "dui", event = "storage_failed", dir = %self.store.dir().display(), %error,
                remedy = format!("{}: retried every second", super::remedy(error)),
            ),
            Ok(()) if self.failing && !self.ailing => self.tell_recovery(),
            _ => {}
        }
        self.failing = result.is_err();
        result
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::path::Path;

    use dui_core::Incarnation;

    use super::*;
    use crate::storage::format;

    const ID: NodeId = NodeId(7);

    fn record(incarnation: u64, urgent: bool) -> Record {
        Record {
            incarnation: Incarnation(incarnation),
            known: vec![],
            forgotten: vec![],
            contacts: vec![],
            reckoning: None,
            urgent,
        }
    }

    fn on_disk(dir: &Path) -> Option<u64> {
        let bytes = std::fs::read(dir.join(super::super::STATE_FILE)).ok()?;
        Some(format::decode(&bytes).unwrap().incarnation.0)
    }

    fn writer(dir: &Path) -> Writer {
        on(Arc::new(Store::open(dir).unwrap().0))
    }

    fn on(store: Arc<Store>) -> Writer {
        let state = State {
            id: ID,
            incarnation: Incarnation(0),
            founding: false,
            address: None,
            known: vec![],
            forgotten: vec![],
            contacts: vec![],
            reckoning: None,
        };
        Writer::start(store, &state)
    }

    #[tokio::test]
    async fn an_urgent_record_is_durable_on_return() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = writer(dir.path());
        for incarnation in 1..4 {
            writer.write(record(incarnation, true)).await.unwrap();
            assert_eq!(on_disk(dir.path()), Some(incarnation));
        }
    }

    #[tokio::test]
    async fn of_lazy_records_the_latest_is_written_at_the_end() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = writer(dir.path());
        for incarnation in 1..=100 {
            writer.write(record(incarnation, false)).await.unwrap();
        }
        writer.finish().await;
        assert_eq!(on_disk(dir.path()), Some(100));
        Store::open(dir.path()).expect("the directory was let go");
    }

    #[tokio::test]
    async fn a_state_that_was_removed_is_written_anew_without_being_asked() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = writer(dir.path());
        writer.write(record(1, true)).await.unwrap();
        std::fs::remove_file(dir.path().join(super::super::STATE_FILE)).unwrap();
        let healed = async {
            while on_disk(dir.path()).is_none() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let healed = tokio::time::timeout(Duration::from_secs(30), healed).await;
        healed.expect("the state is there again");
        assert_eq!(on_disk(dir.path()), Some(1));
    }

    #[tokio::test]
    async fn a_full_disk_delays_a_record_and_loses_none() {
        let dir = tempfile::tempdir().unwrap();
        let store = Arc::new(Store::open(dir.path()).unwrap().0);
        let mut writer = on(store.clone());
        store.root().fill(true);
        let refused = writer.write(record(1, true)).await;
        assert!(refused.is_err());
        assert_eq!(on_disk(dir.path()), None);
        store.root().fill(false);
        drop(store);
        // The disk has space again. When the writer stops, it repeats the failed write once more.
        writer.finish().await;
        assert_eq!(on_disk(dir.path()), Some(1));
    }
}
