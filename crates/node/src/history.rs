//! History: stores the events since the node started, so that readers can begin late or
//! resume after an interruption.
//!
//! All readers share one buffer, which is limited both in the number of events and in bytes. A
//! reader stores only the sequence number of the last event that it has read. A reader might ask
//! for events that are no longer kept, or that never existed. In that case, the reader gets a
//! `Reset` event. The reader must then fetch the current state again, and continue with the newer
//! events. If a reader needs only some kinds of events, other events do not wake it.

use std::collections::{HashMap, VecDeque};
use std::future::{pending, poll_fn};
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};

use dui_core::Event;
use dui_core::mutex::lock;
use dui_managers::ids::ClusterId;
use dui_managers::state::View;
use futures_core::Stream;

use crate::clock;
use crate::sleepers::{Prefixes, Sleepers, Topic};
use crate::timeline::Timeline;

/// An event with its sequence number. Clients of Server-Sent Events use this number to resume after
/// an interruption.
#[derive(Clone, Debug, PartialEq)]
pub struct Sequenced {
    /// The sequence number of the event. After each start of the node, the numbers begin at 1 and
    /// have no gaps. A [`NodeEvent::Reset`] for missed events has no number of its own, and carries
    /// the sequence number of the node's newest event.
    pub sequence: u64,
    /// When the event happened, by this node's wall clock, in ms since the Unix
    /// epoch.
    pub at_ms: u64,
    /// What happened.
    pub event: NodeEvent,
}

/// An event that a node reports to its subscribers.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum NodeEvent {
    /// An event of the core.
    Core(Event),
    /// The managers of this cluster have agreed on a new view of the members.
    View(ClusterId, View),
    /// This node begins to leave. This is the last event of every stream.
    Leaving,
    /// Some events were lost, so the reader must fetch the current state again. The reader was too
    /// slow, or has asked for events that are no longer kept, or the node has discarded its shared
    /// entries.
    Reset,
}

/// The largest number of events that the history keeps. Readers need these events to resume after a
/// broken connection. The limit is high, because a busy client can cause thousands of events per
/// second.
const EVENTS_MAX: usize = 16_384;

/// The largest total size of the user events and entries that the history keeps, in bytes. For
/// comparison, the size limit is 8 KiB for a user event and 1 MiB for an entry.
const PAYLOAD_BYTES_MAX: usize = 8 << 20;

/// A filter that returns `true` for the events that a reader needs.
type Wants = fn(&NodeEvent) -> bool;

/// The events since the node started.
#[derive(Debug, Default)]
pub(crate) struct History {
    ring: Mutex<Ring>,
    timeline: Mutex<Timeline>,
}

#[derive(Debug, Default)]
struct Ring {
    events: VecDeque<Sequenced>,
    /// The sequence number of the newest event, or 0 if there is no event yet.
    newest: u64,
    payload_bytes: usize,
    /// Whether there will be no more events.
    closed: bool,
    waiting: HashMap<u64, Waiting>,
    /// Their positions are set only when they wake.
    sleepers: Sleepers<Waiting>,
    readers: u64,
}

/// A reader that has read all events, and waits for the next one.
#[derive(Debug)]
struct Waiting {
    waker: Waker,
    wants: Wants,
    position: Arc<AtomicU64>,
}

impl Waiting {
    fn wake_at(self, position: u64) {
        self.position.store(position, Relaxed);
        self.waker.wake();
    }
}

impl History {
    /// Adds an event of the core.
    pub(crate) fn add(&self, event: Event) {
        self.timeline().note(&event);
        self.push(NodeEvent::Core(event));
    }

    /// The changes of the members and of the leader, which outlast the other events.
    pub(crate) fn timeline(&self) -> MutexGuard<'_, Timeline> {
        lock(&self.timeline)
    }

    /// Adds a new view.
    pub(crate) fn add_view(&self, cluster: ClusterId, view: View) {
        self.push(NodeEvent::View(cluster, view));
    }

    /// Tells all readers that the state has changed without events.
    pub(crate) fn reset(&self) {
        self.push(NodeEvent::Reset);
    }

    /// Adds the final event, which reports that this node has begun to leave.
    pub(crate) fn leaving(&self) {
        self.push(NodeEvent::Leaving);
        self.close();
    }

    /// Closes the history. Each stream ends after its reader has read the remaining events.
    pub(crate) fn close(&self) {
        let mut ring = self.lock();
        ring.closed = true;
        for sleeper in ring.sleepers.take_all() {
            sleeper.wake_at(ring.newest);
        }
        for (_, waiting) in ring.waiting.drain() {
            waiting.waker.wake();
        }
    }

    /// Returns the sequence number of the newest event, or 0 if there is no event yet.
    pub(crate) fn newest(&self) -> u64 {
        self.lock().newest
    }

    /// Creates a reader for all events from now on. If `after` is set, the reader starts with the
    /// first event whose sequence number is greater than `after`.
    pub(crate) fn subscribe(self: &Arc<Self>, after: Option<u64>) -> EventStream {
        let mut ring = self.lock();
        ring.readers += 1;
        EventStream {
            reader: ring.readers,
            wants: |_| true,
            prefixes: None,
            position: Arc::new(after.unwrap_or(ring.newest).into()),
            history: self.clone(),
        }
    }

    /// Creates a reader for future events. The reader returns only the events that `wants` selects.
    pub(crate) fn subscribe_to(self: &Arc<Self>, wants: Wants) -> EventStream {
        let mut stream = self.subscribe(None);
        stream.wants = wants;
        stream
    }

    /// Adds an event that does not concern the timeline.
    pub(crate) fn push(&self, event: NodeEvent) {
        let mut ring = self.lock();
        if ring.closed {
            return;
        }
        ring.newest += 1;
        ring.payload_bytes += payload_bytes(&event);
        let sequence = ring.newest;
        ring.tell(&event);
        ring.events.push_back(Sequenced {
            sequence,
            at_ms: clock::wall_ms(),
            event,
        });
        while ring.events.len() > EVENTS_MAX || ring.payload_bytes > PAYLOAD_BYTES_MAX {
            let Some(oldest) = ring.events.pop_front() else {
                break;
            };
            ring.payload_bytes -= payload_bytes(&oldest.event);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Ring> {
        lock(&self.ring)
    }
}

impl Ring {
    /// Wakes the waiting readers that need `event`, which is the newest event. All other waiting
    /// readers skip this event: their position is advanced without a wake-up.
    fn tell(&mut self, event: &NodeEvent) {
        let newest = self.newest;
        let woken = match event {
            NodeEvent::Core(Event::SharedChanged { entry, .. }) => {
                self.sleepers.take(Topic::Key, entry.key().as_bytes())
            }
            NodeEvent::Core(Event::User(event)) => {
                self.sleepers.take(Topic::UserEvent, event.name.as_bytes())
            }
            _ => self.sleepers.take_all(),
        };
        woken.into_iter().for_each(|it| it.wake_at(newest - 1));
        self.waiting.retain(|_, waiting| {
            let wanted = (waiting.wants)(event);
            if wanted {
                waiting.waker.wake_by_ref();
            } else {
                waiting.position.store(newest, Relaxed);
            }
            !wanted
        });
    }

    /// The next event for a reader that has read everything up to `position`.
    fn after(&self, position: u64) -> Option<Sequenced> {
        if position == self.newest {
            return None;
        }
        let oldest = self.newest - self.events.len() as u64 + 1;
        if position > self.newest || position + 1 < oldest {
            return Some(Sequenced {
                sequence: self.newest,
                at_ms: clock::wall_ms(),
                event: NodeEvent::Reset,
            });
        }
        self.events.get((position + 1 - oldest) as usize).cloned()
    }
}

fn payload_bytes(event: &NodeEvent) -> usize {
    match event {
        NodeEvent::Core(Event::User(event)) => event.payload.len(),
        NodeEvent::Core(Event::SharedChanged { entry, .. }) => entry.as_bytes().len(),
        _ => 0,
    }
}

/// An ordered stream of a node's events. See [`Handle::subscribe`](crate::Handle::subscribe). A
/// slow reader gets [`NodeEvent::Reset`] in place of the events that it has missed. The node keeps
/// only a limited number of events, so a slow reader cannot exhaust the node's memory. The stream
/// ends after [`NodeEvent::Leaving`], or when the node stops.
#[derive(Debug)]
pub struct EventStream {
    history: Arc<History>,
    reader: u64,
    wants: Wants,
    prefixes: Option<Prefixes>,
    /// The sequence number of the last event that was read. This number changes only while the
    /// history is locked.
    position: Arc<AtomicU64>,
}

impl EventStream {
    /// Returns the sequence number of the last event that was read. The next event has a higher
    /// number.
    pub fn position(&self) -> u64 {
        let mut ring = self.history.lock();
        match ring.sleepers.get(self.reader) {
            Some(_) => ring.newest,
            None => self.position.load(Relaxed),
        }
    }

    /// While the reader waits, it skips the keys and the names of user events that begin otherwise.
    /// A reader that is behind still gets all events.
    #[doc(hidden)]
    pub fn woken_by(mut self, key: Option<&str>, name: Option<&str>) -> Self {
        self.prefixes = Some([key, name].map(|it| it.map(Into::into)));
        self
    }

    /// Returns the next event. After the stream has ended, this function never returns.
    pub(crate) async fn next_event(&mut self) -> Sequenced {
        match poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await {
            Some(event) => event,
            None => pending().await,
        }
    }
}

impl Stream for EventStream {
    type Item = Sequenced;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Sequenced>> {
        let mut ring = self.history.lock();
        if let Some(sleeper) = ring.sleepers.get(self.reader) {
            sleeper.waker.clone_from(context.waker());
            return Poll::Pending;
        }
        while let Some(event) = ring.after(self.position.load(Relaxed)) {
            self.position.store(event.sequence, Relaxed);
            if (self.wants)(&event.event) {
                return Poll::Ready(Some(event));
            }
        }
        if ring.closed {
            return Poll::Ready(None);
        }
        let waiting = Waiting {
            waker: context.waker().clone(),
            wants: self.wants,
            position: self.position.clone(),
        };
        match self.prefixes.clone() {
            Some(prefixes) => ring.sleepers.add(self.reader, prefixes, waiting),
            None => _ = ring.waiting.insert(self.reader, waiting),
        }
        Poll::Pending
    }
}

impl Drop for EventStream {
    fn drop(&mut self) {
        let mut ring = self.history.lock();
        ring.waiting.remove(&self.reader);
        ring.sleepers.remove(self.reader);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::atomic::AtomicBool;
    use std::task::Wake;

    use dui_core::{NodeId, Timestamp, UserEvent};
    use tokio_stream::StreamExt;

    use super::*;

    fn event(payload_bytes: usize) -> Event {
        Event::User(UserEvent {
            timestamp: Timestamp(1),
            origin: NodeId(1),
            name: "deploy".into(),
            replayed: false,
            payload: vec![7; payload_bytes],
        })
    }

    fn history(events: usize) -> Arc<History> {
        let history = Arc::new(History::default());
        for _ in 0..events {
            history.add(event(1));
        }
        history
    }

    async fn rest(stream: EventStream) -> Vec<u64> {
        stream.map(|event| event.sequence).collect().await
    }

    #[tokio::test]
    async fn a_reader_that_comes_back_misses_nothing_and_sees_nothing_twice() {
        let history = history(5);
        let late = history.subscribe(Some(2));
        let fresh = history.subscribe(None);
        history.add(event(1));
        history.close();
        assert_eq!(rest(late).await, [3, 4, 5, 6]);
        assert_eq!(rest(fresh).await, [6]);
    }

    #[tokio::test]
    async fn a_reader_that_waits_is_woken() {
        let history = history(0);
        let mut reader = history.subscribe(None);
        let waiting = tokio::spawn(async move { reader.next().await });
        tokio::task::yield_now().await;
        history.add(event(1));
        assert_eq!(waiting.await.unwrap().unwrap().sequence, 1);
    }

    /// Stores whether a reader was woken.
    #[derive(Default)]
    struct Alarm(AtomicBool);

    impl Wake for Alarm {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Relaxed);
        }
    }

    #[test]
    fn events_that_a_reader_does_not_want_neither_wake_it_nor_make_it_late() {
        sleeps_until_the_end(|it| it.subscribe_to(|event| *event == NodeEvent::Leaving));
        sleeps_until_the_end(|it| it.subscribe(None).woken_by(Some(""), Some("other")));
    }

    fn sleeps_until_the_end(subscribe: fn(&Arc<History>) -> EventStream) {
        let history = history(0);
        let alarm = Arc::new(Alarm::default());
        let waker = Waker::from(alarm.clone());
        let mut context = Context::from_waker(&waker);
        let mut reader = subscribe(&history);
        let mut next = || Pin::new(&mut reader).poll_next(&mut context);
        assert_eq!(next(), Poll::Pending);
        for _ in 0..EVENTS_MAX + 10 {
            history.add(event(1));
        }
        assert!(!alarm.0.load(Relaxed));
        history.leaving();
        assert!(alarm.0.load(Relaxed));
        let Poll::Ready(Some(last)) = next() else {
            panic!("the node leaves");
        };
        assert_eq!(last.event, NodeEvent::Leaving);
        assert_eq!(next(), Poll::Ready(None));
    }

    #[tokio::test]
    async fn what_is_no_longer_kept_is_a_reset_and_then_the_present() {
        let history = history(EVENTS_MAX + 10);
        let mut slow = history.subscribe(Some(9));
        let reset = slow.next().await.unwrap();
        assert_eq!(reset.event, NodeEvent::Reset);
        assert_eq!(reset.sequence, EVENTS_MAX as u64 + 10);
        history.add(event(1));
        assert_eq!(slow.next().await.unwrap().sequence, reset.sequence + 1);
        let just_kept = history.subscribe(Some(11)).next().await.unwrap();
        assert_eq!(just_kept.sequence, 12);
    }

    #[tokio::test]
    async fn a_number_of_another_run_is_a_reset() {
        let history = history(3);
        let reset = history.subscribe(Some(700)).next().await.unwrap();
        assert_eq!((reset.event, reset.sequence), (NodeEvent::Reset, 3));
    }

    #[tokio::test]
    async fn leaving_is_the_last_event_of_every_stream() {
        let history = history(1);
        let reader = history.subscribe(Some(0));
        history.leaving();
        history.add(event(1));
        let events: Vec<_> = reader.map(|event| event.event).collect().await;
        assert_eq!(events, [NodeEvent::Core(event(1)), NodeEvent::Leaving]);
        assert_eq!(history.subscribe(None).next().await, None);
    }

    #[test]
    fn large_payloads_shorten_the_memory_and_do_not_grow_it() {
        let history = history(0);
        for _ in 0..2_000 {
            history.add(event(8 << 10));
        }
        let ring = history.lock();
        assert_eq!(ring.events.len(), PAYLOAD_BYTES_MAX / (8 << 10));
        assert_eq!(ring.payload_bytes, PAYLOAD_BYTES_MAX);
    }
}
