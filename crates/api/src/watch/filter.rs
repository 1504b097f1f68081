//! Filter: which events a client asks for, and which of them it may see.

use dui_client::Code;
use dui_kv::{KeySet, Keys, Level};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::access::auth::Principal;
use crate::access::permission::{check_key, check_prefix};
use crate::app::App;
use crate::exchange::extract::switch;
use crate::exchange::refusal::Refusal;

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
    pub(super) rev: Option<String>,
    /// Send user events with this name. Without a value, send all user events.
    #[param(example = "deploy")]
    events: Option<String>,
}

/// Which events the client wants.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Filter {
    pub(super) members: bool,
    /// Whether the client wants leader changes and new views.
    pub(super) leader: bool,
    pub(super) events: bool,
    /// If set, the client gets a user event only if the event has this name.
    pub(super) name: Option<String>,
    /// The key prefix of the shared entries that the client watches.
    pub(super) shared: Option<String>,
    /// The key prefix of the consistent entries that the client watches.
    pub(super) consistent: Option<String>,
    /// The names of the events that the client may read.
    readable: KeySet,
}

impl Filter {
    pub(super) fn new(query: WatchQuery) -> Result<Self, Refusal> {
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
    pub(super) fn of(self, app: &App, client: &Principal) -> Result<Self, Refusal> {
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
    pub(super) fn wants_node(&self) -> bool {
        self.members || self.leader || self.events || self.shared.is_some()
    }

    pub(super) fn wants_entry(&self, key: &str) -> bool {
        let prefix = self.shared.as_deref();
        prefix.is_some_and(|prefix| key.starts_with(prefix))
    }

    pub(super) fn wants_user_event(&self, name: &str) -> bool {
        self.events
            && self.name.as_deref().is_none_or(|wanted| wanted == name)
            && self.readable.covers(Keys::One(name.as_bytes()))
    }
}

#[cfg(test)]
pub(super) mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    pub(in crate::watch) fn filter(members: Option<&str>, events: Option<&str>) -> Filter {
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
}
