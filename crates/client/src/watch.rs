//! A watch: the events of one node, as a stream. The stream ends when the node leaves the cluster.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_core::Stream;
use hyper::Response;
use hyper::body::Incoming;
use serde::de::DeserializeOwned;

use crate::error::{Error, not_understood};
use crate::event_stream::EventStream;
use crate::path::query;
use crate::sse::Message;
use crate::watch_event::WatchEvent;

/// The events to watch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WatchFilter {
    /// Whether to watch changes of members.
    pub members: bool,
    /// Whether to watch the leader and the numbered views.
    pub leader: bool,
    /// Which user events to watch.
    pub events: EventFilter,
    /// Watches shared entries whose keys begin with this prefix. An empty prefix means all
    /// entries.
    pub shared: Option<String>,
    /// Watches consistent entries whose keys begin with this prefix. An empty prefix means all
    /// entries. Such a watch can resume on any node without missing an event.
    pub consistent: Option<String>,
    /// The first revision of consistent entries to report. By default, only new changes are
    /// reported.
    pub revision: Option<u64>,
}

/// Which user events to watch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum EventFilter {
    /// No events.
    #[default]
    None,
    /// All events.
    All,
    /// Events with this name.
    Named(String),
}

impl WatchFilter {
    /// Watches members, the leader, the numbered views and user events.
    pub fn all() -> Self {
        Self {
            members: true,
            leader: true,
            events: EventFilter::All,
            ..Self::default()
        }
    }

    /// Watches only shared entries whose keys begin with `prefix`.
    pub fn shared(prefix: impl Into<String>) -> Self {
        Self {
            shared: Some(prefix.into()),
            ..Self::default()
        }
    }

    /// Watches only consistent entries whose keys begin with `prefix`.
    pub fn consistent(prefix: impl Into<String>) -> Self {
        Self {
            consistent: Some(prefix.into()),
            ..Self::default()
        }
    }

    pub(crate) fn path(&self) -> String {
        let revision = self.revision.map(|revision| revision.to_string());
        let events = match &self.events {
            EventFilter::None => None,
            EventFilter::All => Some(""),
            EventFilter::Named(name) => Some(name.as_str()),
        };
        let parameters = [
            ("members", self.members.then_some("")),
            ("leader", self.leader.then_some("")),
            ("events", events),
            ("shared", self.shared.as_deref()),
            ("consistent", self.consistent.as_deref()),
            ("rev", revision.as_deref()),
        ];
        query("/v1/watch", &parameters)
    }
}

/// An event of a watch.
#[derive(Clone, Debug, PartialEq)]
pub struct Watched {
    /// Pass this id to a later watch to resume after this event. `None` if the stream has not sent
    /// an id yet.
    pub id: Option<String>,
    /// The event itself.
    pub event: WatchEvent,
}

/// The events of one node, in the order in which the node sent them. To end the watch, drop this
/// value.
///
/// The stream ends after [`WatchEvent::Leaving`], and after an error. Events of an
/// unknown kind are skipped.
#[derive(Debug)]
pub struct Watch {
    /// `None` after the end of the stream.
    messages: Option<EventStream>,
    address: String,
}

impl Watch {
    pub(crate) fn new(response: Response<Incoming>, address: String) -> Self {
        Self {
            messages: Some(EventStream::new(response, address.clone())),
            address,
        }
    }

    /// The next event, or `None` at the end of the stream.
    pub async fn next(&mut self) -> Option<Result<Watched, Error>> {
        std::future::poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }

    /// The address of the watched node.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }
}

impl Stream for Watch {
    type Item = Result<Watched, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        while let Some(messages) = &mut self.messages {
            let watched = std::task::ready!(messages.poll(cx)).and_then(|message| {
                let garbled = |why| {
                    not_understood(
                        messages.address(),
                        format!("event {}: {why}", message.event),
                    )
                };
                let event = typed(&message).map_err(garbled)?;
                let id = message.id;
                Ok(event.map(|event| Watched { id, event }))
            });
            if let Some(watched) = watched.transpose() {
                if !watched
                    .as_ref()
                    .is_ok_and(|it| it.event != WatchEvent::Leaving)
                {
                    self.messages = None;
                }
                return Poll::Ready(Some(watched));
            }
        }
        Poll::Ready(None)
    }
}

/// Parses the event in a message. Returns `None` if the kind of the event is unknown.
fn typed(message: &Message) -> Result<Option<WatchEvent>, serde_json::Error> {
    fn data<T: DeserializeOwned>(message: &Message) -> Result<T, serde_json::Error> {
        serde_json::from_str(&message.data)
    }
    Ok(Some(match message.event.as_str() {
        "reset" => WatchEvent::Reset(data(message)?),
        "member_alive" => WatchEvent::MemberAlive(data(message)?),
        "member_suspect" => WatchEvent::MemberSuspect(data(message)?),
        "member_failed" => WatchEvent::MemberFailed(data(message)?),
        "member_left" => WatchEvent::MemberLeft(data(message)?),
        "member_forgotten" => WatchEvent::MemberForgotten(data(message)?),
        "leader_changed" => WatchEvent::LeaderChanged(data(message)?),
        "view_changed" => WatchEvent::ViewChanged(data(message)?),
        "user_event" => WatchEvent::UserEvent(data(message)?),
        "shared_changed" => WatchEvent::SharedChanged(data(message)?),
        "consistent_changed" => WatchEvent::ConsistentChanged(data(message)?),
        "progress" => WatchEvent::Progress(data(message)?),
        "compacted" => WatchEvent::Compacted(data(message)?),
        "complete" => WatchEvent::Complete,
        "leaving" => WatchEvent::Leaving,
        _ => return Ok(None),
    }))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_filter_is_asked_for_as_documented() {
        let deploys = WatchFilter {
            events: EventFilter::Named("de ploy".into()),
            ..WatchFilter::default()
        };
        assert_eq!(deploys.path(), "/v1/watch?events=de%20ploy");
        assert_eq!(WatchFilter::shared("a/").path(), "/v1/watch?shared=a%2F");
        let agreed = WatchFilter {
            revision: Some(7),
            ..WatchFilter::consistent("a/")
        };
        assert_eq!(agreed.path(), "/v1/watch?consistent=a%2F&rev=7");
        assert_eq!(
            WatchFilter::all().path(),
            "/v1/watch?members=&leader=&events="
        );
    }

    #[test]
    fn an_event_of_the_future_is_skipped_and_a_garbled_one_is_not() {
        let message = |event: &str, data: &str| Message {
            event: event.into(),
            data: data.into(),
            id: None,
        };
        assert_eq!(typed(&message("sun_rose", "{}")).unwrap(), None);
        assert_eq!(
            typed(&message("leaving", "{}")).unwrap(),
            Some(WatchEvent::Leaving)
        );
        for kind in ["member_alive", "leader_changed", "view_changed"] {
            assert!(typed(&message(kind, "{}")).is_err(), "{kind}");
        }
    }
}
