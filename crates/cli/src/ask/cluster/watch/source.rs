//! Source: supplies the events that `dui watch` reports.

use std::collections::VecDeque;

use dui_client::{Client, Error, EventFilter, Watch, WatchEvent, WatchFilter, Watched};
use jiff::Timestamp;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::follow::{Agreed, Following};
use super::known_entries::KnownEntries;
use super::present::Present;
use super::told::{Seen, Told};
use crate::args::WatchArgs;
use crate::failure::Failure;

/// A stream of the events that the flags of `dui watch` select.
pub(super) struct Source {
    /// Receives the events from a separate task, which reads them from the node. The task is needed
    /// because a read from the node is not cancellation safe.
    events: mpsc::Receiver<Result<Item, Error>>,
    /// How many origins are still sending their present state. One `complete` stands for all.
    incomplete: usize,
    entries: KnownEntries,
    deleted: VecDeque<Told>,
}

/// What an origin sends.
enum Item {
    /// It may repeat a shared entry.
    OfStream(Box<Told>),
    New(Seen),
    Complete,
}

impl Source {
    pub(super) async fn open(client: Client, args: &WatchArgs) -> Result<Self, Failure> {
        let mut filter = filter(args);
        let entries = filter
            .consistent
            .take_if(|_| args.initial)
            .map(|prefix| Present::entries(&client, &prefix));
        let instances = args
            .service
            .iter()
            .map(|name| Present::instances(&client, name));
        let mut origins = Vec::from_iter(instances.chain(entries).map(Origin::Present));
        let incomplete = origins.len() + usize::from(filter.shared.is_some());
        if filter != WatchFilter::default() {
            origins.push(Origin::open(client, filter, args.no_follow).await?);
        }
        let (sender, events) = mpsc::channel(1);
        for origin in origins {
            tokio::spawn(origin.send_to(sender.clone()));
        }
        Ok(Self {
            events,
            incomplete,
            entries: KnownEntries::default(),
            deleted: VecDeque::new(),
        })
    }

    /// Waits for the next event. Returns `None` if the watch is limited to one node (`--no-follow`)
    /// and that node has left.
    ///
    /// # Errors
    /// If the watch cannot continue.
    pub(super) async fn next(&mut self) -> Result<Option<Seen>, Error> {
        loop {
            if let Some(told) = self.deleted.pop_front() {
                return Ok(Some(told.into()));
            }
            let next = match self.entries.due() {
                Some(due) => timeout_at(due, self.events.recv()).await,
                None => Ok(self.events.recv().await),
            };
            let Ok(next) = next else {
                let now_ms = Timestamp::now().as_millisecond().unsigned_abs();
                self.deleted.extend(self.entries.give_up(now_ms));
                continue;
            };
            let told = match next.transpose()? {
                None => return Ok(None),
                Some(Item::New(seen)) => return Ok(Some(seen)),
                Some(Item::OfStream(told)) => self.entries.handle(Instant::now(), *told),
                Some(Item::Complete) => Some(Told {
                    id: None,
                    event: WatchEvent::Complete,
                    replayed: false,
                }),
            };
            match told {
                Some(told) if told.event == WatchEvent::Complete && self.incomplete > 1 => {
                    self.incomplete -= 1
                }
                Some(told) => return Ok(Some(told.into())),
                None => {}
            }
        }
    }
}

/// Where the events come from.
enum Origin {
    /// The events come from any node that answers. `Following` is boxed because it is large.
    Any(Box<Following>),
    /// The events are changes of consistent entries, and come from any node that answers.
    Agreed(Box<Agreed>),
    /// The events come from a single node, until that node stops.
    One(Box<Watch>),
    Present(Present),
}

impl Origin {
    async fn open(client: Client, filter: WatchFilter, stays: bool) -> Result<Self, Failure> {
        if stays {
            return Ok(Self::One(Box::new(client.watch(&filter, None).await?)));
        }
        if filter.consistent.is_some() {
            return Ok(Self::Agreed(Box::new(Agreed::start(&client, filter))));
        }
        let following = Following::start(client, filter).await?;
        Ok(Self::Any(Box::new(following)))
    }

    async fn send_to(mut self, sender: mpsc::Sender<Result<Item, Error>>) {
        while let Some(next) = self.next().await.transpose() {
            let is_last = next.is_err();
            if sender.send(next).await.is_err() || is_last {
                break;
            }
        }
    }

    async fn next(&mut self) -> Result<Option<Item>, Error> {
        let told = match self {
            Self::Present(it) => {
                return Ok(Some(it.next().await?.map_or(Item::Complete, Item::New)));
            }
            Self::Any(following) => following.next().await?,
            Self::Agreed(changes) => changes.next().await?,
            Self::One(watch) => match watch.next().await.transpose()? {
                Some(Watched { id, event }) => Told {
                    id,
                    event,
                    replayed: false,
                },
                None => return Ok(None),
            },
        };
        Ok(Some(Item::OfStream(Box::new(told))))
    }
}

/// Builds the watch filter from the flags. If no flag selects events, the filter selects all events
/// except changes of entries.
pub(super) fn filter(args: &WatchArgs) -> WatchFilter {
    let filter = WatchFilter {
        members: args.members,
        leader: args.leader,
        events: match args.event.as_deref() {
            None => EventFilter::None,
            Some("") => EventFilter::All,
            Some(name) => EventFilter::Named(name.into()),
        },
        shared: args.shared.clone(),
        consistent: args.consistent.clone(),
        revision: args.rev,
    };
    if filter == WatchFilter::default() && args.service.is_empty() {
        WatchFilter::all()
    } else {
        filter
    }
}
