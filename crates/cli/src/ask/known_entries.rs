//! Known entries: the shared entries that a watch has reported.
//!
//! After a gap, a node sends all of its present entries again. It says nothing about
//! entries that were removed during the gap. So the watch compares: it reports only
//! the entries that differ, and then those that are missing.

use std::collections::BTreeMap;

use dui_client::{ChangeKind, Entry, SharedChange, WatchEvent, rfc3339};

use super::told::Told;

/// The entries that were reported, by key. Their values are not stored.
#[derive(Debug, Default)]
pub(super) struct KnownEntries {
    entries: BTreeMap<String, Entry>,
    /// While the node sends its present entries: the known ones that it has not sent yet.
    unconfirmed: Option<BTreeMap<String, Entry>>,
    /// Whether `complete` was reported.
    was_complete: bool,
}

impl KnownEntries {
    /// Returns the events to report in place of this one. `now_ms` is the time since
    /// the Unix epoch.
    pub(super) fn handle(&mut self, mut told: Told, now_ms: u64) -> Vec<Told> {
        match &told.event {
            WatchEvent::Reset(_) => {
                let unconfirmed = self.unconfirmed.get_or_insert_default();
                unconfirmed.append(&mut self.entries);
                // The changes of members during the gap are separate events.
                if told.replayed {
                    return Vec::new();
                }
            }
            WatchEvent::SharedChanged(change) => {
                if !self.is_news(change) {
                    return Vec::new();
                }
                told.replayed = self.unconfirmed.is_some();
            }
            WatchEvent::Complete => {
                let missing = self.unconfirmed.take().unwrap_or_default().into_values();
                let mut events: Vec<Told> = missing.map(|entry| deleted(entry, now_ms)).collect();
                if !std::mem::replace(&mut self.was_complete, true) {
                    events.push(told);
                }
                return events;
            }
            _ => {}
        }
        vec![told]
    }

    /// Stores a change. Returns `false` if it was reported before.
    fn is_news(&mut self, SharedChange { change, entry }: &SharedChange) -> bool {
        let key = &entry.key;
        let unconfirmed = self.unconfirmed.as_mut().and_then(|all| all.remove(key));
        let before = unconfirmed.or_else(|| self.entries.remove(key));
        if *change != ChangeKind::Put {
            return true;
        }
        let without_value = Entry {
            value: Vec::new().into(),
            content_type: None,
            ttl_ms: None,
            ..entry.clone()
        };
        self.entries.insert(key.clone(), without_value);
        before.is_none_or(|before| before.version != entry.version)
    }
}

/// The event for an entry that was removed during a gap. The write that removed it is
/// unknown, so the event has the last known version, and the present time.
fn deleted(entry: Entry, now_ms: u64) -> Told {
    let at = rfc3339(now_ms);
    Told {
        id: None,
        event: WatchEvent::SharedChanged(SharedChange {
            change: ChangeKind::Deleted,
            entry: Entry { at, ..entry },
        }),
        replayed: true,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    /// Passes events to a watch. Returns what it reports; `*` marks a replayed event.
    /// An event is `reset`, `gap` (a replayed reset), `complete`, or a change such as `put a 1`.
    fn reported(events: &[&str]) -> Vec<String> {
        let mut known = KnownEntries::default();
        let told = events.iter().flat_map(|text| known.handle(parse(text), 0));
        told.map(|told| {
            let mark = if told.replayed { "*" } else { "" };
            match &told.event {
                WatchEvent::SharedChanged(SharedChange { change, entry }) => {
                    format!("{change:?} {} {}{mark}", entry.key, entry.version)
                }
                _ => format!("{}{mark}", told.kind()),
            }
        })
        .collect()
    }

    fn parse(text: &str) -> Told {
        let event = match text.split(' ').collect::<Vec<_>>()[..] {
            ["complete"] => WatchEvent::Complete,
            [change, key, version] => {
                let entry = json!({
                    "key": key, "value": "", "version": version, "timestamp": 1, "at": "",
                    "updated_by": "a1", "ttl_ms": null,
                });
                let change = json!({"change": change, "entry": entry});
                WatchEvent::SharedChanged(serde_json::from_value(change).unwrap())
            }
            _ => WatchEvent::Reset(serde_json::from_value(json!({"members": []})).unwrap()),
        };
        Told {
            id: None,
            event,
            replayed: text == "gap",
        }
    }

    #[test]
    fn after_a_gap_only_changed_new_and_removed_entries_are_reported() {
        let before = ["reset", "put a 1", "put b 1", "complete", "put c 1"];
        let after = [
            "gap", "put a 1", "put c 2", "put d 1", "complete", "put a 2",
        ];
        assert_eq!(
            reported(&[&before[..], &after].concat()),
            [
                "reset",
                "Put a 1*",
                "Put b 1*",
                "complete",
                "Put c 1",
                "Put c 2*",
                "Put d 1*",
                "Deleted b 1*",
                "Put a 2"
            ]
        );
    }

    #[test]
    fn a_gap_in_the_present_entries_loses_no_deletion_and_repeats_none() {
        let before = ["reset", "put a 1", "put b 1", "put c 1", "complete"];
        let after = ["expired c 1", "gap", "put a 1", "gap", "complete"];
        assert_eq!(
            reported(&[&before[..], &after].concat())[before.len()..],
            ["Expired c 1", "Deleted a 1*", "Deleted b 1*"]
        );
    }
}
