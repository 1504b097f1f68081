//! State machine: applies the records of the Raft library to the agreed state, and makes
//! snapshots of this state.
//!
//! The state is in memory. The log is on disk. From time to time, a snapshot replaces the oldest
//! records of the log.
//!
//! Readers watch [`Agreed`], which changes only between two records. If a record
//! changes the consistent entries, it does not wake these readers. The reason is that there can be
//! thousands of such records per second. Only a [`KvObserver`] is notified of such records.
//!
//! A state can have a million entries, and reading, writing, deleting or freeing so many entries
//! takes about a second. This work runs on other threads, so it does not block the node. After a
//! start, a manager votes and accepts records while it is still reading its state.

mod agreed;
mod encoding;
mod exchange;

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::sync::{Arc, Mutex, OnceLock};

use dui_core::mutex::lock;
use dui_managers::state::{Command, Outcome};
use futures_util::{Stream, TryStreamExt};
use openraft::async_runtime::watch::{WatchReceiver, WatchSender};
use openraft::storage::RaftStateMachine;
use openraft::type_config::TypeConfigExt;
use openraft::type_config::alias::{SnapshotOf, WatchReceiverOf, WatchSenderOf};
use openraft::{EntryPayload, LogIdOptionExt, RaftSnapshotBuilder};
use tokio::sync::watch;

use crate::checkpoints::{Checkpoint, Checks};
use crate::store::{LogFault, LogStore, Pieces, Replay, Snapshots, Spool, StoreError};
use crate::types::{Entry, LogId, SnapshotMeta, StoredMembership, Types, raised_by};
pub use agreed::Agreed;
use agreed::off_the_runtime;
pub(crate) use agreed::{Kept, free};
pub(crate) use encoding::{open_snapshot, pieces, prepare, read_state, receive, save};

/// The [cost](dui_kv::Store::cost) of the records that are applied before other tasks get their
/// turn: a few milliseconds. A record that costs more is applied on another thread.
const TURN_COST: usize = 2_048;

/// An observer of the consistent entries. If a batch of records affects these entries, the observer
/// is notified after the batch is applied. The node provides the observer.
pub trait KvObserver: Debug + Send + Sync + 'static {
    /// Reports that all commands up to the time `agreed_ms` are applied. `is_visible` is `false` if
    /// the only effect of these commands was to renew leases.
    fn applied(&self, agreed_ms: u64, is_visible: bool);
}

/// The effect of a record on the consistent entries. The variants are ordered from the smallest
/// effect to the largest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Effect {
    Nothing,
    Renewal,
    Visible,
}

impl Effect {
    fn of(entry: &Entry) -> Self {
        match &entry.payload {
            EntryPayload::Normal(Command::Kv(command)) if command.is_renewal() => Self::Renewal,
            EntryPayload::Normal(Command::Kv(_)) => Self::Visible,
            _ => Self::Nothing,
        }
    }
}

/// The snapshot data that is passed to openraft. It is `None` if openraft needs only the metadata
/// of the snapshot, such as the id of its last record, or if the snapshot is in [`Arrived`].
pub(crate) type SnapshotData = Option<Agreed>;

/// Hands a snapshot on disk from the group to the state machine.
pub(crate) type Arrived = Arc<Mutex<Option<Spool>>>;
/// A snapshot with its metadata.
pub(crate) type Snapshot = SnapshotOf<Types, SnapshotData>;
/// The Raft instance of one manager.
pub(crate) type Raft = openraft::Raft<Types, StateMachine>;

/// The result of reading the state. `None` while the state is still being read.
type Read = Option<Result<(), LogFault>>;

/// Shows whether the state is in memory.
#[derive(Clone)]
pub(crate) struct Loaded(WatchReceiverOf<Types, Read>);

impl Loaded {
    /// Waits until the state has been loaded into memory.
    pub(crate) async fn wait(&mut self) -> io::Result<()> {
        loop {
            let read = self.0.borrow_watched().clone();
            if let Some(read) = read {
                return read.map_err(io::Error::other);
            }
            let ended = self.0.changed().await;
            ended
                .map_err(|_| io::Error::other("the state cannot be read: a bug, reported above"))?;
        }
    }

    /// Why the state could not be loaded.
    pub(crate) fn fault(&self) -> Option<LogFault> {
        self.0.borrow_watched().clone()?.err()
    }

    pub(crate) fn is_over(&self) -> bool {
        self.0.borrow_watched().is_some()
    }
}

/// One manager's copy of the agreed state. openraft applies the committed records to it.
pub struct StateMachine {
    pub(crate) agreed: Arc<watch::Sender<Agreed>>,
    pub(crate) loaded: Loaded,
    /// The metadata (id of the last record, and voters) of the snapshot that was on disk when the
    /// group started.
    saved: Option<SnapshotMeta>,
    snapshots: Snapshots,
    /// The observer of the consistent entries. `Group::observe` sets it.
    pub(crate) observer: Arc<OnceLock<Arc<dyn KvObserver>>>,
    pub(crate) checks: Arc<Checks>,
    pub(crate) arrived: Arrived,
    /// The cost of the records since other tasks last got their turn.
    spent: usize,
}

/// Loads the agreed state when a manager starts. First it reads the snapshot. Then it applies the
/// later records that are known to be committed.
pub(crate) struct Loading {
    saved: Agreed,
    pieces: Option<Pieces>,
    replay: Replay,
    snapshots: Snapshots,
    agreed: Arc<watch::Sender<Agreed>>,
    loaded: WatchSenderOf<Types, Read>,
}

impl Loading {
    /// Reads the state, and then calls `begin`. With a million entries, reading takes about a
    /// second. Other tasks may be waiting for the state. They continue only after `begin` has
    /// returned.
    pub(crate) fn run(self, begin: impl FnOnce()) {
        let (agreed, loaded) = (self.agreed.clone(), self.loaded.clone());
        let read = self.read().map(|state| {
            agreed.send_replace(state);
            begin();
        });
        // `send` fails only if the group has stopped. Then no task waits for the result.
        let _ = loaded.send(Some(read.map_err(|error| LogFault::from(&error))));
    }

    fn read(self) -> Result<Agreed, StoreError> {
        let mut agreed = self.saved;
        if let Some(pieces) = self.pieces {
            agreed.state = read_state(&self.snapshots, pieces)?;
        }
        for record in self.replay.records() {
            agreed.take(record.map_err(|error| self.snapshots.unreadable(error))?);
        }
        Ok(agreed)
    }
}

impl StateMachine {
    /// Opens the state machine. The id of the last record and the voters are available at once. The
    /// agreed state is available only after [`Loading::run`]. A new manager has no state to read,
    /// so in that case the result contains no [`Loading`].
    ///
    /// # Errors
    /// [`StoreError`], if the snapshot cannot be read, or if there are missing records
    /// between the snapshot and the log.
    pub(crate) fn open(
        log: &LogStore,
        snapshots: Snapshots,
    ) -> Result<(Self, Option<Loading>), StoreError> {
        let (saved, pieces) = open_snapshot(&snapshots)?;
        if log.purged().map(|id| id.index) > saved.applied.map(|id| id.index) {
            let what = "the snapshot is missing or old, and the log begins behind it";
            return Err(snapshots.damaged(what));
        }
        let replay = log.committed_from(saved.applied.next_index());
        let replay = replay.map_err(|error| snapshots.unreadable(error))?;
        let mut agreed = saved.clone();
        agreed.applied = replay.last.or(saved.applied);
        for record in &replay.memberships {
            if let EntryPayload::Membership(membership) = &record.payload {
                agreed.membership = StoredMembership::new(Some(record.log_id), membership.clone());
            }
        }
        let is_new = pieces.is_none() && replay.last.is_none();
        let (sender, loaded) = Types::watch_channel(is_new.then_some(Ok(())));
        let agreed = Arc::new(watch::Sender::new(agreed));
        let machine = Self {
            agreed: agreed.clone(),
            loaded: Loaded(loaded),
            saved: pieces.is_some().then(|| meta_of(&saved)),
            snapshots: snapshots.clone(),
            observer: Arc::default(),
            checks: Arc::default(),
            arrived: Arrived::default(),
            spent: 0,
        };
        let loading = Loading {
            saved,
            pieces,
            replay,
            snapshots,
            agreed,
            loaded: sender,
        };
        Ok((machine, (!is_new).then_some(loading)))
    }

    fn is_large(&self, next: &Entry) -> bool {
        self.agreed.borrow().cost(next) > TURN_COST
    }

    /// Applies as many records from the front of `batch` as fit into this turn.
    fn apply_turn(&mut self, batch: &mut VecDeque<Entry>) -> Vec<Outcome> {
        let mut outcomes = Vec::with_capacity(batch.len().min(TURN_COST));
        let mut most = Effect::Nothing;
        self.agreed.send_if_modified(|agreed| {
            let mut is_news = false;
            let mut fits = |cost| {
                self.spent += cost;
                self.spent <= TURN_COST
            };
            while let Some(outcome) = batch.front().and_then(|it| agreed.take_if(it, &mut fits))
                && let Some(entry) = batch.pop_front()
            {
                outcomes.push(outcome);
                let effect = Effect::of(&entry);
                is_news |= effect == Effect::Nothing;
                most = most.max(effect);
                if let EntryPayload::Normal(command) = &entry.payload
                    && let Some(to) = raised_by(command)
                {
                    let version = to.0;
                    tracing::info!(target: "dui", event = "cluster_version_raised", version);
                }
                if matches!(entry.payload, EntryPayload::Blank) {
                    self.checks.begin(Checkpoint {
                        index: agreed.index(),
                        state: agreed.state.clone(),
                        membership: agreed.membership.membership().clone(),
                    });
                }
            }
            is_news
        });
        self.tell(most);
        outcomes
    }

    /// Applies a record to a clone of the state, on another thread. Until then, readers get the
    /// state before the record, and wait for no lock.
    async fn apply_large(&self, entry: Entry, is_awaited: bool) -> io::Result<Outcome> {
        let (effect, mut next) = (Effect::of(&entry), self.agreed.borrow().clone());
        let (outcome, next) = off_the_runtime(move || {
            let mut outcome = next.take(entry);
            // The response can list a million keys. A follower frees it here.
            outcome.kv.take_if(|_| !is_awaited);
            Ok((outcome, next))
        })
        .await?;
        self.agreed.send_if_modified(|agreed| {
            drop(Kept(std::mem::replace(agreed, next)));
            false
        });
        self.tell(effect);
        Ok(outcome)
    }

    /// Notifies the observer, unless `effect` is `Effect::Nothing`.
    fn tell(&self, effect: Effect) {
        if effect > Effect::Nothing
            && let Some(observer) = self.observer.get()
        {
            let agreed_ms = self.agreed.borrow().state.kv().now_ms();
            observer.applied(agreed_ms, effect == Effect::Visible);
        }
    }
}

/// Saves a snapshot. The snapshot contains the state from the time when this builder was created.
#[derive(Debug)]
pub struct SnapshotBuilder {
    /// The state to save. `None` if the state could not be read, or if it was already saved.
    agreed: Option<Agreed>,
    snapshots: Snapshots,
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let agreed = self.agreed.borrow();
        Ok((agreed.applied, agreed.membership.clone()))
    }

    async fn apply<Entries>(&mut self, entries: Entries) -> Result<(), io::Error>
    where
        Entries: Stream<Item = Result<openraft::storage::EntryResponder<Types>, io::Error>>
            + Unpin
            + Send,
    {
        self.loaded.wait().await?;
        let (mut batch, responders): (VecDeque<_>, Vec<_>) = entries.try_collect().await?;
        let mut responders = responders.into_iter();
        while !batch.is_empty() {
            let mut outcomes = self.apply_turn(&mut batch);
            let is_turn_over = !batch.is_empty();
            if let Some(large) =
                batch.pop_front_if(|next| self.is_large(next) && outcomes.is_empty())
            {
                let is_awaited = matches!(responders.as_slice(), [Some(_), ..]);
                outcomes.push(self.apply_large(large, is_awaited).await?);
            }
            for (outcome, responder) in outcomes.into_iter().zip(&mut responders) {
                if let Some(responder) = responder {
                    responder.send(outcome);
                }
            }
            if is_turn_over {
                self.spent = 0;
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let loaded = self.loaded.wait().await;
        SnapshotBuilder {
            agreed: loaded.ok().map(|()| self.agreed.borrow().clone()),
            snapshots: self.snapshots.clone(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        self.loaded.wait().await?;
        let installed = match snapshot {
            Some(decoded) => decoded,
            None => {
                let spool = lock(&self.arrived).take().ok_or_else(no_state)?;
                let before = exchange::empty(&self.agreed);
                self.tell(Effect::Visible);
                exchange::read(before, meta.clone(), spool, self.snapshots.clone()).await?
            }
        };
        let (snapshots, saved) = (self.snapshots.clone(), installed.clone());
        off_the_runtime(move || save(&snapshots, &saved)).await?;
        let before = self.agreed.send_replace(installed);
        self.tell(Effect::Visible);
        drop(Kept(before));
        Ok(())
    }

    /// Returns the snapshot that openraft asks for. Until the state has been loaded, openraft needs
    /// only the metadata of the snapshot on disk. After loading, openraft needs a snapshot that it
    /// can send to another manager, so this method returns the newest state.
    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        if !self.loaded.is_over() {
            let saved = self.saved.clone();
            return Ok(saved.map(|meta| Snapshot {
                meta,
                snapshot: None,
            }));
        }
        self.loaded.wait().await?;
        let agreed = self.agreed.borrow().clone();
        let is_begun = agreed.applied.is_some();
        Ok(is_begun.then(|| Snapshot {
            meta: meta_of(&agreed),
            snapshot: Some(agreed),
        }))
    }
}

impl RaftSnapshotBuilder<Types> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let agreed = self.agreed.take().ok_or_else(no_state)?;
        let snapshots = self.snapshots.clone();
        off_the_runtime(move || {
            let meta = match save(&snapshots, &agreed) {
                Ok(()) => meta_of(&agreed),
                // Return an empty snapshot, which openraft ignores. An error would stop the group.
                // But the group can continue, because the log still has all records.
                Err(_) => {
                    snapshots.attempts().refuse();
                    SnapshotMeta::default()
                }
            };
            Ok(Snapshot {
                meta,
                snapshot: None,
            })
        })
        .await
    }
}

fn no_state() -> io::Error {
    io::Error::other("there is no state for a snapshot")
}

fn meta_of(agreed: &Agreed) -> SnapshotMeta {
    SnapshotMeta {
        last_log_id: agreed.applied,
        last_membership: agreed.membership.clone(),
    }
}

#[cfg(test)]
mod tests;
