//! Watch: reports each change of the watched keys to a client, once and in order.
//!
//! A watch is a position in the history, not a queue of events. So a slow client needs no extra
//! memory. When the client reads again, the watch continues at its position. If that position was
//! compacted, the watch fails. After each batch of commands, only the watches of changed keys are
//! woken. The other watches cost no time.
//!
//! The watches are not part of the replicated state. Each manager has the watches of its
//! own clients.

mod index;

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;

use self::index::Index;
use crate::error::Error;
use crate::keys::Keys;
use crate::record::Record;
use crate::request::{FilterType, WatchCreateRequest};
use crate::response::{Header, bytes_field, number_field};
use crate::store::Store;

/// The target size of the events in one response, in bytes. When the events reach this
/// size, the response ends after the current revision.
const READ_BYTES: usize = 1 << 20;
/// A watch with more changes to visit replays the history.
const RECENT_CHANGES: usize = 1_000;
/// The size limit for the events in one fragment of a response, in bytes. A larger response
/// is split into fragments if the client accepts fragments.
const FRAGMENT_BYTES: usize = 1_536 * 1_024;

/// The watches of one manager.
#[derive(Debug)]
pub struct Watches {
    all: BTreeMap<u64, Watch>,
    index: Index,
    next_id: u64,
    /// The last revision whose changes were compared with the watches.
    seen: i64,
}

#[derive(Clone, Debug)]
struct Watch {
    request: WatchCreateRequest,
    /// The first revision that the watch has not read.
    next: i64,
    /// `true` if the watch might have unread events. `false` if the watched keys have not changed
    /// since the revision `next`.
    is_behind: bool,
}

impl Watch {
    fn keys(&self) -> Keys<'_> {
        Keys::new(&self.request.key, &self.request.range_end)
    }

    /// Whether the filters of the watch let this change pass.
    fn wants(&self, change: &Record) -> bool {
        let kind = || match change.is_deletion() {
            true => FilterType::NoDelete,
            false => FilterType::NoPut,
        };
        !self.request.filters().any(|unwanted| unwanted == kind())
    }

    /// Records that the watch has unread events, starting at `revision`. Call this when the watched
    /// keys may have changed at that revision. Returns `true` if the watch was idle before and has
    /// been woken.
    fn wake(&mut self, revision: i64) -> bool {
        if self.is_behind || revision < self.next {
            return false;
        }
        self.is_behind = true;
        self.next = revision;
        true
    }
}

/// A batch of events for one watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Events {
    /// The last revision that this batch covers. After this batch, the client has all
    /// events up to this revision.
    pub revision: i64,
    /// The events in their order. All events of one revision are in the same batch.
    pub events: Vec<Event>,
    /// Whether these events may be split into several responses (fragments).
    pub in_fragments: bool,
}

/// A change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The new version, or the deletion.
    pub change: Record,
    /// The version before the change. It is `None` if the client has not requested it, if
    /// the change created the key, or if the version was compacted.
    pub before: Option<Record>,
}

impl Watches {
    /// Creates an empty list of watches. `seed` must be random. If a client knew the seed, it could
    /// choose keys that make searches slow.
    pub fn new(seed: u64, store: &Store) -> Self {
        Self {
            all: BTreeMap::new(),
            index: Index::new(seed),
            next_id: 0,
            seen: store.revision(),
        }
    }

    /// The keys of a watch.
    pub fn keys(&self, id: u64) -> Option<Keys<'_>> {
        self.all.get(&id).map(Watch::keys)
    }

    // --- getters ---

    /// Whether a watch has something to read.
    pub fn is_behind(&self, id: u64) -> bool {
        self.all.get(&id).is_some_and(|watch| watch.is_behind)
    }

    /// Whether the client of a watch has received all events up to the last call of
    /// [`Self::update`]. Returns `false` if the watch has unread events, or if the watch
    /// begins at a future revision.
    pub fn is_current(&self, id: u64) -> bool {
        let watch = self.all.get(&id);
        watch.is_some_and(|watch| !watch.is_behind && watch.next <= self.seen + 1)
    }

    /// Whether the watch is so far behind that its next [`Self::read`] can take milliseconds.
    #[doc(hidden)]
    pub fn replays(&self, id: u64, store: &Store) -> bool {
        let watch = self.all.get(&id).filter(|watch| watch.is_behind);
        watch.is_some_and(|watch| store.is_further(watch.keys(), watch.next, RECENT_CHANGES))
    }

    /// Whether the next [`Self::read`] visits one revision with very many changes.
    pub fn is_long(&self, id: u64, store: &Store) -> bool {
        let watch = self.all.get(&id).filter(|_| self.replays(id, store));
        let next = watch.and_then(|watch| store.next_changes(watch.keys(), watch.next).ok());
        next.is_some_and(|(changes, _)| changes.is_long())
    }

    /// A copy with only the watch `id`, on which another thread can do a long [`Self::read`].
    #[must_use]
    pub fn only(&self, id: u64) -> Self {
        let watch = self.all.get(&id).map(|watch| (id, watch.clone()));
        Self {
            all: watch.into_iter().collect(),
            index: Index::new(0),
            ..*self
        }
    }

    // --- commands ---

    /// Moves the watch `id` to the position that it has reached in a [copy](Self::only).
    pub fn advance(&mut self, id: u64, copy: &Self) {
        if let Some((watch, read)) = self.all.get_mut(&id).zip(copy.all.get(&id)) {
            watch.next = read.next;
            watch.is_behind = read.next <= self.seen;
        }
    }

    /// Adds a watch, and returns its id.
    ///
    /// # Errors
    /// [`Error::Compacted`]: the start revision of the watch was compacted. The caller
    /// should then report the revision [`Store::compacted`] to the client.
    pub fn add(&mut self, mut request: WatchCreateRequest, store: &Store) -> Result<u64, Error> {
        let start = request.start_revision;
        if start < 0 || start > 0 && start < store.compacted() {
            return Err(Error::Compacted);
        }
        if request.key.is_empty() {
            request.key.push(0);
        }
        // Remove duplicate filters. A client can send very many of them, and each change is
        // compared with every filter.
        let filters: BTreeSet<FilterType> = request.filters().collect();
        request.filters = filters.into_iter().map(i32::from).collect();
        let next = if start == 0 {
            store.revision() + 1
        } else {
            start
        };
        let watch = Watch {
            request,
            next,
            is_behind: next <= store.revision(),
        };
        let id = self.next_id;
        self.next_id += 1;
        self.index.insert(id, watch.keys());
        self.all.insert(id, watch);
        Ok(id)
    }

    /// Removes a watch.
    pub fn remove(&mut self, id: u64) {
        if let Some(watch) = self.all.remove(&id) {
            self.index.remove(id, watch.keys());
        }
    }

    /// Finds the watches that match the new changes in `store`. Call this when the store
    /// has changed. Returns the ids of the watches that were idle and now have something to
    /// read.
    pub fn update(&mut self, store: &Store) -> Vec<u64> {
        let from = self.seen + 1;
        self.seen = store.revision();
        let mut woken = Vec::new();
        match store.next_changes(Keys::ALL, from) {
            Ok((changes, last)) if last == self.seen && !changes.is_long() => {
                for change in changes {
                    let revision = change.mod_revision();
                    for id in self.index.find(change.key()) {
                        let watch = self.all.get_mut(&id);
                        if watch.is_some_and(|watch| watch.wants(change) && watch.wake(revision)) {
                            woken.push(id);
                        }
                    }
                }
            }
            // Either there are too many changes to check here, or some changes are missing because
            // the store came from another manager's snapshot. So wake every watch. Each watch then
            // searches for the changes of its own keys.
            _ => {
                for (id, watch) in &mut self.all {
                    let revision = watch.next.max(from);
                    if revision <= self.seen && watch.wake(revision) {
                        woken.push(*id);
                    }
                }
            }
        }
        woken
    }

    /// Reads the next events of a watch. Each call takes a few milliseconds at
    /// most, unless it [is long](Self::is_long). Call this again while [`Self::is_behind`] is true, and let other
    /// tasks run between two calls. Returns `None` if there is nothing to send
    /// to the client.
    ///
    /// # Errors
    /// [`Error::Compacted`]: the client was too slow, and some of its events were
    /// compacted. The watch cannot continue, so the caller must remove it.
    pub fn read(&mut self, id: u64, store: &Store) -> Result<Option<Events>, Error> {
        let watch = self.all.get_mut(&id);
        let Some(watch) = watch.filter(|watch| watch.is_behind) else {
            return Ok(None);
        };
        let (changes, mut revision) = store.next_changes(watch.keys(), watch.next)?;
        let mut events: Vec<Event> = Vec::new();
        let (mut bytes, mut last) = (0, 0);
        for change in changes {
            let changed = change.mod_revision();
            if bytes >= READ_BYTES && changed > last {
                revision = changed - 1;
                break;
            }
            last = changed;
            if watch.wants(change) {
                let wants_old = watch.request.prev_kv;
                let before = wants_old.then(|| store.before(change)).flatten();
                let event = Event {
                    change: change.clone(),
                    before: before.cloned(),
                };
                bytes += event.length();
                events.push(event);
            }
        }
        watch.next = revision + 1;
        watch.is_behind = revision < store.revision();
        let in_fragments = watch.request.fragment;
        Ok((!events.is_empty()).then_some(Events {
            revision,
            events,
            in_fragments,
        }))
    }
}

impl Event {
    fn length(&self) -> usize {
        let before = self.before.as_ref();
        self.change.message().len() + before.map_or(0, |before| before.message().len())
    }

    /// Adds the event to a response, as etcd's message `Event`.
    fn encode(&self, out: &mut Vec<u8>) {
        let mut event = Vec::with_capacity(self.length() + 16);
        number_field(1, u64::from(self.change.is_deletion()), &mut event);
        bytes_field(2, self.change.message(), &mut event);
        if let Some(before) = &self.before {
            bytes_field(3, before.message(), &mut event);
        }
        bytes_field(11, &event, out);
    }
}

impl Events {
    /// Encodes the events as etcd's message `WatchResponse`. The result is one
    /// message, or several fragments.
    pub fn encode(&self, header: &Header, watch_id: i64) -> Vec<Vec<u8>> {
        let header = Header {
            revision: self.revision,
            ..*header
        };
        let mut first = Vec::new();
        bytes_field(1, &header.encode_to_vec(), &mut first);
        number_field(2, watch_id as u64, &mut first);
        let mut responses = vec![first.clone()];
        let mut length = 0;
        for event in &self.events {
            if self.in_fragments && length > 0 && length + event.length() > FRAGMENT_BYTES {
                responses.push(first.clone());
                length = 0;
            }
            length += event.length();
            if let Some(response) = responses.last_mut() {
                event.encode(response);
            }
        }
        // Set field 7 (`fragment`) in every response except the last. This field tells the
        // client that another fragment follows.
        let before_last = responses.len() - 1;
        for response in &mut responses[..before_last] {
            number_field(7, 1, response);
        }
        responses
    }
}
