//! Messages: turns an event of the node into a Server-Sent Event.

use axum::response::sse::Event as Message;
use dui_client::{ChangeKind, Forgotten, SharedChange};
use dui_node::Tags;
use dui_node::core::{Entry, Event, Member};
use serde::Serialize;

use super::filter::Filter;
use crate::control::convert;

/// Converts the event to a message. `None` if the client does not want it.
pub(super) fn render(filter: &Filter, event: Event, tags: Tags, at_ms: u64) -> Option<Message> {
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

pub(super) fn shared_changed(change: ChangeKind, entry: &Entry, at_ms: u64) -> Option<Message> {
    let entry = convert::entry(entry, at_ms);
    message("shared_changed", &SharedChange { change, entry })
}

/// The member that the event is about; `None` if the event is not about a member.
pub(super) fn member_of(event: &Event) -> Option<&Member> {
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
pub(super) fn message(kind: &str, data: &impl Serialize) -> Option<Message> {
    Message::default().event(kind).json_data(data).ok()
}

#[cfg(test)]
mod tests {
    use dui_node::core::{NodeId, Timestamp, UserEvent};

    use super::*;
    use crate::watch::filter::tests::filter;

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
