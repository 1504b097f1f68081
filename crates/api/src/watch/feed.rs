//! Feed: the stream of one client. It merges the node's events, the present shared entries, the
//! leader and the consistent entries, and gives each message the id at which the client can resume.

use axum::response::sse::Event as Message;
use dui_client::ChangeKind;
use dui_node::core::{Event, RunId};
use dui_node::{Account, Consumer, EventStream, NodeEvent, Sequenced, Tags};
use futures_util::StreamExt;

use super::consistent_feed::{ConsistentFeed, News, change};
use super::filter::Filter;
use super::leader_feed::LeaderFeed;
use super::messages::{member_of, message, render, shared_changed};
use super::present::Present;
use crate::access::permit::Permit;
use crate::app::{App, StreamSlot};
use crate::control::convert;
use crate::control::members::{list, tags};
use crate::exchange::ask::ask;
use crate::exchange::in_flight::FREE_BYTES;
use crate::server::connection::{Connection, end_of_client, end_of_server};
use crate::shared::entry_json::json_bytes;

/// The approximate JSON size of one member in a `reset` event, in bytes.
const MEMBER_BYTES: usize = 512;

/// The stream of one client.
pub(super) struct Feed {
    pub(super) permit: Permit,
    pub(super) app: App,
    pub(super) run: RunId,
    pub(super) events: EventStream,
    /// The existing entries that must still be sent after a `reset`.
    pub(super) present: Option<Present>,
    /// Reports changes of the leader. `None` if the leader is not watched.
    pub(super) leader: Option<LeaderFeed>,
    /// Reports changes of consistent entries. `None` if the client does not watch consistent
    /// entries.
    pub(super) consistent: Option<ConsistentFeed>,
    pub(super) connection: Option<Connection>,
    pub(super) filter: Filter,
    /// The client, as identified for per-client limits. `None` if no such limits apply.
    pub(super) consumer: Option<Consumer>,
    /// The memory that is reserved for the most recent message. Small messages need no
    /// reservation, so this is `None` for them.
    pub(super) last_message: Option<Account>,
    pub(super) over: bool,
    pub(super) _slot: StreamSlot,
}

impl Feed {
    /// Waits for the next message. `None` if the stream has ended.
    pub(super) async fn next(&mut self) -> Option<Message> {
        // Release the memory of the previous message. That message has been sent,
        // because the HTTP library asks for the next message only after it has sent the
        // previous one.
        self.last_message = None;
        while !self.over {
            // Check the client's token before each message. The `select!` below checks
            // the token too, but it is not reached while the feed sends the existing
            // entries.
            if self.permit.is_revoked() {
                return None;
            }
            if let Some(message) = self.next_leader().await? {
                return Some(message);
            }
            if let Some(message) = self.next_present().await? {
                return Some(message);
            }
            let stage = self.connection.as_ref().map(|it| it.stage.clone());
            let event = tokio::select! {
                event = self.events.next() => event,
                () = end_of_server(&mut self.connection) => None,
                () = end_of_client(stage) => return Some(Message::DEFAULT_KEEP_ALIVE),
                // The client's token was removed. Close the stream without a `leaving`
                // event. The client learns the reason when it reconnects.
                () = self.permit.revoked() => return None,
                () = leader_check(&mut self.leader) => continue,
                news = next_change(&mut self.consistent) => return self.agreed(news?).await,
            };
            let Some(event) = event else {
                return Some(self.goodbye());
            };
            if let Some(message) = self.node_event(event).await? {
                return Some(message);
            }
        }
        None
    }

    /// Converts an event of the node to a message. Returns `Some(None)` if the client
    /// does not want this event. Returns `None` if the node does not answer. In that
    /// case the stream is closed, and the client reconnects.
    async fn node_event(&mut self, happened: Sequenced) -> Option<Option<Message>> {
        let Sequenced {
            sequence,
            at_ms,
            event,
        } = happened;
        let message = match event {
            NodeEvent::Core(event) => {
                if let Some(leader) = &mut self.leader {
                    leader.due |= may_change_the_leader(&event);
                }
                let tags = tags_of(&self.app, &self.filter, &event).await?;
                if let Event::SharedChanged { entry, .. } = &event
                    && self.filter.wants_entry(entry.key())
                {
                    self.make_room(json_bytes(entry)).await;
                }
                render(&self.filter, event, tags, at_ms)
            }
            NodeEvent::View(cluster, view) if self.filter.leader => {
                message("view_changed", &convert::view(cluster, &view))
            }
            NodeEvent::Reset if self.filter.wants_node() => {
                return self.reset(sequence).await.map(Some);
            }
            NodeEvent::Leaving => return Some(Some(self.goodbye())),
            // The client does not watch this event, or the API has no message for it.
            _ => None,
        };
        Some(message.map(|message| self.placed(message, sequence)))
    }

    /// Returns a `leader_changed` message if the leader has changed, and `Some(None)` otherwise.
    /// Returns `None` if the node does not answer.
    async fn next_leader(&mut self) -> Option<Option<Message>> {
        let Some(feed) = &mut self.leader else {
            return Some(None);
        };
        let Some(leader) = feed.next(&self.app).await? else {
            return Some(None);
        };
        let message = message("leader_changed", &leader)?;
        Some(Some(self.placed(message, self.events.position())))
    }

    /// After a `reset` event, the node sends all existing shared entries. This function returns the
    /// message for the next entry. After the last entry, returns the message `complete`.
    ///
    /// Returns `Some(None)` if another event must be sent first, or if nothing is left. Returns
    /// `None` if the node does not answer. In that case the stream is closed, and the client
    /// reconnects.
    async fn next_present(&mut self) -> Option<Option<Message>> {
        let (Some(present), Some(prefix)) = (&mut self.present, &self.filter.shared) else {
            return Some(None);
        };
        if present.is_exhausted() {
            tokio::select! {
                read = present.read(&self.app, prefix) => read?,
                () = end_of_server(&mut self.connection) => return Some(Some(self.goodbye())),
            }
        }
        if self.events.position() < present.sequence {
            return Some(None);
        }
        if let Some(entry) = present.next() {
            let at_ms = present.at_ms;
            self.make_room(json_bytes(&entry)).await;
            return Some(shared_changed(ChangeKind::Put, &entry, at_ms));
        }
        self.present = None;
        let complete = Message::default().event("complete").data("{}");
        Some(Some(self.placed(complete, self.events.position())))
    }

    /// Adds an event id to the message. The client uses this id to resume the stream after an
    /// interruption. If the client does not have the whole current state yet, no id is added.
    fn placed(&self, message: Message, sequence: u64) -> Message {
        if self.present.is_some() {
            return message;
        }
        let place = format!("{}-{sequence}", self.run);
        match self.leader.as_ref().and_then(|feed| feed.fingerprint) {
            Some(leader) => self.with_id(message, format!("{place}-{leader:x}")),
            None => self.with_id(message, place),
        }
    }

    /// Sets the event id of the message to `of_node`. If consistent entries are
    /// watched, appends the position in their history to the id.
    fn with_id(&self, message: Message, of_node: String) -> Message {
        match &self.consistent {
            Some(ConsistentFeed { place, .. }) => {
                message.id(format!("{of_node}~{:x}@{place}", place.cluster))
            }
            None => message.id(of_node),
        }
    }

    /// Converts an update from the feed of consistent entries to a message. Returns
    /// `None` if the managers do not answer. In that case the stream is closed, and the
    /// client reconnects.
    async fn agreed(&mut self, news: News) -> Option<Message> {
        self.make_room(news.bytes()).await;
        let message = match news {
            News::Changed(kind, kv) => message("consistent_changed", &change(kind, kv)),
            News::Progress(revision) => message("progress", &revision),
            News::Compacted(revision) => {
                let feed = self.consistent.take()?;
                let feed = feed.reopened(&self.app, self.consumer.clone()).await;
                self.consistent = Some(feed.ok()?);
                message("compacted", &revision)
            }
        }?;
        Some(match &self.present {
            _ if !self.filter.wants_node() => self.with_id(message, String::new()),
            // The node has not sent all existing shared entries yet. If the client resumes with
            // this id, the node sends its whole current state again. The changes of consistent
            // entries continue without a gap.
            Some(_) => self.with_id(message, format!("{}-present", self.run)),
            None => self.placed(message, self.events.position()),
        })
    }

    /// Creates the `reset` message with the current state. This state may be newer than
    /// `sequence`. In that case, later events repeat changes that the client already has.
    /// `None` if the node does not answer. Then the stream is closed, and the client
    /// connects again.
    async fn reset(&mut self, sequence: u64) -> Option<Message> {
        let members = ask(self.app.handle().members()).await.ok()?;
        self.make_room(members.len() * MEMBER_BYTES).await;
        let reset = message("reset", &list(&self.app, &members).await.ok()?)?;
        self.present = self.filter.shared.is_some().then(Present::default);
        if let Some(leader) = &mut self.leader {
            leader.reset();
        }
        Some(if self.present.is_none() && self.leader.is_none() {
            self.placed(reset, sequence)
        } else {
            // The client does not have the whole state yet. If it resumes with this id,
            // it gets another `reset`.
            self.with_id(reset, format!("{}-present", self.run))
        })
    }

    /// Waits until this many bytes can be reserved in the memory budget. Call this
    /// before you build the message.
    async fn make_room(&mut self, bytes: usize) {
        if bytes > FREE_BYTES {
            let budget = self.app.handle().budget();
            let account = budget.request(self.consumer.clone());
            tokio::select! {
                () = account.wait(bytes) => self.last_message = Some(account),
                // Stop waiting if the server shuts down.
                () = end_of_server(&mut self.connection) => {}
            }
        }
    }

    fn goodbye(&mut self) -> Message {
        self.over = true;
        Message::default().event("leaving").data("{}")
    }
}

/// Returns the tags of the member that the event is about. The tags are empty if the
/// event is not about a member, or if the client does not watch members.
async fn tags_of(app: &App, filter: &Filter, event: &Event) -> Option<Tags> {
    match member_of(event).filter(|_| filter.members) {
        Some(member) => tags(app, member.id).await.ok(),
        None => Some(Tags::new()),
    }
}

async fn leader_check(feed: &mut Option<LeaderFeed>) {
    match feed {
        Some(feed) => feed.wait().await,
        None => std::future::pending().await,
    }
}

async fn next_change(feed: &mut Option<ConsistentFeed>) -> Option<News> {
    match feed {
        Some(feed) => feed.next().await,
        None => std::future::pending().await,
    }
}

/// Whether the event may change the leader. This is true for `Event::LeaderNews`, and for every
/// event about a member.
fn may_change_the_leader(event: &Event) -> bool {
    matches!(event, Event::LeaderNews(_)) || member_of(event).is_some()
}
