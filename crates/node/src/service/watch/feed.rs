//! Feed: passes the changes of the store to the streams of all clients.
//!
//! While at least one stream is open, a single task waits for changes of the store and passes them
//! to all streams. This task runs on the same thread as one of the streams. If that thread exits,
//! one of the remaining streams starts a new task.

use std::mem;
use std::sync::{Arc, Mutex, MutexGuard};

use dui_core::mutex::lock;
use dui_flow::budget::Budget;
use dui_flow::client_shares::Consumer;
use dui_flow::rounds::Rounds;
use dui_kv::{KeySet, Store, WatchCreateRequest};
use dui_managers::ids::ClusterId;
use futures_util::future::BoxFuture;
use tokio::sync::{Notify, watch};
use tokio::task::yield_now;

use super::answer::Answer;
use super::messages::RequestUnion;
use super::streams::Streams;
use crate::service::error::Error;

/// The watches of all clients of this node. A clone is cheap.
#[derive(Clone)]
pub(crate) struct Feeds(Arc<Shared>);

struct Shared {
    /// Returns the id of the cluster, and this node's copy of the entries. Returns `None`
    /// if the node has no copy.
    copy: Box<dyn Fn() -> Option<(ClusterId, Store)> + Send + Sync>,
    /// Returns a channel that signals each change of this node's copy of the store.
    changes: Box<dyn Fn() -> Option<watch::Receiver<()>> + Send + Sync>,
    /// Signals that the rights of clients may have changed.
    reviews: watch::Sender<()>,
    /// For the watches that replay the history.
    replays: Rounds,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// All streams, or `None` if no stream is open. Dropping the streams also frees their old copy
    /// of the store.
    streams: Option<Streams>,
    /// The cluster that the streams belong to.
    cluster: Option<ClusterId>,
    /// The id of the most recently opened stream.
    last: u64,
    /// Whether the `Follower` task is running.
    is_followed: bool,
}

impl Feeds {
    pub(crate) fn of(
        copy: impl Fn() -> Option<(ClusterId, Store)> + Send + Sync + 'static,
        changes: impl Fn() -> Option<watch::Receiver<()>> + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(Shared {
            copy: Box::new(copy),
            changes: Box::new(changes),
            reviews: watch::Sender::default(),
            replays: Rounds::default(),
            state: Mutex::default(),
        }))
    }

    /// The client of each stream, and the number of its watches.
    pub(crate) fn counts(&self) -> Vec<(Option<Consumer>, usize)> {
        self.lock()
            .streams
            .as_ref()
            .map(Streams::counts)
            .unwrap_or_default()
    }

    /// Tells all sessions to judge their clients again.
    pub(crate) fn review(&self) {
        self.0.reviews.send_replace(());
    }

    /// A change of users shows here before any later event can be read.
    pub(crate) fn reviews(&self) -> watch::Receiver<()> {
        self.0.reviews.subscribe()
    }

    /// Opens a stream. The stream's watches count towards the memory limit of `client`.
    ///
    /// # Errors
    /// [`Error::NotLeader`]: this node has no copy of the store.
    pub(crate) fn open(&self, client: Option<&Consumer>) -> Result<Feed, Error> {
        let mut state = self.lock();
        let copy = (self.0.copy)();
        let (cluster, store) = copy.ok_or(Error::NotLeader)?;
        if state.streams.is_none() {
            state.cluster = Some(cluster);
        }
        state.last += 1;
        let stream = state.last;
        let seed = getrandom::u64().unwrap_or_default();
        let streams = state
            .streams
            .get_or_insert_with(|| Streams::new(seed, store));
        Ok(Feed {
            woken: streams.open(stream, client.cloned()),
            feeds: self.clone(),
            client: client.cloned(),
            round: None.into(),
            stream,
        })
    }

    /// Runs `work` on the set of all streams. Returns an error instead if the stream with
    /// the id `stream` is closed.
    fn with<T>(&self, stream: u64, work: impl FnOnce(&mut Streams) -> T) -> Result<T, Error> {
        let mut state = self.lock();
        let streams = state.streams.as_mut();
        let streams = streams.filter(|streams| streams.contain(stream));
        streams.map(work).ok_or(Error::NotLeader)
    }

    /// Starts the `Follower` task, unless it is already running.
    fn follow(&self) {
        if !mem::replace(&mut self.lock().is_followed, true) {
            let follower = Follower(self.clone());
            tokio::spawn(async move { follower.run().await });
        }
    }

    /// Passes the new changes of the store to the streams. Returns whether any stream is still
    /// open.
    fn update(&self) -> bool {
        let state = &mut *self.lock();
        let Some(streams) = &mut state.streams else {
            return false;
        };
        // Get the copy of the store while the mutex is held. Otherwise an older copy could
        // replace a newer copy.
        match (self.0.copy)() {
            // The node may have joined another cluster since the streams were opened. Continue
            // only if the cluster is the same and the revision has not decreased.
            Some((cluster, store))
                if state.cluster == Some(cluster) && store.revision() >= streams.revision() =>
            {
                if !Arc::ptr_eq(store.auth(), streams.auth()) {
                    self.review();
                }
                streams.update(store);
                true
            }
            _ => {
                streams.wake();
                state.streams = None;
                false
            }
        }
    }

    /// Closes all streams.
    fn end(&self) {
        if let Some(streams) = self.lock().streams.take() {
            streams.wake();
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.0.state)
    }
}

/// The task that waits for changes of the store, and passes them to the streams.
struct Follower(Feeds);

impl Follower {
    async fn run(&self) {
        let Some(mut changes) = (self.0.0.changes)() else {
            return self.0.end();
        };
        while self.0.update() {
            if changes.changed().await.is_err() {
                return self.0.end();
            }
        }
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.is_followed = false;
        // Wake all open streams, so that one of them starts a new `Follower` task.
        if let Some(streams) = &state.streams {
            streams.wake();
        }
    }
}

/// The stream of one client. When it is dropped, its watches are removed.
pub(crate) struct Feed {
    feeds: Feeds,
    client: Option<Consumer>,
    /// The round that a replay waits for. It keeps its place if [`Self::next`] is cancelled.
    round: tokio::sync::Mutex<Option<BoxFuture<'static, ()>>>,
    stream: u64,
    woken: Arc<Notify>,
}

impl Feed {
    /// The id of this stream. It is unique on this node.
    pub(super) fn number(&self) -> u64 {
        self.stream
    }

    /// Handles a request of the client. Returns the answers that are ready at once.
    ///
    /// A new watch without a start revision reports only changes after the revision `newest`. The
    /// client might already have seen that revision on another node, so `newest` can be ahead of
    /// this node's copy of the store.
    ///
    /// # Errors
    /// The same errors as for [`Self::next`].
    pub(super) fn request(&self, request: RequestUnion, newest: i64) -> Result<Vec<Answer>, Error> {
        // Update the streams first, because a new watch must begin after all changes that
        // this node already has.
        self.feeds.update();
        self.feeds.with(self.stream, |streams| {
            streams.request(self.stream, request, newest)
        })
    }

    /// Ends the watches that `readable` does not cover. Returns their ids, sorted.
    pub(super) fn confine(&self, readable: &KeySet) -> Result<Vec<i64>, Error> {
        let confine = |streams: &mut Streams| streams.confine(self.stream, readable);
        self.feeds.with(self.stream, confine)
    }

    /// Adds a watch for the internal use of this node. Returns `false` if the first
    /// revision of the watch is compacted. In that case, no watch is added.
    ///
    /// # Errors
    /// The same errors as for [`Self::next`]. There is also an error if the watches of
    /// this node use too much memory.
    pub(crate) fn watch(&self, request: WatchCreateRequest) -> Result<bool, Error> {
        let answers = self.request(RequestUnion::CreateRequest(request), 0)?;
        match &answers[..] {
            [Answer::Notice(refused)] if refused.canceled => Err(Error::Overloaded),
            answers => Ok(answers.len() == 1),
        }
    }

    /// Waits for the next answers to the client. There are none if [`Self::read_long`] is due.
    ///
    /// # Errors
    /// [`Error::NotLeader`]: this node no longer has a copy of the store.
    pub(crate) async fn next(&self) -> Result<Vec<Answer>, Error> {
        loop {
            self.feeds.follow();
            if self.feeds.with(self.stream, |it| it.replays(self.stream))? {
                let mut round = self.round.lock().await;
                let (replays, client) = (self.feeds.0.replays.clone(), self.client.clone());
                round
                    .get_or_insert_with(|| Box::pin(replays.next(client)))
                    .await;
                *round = None;
            }
            let next = |streams: &mut Streams| {
                streams
                    .long(self.stream)
                    .is_none()
                    .then(|| streams.next(self.stream))
            };
            let Some(next) = self.feeds.with(self.stream, next)? else {
                return Ok(Vec::new());
            };
            match next {
                Some(answers) if answers.is_empty() => yield_now().await,
                Some(answers) => return Ok(answers),
                None => self.woken.notified().await,
            }
        }
    }

    /// Reads a revision with very many changes on another thread, without the lock of all streams.
    pub(super) async fn read_long(&mut self, budget: &Budget) -> Result<Vec<Answer>, Error> {
        let Some((mut copy, id, store)) =
            self.feeds.with(self.stream, |it| it.long(self.stream))?
        else {
            return Ok(Vec::new());
        };
        let (events, copy) = budget
            .pass_for(self.client.as_ref(), move || (copy.read(id, &store), copy))
            .await;
        self.feeds.with(self.stream, |streams| {
            let answers = streams.next_by(self.stream, |watches, id, _| {
                watches.advance(id, &copy);
                events
            });
            answers.unwrap_or_default()
        })
    }

    /// Returns a progress notification for each watch that has had no event for some time.
    ///
    /// # Errors
    /// The same errors as for [`Self::next`].
    pub(super) fn report(&self) -> Result<Vec<Answer>, Error> {
        let report = |streams: &mut Streams| streams.report(self.stream);
        self.feeds.with(self.stream, report)
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        let mut state = self.feeds.lock();
        state.streams.take_if(|streams| {
            streams.close(self.stream);
            streams.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::time::Duration;

    use dui_kv::{Change, Command, PutRequest};
    use futures_util::FutureExt;
    use tokio::runtime::{Builder, Runtime};
    use tokio::task::JoinSet;
    use tokio::time::timeout;

    use super::*;

    const CLUSTER: ClusterId = ClusterId(7);

    /// A node's copy of the store, and a channel that signals each change of this copy.
    struct Node {
        copy: Mutex<Option<(ClusterId, Store)>>,
        changes: watch::Sender<()>,
    }

    impl Node {
        fn new() -> Arc<Self> {
            Arc::new(Self {
                copy: Mutex::new(Some((CLUSTER, Store::default()))),
                changes: watch::Sender::new(()),
            })
        }

        fn feeds(self: &Arc<Self>) -> Feeds {
            let (copied, changed) = (self.clone(), self.clone());
            Feeds::of(
                move || copied.copy.lock().unwrap().clone(),
                move || Some(changed.changes.subscribe()),
            )
        }

        fn put(&self, key: &str) {
            let put = PutRequest {
                key: key.into(),
                ..PutRequest::default()
            };
            let change = Some(Change::Put(put));
            let (_, mut copy) = self.copy.lock().unwrap().clone().unwrap();
            copy.apply(&Command { now_ms: 1, change }).unwrap();
            self.replace(Some((CLUSTER, copy)));
        }

        fn replace(&self, copy: Option<(ClusterId, Store)>) {
            *self.copy.lock().unwrap() = copy;
            self.changes.send_replace(());
        }
    }

    fn runtime() -> Runtime {
        Builder::new_current_thread().enable_all().build().unwrap()
    }

    /// Opens a stream that watches the key `a`. If no `Follower` task is running yet, this
    /// starts the task on `runtime`.
    fn client(feeds: &Feeds, runtime: &Runtime) -> Feed {
        let feed = feeds.open(None).unwrap();
        let request = WatchCreateRequest {
            key: b"a".into(),
            ..WatchCreateRequest::default()
        };
        assert!(feed.watch(request).unwrap());
        let heard = runtime.block_on(async { feed.next().now_or_never() });
        assert!(heard.is_none(), "nothing has happened");
        feed
    }

    fn next(feed: &Feed, runtime: &Runtime) -> Result<Vec<Answer>, Error> {
        let next = async { timeout(Duration::from_secs(10), feed.next()).await };
        runtime.block_on(next).unwrap()
    }

    #[test]
    fn a_client_hears_on_when_the_thread_of_another_ends() {
        let node = Node::new();
        let feeds = node.feeds();
        let (first, second) = (runtime(), runtime());
        let _other = client(&feeds, &first);
        let feed = client(&feeds, &second);
        drop(first);
        node.put("a");
        assert_eq!(next(&feed, &second).unwrap().len(), 1);
    }

    #[test]
    fn a_replay_does_not_wait_for_all_replays_of_a_busy_client() {
        let node = Node::new();
        (0..1_100).for_each(|_| node.put("a"));
        let feeds = node.feeds();
        let replay = |host: u8| {
            let feed = feeds.open(Some(&Consumer::Host([host; 4].into()))).unwrap();
            let request = WatchCreateRequest {
                key: b"a".into(),
                start_revision: 1,
                ..WatchCreateRequest::default()
            };
            assert!(feed.watch(request).unwrap());
            async move { feed.next().await.map(|_| host).unwrap() }
        };
        let replays = [1; 20].into_iter().chain([2]).map(replay);
        let order = runtime().block_on(async { JoinSet::from_iter(replays).join_all().await });
        assert!(order[..4].contains(&2), "{order:?}");
    }

    #[test]
    fn streams_end_when_the_node_leaves_the_cluster() {
        let node = Node::new();
        let (feeds, runtime) = (node.feeds(), runtime());
        // The streams must also end if the node joins another cluster that has a higher revision.
        let other = || {
            let other = Node::new();
            (0..9).for_each(|_| other.put("a"));
            let (_, store) = other.copy.lock().unwrap().clone().unwrap();
            Some((ClusterId(8), store))
        };
        for copy in [Some((CLUSTER, Store::default())), other(), None] {
            node.put("b");
            let feed = client(&feeds, &runtime);
            node.replace(copy);
            assert!(next(&feed, &runtime).is_err());
        }
        assert!(feeds.open(None).is_err());
    }
}
