//! Events: the latest user events, in the same order on all nodes.
//!
//! Events are sorted by (timestamp, origin). The log keeps the last 1,024 events in this
//! order. So if two nodes have received the same events, their logs are equal. The sum of
//! the events' hashes is part of the digest in probes, and shows whether two nodes have
//! different events.
//!
//! A node also receives events that were published before the node started. The node recognizes
//! these events by their age, which is sent with each event. The age cannot be computed from the
//! timestamp, because wall clocks differ between nodes. Instead, each node adds to the age the time
//! for which it has stored the event. It measures this time with its monotonic clock.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::clock::{Mono, Timestamp};
use crate::id::NodeId;
use crate::reconcile::{Fingerprint, Key};
use crate::types::UserEvent;
use crate::wire::event_key;

/// Maximum number of events.
const EVENTS_MAX: usize = 1_024;

/// The latest user events.
#[derive(Debug, Default)]
pub(crate) struct EventLog {
    events: BTreeMap<Key, Held>,
    fingerprint: Fingerprint,
}

#[derive(Debug)]
struct Held {
    event: UserEvent,
    since: Mono,
    /// The age that the event had at the time `since`.
    age: Duration,
}

impl EventLog {
    /// Adds an event that is `age` old. Returns `false` if the event is already in the
    /// log, or if the log is full and has only newer events.
    pub(crate) fn insert(&mut self, now: Mono, event: UserEvent, age: Duration) -> bool {
        let key = event_key(event.timestamp, event.origin);
        let full = self.events.len() >= EVENTS_MAX;
        let too_old = full
            && self
                .events
                .first_key_value()
                .is_some_and(|(first, _)| key < *first);
        if too_old || self.events.contains_key(&key) {
            return false;
        }
        self.fingerprint.add(&key);
        let since = now;
        self.events.insert(key, Held { event, since, age });
        if self.events.len() > EVENTS_MAX
            && let Some((dropped, _)) = self.events.pop_first()
        {
            self.fingerprint.remove(&dropped);
        }
        true
    }

    pub(crate) fn len(&self) -> usize {
        self.events.len()
    }

    /// An event and its age.
    pub(crate) fn get(&self, now: Mono, key: &Key) -> Option<(&UserEvent, Duration)> {
        let Held { event, since, age } = self.events.get(key)?;
        Some((event, now.saturating_sub(*since).saturating_add(*age)))
    }

    /// Removes and returns the events whose timestamp is later than `ms`.
    pub(crate) fn take_ahead_of(&mut self, ms: u64) -> Vec<UserEvent> {
        let ahead = event_key(Timestamp::from_ms(ms.saturating_add(1)), NodeId(0));
        let ahead = self.events.split_off(&ahead);
        for key in ahead.keys() {
            self.fingerprint.remove(key);
        }
        ahead.into_values().map(|held| held.event).collect()
    }

    /// The keys of all events, in order.
    pub(crate) fn keys(&self) -> Vec<Key> {
        self.events.keys().copied().collect()
    }

    /// All events, in order.
    pub(crate) fn list(&self) -> Vec<UserEvent> {
        self.events
            .values()
            .map(|held| held.event.clone())
            .collect()
    }

    /// Fingerprint of the events in the log, or 0 if there are none.
    pub(crate) fn fingerprint(&self) -> u64 {
        self.fingerprint.sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(timestamp: u64, origin: u128) -> UserEvent {
        UserEvent {
            timestamp: Timestamp(timestamp),
            origin: NodeId(origin),
            name: "deploy".into(),
            payload: Vec::new(),
            replayed: false,
        }
    }

    #[test]
    fn whoever_heard_the_same_events_keeps_the_same_in_the_same_order() {
        let events: Vec<_> = (0..EVENTS_MAX as u64 + 300)
            .map(|n| event(n / 2, u128::from(n % 2)))
            .collect();
        let (mut ann, mut bo) = (EventLog::default(), EventLog::default());
        for event in &events {
            ann.insert(Mono::ZERO, event.clone(), Duration::ZERO);
        }
        for event in events.iter().rev() {
            bo.insert(Mono::ZERO, event.clone(), Duration::ZERO);
        }
        assert_eq!(ann.list(), bo.list());
        assert_eq!(ann.list().len(), EVENTS_MAX);
        assert_eq!(ann.fingerprint(), bo.fingerprint());
    }

    #[test]
    fn an_event_grows_older_with_those_who_hold_it() {
        let mut log = EventLog::default();
        let s = Duration::from_secs;
        let key = event_key(Timestamp(1), NodeId(1));
        log.insert(s(10), event(1, 1), s(70));
        let age = |log: &EventLog, now| log.get(now, &key).map(|(_, age)| age);
        assert_eq!(age(&log, s(15)), Some(s(75)));
        log.insert(s(20), event(1, 1), Duration::ZERO);
        assert_eq!(age(&log, s(25)), Some(s(85)), "known already");
        log.insert(s(20), event(2, 1), Duration::MAX);
        assert!(
            log.get(s(25), &event_key(Timestamp(2), NodeId(1)))
                .is_some()
        );
    }

    #[test]
    fn events_of_a_wrong_clock_leave_no_trace() {
        let mut log = EventLog::default();
        let of = |ms, origin| event(Timestamp::from_ms(ms).0, origin);
        for one in [of(7, 1), of(8, 2), of(9, 1)] {
            log.insert(Mono::ZERO, one, Duration::ZERO);
        }
        assert_eq!(log.take_ahead_of(7), [of(8, 2), of(9, 1)]);
        assert_eq!(log.list(), [of(7, 1)]);
        let mut other = EventLog::default();
        other.insert(Mono::ZERO, of(7, 1), Duration::ZERO);
        assert_eq!(log.fingerprint(), other.fingerprint());
        assert_eq!(log.take_ahead_of(u64::MAX), []);
    }

    #[test]
    fn an_event_is_news_once() {
        let mut log = EventLog::default();
        let mut insert = |event| log.insert(Mono::ZERO, event, Duration::ZERO);
        assert!(insert(event(1, 1)));
        assert!(!insert(event(1, 1)));
        assert!(insert(event(1, 2)), "same moment, another origin");
    }
}
