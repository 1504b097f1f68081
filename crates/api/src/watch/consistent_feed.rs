//! Consistent feed: sends the changes of consistent entries to a watch.
//!
//! A watch stores its position, which is called its *place*. A place consists of a revision and a
//! count. The count says how many changes of this revision were already sent. All nodes have the
//! same revisions. So a client can resume from its place at any node, and misses nothing. Another
//! cluster has other revisions, so a place also contains the cluster id.

use std::collections::VecDeque;
use std::fmt;
use std::str::FromStr;

use dui_client::{ChangeKind, Code, ConsistentChange, Revision};
use dui_kv::{Record, WatchCreateRequest, prefix_range};
use dui_node::Consumer;
use dui_node::service::{Error, Items, Watched};
use futures_util::StreamExt;

use crate::app::App;
use crate::consistent::convert::{entry, json_bytes, number};
use crate::consistent::unread;
use crate::exchange::refusal::Refusal;

/// A position in the history of changes. The client has received all changes before
/// `revision`, and the first `sent` changes of `revision`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    /// The id of the cluster to which `revision` belongs, or 0 if the cluster is unknown.
    pub(super) cluster: u64,
    pub(super) revision: i64,
    pub(super) sent: usize,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.revision, self.sent)
    }
}

impl FromStr for Place {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let place = text.split_once('.').and_then(|(revision, sent)| {
            let revision = revision.parse().ok().filter(|revision| *revision > 0)?;
            let sent = sent.parse().ok()?;
            Some(Self {
                cluster: 0,
                revision,
                sent,
            })
        });
        place.ok_or(())
    }
}

/// A message for the client.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum News {
    /// A key has changed.
    Changed(ChangeKind, Record),
    /// The client has all changes up to this revision.
    Progress(Revision),
    /// Changes before this revision are no longer kept.
    Compacted(Revision),
}

/// Sends the changes of consistent entries to one client.
pub(super) struct ConsistentFeed {
    prefix: String,
    /// The position in the history directly after the last change that was sent.
    pub(super) place: Place,
    /// Messages that are ready for the client. Each message is stored with the position directly
    /// after that message.
    ready: VecDeque<(News, Place)>,
    /// The responses of the managers. When the managers end the watch, this stream ends or yields
    /// an error.
    responses: Items<Watched>,
}

impl ConsistentFeed {
    /// Opens a feed for the keys with this prefix. The feed starts at `place`. If `place`
    /// is `None`, it sends only new changes.
    pub(super) async fn open(
        app: &App,
        consumer: Option<Consumer>,
        prefix: String,
        place: Option<Place>,
    ) -> Result<Self, Refusal> {
        let (key, range_end) = prefix_range(prefix.as_bytes());
        let request = WatchCreateRequest {
            key,
            range_end,
            start_revision: place.map_or(0, |place| place.revision),
            progress_notify: true,
            ..WatchCreateRequest::default()
        };
        let service = app.service().for_client(consumer);
        let responses = service
            .watch_stream(request)
            .await
            .map_err(|error| match error {
                Error::Overloaded | Error::Unsupported(_) => unread(error),
                _ => unled(),
            })?;
        let mut feed = Self {
            prefix,
            place: place.unwrap_or(Place {
                cluster: 0,
                revision: 1,
                sent: 0,
            }),
            ready: VecDeque::new(),
            responses,
        };
        // The first response has the revision from which the managers report
        // changes.
        let mut created = match feed.responses.next().await {
            Some(Ok(created)) => created,
            Some(Err(error @ Error::Denied(_))) => return Err(unread(error)),
            _ => return Err(unled()),
        };
        if created.canceled && created.compact_revision == 0 {
            let detail = format!("{}: watch another node", created.cancel_reason);
            return Err(Refusal::new(Code::Overloaded, detail));
        }
        let header = created.header;
        if feed.place.cluster == 0 {
            feed.place.cluster = header.cluster_id;
        }
        if feed.place.cluster != header.cluster_id {
            // The client's position belongs to another cluster, so the watch cannot resume. Do not
            // wait for the client's revision, because this cluster might take a long time to reach
            // it. Instead, report a compaction, which tells the client to read all entries again.
            created.compact_revision = header.revision + 1;
        }
        if place.is_none() || created.compact_revision > 0 {
            feed.receive(created);
        }
        Ok(feed)
    }

    /// Opens the same watch again, starting at its current position.
    pub(super) async fn reopened(
        self,
        app: &App,
        consumer: Option<Consumer>,
    ) -> Result<Self, Refusal> {
        Self::open(app, consumer, self.prefix, Some(self.place)).await
    }

    /// Waits for the next message. `None` if the managers have ended the watch.
    /// Safe to cancel.
    pub(super) async fn next(&mut self) -> Option<News> {
        loop {
            if let Some((news, place)) = self.ready.pop_front() {
                self.place = place;
                return Some(news);
            }
            let response = self.response().await?;
            if response.canceled && response.compact_revision == 0 {
                return None;
            }
            self.receive(response);
        }
    }

    async fn response(&mut self) -> Option<Watched> {
        self.responses.next().await?.ok()
    }

    fn receive(&mut self, response: Watched) {
        let header = response.header;
        if response.compact_revision > 0 {
            let revision = response.compact_revision;
            let compacted = News::Compacted(Revision {
                revision: number(revision),
            });
            let place = Place {
                cluster: header.cluster_id,
                revision,
                sent: 0,
            };
            self.ready.push_back((compacted, place));
            return;
        }
        let through = header.revision;
        // Never move the position backwards. The client's position might come from another node
        // that is ahead of this node.
        let end = match through < self.place.revision {
            true => self.place,
            false => Place {
                revision: through + 1,
                sent: 0,
                ..self.place
            },
        };
        let changes = response.events.into_iter().map(|event| {
            let kind = match event.change.is_deletion() {
                false => ChangeKind::Put,
                true => ChangeKind::Deleted,
            };
            (kind, event.change)
        });
        let mut place = self.place;
        // A response contains all changes of a revision. Skip the first `place.sent`
        // changes, because the client already has them.
        let mut changes = changes.skip(place.sent).peekable();
        while let Some((kind, kv)) = changes.next() {
            let revision = kv.mod_revision();
            place = match changes.peek() {
                Some((_, next)) if next.mod_revision() == revision => Place {
                    revision,
                    sent: place.sent + 1,
                    ..place
                },
                Some((_, next)) => Place {
                    revision: next.mod_revision(),
                    sent: 0,
                    ..place
                },
                None => end,
            };
            self.ready.push_back((News::Changed(kind, kv), place));
        }
        if self.ready.is_empty() {
            let progress = News::Progress(Revision {
                revision: number(end.revision - 1),
            });
            self.ready.push_back((progress, end));
        }
    }
}

/// The refusal of a watch that would miss changes. After its code, clients try their next node.
fn unled() -> Refusal {
    let detail = "this node gets no changes from a leader: watch another node, or try again";
    Refusal::new(Code::NoLeader, detail)
}

impl News {
    /// The approximate size of the message as JSON.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Changed(_, kv) => json_bytes(kv),
            Self::Progress(_) | Self::Compacted(_) => 0,
        }
    }
}

/// Converts a changed entry from the store's type to the type of this API.
pub(super) fn change(change: ChangeKind, kv: Record) -> ConsistentChange {
    let entry = entry(kv);
    ConsistentChange { change, entry }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use dui_kv::Event;

    use super::*;

    fn feed(place: &str) -> ConsistentFeed {
        ConsistentFeed {
            prefix: String::new(),
            place: place.parse().unwrap(),
            ready: VecDeque::new(),
            responses: Box::pin(futures_util::stream::pending()),
        }
    }

    /// A response with one change for each of these revisions.
    fn response(through: i64, revisions: &[i64]) -> Watched {
        let event = |revision: &i64| Event {
            change: Record::from(dui_kv::KeyValue {
                mod_revision: *revision,
                version: 1,
                ..Default::default()
            }),
            before: None,
        };
        let mut response = Watched::default();
        response.header.revision = through;
        response.events = revisions.iter().map(event).collect();
        response
    }

    /// Reads all messages that are ready. For each message, returns its revision and
    /// the position of the feed after it. The revision is negated for `Progress`, and
    /// is 0 for `Compacted`.
    async fn told(feed: &mut ConsistentFeed) -> Vec<(i64, String)> {
        let mut told = Vec::new();
        while !feed.ready.is_empty() {
            let revision = match feed.next().await.unwrap() {
                News::Changed(_, kv) => kv.mod_revision(),
                News::Progress(Revision { revision }) => -(revision as i64),
                News::Compacted(_) => 0,
            };
            told.push((revision, feed.place.to_string()));
        }
        told
    }

    #[tokio::test]
    async fn from_each_id_on_a_client_gets_exactly_the_rest() {
        let revisions = [3, 5, 5, 5, 8];
        let mut whole = feed("3.0");
        whole.receive(response(9, &revisions));
        let all = told(&mut whole).await;
        let places: Vec<_> = all.iter().map(|(_, place)| place.as_str()).collect();
        assert_eq!(places, ["5.0", "5.1", "5.2", "8.0", "10.0"]);
        for (number, (_, place)) in all.iter().enumerate().take(4) {
            let mut resumed = feed(place);
            let first = resumed.place.revision;
            let rest: Vec<_> = revisions.into_iter().filter(|it| *it >= first).collect();
            resumed.receive(response(9, &rest));
            assert_eq!(told(&mut resumed).await, all[number + 1..], "{place}");
        }
    }

    #[tokio::test]
    async fn a_quiet_watch_still_gets_on_and_never_back() {
        let mut feed = feed("3.0");
        feed.receive(response(9, &[]));
        assert_eq!(told(&mut feed).await, [(-9, "10.0".to_owned())]);
        feed.receive(response(4, &[]));
        assert_eq!(told(&mut feed).await, [(-9, "10.0".to_owned())]);
        feed.place.sent = 2;
        feed.receive(response(9, &[]));
        assert_eq!(told(&mut feed).await, [(-9, "10.2".to_owned())]);
        let mut compacted = Watched::default();
        (compacted.canceled, compacted.compact_revision) = (true, 20);
        feed.receive(compacted);
        assert_eq!(told(&mut feed).await, [(0, "20.0".to_owned())]);
    }

    #[test]
    fn what_is_no_place_is_refused() {
        for bad in ["", "7", "0.0", "-1.0", "7.x", "7.-1"] {
            assert!(bad.parse::<Place>().is_err(), "{bad}");
        }
    }
}
