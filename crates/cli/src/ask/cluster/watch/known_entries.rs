//! Known entries: tracks the shared entries that a watch has reported.
//!
//! When the watch reconnects after an interruption (a *gap*), the node sends all of its current
//! entries again. The watch compares them with the known entries, and reports only the differences.
//! The node sends nothing about entries that were removed during the gap. A known entry that the
//! node does not send again is *missing*, and the watch reports it as deleted.
//!
//! A node that has just started may still be getting the entries from other nodes. So a missing
//! entry counts as deleted only after [`MISSING_MAX`].

use std::collections::BTreeMap;
use std::time::Duration;

use dui_client::{ChangeKind, Entry, SharedChange, WatchEvent, rfc3339};
use tokio::time::Instant;

use super::told::Told;

/// After a reconnection, the node sends the known entries again. This is how long the watch waits
/// for them. The timer restarts whenever one of these entries arrives. When the timer expires, the
/// entries that have not arrived are reported as deleted.
const MISSING_MAX: Duration = Duration::from_secs(3);

/// The entries that were reported, by key. Their values are not stored.
#[derive(Debug, Default)]
pub(super) struct KnownEntries {
    entries: BTreeMap<String, Entry>,
    /// The known entries that the node has not sent again after the reconnection.
    missing: BTreeMap<String, Entry>,
    /// When the watch began to wait for the entries in `missing`, or last restarted this wait.
    /// `None` while the node is still sending its current entries.
    waits_since: Option<Instant>,
    /// Whether the `Complete` event was already reported. It is reported only once.
    was_complete: bool,
}

impl KnownEntries {
    /// Returns the time at which [`Self::give_up`] must be called, or `None` if the watch is not
    /// waiting for any entry in `self.missing`.
    pub(super) fn due(&self) -> Option<Instant> {
        let since = self.waits_since.filter(|_| !self.missing.is_empty())?;
        Some(since + MISSING_MAX)
    }

    /// Records an event. Returns the event if it must be reported, or `None` if it is a duplicate.
    pub(super) fn handle(&mut self, now: Instant, mut told: Told) -> Option<Told> {
        let is_news = match &told.event {
            WatchEvent::Reset(_) => {
                self.missing.append(&mut self.entries);
                self.waits_since = None;
                // A `Reset` contains the whole member list. If the `Reset` follows a reconnection,
                // it is marked as replayed. Do not report such a `Reset`, because separate events
                // report the changes of members.
                !told.replayed
            }
            WatchEvent::SharedChanged(change) => {
                told.replayed = self.waits_since.is_none();
                self.is_news(now, change)
            }
            WatchEvent::Complete => {
                self.waits_since = Some(now);
                !std::mem::replace(&mut self.was_complete, true)
            }
            _ => true,
        };
        is_news.then_some(told)
    }

    /// Returns a delete event for each known entry that the node has not sent again after a
    /// reconnection. The watch stops waiting for these entries. `now_ms` is the time since the Unix
    /// epoch.
    pub(super) fn give_up(&mut self, now_ms: u64) -> impl Iterator<Item = Told> + use<> {
        let missing = std::mem::take(&mut self.missing).into_values();
        missing.map(move |entry| deleted(entry, now_ms))
    }

    /// Records a change. Returns `true` if the change is new, and `false` if it was reported
    /// before.
    fn is_news(&mut self, now: Instant, SharedChange { change, entry }: &SharedChange) -> bool {
        let key = &entry.key;
        let missed = self.missing.remove(key);
        if missed.is_some() {
            self.waits_since = self.waits_since.and(Some(now));
        }
        let before = missed.or_else(|| self.entries.remove(key));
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

/// Creates the delete event for an entry that was removed while the watch was disconnected. The
/// write that removed the entry is unknown, so the event has the last known version and the current
/// time.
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

    /// Passes `events` to a `KnownEntries`, and returns the events that it reports. In the result,
    /// `*` marks a replayed event. Each input is `reset`, `gap` (a replayed reset), `complete`, or
    /// a change such as `put a 1`. The input `wait` advances the time by two seconds.
    fn reported(events: &[&str]) -> Vec<String> {
        let (mut known, mut now) = (KnownEntries::default(), Instant::now());
        let told = events.iter().flat_map(|text| -> Vec<Told> {
            if *text != "wait" {
                return known.handle(now, parse(text)).into_iter().collect();
            }
            now += Duration::from_secs(2);
            let is_due = known.due().is_some_and(|due| due <= now);
            Vec::from_iter(is_due.then(|| known.give_up(0)).into_iter().flatten())
        });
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
            "gap", "put a 1", "put c 2", "put d 1", "complete", "wait", "wait", "put a 2",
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
    fn entries_that_a_new_node_gets_late_are_not_reported_as_deleted() {
        let before = ["reset", "put a 1", "put b 1", "complete"];
        let after = [
            "gap", "wait", "wait", "complete", "wait", "put a 1", "wait", "put b 1", "wait", "wait",
        ];
        assert_eq!(
            reported(&[&before[..], &after].concat()).len(),
            before.len()
        );
    }

    #[test]
    fn a_gap_in_the_present_entries_loses_no_deletion_and_repeats_none() {
        let before = ["reset", "put a 1", "put b 1", "put c 1", "complete"];
        let after = [
            "expired c 1",
            "gap",
            "put a 1",
            "gap",
            "complete",
            "wait",
            "wait",
        ];
        assert_eq!(
            reported(&[&before[..], &after].concat())[before.len()..],
            ["Expired c 1", "Deleted a 1*", "Deleted b 1*"]
        );
    }
}
