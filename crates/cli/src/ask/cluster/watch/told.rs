//! Told: an event that `dui watch` reports, with its id and its `replayed` flag.

use dui_client::{ChangeKind, Instance, WatchEvent};
use serde_json::{Value, json};

/// Anything that `dui watch` reports.
#[derive(Debug)]
pub(super) enum Seen {
    Event(Box<Told>),
    Instance {
        change: ChangeKind,
        instance: Box<Instance>,
        replayed: bool,
    },
}

impl From<Told> for Seen {
    fn from(told: Told) -> Self {
        Self::Event(Box::new(told))
    }
}

impl Seen {
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Event(told) => told.kind(),
            Self::Instance { .. } => "instance_changed",
        }
    }

    pub(super) fn name(&self) -> &str {
        match self {
            Self::Event(told) => told.name(),
            Self::Instance { instance, .. } => &instance.name,
        }
    }

    pub(super) fn is_replayed(&self) -> bool {
        match self {
            Self::Event(told) => told.replayed,
            Self::Instance { replayed, .. } => *replayed,
        }
    }

    pub(super) fn json(&self) -> Value {
        match self {
            Self::Event(told) => told.json(),
            Self::Instance {
                change,
                instance,
                replayed,
            } => {
                let data = json!({"change": change, "instance": instance});
                object(None, self.kind(), data, *replayed)
            }
        }
    }
}

/// An event from the stream of a node.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Told {
    pub(super) id: Option<String>,
    pub(super) event: WatchEvent,
    /// Whether the event happened before the watch began, or while the watch was disconnected.
    pub(super) replayed: bool,
}

impl Told {
    /// The name of the event's kind. Nodes use the same names in the API.
    pub(super) fn kind(&self) -> &'static str {
        match &self.event {
            WatchEvent::Reset(_) => "reset",
            WatchEvent::MemberAlive(_) => "member_alive",
            WatchEvent::MemberSuspect(_) => "member_suspect",
            WatchEvent::MemberFailed(_) => "member_failed",
            WatchEvent::MemberLeft(_) => "member_left",
            WatchEvent::MemberForgotten(_) => "member_forgotten",
            WatchEvent::LeaderChanged(_) => "leader_changed",
            WatchEvent::ViewChanged(_) => "view_changed",
            WatchEvent::UserEvent(_) => "user_event",
            WatchEvent::SharedChanged(_) => "shared_changed",
            WatchEvent::ConsistentChanged(_) => "consistent_changed",
            WatchEvent::Progress(_) => "progress",
            WatchEvent::Compacted(_) => "compacted",
            WatchEvent::Complete => "complete",
            WatchEvent::Leaving => "leaving",
            // This arm is never reached, because the client library skips events of unknown kinds.
            _ => "unknown",
        }
    }

    /// Returns the name of the event's subject: the name of a member, the name of a user event, or
    /// the key of an entry.
    pub(super) fn name(&self) -> &str {
        match &self.event {
            WatchEvent::MemberAlive(member)
            | WatchEvent::MemberSuspect(member)
            | WatchEvent::MemberFailed(member)
            | WatchEvent::MemberLeft(member) => &member.name,
            WatchEvent::MemberForgotten(gone) => &gone.member.name,
            WatchEvent::LeaderChanged(leader) => leader.name.as_deref().unwrap_or_default(),
            WatchEvent::UserEvent(event) => &event.name,
            WatchEvent::SharedChanged(change) => &change.entry.key,
            WatchEvent::ConsistentChanged(change) => &change.entry.key,
            _ => "",
        }
    }

    /// The event as JSON: `{"id", "event", "data"}`. Nodes use the same field names.
    /// Replayed events also have `"replayed": true`.
    pub(super) fn json(&self) -> Value {
        let data = match &self.event {
            WatchEvent::Reset(list) => json!(list),
            WatchEvent::MemberAlive(member)
            | WatchEvent::MemberSuspect(member)
            | WatchEvent::MemberFailed(member)
            | WatchEvent::MemberLeft(member) => json!(member),
            WatchEvent::MemberForgotten(forgotten) => json!(forgotten),
            WatchEvent::LeaderChanged(leader) => json!(leader),
            WatchEvent::ViewChanged(view) => json!(view),
            WatchEvent::UserEvent(event) => json!(event),
            WatchEvent::SharedChanged(change) => json!(change),
            WatchEvent::ConsistentChanged(change) => json!(change),
            WatchEvent::Progress(revision) | WatchEvent::Compacted(revision) => json!(revision),
            _ => json!({}),
        };
        object(self.id.as_deref(), self.kind(), data, self.replayed)
    }
}

fn object(id: Option<&str>, kind: &str, data: Value, replayed: bool) -> Value {
    let mut object = json!({ "id": id, "event": kind, "data": data });
    if replayed {
        object["replayed"] = true.into();
    }
    object
}
