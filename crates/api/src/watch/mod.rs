//! Watch: sends events to a client as a stream. The client can resume the stream after
//! an interruption.
//!
//! Each event has an id of the form `RUN-SEQUENCE`. `RUN` identifies the node's process, and
//! changes at each restart. `SEQUENCE` numbers the events of that process. If the client watches
//! the leader, the id also has the suffix `-LEADER`, which identifies the last leader that was sent
//! to the client.
//!
//! If the client reconnects to the same process, the stream continues after the last event that the
//! client has received. If the client reaches another process, or has missed too many events, the
//! stream begins with the current state (a `reset` event).
//!
//! If consistent entries are watched, the id ends with `~CLUSTER@PLACE`. `CLUSTER` is the cluster
//! id, and `PLACE` is a position in the history of these entries. All nodes of a cluster have the
//! same history. So a client can resume watching consistent entries at any node.

mod consistent_feed;
mod leader_feed;
mod present;
mod pulse;

use std::convert::Infallible;

use axum::Extension;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use axum::response::sse::Event as Message;
use dui_client::{ChangeKind, Code, Forgotten, Problem, SharedChange};
use dui_kv::{KeySet, Keys, Level};
use dui_node::core::{Entry, Event, Member, RunId};
use dui_node::{Account, Consumer, EventStream, Full, NodeEvent, Sequenced, Tags};
use futures_util::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

use crate::access::auth::Principal;
use crate::access::permission::{check_key, check_prefix};
use crate::access::permit::Permit;
use crate::app::{App, StreamSlot};
use crate::consistent::convert::parse_revision;
use crate::control::convert;
use crate::control::members::{list, tags};
use crate::exchange::ask::ask;
use crate::exchange::extract::{Query, switch};
use crate::exchange::in_flight::{FREE_BYTES, InFlight};
use crate::exchange::openapi::Always;
use crate::exchange::refusal::Refusal;
use crate::server::connection::{Connection, end_of_client, end_of_server};
use crate::shared::entry_json::json_bytes;
use consistent_feed::{ConsistentFeed, News, Place, change};
use leader_feed::LeaderFeed;
use present::Present;
pub(crate) use pulse::pulsing;

/// A stream that begins after this sequence number begins with a `reset`.
const NEVER_KEPT: u64 = u64::MAX;

/// The approximate JSON size of one member in a `reset` event, in bytes.
const MEMBER_BYTES: usize = 512;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct WatchQuery {
    /// Send changes of members. If the request has no parameters at all, the stream
    /// contains member changes, leader changes and user events.
    #[param(value_type = Option<bool>)]
    members: Option<String>,
    /// Send changes of the leader, and the numbered views.
    #[param(value_type = Option<bool>)]
    leader: Option<String>,
    /// Send changes of shared entries whose keys begin with this value. Without a
    /// value, send the changes of all shared entries.
    #[param(example = "config/")]
    shared: Option<String>,
    /// Send changes of consistent entries whose keys begin with this value. Without
    /// a value, send the changes of all consistent entries.
    #[param(example = "config/")]
    consistent: Option<String>,
    /// With `consistent`: begin with the changes of this revision. Default: send
    /// only new changes.
    #[param(value_type = Option<u64>)]
    rev: Option<String>,
    /// Send user events with this name. Without a value, send all user events.
    #[param(example = "deploy")]
    events: Option<String>,
}

/// Events as a stream of Server-Sent Events.
///
/// *Members.* `member_alive`, `member_suspect`, `member_failed` and `member_left` contain
/// the member. `member_forgotten` contains the member and a `reason`. `reset` contains the
/// current members, as in `GET /v1/members`. When you receive `reset`, discard the state
/// that you have built from earlier events. If members or the leader are watched, the
/// stream begins with `reset`. The node sends `reset` again if the stream has missed
/// events. `leaving` is the last event of a node that leaves. If the token of the client is
/// removed, the stream ends without `leaving`. Ignore unknown events.
///
/// *User events.* `user_event` contains the event. `replayed` is true if the event
/// was published before this node started.
///
/// *The leader.* `leader_changed` contains the leader, as in `GET /v1/leader`. This event
/// is sent when the leader, the term or the cluster changes, and when the leader is lost.
/// The event is also sent after each `reset`. `view_changed` contains a view. Views are
/// sent in the order of their numbers. After `reset`, or if a number is missing, get the
/// missing views from `GET /v1/views?after=N`.
///
/// *Shared entries.* `shared_changed` contains the kind of the change, and the entry. If you set
/// the parameter `shared`, the stream also begins with `reset`. Then the node sends each existing
/// entry as a change of the kind `put`. New changes can arrive between these events. After the last
/// existing entry, the node sends `complete`. If you have applied all events from `reset` to
/// `complete`, you have the same entries as the node.
///
/// *Consistent entries.* `consistent_changed` contains the kind of the change, and the
/// entry. Each change is sent once, in the order of the revisions. The id of the last change of a
/// revision ends with `.0`, and that of no other change. `progress` contains a
/// revision, and means that you have received all changes up to this revision. If you have
/// not set a start revision, `progress` comes before the first change. Later, `progress` is
/// sent from time to time. `compacted` also contains a revision, and means that the changes
/// before this revision are missing. Either the nodes no longer keep these changes, or you
/// have resumed the watch in another cluster. After `compacted`, read the entries again.
///
/// Each change has an id. To resume after an interruption, send the last id in `Last-Event-ID`. The
/// stream continues after this id only if you reconnect to the same node. That node must not have
/// restarted, and must still have all later events. Otherwise the stream begins with `reset`.
/// Consistent entries are an exception: you can resume watching them at any node of the cluster.
#[utoipa::path(
    get, path = "/v1/watch", operation_id = "watchCluster", tag = "watch",
    params(WatchQuery, ("Last-Event-ID" = Option<String>, Header, description = "The id of the last event that the client has received")),
    responses(
        (status = 200, body = String, content_type = "text/event-stream", description = "The stream"),
        (status = 400, body = Problem, content_type = "application/problem+json", description = "`bad_parameter`"),
        Always,
    )
)]
pub(crate) async fn watch(
    State(app): State<App>,
    Query(query): Query<WatchQuery>,
    client: Principal,
    in_flight: InFlight,
    connection: Option<Extension<Connection>>,
    headers: HeaderMap,
) -> Result<impl IntoResponse, Refusal> {
    let (seen, place) = seen(&headers)?;
    let first = parse_revision(query.rev.as_deref())?;
    let filter = Filter::new(query)?.of(&app, &client)?;
    let consumer = in_flight.into_client();
    let slot = app.open_stream(consumer.clone());
    let slot = slot.map_err(too_many_watchers)?;
    let this = ask(app.handle().this()).await?;
    if this.leaving {
        return Err(Refusal::new(
            Code::Leaving,
            "this node is leaving: watch another node",
        ));
    }
    let run = this.member.run;
    let start = Start::new(seen, run);
    let after = start.after(&filter);
    // Firefox reports a response only when its body begins. So a stream without a `reset` begins
    // with a comment.
    let opening = (after != Some(NEVER_KEPT)).then_some(Ok(Message::DEFAULT_KEEP_ALIVE));
    let events = ask(app.handle().subscribe(after)).await?;
    let name = filter
        .events
        .then(|| filter.name.as_deref().unwrap_or_default());
    let events = events.woken_by(filter.shared.as_deref(), name);
    let leader = match start {
        Start::After { leader, .. } => LeaderFeed::resumed(leader),
        Start::Fresh | Start::Elsewhere => LeaderFeed::fresh(),
    };
    let consistent = match filter.consistent.clone() {
        Some(prefix) => {
            let first = (first > 0).then_some(Place {
                cluster: 0,
                revision: first,
                sent: 0,
            });
            Some(ConsistentFeed::open(&app, consumer.clone(), prefix, place.or(first)).await?)
        }
        None => None,
    };
    if let Some(Extension(connection)) = &connection {
        connection.stage.endless();
    }
    let feed = Feed {
        permit: Permit::new(&app, client),
        app,
        run,
        events,
        present: None,
        leader: filter.leader.then_some(leader),
        consistent,
        connection: connection.map(|Extension(connection)| connection),
        filter,
        consumer,
        last_message: None,
        over: false,
        _slot: slot,
    };
    let messages = stream::unfold(feed, async |mut feed| {
        // The right may have ended while the feed was waiting.
        let message = feed.next().await.filter(|_| !feed.permit.is_revoked())?;
        Some((Ok::<_, Infallible>(message), feed))
    });
    Ok(pulsing(&headers, stream::iter(opening).chain(messages)))
}

pub(crate) fn too_many_watchers(full: Full) -> Refusal {
    let open = match full {
        Full::ForAll(open) => format!("{open} streams are open on this node already"),
        Full::ForOne(open) => {
            format!(
                "this client has {open} streams open already, and the remaining streams are reserved for other clients"
            )
        }
    };
    let detail = format!("{open}: close some, or watch another node");
    Refusal::new(Code::TooManyWatchers, detail)
}

/// Parses `Last-Event-ID`. The id has two parts: a position in the events of a node,
/// and a position in the changes of consistent entries.
fn seen(headers: &HeaderMap) -> Result<(Option<&str>, Option<Place>), Refusal> {
    let Some(last) = headers.get("last-event-id") else {
        return Ok((None, None));
    };
    // An unrecognized string is treated as an event id from another node.
    let last = last.to_str().unwrap_or_default();
    let Some((node, place)) = last.split_once('@') else {
        return Ok((Some(last), None));
    };
    let mut place: Place = place.parse().map_err(|()| {
        let detail = "Last-Event-ID: the part after @ is not a valid position: send the id unchanged, or omit the header";
        Refusal::new(Code::BadParameter, detail)
    })?;
    // An id without `~CLUSTER` comes from an older version of dui.
    let (node, cluster) = node.split_once('~').unwrap_or((node, ""));
    place.cluster = u64::from_str_radix(cluster, 16).unwrap_or_default();
    Ok(((!node.is_empty()).then_some(node), Some(place)))
}

/// Which events the client wants.
#[derive(Debug, PartialEq, Eq)]
struct Filter {
    members: bool,
    /// Whether the client wants leader changes and new views.
    leader: bool,
    events: bool,
    /// If set, the client gets a user event only if the event has this name.
    name: Option<String>,
    /// The key prefix of the shared entries that the client watches.
    shared: Option<String>,
    /// The key prefix of the consistent entries that the client watches.
    consistent: Option<String>,
    /// The names of the events that the client may read.
    readable: KeySet,
}

impl Filter {
    fn new(query: WatchQuery) -> Result<Self, Refusal> {
        let everything = query.members.is_none()
            && query.leader.is_none()
            && query.events.is_none()
            && query.shared.is_none()
            && query.consistent.is_none();
        if query.rev.is_some() && query.consistent.is_none() {
            let detail =
                "rev requires the parameter consistent: only consistent entries have revisions";
            return Err(Refusal::new(Code::BadParameter, detail));
        }
        Ok(Self {
            leader: switch("leader", query.leader.as_deref())? || everything,
            members: switch("members", query.members.as_deref())? || everything,
            events: query.events.is_some() || everything,
            name: query.events.filter(|name| !name.is_empty()),
            shared: query.shared,
            consistent: query.consistent,
            readable: KeySet::ALL,
        })
    }

    /// Limits the filter to the rights of `client`. The managers check consistent entries.
    fn of(self, app: &App, client: &Principal) -> Result<Self, Refusal> {
        if let Some(prefix) = &self.shared {
            check_prefix(app, client, prefix)?;
        }
        if let Some(name) = &self.name {
            check_key(app, client, Level::Read, name)?;
        }
        let readable = client.rights().readable().clone();
        Ok(Self { readable, ..self })
    }

    /// Whether the client watches members, the leader, user events or shared entries. The sequence
    /// numbers of these events are valid only on this node.
    fn wants_node(&self) -> bool {
        self.members || self.leader || self.events || self.shared.is_some()
    }

    fn wants_entry(&self, key: &str) -> bool {
        let prefix = self.shared.as_deref();
        prefix.is_some_and(|prefix| key.starts_with(prefix))
    }

    fn wants_user_event(&self, name: &str) -> bool {
        self.events
            && self.name.as_deref().is_none_or(|wanted| wanted == name)
            && self.readable.covers(Keys::One(name.as_bytes()))
    }
}

/// Where a stream begins.
#[derive(Debug, PartialEq, Eq)]
enum Start {
    /// The client has not received any event yet.
    Fresh,
    /// The client has received all events up to `sequence` from this node, and the node has not
    /// restarted since then.
    After {
        sequence: u64,
        /// A hash that identifies the last leader that the client has received.
        leader: Option<u64>,
    },
    /// The client's last event comes from another node, or from before this node's restart.
    Elsewhere,
}

impl Start {
    fn new(seen: Option<&str>, run: RunId) -> Self {
        let Some(id) = seen else {
            return Self::Fresh;
        };
        Self::place(id, run).unwrap_or(Self::Elsewhere)
    }

    fn place(id: &str, run: RunId) -> Option<Self> {
        let (of, place) = id.split_once('-')?;
        if of.parse() != Ok(run) {
            return None;
        }
        let (sequence, leader) = match place.split_once('-') {
            Some((sequence, leader)) => (sequence, Some(u64::from_str_radix(leader, 16).ok()?)),
            None => (place, None),
        };
        let sequence = sequence.parse().ok()?;
        Some(Self::After { sequence, leader })
    }

    /// Returns the sequence number after which the stream begins, or `None` if the client wants
    /// only new events.
    ///
    /// A client needs a `reset` event if it is new and wants the current state, or if it cannot
    /// resume. To force the `reset`, this function returns a number that is never in the node's
    /// event history.
    fn after(&self, filter: &Filter) -> Option<u64> {
        match self {
            Self::Fresh if !filter.members && !filter.leader && filter.shared.is_none() => None,
            Self::Fresh | Self::Elsewhere => Some(NEVER_KEPT),
            Self::After { sequence, .. } => Some(*sequence),
        }
    }
}

/// The stream of one client.
struct Feed {
    permit: Permit,
    app: App,
    run: RunId,
    events: EventStream,
    /// The existing entries that must still be sent after a `reset`.
    present: Option<Present>,
    /// Reports changes of the leader. `None` if the leader is not watched.
    leader: Option<LeaderFeed>,
    /// Reports changes of consistent entries. `None` if the client does not watch consistent
    /// entries.
    consistent: Option<ConsistentFeed>,
    connection: Option<Connection>,
    filter: Filter,
    /// The client, as identified for per-client limits. `None` if no such limits apply.
    consumer: Option<Consumer>,
    /// The memory that is reserved for the most recent message. Small messages need no
    /// reservation, so this is `None` for them.
    last_message: Option<Account>,
    over: bool,
    _slot: StreamSlot,
}

impl Feed {
    /// Waits for the next message. `None` if the stream has ended.
    async fn next(&mut self) -> Option<Message> {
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

/// Converts the event to a message. `None` if the client does not want it.
fn render(filter: &Filter, event: Event, tags: Tags, at_ms: u64) -> Option<Message> {
    let kind = match &event {
        Event::SharedChanged { change, entry } => {
            let wanted = filter.wants_entry(entry.key());
            return wanted
                .then(|| shared_changed(convert::change(*change), entry, at_ms))
                .flatten();
        }
        Event::User(event) => {
            let wanted = filter.wants_user_event(&event.name);
            return message(
                "user_event",
                &wanted.then(|| convert::user_event(event.clone()))?,
            );
        }
        Event::MemberForgotten { member, reason } if filter.members => {
            let forgotten = Forgotten {
                member: convert::member(member, tags),
                reason: reason.as_str().into(),
            };
            return message("member_forgotten", &forgotten);
        }
        Event::MemberAlive(_) => "member_alive",
        Event::MemberSuspect(_) => "member_suspect",
        Event::MemberFailed(_) => "member_failed",
        Event::MemberLeft(_) => "member_left",
        // The remaining events are about the node itself. They appear in the node's
        // log, and are not sent to clients.
        _ => return None,
    };
    let member = member_of(&event).filter(|_| filter.members)?;
    message(kind, &convert::member(member, tags))
}

fn shared_changed(change: ChangeKind, entry: &Entry, at_ms: u64) -> Option<Message> {
    let entry = convert::entry(entry, at_ms);
    message("shared_changed", &SharedChange { change, entry })
}

/// The member that the event is about; `None` if the event is not about a member.
fn member_of(event: &Event) -> Option<&Member> {
    match event {
        Event::MemberAlive(member)
        | Event::MemberSuspect(member)
        | Event::MemberFailed(member)
        | Event::MemberLeft(member)
        | Event::MemberForgotten { member, .. } => Some(member),
        _ => None,
    }
}

/// Creates an SSE message. Never returns `None`, because all of our types can be
/// serialized to JSON.
fn message(kind: &str, data: &impl Serialize) -> Option<Message> {
    Message::default().event(kind).json_data(data).ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use dui_node::core::{NodeId, Timestamp, UserEvent};

    fn filter(members: Option<&str>, events: Option<&str>) -> Filter {
        let query = WatchQuery {
            members: members.map(Into::into),
            leader: None,
            events: events.map(Into::into),
            shared: None,
            consistent: None,
            rev: None,
        };
        Filter::new(query).unwrap()
    }

    fn after(sequence: u64, leader: Option<u64>) -> Start {
        Start::After { sequence, leader }
    }

    fn start(last: &str) -> Start {
        let mut headers = HeaderMap::new();
        headers.insert("last-event-id", last.parse().unwrap());
        Start::new(seen(&headers).unwrap().0, RunId(7))
    }

    #[test]
    fn without_a_filter_everything_is_watched() {
        let all = filter(None, None);
        assert!(all.members && all.leader && all.wants_user_event("deploy"));
        let members = filter(Some(""), None);
        assert!(members.members && !members.leader && !members.wants_user_event("deploy"));
        let deploys = filter(None, Some("deploy"));
        assert!(!deploys.members && deploys.wants_user_event("deploy"));
        assert!(!deploys.wants_user_event("other"));
        assert!(filter(None, Some("")).wants_user_event("other"));
    }

    #[test]
    fn a_client_resumes_only_on_the_run_it_comes_from() {
        let run = RunId(7).to_string();
        assert_eq!(start(&format!("{run}-42")), after(42, None));
        assert_eq!(start(&format!("{run}-42-ff")), after(42, Some(255)));
        assert_eq!(start(&format!("{run}-present")), Start::Elsewhere);
        assert_eq!(start(&format!("{run}-42-x")), Start::Elsewhere);
        assert_eq!(start(&format!("{}-42", RunId(8))), Start::Elsewhere);
        assert_eq!(start(&format!("{run}-x")), Start::Elsewhere);
        assert_eq!(start("garbage"), Start::Elsewhere);
        for place in ["@9.0", "~2a@9.0"] {
            assert_eq!(start(&format!("{run}-42{place}")), after(42, None));
            assert_eq!(start(place), Start::Fresh);
        }
        assert_eq!(Start::new(None, RunId(7)), Start::Fresh);
    }

    #[test]
    fn an_id_with_a_broken_place_is_refused_since_changes_would_be_missing() {
        let mut headers = HeaderMap::new();
        headers.insert("last-event-id", "@9".parse().unwrap());
        assert!(seen(&headers).unwrap_err().problem().is(Code::BadParameter));
    }

    #[test]
    fn the_present_comes_first_unless_the_past_goes_on_or_nobody_needs_it() {
        let (all, events_only) = (filter(None, None), filter(None, Some("")));
        assert_eq!(after(42, None).after(&all), Some(42));
        assert_eq!(Start::Fresh.after(&events_only), None);
        for start in [Start::Fresh, Start::Elsewhere] {
            assert_eq!(start.after(&all), Some(u64::MAX));
        }
        assert_eq!(Start::Elsewhere.after(&events_only), Some(u64::MAX));
    }

    #[test]
    fn an_event_that_nobody_asked_for_is_not_sent() {
        let event = || {
            Event::User(UserEvent {
                timestamp: Timestamp(1),
                origin: NodeId(1),
                name: "deploy".into(),
                payload: Vec::new(),
                replayed: false,
            })
        };
        assert!(render(&filter(None, Some("deploy")), event(), Tags::new(), 0).is_some());
        assert!(render(&filter(None, Some("other")), event(), Tags::new(), 0).is_none());
        assert!(render(&filter(Some(""), None), event(), Tags::new(), 0).is_none());
    }
}
