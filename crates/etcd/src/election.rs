//! Election: etcd's election API. One candidate leads at a time. The next leader is the
//! candidate that has waited longest.
//!
//! Each candidate has a key in a queue. This key stores a value. When the candidate becomes the
//! leader, it announces this value.

use std::collections::VecDeque;

use bytes::Bytes;
use dui_kv::{Body, Event, Header, Record, Response, Store, WatchCreateRequest};
use futures_util::stream;
use prost::Message;
use tonic::Status;

use crate::codec::{Responses, decode};
use crate::error::status;
use crate::lock::order::{Order, places};
use crate::lock::queue::Place;
use crate::proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ResignRequest,
};
use crate::service::Etcd;
use crate::watch::{Answer, Feed};

/// Waits until the client becomes the leader.
pub(crate) async fn campaign(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let CampaignRequest { name, lease, value } = decode(request)?;
    let header = etcd.header().await?;
    let (place, first) = Place::reach(etcd, name, lease, &value).await?;
    let revision = first.ok_or_else(not_leader)?;
    let leader = LeaderKey {
        name: place.name,
        key: place.key,
        rev: place.revision,
        lease: place.lease,
    };
    let response = CampaignResponse {
        header: Some(Header { revision, ..header }),
        leader: Some(leader),
    };
    Ok(response.encode_to_vec().into())
}

/// Changes the value that the leader announces.
pub(crate) async fn proclaim(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let ProclaimRequest { leader, value } = decode(request)?;
    let place = place_of(leader)?;
    let header = etcd.header().await?;
    let revision = place.announce(etcd, &value).await?;
    Ok(done(revision.ok_or_else(not_leader)?, &header))
}

/// Removes a client from the election. The client can be the leader or a waiting candidate.
pub(crate) async fn resign(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let ResignRequest { leader } = decode(request)?;
    let place = place_of(leader)?;
    let header = etcd.header().await?;
    Ok(done(place.leave(etcd).await?, &header))
}

/// Returns the value that the leader announces.
pub(crate) async fn leader(etcd: &Etcd, request: Bytes) -> Result<Bytes, Status> {
    let LeaderRequest { name } = decode(request)?;
    let header = etcd.header().await?;
    // Get the handle to the sorted queue before waiting for `read()`, so that all waiting requests
    // share one sorted queue.
    let order = etcd.orders().share(&name);
    etcd.consistent().read().await.map_err(status)?;
    let (leader, revision) = order.read(etcd.consistent(), |order, store| {
        (order.all().next().cloned(), store.revision())
    })?;
    let leader = leader.ok_or_else(|| Status::unknown("election: no leader"))?;
    Ok(response(&leader, revision, &header))
}

/// Notifies the client of each new leader, and of each value that a leader announces.
pub(crate) async fn observe(etcd: &Etcd, request: Bytes) -> Result<Responses, Status> {
    let LeaderRequest { name } = decode(request)?;
    // Wait until this node's copy of the store contains all changes that were made before this
    // request.
    etcd.consistent().read().await.map_err(status)?;
    let mut observer = Observer {
        feed: etcd.feeds().open(etcd.consumer())?,
        etcd: etcd.clone(),
        name,
        candidates: Candidates::default(),
        news: VecDeque::new(),
    };
    observer.begin()?;
    let responses = stream::try_unfold(observer, |mut observer| async move {
        let response = observer.next().await?;
        Ok::<_, Status>(Some((response, observer)))
    });
    Ok(Box::pin(responses))
}

fn place_of(leader: Option<LeaderKey>) -> Result<Place, Status> {
    let leader = leader.ok_or_else(|| Status::unknown("\"leader\" field must be provided"))?;
    Ok(Place {
        name: leader.name,
        key: leader.key,
        revision: leader.rev,
        lease: leader.lease,
    })
}

fn not_leader() -> Status {
    Status::unknown("election: not leader")
}

fn done(revision: i64, header: &Header) -> Bytes {
    let body = Body::Done;
    Response { revision, body }.encode(header).into()
}

fn response(leader: &Record, revision: i64, header: &Header) -> Bytes {
    let response = LeaderResponse {
        header: Some(Header {
            revision,
            ..*header
        }),
        kv: Some(leader.message().into()),
    };
    response.encode_to_vec().into()
}

/// The state of one stream on which a client observes an election.
struct Observer {
    etcd: Etcd,
    feed: Feed,
    name: Vec<u8>,
    candidates: Candidates,
    /// Announcements that the client has not received yet, with their revisions.
    news: VecDeque<(i64, Record)>,
}

impl Observer {
    async fn next(&mut self) -> Result<Bytes, Status> {
        loop {
            if let Some((revision, leader)) = self.news.pop_front() {
                let header = self.etcd.header().await?;
                return Ok(response(&leader, revision, &header));
            }
            for answer in self.feed.next().await? {
                match answer {
                    Answer::Events(_, events) => {
                        self.news.extend(self.candidates.follow(&events.events));
                    }
                    // The client was too slow: a compaction has deleted events that it had not
                    // received yet. So restart from the current state.
                    Answer::Notice(_) => self.begin()?,
                }
            }
        }
    }

    /// Loads the current candidates, and watches them for changes.
    fn begin(&mut self) -> Result<(), Status> {
        loop {
            let store = self.etcd.copy()?;
            let revision = store.revision();
            if self.feed.watch(changes_after(revision, &self.name))? {
                let news = self.candidates.replace(&store, &self.name);
                self.news.extend(news.map(|leader| (revision, leader)));
                return Ok(());
            }
        }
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
    /// Replaces all candidates with the candidates in `store`. Returns the leader's record
    /// if the client has not received this record yet.
    fn replace(&mut self, store: &Store, name: &[u8]) -> Option<Record> {
        self.order = Order::of(store, name);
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

    use dui_kv::{Change, Command, CompactionRequest, DeleteRangeRequest, PutRequest, Watches};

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
        let news = election.candidates.replace(&election.store, b"e");
        assert_eq!(news.map(|leader| value(&leader)), Some("bo".into()));
        let news = election.candidates.replace(&election.store, b"e");
        assert_eq!(news, None);
    }
}
