//! Mirrored entries: the live copy of a prefix, which moves from one whole revision to the next.
//!
//! A quiet watch cannot tell whether it is behind. So the mirror asks from time to time for the number
//! of entries and the newest revision among them. A put raises that revision, and a deletion lowers
//! the number. So if both equal its own, the copy was current when it asked.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

use crate::client::{Call, Client};
use crate::clock;
use crate::consistent_entry::ConsistentEntry;
use crate::consistent_follow::RevisionsFollow;
use crate::error::Error;
use crate::key_page::KeyCount;
use crate::mirror::{Mirror, State, fall_behind};
use crate::path::query;
use crate::problem::Code;
use crate::retry;
use crate::update::Update;

const ENTRIES_MAX: usize = 100_000;
/// Of keys and values.
const BYTES_MAX: usize = 64 << 20;
/// The pause before a prefix that was too large is read again.
const TOO_LARGE_FOR: Duration = Duration::from_secs(30);
/// The time between two checks. A check visits each entry, so each adds to the time.
const CHECK_EVERY: Duration = Duration::from_secs(5);
const CHECK_PER_ENTRY: Duration = Duration::from_millis(1);
/// How long a revision gets to arrive by the watch, before a check looks for it.
const ARRIVAL: Duration = Duration::from_millis(100);

/// The entries of a [`Mirror`] at one revision.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    revision: u64,
    entries: Arc<BTreeMap<String, Arc<ConsistentEntry>>>,
    bytes: usize,
}

impl Snapshot {
    /// The store had exactly these entries under the prefix at this revision.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The entry with this whole key.
    pub fn get(&self, key: &str) -> Option<&ConsistentEntry> {
        self.entries.get(key).map(Arc::as_ref)
    }

    /// All entries, sorted by key.
    pub fn entries(&self) -> impl ExactSizeIterator<Item = &ConsistentEntry> {
        self.entries.values().map(Arc::as_ref)
    }

    /// Changes nothing if the result would be too large.
    fn apply(&mut self, revision: u64, updates: Vec<Update<ConsistentEntry>>) -> Result<(), Error> {
        let changes = BTreeMap::from_iter(updates.into_iter().filter_map(|it| match it {
            Update::Put(entry) => Some((entry.key.clone(), Some(entry))),
            Update::Deleted(entry) => Some((entry.key, None)),
            Update::Complete => None,
        }));
        let new = changes.values().flatten();
        let old = changes.keys().filter_map(|key| self.get(key));
        let count = self.entries.len() + new.clone().count() - old.clone().count();
        let bytes = self.bytes + new.map(ConsistentEntry::bytes).sum::<usize>()
            - old.map(ConsistentEntry::bytes).sum::<usize>();
        check_size(count, bytes)?;
        (self.revision, self.bytes) = (revision, bytes);
        for (key, entry) in changes {
            // This copies the map only if a program still has the snapshot before.
            let entries = Arc::make_mut(&mut self.entries);
            match entry {
                Some(entry) => entries.insert(key, entry.into()),
                None => entries.remove(&key),
            };
        }
        Ok(())
    }

    /// Whether this is at least as new as the store was when it gave this answer.
    fn catch_up(&mut self, store: &KeyCount) -> bool {
        let newest = || self.entries().map(|it| it.revision).max().unwrap_or(0);
        // The first two conditions cost nothing.
        if store.newest_revision <= Some(self.revision)
            && self.entries.len() as u64 == store.count
            && Some(newest()) == store.newest_revision
        {
            self.revision = self.revision.max(store.revision.unwrap_or(0));
        }
        store.revision.is_some_and(|it| self.revision >= it)
    }
}

impl Mirror<Snapshot> {
    /// The value of this whole key. For several keys of one revision, take a [`Self::snapshot`].
    pub fn get(&self, key: &str) -> Option<Vec<u8>> {
        let state = self.state.borrow();
        Some(state.copy.get(key)?.value.as_bytes().into())
    }

    /// Waits until the copy has this revision, such as that of the program's own write. Safe to cancel.
    pub async fn wait_for(&self, revision: u64) -> Snapshot {
        let mut state = self.state.clone();
        let mut checks = 0;
        loop {
            checks += 1;
            let pause = ARRIVAL.max(retry::wait(checks));
            let arriving = async {
                let arrived = state.wait_for(|it| it.copy.revision >= revision).await;
                arrived.map(|it| it.copy.clone())
            };
            match timeout(pause, arriving).await {
                Ok(Ok(snapshot)) => return snapshot,
                // The runtime of the task has stopped.
                Ok(Err(_)) => return std::future::pending().await,
                // That revision may have changed nothing under the prefix.
                Err(_) => self.doubt.notify_one(),
            }
        }
    }
}

impl Client {
    /// A live copy of the consistent entries whose keys begin with `prefix`: up to 100,000 entries
    /// and 64 MiB. It shows only whole revisions, and outlasts restarts, compactions and restores.
    ///
    /// ```no_run
    /// # async fn example(client: dui_client::Client) -> Result<(), dui_client::Error> {
    /// let mut settings = client.mirror("shop/").await?;
    /// println!("{:?}", settings.get("shop/limit"));
    /// println!("revision {}", settings.changed().await.revision());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Why the first state cannot be read. [`Code::BodyTooLarge`] if it is above the limit.
    pub async fn mirror(&self, prefix: &str) -> Result<Mirror<Snapshot>, Error> {
        let began = clock::now();
        let (follow, first) = load(self, prefix).await?;
        let (client, prefix) = (self.clone(), prefix.to_owned());
        Ok(Mirror::start((first, began), async move |state, doubt| {
            let task = Task {
                client,
                prefix,
                state,
                doubt,
            };
            task.run(follow).await;
        }))
    }
}

async fn load(client: &Client, prefix: &str) -> Result<(RevisionsFollow, Snapshot), Error> {
    let (mut follow, mut snapshot) = (client.follow_revisions(prefix), Snapshot::default());
    let first = follow.next_within(check_size).await?;
    snapshot.apply(first.revision, first.updates)?;
    Ok((follow, snapshot))
}

struct Task {
    client: Client,
    prefix: String,
    state: watch::Sender<State<Snapshot>>,
    doubt: Arc<Notify>,
}

impl Task {
    async fn run(self, mut follow: RevisionsFollow) {
        loop {
            let mut error = self.follow(follow).await;
            let (began, (next, snapshot)) = loop {
                fall_behind(&self.state, &self.prefix, error);
                sleep(TOO_LARGE_FOR).await;
                let began = clock::now();
                match load(&self.client, &self.prefix).await {
                    Ok(loaded) => break (began, loaded),
                    Err(again) => error = again,
                }
            };
            follow = next;
            self.state.send_modify(|it| {
                (it.copy, it.changes) = (snapshot, it.changes + 1);
                (it.current_at, it.error) = (began, None);
            });
        }
    }

    /// Returns when the prefix is too large.
    async fn follow(&self, mut follow: RevisionsFollow) -> Error {
        // The latest answer that the copy has not reached yet, and when it was asked for.
        let (mut check, mut open) = (Box::pin(self.check(CHECK_EVERY)), None);
        loop {
            let mut result = Ok(());
            tokio::select! {
                next = follow.next_within(check_size) => match next {
                    // A check has shown that these changes cancel out.
                    Ok(next) if !next.is_listing && next.revision <= self.revision() => {}
                    Ok(next) => {
                        if next.is_listing {
                            // It can be that of another cluster.
                            (check, open) = (Box::pin(self.check(Duration::ZERO)), None);
                        }
                        let changes = u64::from(!next.updates.is_empty());
                        self.state.send_modify(|it| {
                            result = it.copy.apply(next.revision, next.updates);
                            if result.is_ok() {
                                (it.changes, it.error) = (it.changes + changes, None);
                            }
                        });
                    }
                    Err(error) => result = Err(error),
                },
                (asked, before, answer) = &mut check => {
                    let entries = self.state.borrow().copy.entries.len() as u32;
                    check = Box::pin(self.check(CHECK_EVERY + CHECK_PER_ENTRY * entries));
                    match answer {
                        // This is a new cluster, which the watch has not noticed yet.
                        Ok(store) if store.revision < Some(before) => {}
                        Ok(store) => open = Some((asked, store)),
                        // An older node cannot tell, but it answers.
                        Err(error) if error.is(Code::BadParameter) => {
                            self.state.send_modify(|it| it.error = None);
                        }
                        Err(error) => result = Err(error),
                    }
                }
            }
            match result {
                Err(error) if error.is(Code::BodyTooLarge) => return error,
                Err(error) => fall_behind(&self.state, &self.prefix, error),
                Ok(()) => {}
            }
            // A listing that has begun is older than the answer, and would take the copy back.
            if let Some((asked, store)) = open.filter(|_| !follow.is_listing()) {
                self.state.send_modify(|it| {
                    if it.copy.catch_up(&store) {
                        (it.current_at, it.error, open) = (asked, None, None);
                    }
                });
            }
        }
    }

    fn revision(&self) -> u64 {
        self.state.borrow().copy.revision
    }

    /// Also returns the time and the copy's revision when it asked.
    async fn check(&self, after: Duration) -> (Duration, u64, Result<KeyCount, Error>) {
        let _ = timeout(after, self.doubt.notified()).await;
        let parameters = [("prefix", Some(&*self.prefix)), ("newest", Some("true"))];
        let call = Call::get(query("/v1/consistent:count", &parameters));
        let (asked, time) = (clock::now(), self.client.consistent_timeout());
        (asked, self.revision(), self.client.json(call, time).await)
    }
}

fn check_size(entries: usize, bytes: usize) -> Result<(), Error> {
    if entries <= ENTRIES_MAX && bytes <= BYTES_MAX {
        return Ok(());
    }
    let detail = format!(
        "a mirror holds at most {ENTRIES_MAX} entries and {} MiB: mirror a longer prefix, or use follow_revisions",
        BYTES_MAX >> 20
    );
    Err(Error::of(Code::BodyTooLarge, detail))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn entry(key: &str, bytes: usize, revision: u64) -> ConsistentEntry {
        ConsistentEntry {
            key: key.into(),
            value: vec![0; bytes].into(),
            revision,
            create_revision: revision,
            version: 1,
            lease: None,
        }
    }

    #[test]
    fn a_revision_above_the_limit_changes_nothing_and_a_replacement_counts_once() {
        let mut copy = Snapshot::default();
        let put = |key, revision| vec![Update::Put(entry(key, BYTES_MAX / 2, revision))];
        copy.apply(1, put("a", 1)).unwrap();
        let before = copy.clone();
        copy.apply(2, put("a", 2)).unwrap();
        assert!(
            copy.apply(3, put("b", 3))
                .unwrap_err()
                .is(Code::BodyTooLarge)
        );
        assert_eq!((copy.revision(), copy.entries().len()), (2, 1));
        assert_eq!(before.get("a").unwrap().revision, 1);
    }

    #[test]
    fn a_check_proves_the_copy_current_only_if_no_put_and_no_deletion_is_missing() {
        for (count, newest, revision, reached) in [
            (2, 5, 9, Some(9)),
            (1, 5, 9, None),
            (2, 8, 9, None),
            (1, 3, 4, Some(5)),
        ] {
            let mut copy = Snapshot::default();
            let puts = [entry("a", 0, 3), entry("b", 0, 5)].map(Update::Put);
            copy.apply(5, puts.into()).unwrap();
            let store = KeyCount {
                count,
                newest_revision: Some(newest),
                revision: Some(revision),
            };
            assert_eq!(copy.catch_up(&store).then_some(copy.revision), reached);
        }
    }
}
