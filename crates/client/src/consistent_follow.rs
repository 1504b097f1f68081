//! Consistent follow: the present consistent entries, and then each change.
//!
//! The watch opens before the listing, because its first event ties it to the cluster. A watch from
//! the listing's revision could reach a new cluster, and wait there in silence. The changes that
//! the listing already has are skipped.
//!
//! If the history has a gap, the follower lists again and reports the differences. For that it
//! remembers each key, with a hash of its entry.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};

use crate::client::Client;
use crate::consistent::{ConsistentEntries, ReadOptions};
use crate::consistent_entry::{ConsistentChange, ConsistentEntry};
use crate::entry::ChangeKind;
use crate::error::Error;
use crate::follow::Follow;
use crate::problem::Code;
use crate::retry::Backoff;
use crate::update::Update;
use crate::watch::{WatchFilter, Watched};
use crate::watch_event::WatchEvent;

/// See [`Client::follow_consistent`]. To stop following, drop it.
#[derive(Debug)]
pub struct ConsistentFollow {
    client: Client,
    prefix: String,
    changes: Follow,
    stage: Stage,
    known: BTreeMap<String, u64>,
    hasher: RandomState,
    backoff: Backoff,
    /// That of the latest update, unless it is from a listing.
    event_id: Option<String>,
}

/// See [`Client::follow_revisions`]. To stop following, drop it.
#[derive(Debug)]
pub struct RevisionsFollow {
    follow: ConsistentFollow,
    updates: Vec<Update<ConsistentEntry>>,
    /// The number and the bytes of the puts among these.
    puts: (usize, usize),
}

/// The updates that lead to the state at one revision.
pub(crate) struct Revised {
    pub(crate) revision: u64,
    pub(crate) updates: Vec<Update<ConsistentEntry>>,
    /// Whether the state was read anew.
    pub(crate) is_listing: bool,
}

#[derive(Debug)]
enum Stage {
    Opening,
    Listing {
        entries: Box<ConsistentEntries>,
        /// The known keys that the listing has not had yet.
        missing: BTreeSet<String>,
    },
    Watching {
        listed_at: u64,
    },
}

impl Client {
    /// The consistent entries whose keys begin with `prefix`, then [`Update::Complete`], and then
    /// each change, once and in order, also if a node is lost.
    ///
    /// If changes are no longer kept, as after a compaction or a restore, you get the differences
    /// from the new state, and `Complete` again. A deleted entry has only its key and a revision.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), dui_client::Error> {
    /// use dui_client::{Client, Update};
    ///
    /// let mut settings = Client::from_env()?.follow_consistent("config/");
    /// loop {
    ///     match settings.next().await {
    ///         Ok(Update::Put(entry)) => println!("{} is {:?}", entry.key, entry.value),
    ///         Ok(Update::Deleted(entry)) => println!("{} is gone", entry.key),
    ///         Err(error) if !error.may_pass() => return Err(error),
    ///         _ => {}
    ///     }
    /// }
    /// # }
    /// ```
    pub fn follow_consistent(&self, prefix: &str) -> ConsistentFollow {
        ConsistentFollow {
            client: self.clone(),
            prefix: prefix.into(),
            changes: self.follow(WatchFilter::consistent(prefix)),
            stage: Stage::Opening,
            known: BTreeMap::new(),
            hasher: RandomState::new(),
            backoff: Backoff::default(),
            event_id: None,
        }
    }

    /// The updates of [`Self::follow_consistent`] in lists, without [`Update::Complete`]. After each
    /// whole list, you have a state that the store has had, so you never see half of a transaction.
    ///
    /// The first list has the present entries, and can be empty. Each later one has the changes of one
    /// revision, or all differences after a compaction or a restore.
    pub fn follow_revisions(&self, prefix: &str) -> RevisionsFollow {
        // Its caller goes on after an error, and wants to know soon that it is behind.
        let mut client = self.clone();
        client.stream_rounds = 1;
        RevisionsFollow {
            follow: client.follow_consistent(prefix),
            updates: Vec::new(),
            puts: (0, 0),
        }
    }
}

impl RevisionsFollow {
    /// The next list. Safe to cancel.
    ///
    /// # Errors
    /// The same as for [`ConsistentFollow::next`]. Go on if the error [may pass](Error::may_pass).
    pub async fn next(&mut self) -> Result<Vec<Update<ConsistentEntry>>, Error> {
        Ok(self.next_within(|_, _| Ok(())).await?.updates)
    }

    /// `check` gets the number and the bytes of the puts so far, so it can end a long listing.
    pub(crate) async fn next_within(
        &mut self,
        check: fn(usize, usize) -> Result<(), Error>,
    ) -> Result<Revised, Error> {
        loop {
            let update = self.follow.news().await?;
            let is_listing = update == Some(Update::Complete);
            if let Some(Update::Put(entry)) = &update {
                self.puts = (self.puts.0 + 1, self.puts.1 + entry.bytes());
            }
            self.updates.extend(update.filter(|_| !is_listing));
            check(self.puts.0, self.puts.1)?;
            // An id ends with the number of changes that were sent of an unfinished revision.
            let is_last = self.follow.event_id().is_some_and(|id| id.ends_with(".0"));
            let revision = match (&self.follow.stage, self.updates.last()) {
                (Stage::Watching { listed_at }, _) if is_listing => *listed_at,
                (_, Some(Update::Put(it) | Update::Deleted(it))) if is_last => it.revision,
                _ => continue,
            };
            self.puts = (0, 0);
            let updates = std::mem::take(&mut self.updates);
            return Ok(Revised {
                revision,
                updates,
                is_listing,
            });
        }
    }

    /// Whether the next list comes from a listing.
    pub(crate) fn is_listing(&self) -> bool {
        !matches!(self.follow.stage, Stage::Watching { .. })
    }
}

impl ConsistentFollow {
    /// The next update. Safe to cancel.
    ///
    /// # Errors
    /// Why no node has served the follower. The next call waits a moment, tries again, and misses
    /// nothing.
    pub async fn next(&mut self) -> Result<Update<ConsistentEntry>, Error> {
        loop {
            if let Some(update) = self.news().await? {
                return Ok(update);
            }
        }
    }

    #[doc(hidden)]
    pub fn event_id(&self) -> Option<&str> {
        self.event_id.as_deref()
    }

    /// Takes one step, and returns its update unless the caller has it already.
    async fn news(&mut self) -> Result<Option<Update<ConsistentEntry>>, Error> {
        self.event_id = None;
        match self.step().await {
            Err(error) if error.is(Code::Compacted) => Ok(None),
            update => Ok(update?.filter(|it| self.is_news(it))),
        }
    }

    async fn step(&mut self) -> Result<Option<Update<ConsistentEntry>>, Error> {
        match &mut self.stage {
            Stage::Opening => {
                self.backoff.over().await;
                if let WatchEvent::Progress(_) = self.changes.next().await?.event {
                    let entries = self
                        .client
                        .consistent_entries(&self.prefix, &ReadOptions::default());
                    self.stage = Stage::Listing {
                        entries: Box::new(entries),
                        missing: self.known.keys().cloned().collect(),
                    };
                }
                Ok(None)
            }
            Stage::Listing { entries, missing } => match entries.next().await {
                Ok(Some(entry)) => {
                    missing.remove(&entry.key);
                    Ok(Some(Update::Put(entry)))
                }
                Ok(None) => {
                    let listed_at = entries.revision.unwrap_or_default();
                    if let Some(key) = missing.pop_first() {
                        return Ok(Some(Update::Deleted(deleted(key, listed_at))));
                    }
                    self.stage = Stage::Watching { listed_at };
                    self.backoff = Backoff::default();
                    Ok(Some(Update::Complete))
                }
                Err(error) => {
                    self.begin_again();
                    Err(error)
                }
            },
            Stage::Watching { listed_at } => {
                let Watched { id, event } = self.changes.next().await?;
                Ok(match event {
                    WatchEvent::ConsistentChanged(ConsistentChange { change, entry })
                        if entry.revision > *listed_at =>
                    {
                        self.event_id = id;
                        Some(match change {
                            ChangeKind::Put => Update::Put(entry),
                            _ => Update::Deleted(entry),
                        })
                    }
                    WatchEvent::Compacted(_) => {
                        self.begin_again();
                        None
                    }
                    _ => None,
                })
            }
        }
    }

    fn begin_again(&mut self) {
        self.changes = self.client.follow(WatchFilter::consistent(&self.prefix));
        self.stage = Stage::Opening;
        self.backoff.fail();
    }

    /// Records an update. Returns `false` if the caller has it already.
    fn is_news(&mut self, update: &Update<ConsistentEntry>) -> bool {
        match update {
            Update::Put(it) => {
                // A new cluster can have another value at the same revision.
                let hash = self.hasher.hash_one((it.revision, it.value.as_bytes()));
                self.known.insert(it.key.clone(), hash) != Some(hash)
            }
            Update::Deleted(it) => self.known.remove(&it.key).is_some(),
            Update::Complete => true,
        }
    }
}

fn deleted(key: String, revision: u64) -> ConsistentEntry {
    ConsistentEntry {
        key,
        value: Vec::new().into(),
        revision,
        create_revision: 0,
        version: 0,
        lease: None,
    }
}
