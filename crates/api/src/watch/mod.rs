//! Watch: sends events to a client as a stream. The client can resume the stream after
//! an interruption.
//!
//! This file opens the stream. `filter` says what the client gets, `resume` where it begins, and
//! `feed` sends it.

mod consistent_feed;
mod feed;
mod filter;
mod leader_feed;
mod messages;
mod present;
mod pulse;
mod resume;

use std::convert::Infallible;

use axum::Extension;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use axum::response::sse::Event as Message;
use dui_client::{Code, Problem};
use dui_node::Full;
use futures_util::{StreamExt, stream};

use crate::access::auth::Principal;
use crate::access::permit::Permit;
use crate::app::App;
use crate::consistent::convert::parse_revision;
use crate::exchange::ask::ask;
use crate::exchange::extract::Query;
use crate::exchange::in_flight::InFlight;
use crate::exchange::openapi::Always;
use crate::exchange::refusal::Refusal;
use crate::server::connection::Connection;
use consistent_feed::{ConsistentFeed, Place};
use feed::Feed;
use filter::{Filter, WatchQuery};
use leader_feed::LeaderFeed;
pub(crate) use pulse::pulsing;
use resume::{NEVER_KEPT, Start, seen};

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
