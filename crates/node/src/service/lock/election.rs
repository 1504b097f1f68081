//! Election: one candidate leads at a time. The next leader is the
//! candidate that has waited longest.
//!
//! Each candidate has a key in a queue. This key stores a value. When the candidate becomes the
//! leader, it announces this value.

use std::collections::VecDeque;

use dui_kv::{Event, Header, Level, Record, WatchCreateRequest};
use futures_util::stream::{self, StreamExt};
use prost::Message;

use super::order::{Order, places};
use super::queue::Place;
use crate::service::access::Service;
use crate::service::decode::record;
use crate::service::error::Error;
use crate::service::forward::method::Method;
use crate::service::forward::older::Items;
use crate::service::route::{Call, Effect, Needs, Plan};
use crate::service::watch::messages::Watched;

/// The request to wait for a lock or a leadership in one call: etcd's `CampaignRequest`.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct Campaign {
    /// The name of the lock or election.
    #[prost(bytes = "vec", tag = "1")]
    pub name: Vec<u8>,
    /// The client's lease. If it is 0, the leader creates one of 60 s.
    #[prost(int64, tag = "2")]
    pub lease: i64,
    /// The value that the client announces.
    #[prost(bytes = "vec", tag = "3")]
    pub value: Vec<u8>,
}

/// The answer to a [`Campaign`]: etcd's `CampaignResponse`.
#[derive(Clone, PartialEq, Eq, Message)]
#[non_exhaustive]
pub struct Elected {
    /// The cluster, the node that has answered, and the revision of its store.
    #[prost(message, optional, tag = "1")]
    pub header: Option<Header>,
    /// The client's place, which is the first of the queue.
    #[prost(message, optional, tag = "2")]
    pub place: Option<Place>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct LeaderOf {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) name: Vec<u8>,
}

/// Who leads an election: etcd's `LeaderResponse`.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Announced {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    #[prost(bytes = "vec", optional, tag = "2")]
    kv: Option<Vec<u8>>,
}

impl Announced {
    fn new(header: Header, leader: Option<&Record>) -> Self {
        Self {
            header: Some(header),
            kv: leader.map(|leader| leader.message().into()),
        }
    }

    /// The leader's key, with the value that it announces. `None` if there is no candidate.
    pub fn leader(&self) -> Option<Record> {
        record(self.kv.as_ref()?)
    }
}

impl Service {
    /// Waits until the client is the first of a queue. The caller must renew the lease.
    ///
    /// Dropping the future during the wait leaves the queue. After an error, or a drop while the
    /// key is being written, the key can stay: campaign again, or revoke the lease.
    /// [`Self::elect`] renews and revokes by itself.
    pub async fn campaign(&self, campaign: Campaign) -> Result<Elected, Error> {
        self.call(campaign).await
    }

    /// Who leads the election `name` now.
    pub async fn elected(&self, name: impl Into<Vec<u8>>) -> Result<Announced, Error> {
        self.call(LeaderOf { name: name.into() }).await
    }

    /// Reports the leader of the election `name`, each later one, and each value that they announce.
    /// The stream ends as that of [`Self::watches`] does.
    pub async fn observe(&self, name: impl Into<Vec<u8>>) -> Result<Items<Announced>, Error> {
        self.check_led().await?;
        let mut observer = Observer {
            service: self.own(),
            changes: stream::empty().boxed(),
            name: name.into(),
            candidates: Candidates::default(),
            news: VecDeque::new(),
        };
        observer.begin().await?;
        let news = stream::try_unfold(observer, |mut observer| async move {
            Ok(Some((observer.next().await?, observer)))
        });
        Ok(news.boxed())
    }
}

impl Call for Campaign {
    type Output = Elected;

    fn plan(&self) -> Plan {
        Plan::new(Method::Campaign, Needs::Leader, Effect::Writes)
    }

    fn subject(&self) -> (Method, &[u8]) {
        (Method::Campaign, &self.name)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<Elected, Error> {
        let header = service.header(0)?;
        let (place, first) = Place::reach(service, self.name, self.lease, &self.value).await?;
        let revision = first.ok_or(Error::LockLost)?;
        Ok(Elected {
            header: Some(Header { revision, ..header }),
            place: Some(place),
        })
    }
}

impl Call for LeaderOf {
    type Output = Announced;

    fn plan(&self) -> Plan {
        Plan::new(Method::Leader, Needs::Leader, Effect::Reads)
    }

    fn subject(&self) -> (Method, &[u8]) {
        (Method::Leader, &self.name)
    }

    fn encoded(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    async fn run(self, service: &Service) -> Result<Announced, Error> {
        // Share the order before the wait, so that all waiting requests sort the queue only once.
        let order = service.state().orders.share(&self.name);
        service.permit_queue(&service.consistent.read().await?, &self.name, Level::Read)?;
        let (leader, revision) = order
            .read(service, |order, store| {
                (order.all().next().cloned(), store.revision())
            })
            .await?;
        Ok(Announced::new(service.header(revision)?, leader.as_ref()))
    }
}

/// The state of one stream on which a client observes an election.
struct Observer {
    service: Service,
    changes: Items<Watched>,
    name: Vec<u8>,
    candidates: Candidates,
    /// Announcements that the client has not received yet, with their revisions.
    news: VecDeque<(i64, Record)>,
}

impl Observer {
    async fn next(&mut self) -> Result<Announced, Error> {
        loop {
            if let Some((revision, leader)) = self.news.pop_front() {
                return Ok(Announced::new(
                    self.service.header(revision)?,
                    Some(&leader),
                ));
            }
            let watched = self.changes.next().await.ok_or(Error::ConnectionLost)??;
            match watched.canceled {
                true if watched.created => return Err(Error::Overloaded),
                // A compaction has deleted events that the client had not received yet.
                true => Box::pin(self.begin()).await?,
                false => self.news.extend(self.candidates.follow(&watched.events)),
            }
        }
    }

    /// Loads the current candidates, and watches them for changes.
    async fn begin(&mut self) -> Result<(), Error> {
        let (found, revision) = self.service.range(places(&self.name)).await?;
        self.changes = self
            .service
            .watch_stream(changes_after(revision, &self.name))
            .await?;
        let order = self.service.visiting(found.kvs.len(), move || {
            Order::sorted(found.kvs.iter(), revision)
        });
        let news = self.candidates.replace(order.await);
        self.news.extend(news.map(|leader| (revision, leader)));
        Ok(())
    }
}

/// Creates a request to watch the keys of the election `name` after `revision`. Each event
/// includes the previous version of the key.
fn changes_after(revision: i64, name: &[u8]) -> WatchCreateRequest {
    let range = places(name);
    WatchCreateRequest {
        key: range.key,
        range_end: range.range_end,
        start_revision: revision + 1,
        prev_kv: true,
        ..WatchCreateRequest::default()
    }
}

/// The candidates of an election.
#[derive(Default)]
struct Candidates {
    /// The candidates in the order of their arrival. The first candidate is the leader.
    order: Order,
    /// The leader's key and value that were last sent to the client.
    heard: Option<Record>,
}

impl Candidates {
    /// Replaces all candidates with those in `order`. Returns the leader's record
    /// if the client has not received this record yet.
    fn replace(&mut self, order: Order) -> Option<Record> {
        self.order = order;
        self.news()
    }

    /// Applies events to the list of candidates. Returns all announcements that
    /// are new for the client, with their revisions.
    fn follow(&mut self, events: &[Event]) -> Vec<(i64, Record)> {
        let revision = |event: &Event| event.change.mod_revision();
        let mut news = Vec::new();
        // A client sees all changes of one revision at the same time. So apply all events
        // of a revision before checking who leads.
        for events in events.chunk_by(|one, next| revision(one) == revision(next)) {
            for event in events {
                self.order.apply(&event.change, event.before.as_ref());
            }
            news.extend(self.news().map(|leader| (revision(&events[0]), leader)));
        }
        news
    }

    fn news(&mut self) -> Option<Record> {
        let leader = self.order.all().next()?;
        if self.heard.as_ref() == Some(leader) {
            return None;
        }
        self.heard = Some(leader.clone());
        self.heard.clone()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use dui_kv::{
        Change, Command, CompactionRequest, DeleteRangeRequest, PutRequest, Store, Watches,
    };

    use super::*;

    struct Election {
        store: Store,
        watches: Watches,
        watch: u64,
        candidates: Candidates,
    }

    impl Election {
        fn new() -> Self {
            let store = Store::default();
            let mut watches = Watches::new(1, &store);
            let request = changes_after(store.revision(), b"e");
            Self {
                watch: watches.add(request, &store).unwrap(),
                store,
                watches,
                candidates: Candidates::default(),
            }
        }

        fn apply(&mut self, change: Change) {
            let change = Some(change);
            let command = Command { now_ms: 1, change };
            self.store.apply(&command).unwrap();
        }

        fn put(&mut self, key: &str, value: &str) {
            self.apply(Change::Put(PutRequest {
                key: key.into(),
                value: value.into(),
                ..PutRequest::default()
            }));
        }

        fn delete(&mut self, key: &str, range_end: &str) {
            self.apply(Change::Delete(DeleteRangeRequest {
                key: key.into(),
                range_end: range_end.into(),
                prev_kv: false,
            }));
        }

        /// Processes the changes since the last call. Returns the revision and the value of each
        /// announcement that the client receives.
        fn heard(&mut self) -> Vec<(i64, String)> {
            self.watches.update(&self.store);
            let events = self.watches.read(self.watch, &self.store).unwrap();
            let events = events.map(|events| events.events).unwrap_or_default();
            let news = self.candidates.follow(&events).into_iter();
            news.map(|(revision, leader)| (revision, value(&leader)))
                .collect()
        }
    }

    fn value(record: &Record) -> String {
        String::from_utf8(record.fields().value.into()).unwrap()
    }

    #[test]
    fn a_client_hears_of_each_leader_and_each_announcement() {
        let mut election = Election::new();
        election.put("e/1", "ann");
        election.put("e/2", "bo");
        election.put("e/1", "ann again");
        election.put("e/3", "cy");
        election.put("e/2", "bo again");
        election.delete("e/1", "");
        let expected = [(2, "ann"), (4, "ann again"), (7, "bo again")];
        let heard = election.heard();
        assert!(
            heard
                .iter()
                .map(|(at, value)| (*at, &value[..]))
                .eq(expected)
        );
        // The end of the range is exclusive. This deletes `e/2` and `e/3` in the same revision. So
        // `e/3` never becomes the leader.
        election.delete("e/2", "e/4");
        assert_eq!(election.heard(), []);
        election.put("e/4", "di");
        assert_eq!(election.heard(), [(9, "di".to_owned())]);
    }

    #[test]
    fn a_client_hears_of_the_next_leader_if_the_last_one_is_compacted() {
        let mut election = Election::new();
        election.put("e/1", "ann");
        election.put("e/2", "bo");
        assert_eq!(election.heard(), [(2, "ann".to_owned())]);
        election.delete("e/1", "");
        election.apply(Change::Compact(CompactionRequest {
            revision: 4,
            ..CompactionRequest::default()
        }));
        assert_eq!(election.heard(), [(4, "bo".to_owned())]);
    }

    #[test]
    fn a_client_that_was_too_slow_hears_of_the_present_leader_once() {
        let mut election = Election::new();
        election.put("e/2", "bo");
        election.put("e/1", "ann");
        let news = election
            .candidates
            .replace(Order::of(&election.store, b"e"));
        assert_eq!(news.map(|leader| value(&leader)), Some("bo".into()));
        let news = election
            .candidates
            .replace(Order::of(&election.store, b"e"));
        assert_eq!(news, None);
    }
}
