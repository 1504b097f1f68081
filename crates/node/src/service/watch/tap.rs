//! Tap: the responses of one watch, for any number of readers.
//!
//! Whichever reader needs the next response takes it from the source, so no reader waits for another.
//! The tap keeps the latest responses until all have them. A reader that falls further behind learns the
//! revision at which it must go on elsewhere.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::task::{Context, Poll, Wake, Waker};

use dui_core::mutex::lock;
use dui_kv::Event;
use futures_util::StreamExt;
use tokio::sync::Notify;

use super::messages::Watched;
use crate::service::error::Error;
use crate::service::forward::older::Items;

/// The memory for the responses before the latest one.
const KEPT_BYTES: usize = 256 << 10;

pub(super) struct Tap {
    state: Mutex<State>,
    bell: Arc<Bell>,
}

struct State {
    source: Result<Items<Watched>, Error>,
    kept: VecDeque<Arc<Response>>,
    bytes: usize,
    /// The place of the first kept response, and the first revision that it covers.
    oldest: (Place, i64),
    /// Whether the latest response was large. More may follow, which a new reader would wait for.
    has_backlog: bool,
}

/// A place in the sequence of responses. It gets the first revision that a reader would miss
/// without this response, and the response for as long as that is kept.
type Place = Arc<OnceLock<(i64, Weak<Response>)>>;

struct Response {
    watched: Watched,
    next: Place,
}

/// Wakes all readers when the source has more.
#[derive(Default)]
struct Bell(Notify);

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.0.notify_waiters();
    }
}

pub(super) struct Reader {
    tap: Arc<Tap>,
    place: Place,
    /// The first revision that this reader lacks.
    start: i64,
    has_joined: bool,
}

#[derive(Debug, PartialEq)]
pub(super) enum Read {
    Response(Watched),
    /// The tap has no changes from this revision on.
    Behind(i64),
}

impl Tap {
    /// `source` has the responses of a watch that begins at `start`, after the one that confirms it.
    pub(super) fn open(source: Items<Watched>, start: i64) -> (Weak<Self>, Reader) {
        let place = Place::default();
        let state = State {
            source: Ok(source),
            kept: VecDeque::new(),
            bytes: 0,
            oldest: (place.clone(), start),
            has_backlog: false,
        };
        let tap = Arc::new(Self {
            state: state.into(),
            bell: Arc::default(),
        });
        (
            Arc::downgrade(&tap),
            Reader {
                tap,
                place,
                start,
                has_joined: false,
            },
        )
    }

    /// Adds a reader, if the tap has all changes from `start` on.
    pub(super) fn join(self: Arc<Self>, start: i64) -> Option<Reader> {
        let state = lock(&self.state);
        let place = (state.source.is_ok() && !state.has_backlog && state.oldest.1 <= start)
            .then(|| state.oldest.0.clone())?;
        drop(state);
        Some(Reader {
            tap: self,
            place,
            start,
            has_joined: true,
        })
    }
}

impl Reader {
    /// Safe to cancel.
    pub(super) async fn next(&mut self) -> Result<Read, Error> {
        let bell = self.tap.bell.clone();
        loop {
            let rung = bell.0.notified();
            let Some((first, response)) = self.fetch()? else {
                rung.await;
                continue;
            };
            // A compaction that ends the source may lie before this reader's start.
            let is_own = |it: &Arc<Response>| {
                !self.has_joined || !(1..=self.start).contains(&it.watched.compact_revision)
            };
            let Some(response) = response.filter(is_own) else {
                return Ok(Read::Behind(first.max(self.start)));
            };
            self.place = response.next.clone();
            lock(&self.tap.state).trim(usize::MAX);
            let mut watched = response.watched.clone();
            let is_notice = watched.events.is_empty();
            watched
                .events
                .retain(|it| it.change.mod_revision() >= self.start);
            let is_current = watched.header.revision + 1 >= self.start;
            if watched.canceled || !watched.events.is_empty() || is_notice && is_current {
                self.start = self.start.max(watched.header.revision + 1);
                return Ok(Read::Response(watched));
            }
        }
    }

    /// What this reader's place has. `None` if the source has not sent it yet.
    fn fetch(&self) -> Result<Option<Fetched>, Error> {
        let state = &mut *lock(&self.tap.state);
        if let Some((first, response)) = self.place.get() {
            return Ok(Some((*first, response.upgrade())));
        }
        let source = state.source.as_mut().map_err(|error| error.clone())?;
        let waker = Waker::from(self.tap.bell.clone());
        let Poll::Ready(next) = source.poll_next_unpin(&mut Context::from_waker(&waker)) else {
            return Ok(None);
        };
        waker.wake();
        let next = next.unwrap_or(Err(Error::ConnectionLost));
        let watched = next.inspect_err(|error| state.source = Err(error.clone()))?;
        let first = match watched.events.first() {
            Some(event) => event.change.mod_revision(),
            None if watched.canceled => {
                state.source = Err(Error::ConnectionLost);
                0
            }
            None => watched.header.revision + 1,
        };
        let response = Arc::new(Response {
            watched,
            next: Place::default(),
        });
        self.place
            .get_or_init(|| (first, Arc::downgrade(&response)));
        state.trim(KEPT_BYTES);
        state.bytes += response.bytes();
        state.kept.push_back(response.clone());
        state.has_backlog = response.bytes() > KEPT_BYTES;
        Ok(Some((first, Some(response))))
    }
}

type Fetched = (i64, Option<Arc<Response>>);

impl State {
    /// Drops the responses that all readers have, and then the oldest beyond `bytes_max`.
    fn trim(&mut self, bytes_max: usize) {
        while let Some(old) = self
            .kept
            .pop_front_if(|_| self.bytes > bytes_max || Arc::strong_count(&self.oldest.0) == 1)
        {
            self.bytes -= old.bytes();
            self.oldest = (
                old.next.clone(),
                self.oldest.1.max(old.watched.header.revision + 1),
            );
        }
    }
}

impl Response {
    fn bytes(&self) -> usize {
        let events = &self.watched.events;
        let records = events
            .iter()
            .flat_map(|it| it.before.iter().chain([&it.change]));
        size_of::<Self>()
            + records
                .map(|it| size_of::<Event>() + it.message().len())
                .sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use dui_disk::memory::dice;
    use dui_kv::{Header, KeyValue};
    use futures_util::{FutureExt, stream};

    use super::*;

    const LAST: i64 = 300;

    /// A key changes at every third revision, and a response has two changes.
    fn source(start: i64) -> Items<Watched> {
        let event = |&mod_revision: &i64| Event {
            change: KeyValue {
                mod_revision,
                value: &[0; KEPT_BYTES / 8],
                ..KeyValue::default()
            }
            .into(),
            before: None,
        };
        let response = |revisions: &[i64]| {
            Ok(Watched {
                header: Header {
                    revision: revisions[revisions.len() - 1] + 1,
                    ..Header::default()
                },
                events: revisions.iter().map(event).collect(),
                ..Watched::default()
            })
        };
        let responses = Vec::from_iter(changes(start).chunks(2).map(response));
        stream::iter(responses).chain(stream::pending()).boxed()
    }

    fn changes(start: i64) -> Vec<i64> {
        (start..=LAST)
            .filter(|revision| revision % 3 == 0)
            .collect()
    }

    #[test]
    fn readers_of_any_start_and_pace_get_each_change_once() {
        let (mut joined, mut behind) = (0, 0);
        for seed in 0..4 {
            let (mut random, mut tap, mut readers) = (dice(seed), Weak::<Tap>::new(), Vec::new());
            let mut open = |start| {
                let reader = tap.upgrade().and_then(|it| it.join(start));
                joined += usize::from(reader.is_some());
                reader.unwrap_or_else(|| {
                    let (new, reader) = Tap::open(source(start), start);
                    tap = new;
                    reader
                })
            };
            for step in 0..2_000 {
                if step < 40 && step % 8 == 0 {
                    let start = 1 + random(120) as i64;
                    readers.push((open(start), start, Vec::new()));
                }
                let at = random(readers.len());
                let (reader, _, got) = &mut readers[at];
                match reader
                    .next()
                    .now_or_never()
                    .transpose()
                    .expect("no source fails")
                {
                    Some(Read::Response(it)) => {
                        got.extend(it.events.iter().map(|it| it.change.mod_revision()))
                    }
                    Some(Read::Behind(start)) => (*reader, behind) = (open(start), behind + 1),
                    None => assert!(lock(&reader.tap.state).bytes < 2 * KEPT_BYTES),
                }
            }
            for (_, start, got) in readers {
                assert_eq!(got, changes(start), "seed {seed}");
            }
        }
        assert!(
            joined > 0 && behind > 0,
            "{joined} joined, {behind} fell behind"
        );
    }

    #[tokio::test]
    async fn a_compaction_ends_only_the_readers_that_it_concerns() {
        let compacted = Watched {
            canceled: true,
            compact_revision: 7,
            ..Watched::default()
        };
        let (tap, mut early) = Tap::open(stream::iter([Ok(compacted.clone())]).boxed(), 6);
        let join = |start| tap.upgrade()?.join(start);
        let mut late = join(7).expect("the tap begins before");
        assert_eq!(late.next().await, Ok(Read::Behind(7)));
        assert_eq!(early.next().await, Ok(Read::Response(compacted)));
        assert!(join(9).is_none());
    }
}
