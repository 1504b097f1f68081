//! Watch: reads the changes of the source, revision by revision.

use dui_client::{Error, Messages};
use serde::Deserialize;

use super::wire::Entry;
use crate::etcd_json::number;

/// The gRPC code `PERMISSION_DENIED`.
const DENIED: i32 = 7;

/// A change of one key. It is a deletion also if the key now has a lease, because such keys are
/// copied at the end.
pub(super) struct Changed {
    pub(super) revision: i64,
    pub(super) entry: Entry,
}

/// An open watch, which reports all changes of a store.
pub(super) struct Watch {
    messages: Messages,
    address: String,
    /// The buffered changes of a revision that has arrived only partly. The next message may have
    /// more changes of that revision.
    incomplete: Vec<Event>,
}

/// The content of one message from a watch.
pub(super) enum Told {
    /// The changes, and a revision. All changes up to that revision have
    /// arrived. If this message completes no revision, the revision is 0.
    Changes(Vec<Changed>, i64),
    /// The watch cannot continue, because the store has compacted the next revisions.
    Compacted,
}

#[derive(Deserialize)]
struct Watched {
    result: Option<Events>,
}

#[derive(Deserialize)]
struct Events {
    #[serde(default)]
    canceled: bool,
    #[serde(default)]
    cancel_reason: String,
    /// The oldest revision that the store still has. This field is set only if the watch asked for
    /// an older revision.
    #[serde(default, deserialize_with = "number")]
    compact_revision: i64,
    /// Whether this message is incomplete. If so, the next message contains more of its changes.
    #[serde(default)]
    fragment: bool,
    #[serde(default)]
    events: Vec<Event>,
}

#[derive(Deserialize)]
struct Event {
    #[serde(default, rename = "type")]
    kind: String,
    kv: Entry,
}

impl Watch {
    pub(super) fn new(messages: Messages, address: &str) -> Self {
        Self {
            messages,
            address: address.into(),
            incomplete: Vec::new(),
        }
    }

    /// Waits for the next message of the watch. Returns `None` if the watch has ended. This method
    /// is cancellation safe.
    pub(super) async fn next(&mut self) -> Result<Option<Told>, Error> {
        let watched: Option<Watched> = self.messages.next().await?;
        let Some(Events {
            canceled,
            cancel_reason,
            compact_revision,
            fragment,
            events,
        }) = watched.and_then(|watched| watched.result)
        else {
            return Ok(None);
        };
        if cancel_reason.contains("permission denied") {
            return Err(Error::Etcd {
                address: self.address.clone(),
                code: DENIED,
                why: "the user may not watch all keys: pass one that may read them all".into(),
            });
        }
        if canceled {
            return Ok((compact_revision > 0).then_some(Told::Compacted));
        }
        let last = |events: &[Event]| events.last().map_or(0, |event| event.kv.mod_revision);
        self.incomplete.extend(events);
        let mut events = std::mem::take(&mut self.incomplete);
        if fragment {
            // The last revision in this fragment may continue in the next message. So keep the
            // changes of that revision in `incomplete` for now.
            let last = last(&events);
            let whole = events.partition_point(|event| event.kv.mod_revision < last);
            self.incomplete = events.split_off(whole);
        }
        let last = last(&events);
        let changes = events.into_iter().map(Event::changed);
        Ok(Some(Told::Changes(changes.collect(), last)))
    }
}

impl Event {
    fn changed(self) -> Changed {
        Changed {
            revision: self.kv.mod_revision,
            entry: match self.kind != "DELETE" && self.kv.lease == 0 {
                true => self.kv,
                false => Entry::deletion(self.kv.key),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_key_that_gets_a_lease_is_left_for_the_end() {
        let version = |text: &str| {
            let event: Event = serde_json::from_str(text).unwrap();
            event.changed().entry.version
        };
        assert_eq!(version(r#"{"kv":{"key":"YQ==","version":"2"}}"#), 2);
        let leased = r#"{"kv":{"key":"YQ==","version":"2","lease":"9"}}"#;
        assert_eq!(version(leased), 0);
        assert_eq!(version(r#"{"type":"DELETE","kv":{"key":"YQ=="}}"#), 0);
    }
}
