//! Streams: the watches of all clients of a node.
//!
//! Each client has one stream for all of its watches. A stream has no queue of events. Instead,
//! each watch stores its position in the store's history. The stream records which of its watches
//! have unread events.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::sync::Arc;

use dui_flow::client_shares::{Consumer, Shares};
use dui_kv::{Auth, Error, Events, KeySet, Keys, Store, WatchCreateRequest, Watches};
use tokio::sync::Notify;

use super::answer::Answer;
use super::messages::RequestUnion;

/// The error messages with which etcd refuses a new watch.
const IS_DUPLICATE: &str = "mvcc: duplicate watch ID provided on the WatchStream";
const IS_EMPTY: &str = "mvcc: watcher range is empty";
const IS_TOO_MUCH: &str = "etcdserver: too many requests";

/// The memory limit for all watches of a node. It is enough for 200,000 watches with short keys.
const BYTES_MAX: usize = 128 << 20;
/// The factor that limits the memory of one stream. A stream can use at most `SHARE` times as much
/// memory as is still free within `BYTES_MAX`. So a single stream can reach three quarters of
/// `BYTES_MAX`, and one quarter then stays free.
const SHARE: usize = 3;
/// The memory overhead of each watch, in addition to its keys.
const WATCH_BYTES: usize = 600;

/// All streams of this node, sorted by id.
pub(super) struct Streams {
    all: BTreeMap<u64, Stream>,
    /// The watches of all streams.
    watches: Watches,
    /// For each watch: its stream, and the watch id that the client sees.
    owners: BTreeMap<u64, (u64, i64)>,
    /// The latest state of the store that was passed to the watches.
    store: Store,
    /// The memory that all watches use, counted per client. All streams of one client count
    /// towards the same per-client limit.
    bytes: Shares,
}

/// The watches of one client.
#[derive(Default)]
struct Stream {
    /// The client whose limits apply.
    consumer: Option<Consumer>,
    /// The watches, sorted by the watch id that the client sees.
    watches: BTreeMap<i64, Watch>,
    /// The memory that the watches of this stream use, in bytes.
    bytes: usize,
    next_id: i64,
    /// The ids of the watches that have unread events. The first watch has waited longest.
    behind: VecDeque<i64>,
    /// Whether a progress request of the client is pending. The node answers this request
    /// after it has sent all events.
    is_asked: bool,
    /// Wakes the task that serves the client.
    woken: Arc<Notify>,
}

struct Watch {
    /// The id of the watch in [`Watches`].
    id: u64,
    bytes: usize,
    /// Whether the client wants periodic progress notifications while there are no events.
    wants_progress: bool,
    /// Whether the watch has had no event in the current interval between progress notifications.
    is_quiet: bool,
}

impl Streams {
    /// Creates an empty list of streams. `seed` must be random.
    pub(super) fn new(seed: u64, store: Store) -> Self {
        Self {
            all: BTreeMap::new(),
            watches: Watches::new(seed, &store),
            owners: BTreeMap::new(),
            store,
            bytes: Shares::default(),
        }
    }

    // --- getters ---

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn counts(&self) -> Vec<(Option<Consumer>, usize)> {
        self.all
            .values()
            .map(|it| (it.consumer.clone(), it.watches.len()))
            .collect()
    }

    pub(super) fn contain(&self, stream: u64) -> bool {
        self.all.contains_key(&stream)
    }

    /// The revision of the latest state that was passed to the watches.
    pub(super) fn revision(&self) -> i64 {
        self.store.revision()
    }

    /// The users and roles in that state.
    pub(super) fn auth(&self) -> &Arc<Auth> {
        self.store.auth()
    }

    // --- commands ---

    /// Adds a stream. Returns a signal for the stream's task. The signal fires when
    /// [`Self::next`] has answers for the stream.
    pub(super) fn open(&mut self, stream: u64, consumer: Option<Consumer>) -> Arc<Notify> {
        let opened = Stream {
            consumer,
            ..Stream::default()
        };
        let woken = opened.woken.clone();
        self.all.insert(stream, opened);
        woken
    }

    /// Removes a stream with its watches.
    pub(super) fn close(&mut self, stream: u64) {
        let closed = self.all.remove(&stream).unwrap_or_default();
        self.bytes.give_back(closed.consumer.as_ref(), closed.bytes);
        for watch in closed.watches.values() {
            self.forget(watch);
        }
    }

    fn forget(&mut self, watch: &Watch) {
        self.watches.remove(watch.id);
        self.owners.remove(&watch.id);
    }

    /// Wakes all streams.
    pub(super) fn wake(&self) {
        for stream in self.all.values() {
            stream.woken.notify_one();
        }
    }

    /// Passes a new state of the store to the watches, and wakes the streams that have
    /// unread events. Call this when the store has changed.
    pub(super) fn update(&mut self, store: Store) {
        for watch in self.watches.update(&store) {
            if let Some((stream, id)) = self.owners.get(&watch)
                && let Some(stream) = self.all.get_mut(stream)
            {
                stream.read_later(*id);
            }
        }
        self.store = store;
    }

    /// Handles a request of a client. Returns the answers that are ready at once.
    ///
    /// A new watch without a start revision reports only changes after the revision `newest`. The
    /// client might already have seen that revision on another node, so `newest` can be ahead of
    /// this node's copy of the store.
    pub(super) fn request(
        &mut self,
        stream: u64,
        request: RequestUnion,
        newest: i64,
    ) -> Vec<Answer> {
        match request {
            RequestUnion::CreateRequest(request) => self.create(stream, request, newest),
            RequestUnion::CancelRequest(request) => {
                let was_there = self.remove(stream, request.watch_id);
                let canceled = Answer::canceled(request.watch_id, self.revision());
                was_there.then_some(canceled).into_iter().collect()
            }
            RequestUnion::ProgressRequest(_) => {
                if let Some(stream) = self.all.get_mut(&stream) {
                    stream.is_asked = true;
                }
                Vec::new()
            }
        }
    }

    fn create(&mut self, stream: u64, mut request: WatchCreateRequest, newest: i64) -> Vec<Answer> {
        let revision = self.revision().max(newest);
        let Some(client) = self.all.get_mut(&stream) else {
            return Vec::new();
        };
        if let Keys::Between(first, end) = Keys::new(&request.key, &request.range_end)
            && first >= end
        {
            return vec![Answer::refused(IS_EMPTY, revision)];
        }
        let keys = request.key.len() + request.range_end.len();
        let bytes = WATCH_BYTES + 2 * keys + 4 * request.filters.len();
        let left = BYTES_MAX.checked_sub(self.bytes.used() + bytes);
        let consumer = client.consumer.clone();
        if left.is_none_or(|left| client.bytes + bytes > SHARE * left)
            || self
                .bytes
                .take(consumer.as_ref(), bytes, BYTES_MAX)
                .is_err()
        {
            return vec![Answer::refused(IS_TOO_MUCH, revision)];
        }
        let Some(id) = client.new_id(request.watch_id) else {
            self.bytes.give_back(consumer.as_ref(), bytes);
            return vec![Answer::refused(IS_DUPLICATE, revision)];
        };
        if request.start_revision == 0 {
            request.start_revision = revision + 1;
        }
        let mut answers = vec![Answer::created(id, revision)];
        let wants_progress = request.progress_notify;
        match self.watches.add(request, &self.store) {
            Ok(watch) => {
                self.owners.insert(watch, (stream, id));
                client.bytes += bytes;
                let added = Watch {
                    id: watch,
                    bytes,
                    wants_progress,
                    is_quiet: true,
                };
                client.watches.insert(id, added);
                if self.watches.is_behind(watch) {
                    client.read_later(id);
                }
            }
            Err(_) => {
                self.bytes.give_back(consumer.as_ref(), bytes);
                answers.push(Answer::compacted(id, self.store.compacted(), revision));
            }
        }
        answers
    }

    /// Removes the watches of a stream that `readable` does not cover. Returns their ids, sorted.
    pub(super) fn confine(&mut self, stream: u64, readable: &KeySet) -> Vec<i64> {
        let watches = self.all.get(&stream).into_iter().flat_map(|it| &it.watches);
        let is_covered = |id| self.watches.keys(id).is_some_and(|it| readable.covers(it));
        let lost = watches.filter(|(_, watch)| !is_covered(watch.id));
        let lost: Vec<i64> = lost.map(|(id, _)| *id).collect();
        for id in &lost {
            self.remove(stream, *id);
        }
        lost
    }

    /// Removes a watch. Returns whether it existed.
    fn remove(&mut self, stream: u64, id: i64) -> bool {
        let Some(stream) = self.all.get_mut(&stream) else {
            return false;
        };
        let Some(watch) = stream.watches.remove(&id) else {
            return false;
        };
        stream.bytes -= watch.bytes;
        self.bytes.give_back(stream.consumer.as_ref(), watch.bytes);
        stream.behind.retain(|other| *other != id);
        self.forget(&watch);
        true
    }

    /// Returns the next answers for a stream. Returns `None` if there is nothing to send now. In
    /// that case, the stream is woken when there are new events. An empty list means that there is
    /// more to read. The caller should then let other streams run before it calls again.
    pub(super) fn next(&mut self, stream: u64) -> Option<Vec<Answer>> {
        self.next_by(stream, Watches::read)
    }

    /// The watch that [`Self::next`] reads.
    fn due(&self, stream: u64) -> Option<u64> {
        let client = self.all.get(&stream)?;
        Some(client.watches.get(client.behind.front()?)?.id)
    }

    /// Whether [`Self::next`] replays a part of the history.
    pub(super) fn replays(&self, stream: u64) -> bool {
        self.due(stream)
            .is_some_and(|id| self.watches.replays(id, &self.store))
    }

    /// If [`Self::next`] would take long, returns what another thread needs for that read.
    pub(super) fn long(&self, stream: u64) -> Option<(Watches, u64, Store)> {
        let id = self.due(stream)?;
        (self.watches.is_long(id, &self.store))
            .then(|| (self.watches.only(id), id, self.store.clone()))
    }

    /// The same as [`Self::next`], with `read` in place of [`Watches::read`].
    pub(super) fn next_by(
        &mut self,
        stream: u64,
        read: impl FnOnce(&mut Watches, u64, &Store) -> Result<Option<Events>, Error>,
    ) -> Option<Vec<Answer>> {
        let client = self.all.get_mut(&stream)?;
        let Some(id) = client.behind.pop_front() else {
            return self.progress(stream);
        };
        let watch = client.watches.get_mut(&id)?;
        match read(&mut self.watches, watch.id, &self.store) {
            Ok(events) => {
                watch.is_quiet &= events.is_none();
                if self.watches.is_behind(watch.id) {
                    client.behind.push_back(id);
                }
                let events = events.map(|events| Answer::Events(id, events));
                Some(events.into_iter().collect())
            }
            Err(_) => {
                self.remove(stream, id);
                let (compacted, revision) = (self.store.compacted(), self.revision());
                Some(vec![Answer::compacted(id, compacted, revision)])
            }
        }
    }

    /// The answer to a progress request. Returns `Some` only if the client has sent such a
    /// request, has a watch, and has already received all events.
    fn progress(&mut self, stream: u64) -> Option<Vec<Answer>> {
        let client = self.all.get_mut(&stream)?;
        let is_asked = mem::take(&mut client.is_asked) && !client.watches.is_empty();
        let mut watches = client.watches.values();
        let knows_all = is_asked && watches.all(|watch| self.watches.is_current(watch.id));
        knows_all.then(|| vec![Answer::progress(None, self.revision())])
    }

    /// Returns a progress notification for each watch that has had no event after the previous
    /// call.
    pub(super) fn report(&mut self, stream: u64) -> Vec<Answer> {
        let revision = self.revision();
        let mut answers = Vec::new();
        let Some(client) = self.all.get_mut(&stream) else {
            return answers;
        };
        for (id, watch) in &mut client.watches {
            let is_quiet = mem::replace(&mut watch.is_quiet, true);
            if is_quiet && watch.wants_progress && self.watches.is_current(watch.id) {
                answers.push(Answer::progress(Some(*id), revision));
            }
        }
        answers
    }
}

impl Stream {
    /// Returns the id for a new watch. `chosen` is the id that the client has requested, or
    /// 0 to assign an unused id. Returns `None` if the requested id is already in use.
    fn new_id(&mut self, chosen: i64) -> Option<i64> {
        if chosen != 0 {
            return (!self.watches.contains_key(&chosen)).then_some(chosen);
        }
        while self.watches.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        Some(self.next_id - 1)
    }

    /// Adds a watch to the queue of watches with unread events.
    fn read_later(&mut self, id: i64) {
        if self.behind.is_empty() {
            self.woken.notify_one();
        }
        self.behind.push_back(id);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_kv::{Change, Command, CompactionRequest, PutRequest};
    use futures_util::FutureExt;

    use super::*;
    use crate::service::watch::messages::{WatchCancelRequest, WatchProgressRequest};

    const CLIENT: u64 = 1;
    const PROGRESS: RequestUnion = RequestUnion::ProgressRequest(WatchProgressRequest {});

    /// A node with one client.
    struct Node {
        store: Store,
        streams: Streams,
        woken: Arc<Notify>,
    }

    impl Node {
        fn new() -> Self {
            let store = Store::default();
            let mut streams = Streams::new(1, store.clone());
            let woken = streams.open(CLIENT, None);
            Self {
                store,
                streams,
                woken,
            }
        }

        fn apply(&mut self, change: Change) {
            let change = Some(change);
            let command = Command { now_ms: 1, change };
            self.store.apply(&command).unwrap();
            self.streams.update(self.store.clone());
        }

        fn put(&mut self, key: &str) {
            self.apply(Change::Put(PutRequest {
                key: key.into(),
                ..PutRequest::default()
            }));
        }

        fn ask(&mut self, request: RequestUnion) -> Vec<Answer> {
            self.streams.request(CLIENT, request, 0)
        }

        fn watch(&mut self, request: WatchCreateRequest) -> Vec<Answer> {
            self.ask(RequestUnion::CreateRequest(request))
        }

        /// All answers that the client receives now.
        fn heard(&mut self) -> Vec<Answer> {
            let next = std::iter::from_fn(|| self.streams.next(CLIENT));
            next.flatten().collect()
        }

        /// Like [`Self::heard`], but reduces each answer to its watch id and the revisions
        /// of its events. For an answer without events, the list of revisions is empty.
        fn revisions(&mut self) -> Vec<(i64, Vec<i64>)> {
            let revisions = |answer| match answer {
                Answer::Notice(notice) => (notice.watch_id, Vec::new()),
                Answer::Events(id, events) => {
                    let events = events.events.iter();
                    let revisions = events.map(|event| event.change.mod_revision());
                    (id, revisions.collect())
                }
            };
            self.heard().into_iter().map(revisions).collect()
        }
    }

    fn key(key: &str) -> WatchCreateRequest {
        WatchCreateRequest {
            key: key.into(),
            ..WatchCreateRequest::default()
        }
    }

    #[test]
    fn each_watch_hears_its_changes_until_it_is_canceled() {
        let mut node = Node::new();
        let chosen = WatchCreateRequest {
            watch_id: 7,
            ..key("b")
        };
        assert_eq!(node.watch(key("a")), [Answer::created(0, 1)]);
        assert_eq!(node.watch(chosen), [Answer::created(7, 1)]);
        assert_eq!(node.watch(key("a")), [Answer::created(1, 1)]);
        node.put("a");
        node.put("b");
        node.put("a");
        let expected = [(0, vec![2, 4]), (1, vec![2, 4]), (7, vec![3])];
        let mut heard = node.revisions();
        heard.sort();
        assert_eq!(heard, expected);
        let cancel = || RequestUnion::CancelRequest(WatchCancelRequest { watch_id: 0 });
        node.put("a");
        assert_eq!(node.ask(cancel()), [Answer::canceled(0, 5)]);
        assert_eq!(node.ask(cancel()), []);
        assert_eq!(node.revisions(), [(1, vec![5])]);
    }

    #[test]
    fn a_watch_is_refused_in_the_words_of_etcd() {
        let mut node = Node::new();
        let chosen = WatchCreateRequest {
            watch_id: 7,
            ..key("a")
        };
        node.watch(chosen.clone());
        let duplicate = "mvcc: duplicate watch ID provided on the WatchStream";
        assert_eq!(node.watch(chosen), [Answer::refused(duplicate, 1)]);
        let empty = WatchCreateRequest {
            range_end: b"a".into(),
            ..key("b")
        };
        let reason = "mvcc: watcher range is empty";
        assert_eq!(node.watch(empty), [Answer::refused(reason, 1)]);
    }

    #[test]
    fn no_client_takes_all_the_memory_for_watches() {
        let mut node = Node::new();
        let long = "a".repeat(1 << 20);
        for id in 0..47 {
            assert_eq!(node.watch(key(&long)), [Answer::created(id, 1)]);
        }
        let too_many = Answer::refused("etcdserver: too many requests", 1);
        assert_eq!(node.watch(key(&long)), [too_many]);
        assert_eq!(node.watch(key("a")), [Answer::created(47, 1)]);

        let other = CLIENT + 1;
        node.streams.open(other, None);
        let mut watch = || {
            let request = RequestUnion::CreateRequest(key(&long));
            node.streams.request(other, request, 0)
        };
        assert_eq!(watch(), [Answer::created(0, 1)]);
        for _ in 0..64 {
            watch();
        }
        assert!(node.streams.bytes.used() < BYTES_MAX);
    }

    #[test]
    fn a_watch_ends_if_its_revisions_are_compacted() {
        let mut node = Node::new();
        node.watch(key("a"));
        for _ in 0..5 {
            node.put("a");
        }
        node.apply(Change::Compact(CompactionRequest {
            revision: 5,
            physical: false,
        }));
        let early = WatchCreateRequest {
            start_revision: 4,
            ..key("a")
        };
        let ended = [Answer::created(1, 6), Answer::compacted(1, 5, 6)];
        assert_eq!(node.watch(early), ended);
        // `Sweep` frees the compacted changes. The first watch has not read these changes yet.
        node.apply(Change::Sweep(100));
        assert_eq!(node.heard(), [Answer::compacted(0, 5, 6)]);
        node.put("a");
        assert_eq!(node.heard(), []);
    }

    #[test]
    fn a_client_that_does_not_read_takes_no_memory_and_is_woken_once() {
        let mut node = Node::new();
        node.watch(key("a"));
        node.put("b");
        assert_eq!(node.woken.notified().now_or_never(), None);
        for _ in 0..1_000 {
            node.put("a");
        }
        assert_eq!(node.streams.all[&CLIENT].behind, [0]);
        assert_eq!(node.woken.notified().now_or_never(), Some(()));
        assert_eq!(node.woken.notified().now_or_never(), None);
        assert_eq!(node.revisions(), [(0, (3..=1_002).collect())]);
    }

    #[test]
    fn a_client_hears_that_it_knows_everything_after_the_last_event() {
        let mut node = Node::new();
        node.ask(PROGRESS);
        assert_eq!(node.heard(), [], "it has no watch");
        node.watch(key("a"));
        node.put("a");
        node.put("b");
        assert_eq!(node.ask(PROGRESS), []);
        let heard = node.heard();
        assert_eq!(heard.len(), 2);
        assert_eq!(heard[1], Answer::progress(None, 3));
        assert_eq!(node.heard(), [], "it has asked once");

        let later = WatchCreateRequest {
            start_revision: 9,
            ..key("a")
        };
        node.watch(later);
        node.ask(PROGRESS);
        assert_eq!(node.heard(), [], "it may have events of revision 9 already");
    }

    #[test]
    fn clients_hear_now_and_then_that_nothing_has_happened() {
        let mut node = Node::new();
        node.watch(key("a"));
        for watched in ["a", "b"] {
            node.watch(WatchCreateRequest {
                progress_notify: true,
                ..key(watched)
            });
        }
        node.put("a");
        assert_eq!(node.streams.report(CLIENT), [Answer::progress(Some(2), 2)]);
        node.heard();
        assert_eq!(node.streams.report(CLIENT), [Answer::progress(Some(2), 2)]);
        let both = [Some(1), Some(2)].map(|id| Answer::progress(id, 2));
        assert_eq!(node.streams.report(CLIENT), both);
    }

    #[test]
    fn a_new_watch_skips_what_was_acknowledged_before_it() {
        let mut node = Node::new();
        // The client has already made two changes (revisions 2 and 3) that this node's copy
        // does not have yet. The new watch must skip them.
        let request = RequestUnion::CreateRequest(key("a"));
        let created = node.streams.request(CLIENT, request, 3);
        assert_eq!(created, [Answer::created(0, 3)]);
        for _ in 0..3 {
            node.put("a");
        }
        assert_eq!(node.revisions(), [(0, vec![4])]);
    }

    #[test]
    fn a_closed_stream_leaves_nothing() {
        let mut node = Node::new();
        node.watch(key("a"));
        node.streams.close(CLIENT);
        assert!(node.streams.is_empty() && node.streams.owners.is_empty());
        assert_eq!(node.streams.bytes.used(), 0);
        node.put("a");
        assert_eq!(node.streams.next(CLIENT), None);
    }
}
