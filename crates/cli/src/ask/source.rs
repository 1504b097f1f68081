//! Source: supplies the events that `dui watch` reports.

use std::collections::VecDeque;

use dui_client::{Error, EventFilter, Watch, WatchFilter, Watched};
use jiff::Timestamp;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::client::{client, client_of_any};
use super::follow::{Agreed, Following};
use super::known_entries::KnownEntries;
use super::told::Told;
use crate::args::WatchArgs;
use crate::failure::Failure;

/// A stream of the events that the flags of `dui watch` select.
pub(super) struct Source {
    /// Receives the events from a separate task, which reads them from the node. The task is needed
    /// because a read from the node is not cancellation safe.
    events: mpsc::Receiver<Result<Told, Error>>,
    entries: KnownEntries,
    deleted: VecDeque<Told>,
}

impl Source {
    pub(super) async fn open(args: &WatchArgs) -> Result<Self, Failure> {
        let mut origin = Origin::open(args).await?;
        let (sender, events) = mpsc::channel(1);
        tokio::spawn(async move {
            while let Some(next) = origin.next().await.transpose() {
                let is_last = next.is_err();
                if sender.send(next).await.is_err() || is_last {
                    break;
                }
            }
        });
        Ok(Self {
            events,
            entries: KnownEntries::default(),
            deleted: VecDeque::new(),
        })
    }

    /// Waits for the next event. Returns `None` if the watch is limited to one node (`--no-follow`)
    /// and that node has left.
    ///
    /// # Errors
    /// If the watch cannot continue.
    pub(super) async fn next(&mut self) -> Result<Option<Told>, Error> {
        loop {
            if let Some(told) = self.deleted.pop_front() {
                return Ok(Some(told));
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
            let Some(told) = next.transpose()? else {
                return Ok(None);
            };
            if let Some(told) = self.entries.handle(Instant::now(), told) {
                return Ok(Some(told));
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
    One(Watch),
}

impl Origin {
    async fn open(args: &WatchArgs) -> Result<Self, Failure> {
        let filter = filter(args);
        if args.no_follow {
            let watch = client(&args.ask)?.watch(&filter, None).await?;
            return Ok(Self::One(watch));
        }
        let client = client_of_any(&args.ask).await?;
        if filter.consistent.is_some() {
            return Ok(Self::Agreed(Box::new(Agreed::start(&client, filter))));
        }
        let following = Following::start(client, filter).await?;
        Ok(Self::Any(Box::new(following)))
    }

    async fn next(&mut self) -> Result<Option<Told>, Error> {
        match self {
            Self::Any(following) => following.next().await.map(Some),
            Self::Agreed(changes) => changes.next().await.map(Some),
            Self::One(watch) => {
                let next = watch.next().await.transpose()?;
                Ok(next.map(|Watched { id, event }| Told {
                    id,
                    event,
                    replayed: false,
                }))
            }
        }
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
    if filter == WatchFilter::default() {
        WatchFilter::all()
    } else {
        filter
    }
}
