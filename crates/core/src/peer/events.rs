//! Events: publishes user events, and receives the events that other nodes publish.
//!
//! A starting node receives the latest events from other nodes by reconciliation. The application
//! may already have received these events before the node restarted. So the node marks an event as
//! *replayed* if the event was published before the node started.
//!
//! To detect such an event, the node compares the event's age with its own uptime. The age is
//! missing if the event comes in a rumor or from an older version of dui. The node then uses the
//! event's timestamp instead. A rumor spreads for only a few seconds. So after the first few
//! seconds of uptime, an event from a rumor never counts as replayed.
//!
//! If an event had a timestamp in the future, it would stay the newest event until that time. So a
//! node refuses to publish if it knows that its clock is ahead. If a node publishes such an event
//! anyway, the other nodes refuse the event. They also tell the application that the publisher's
//! clock is wrong.

use std::time::Duration;

use super::act::{Act, Acts};
use crate::bugs::{Bug, Bugs};
use crate::clock::{Now, Timestamp};
use crate::entries::ClockGate;
use crate::gossip::EventLog;
use crate::id::NodeId;
use crate::types::{Event, PublishError, UserEvent};
use crate::wire::{self, Body, OldEvent};

/// The longest time for which a rumor spreads. Nodes keep announcing the rumor's id for 630 ms. A
/// node that has missed the rumor then requests it, and repeats the request up to four times.
const RUMOR_LIVES: Duration = Duration::from_secs(3);

/// The latest user events.
#[derive(Debug)]
pub(super) struct Events {
    me: NodeId,
    bugs: Bugs,
    log: EventLog,
    pub(super) acts: Acts,
}

/// What this node knows about the age of a received event.
#[derive(Clone, Copy)]
enum Age {
    Told(Duration),
    Rumor,
    Unknown,
}

impl Events {
    /// Starts without events.
    pub(super) fn new(me: NodeId, bugs: Bugs) -> Self {
        Self {
            me,
            bugs,
            log: EventLog::default(),
            acts: Acts::new(),
        }
    }

    /// The latest events, to be compared with those of a peer.
    pub(super) fn log(&self) -> &EventLog {
        &self.log
    }

    /// Publishes a user event.
    ///
    /// # Errors
    /// See [`PublishError`]. After an error, nothing was published.
    pub(super) fn publish(
        &mut self,
        now: Now,
        gate: &mut ClockGate,
        name: &str,
        payload: &[u8],
    ) -> Result<UserEvent, PublishError> {
        if let Some(ahead) = gate.too_far_ahead(now) {
            let max = gate.ahead_max();
            return Err(PublishError::ClockAhead { ahead, max });
        }
        let event = UserEvent {
            timestamp: gate.tick(now),
            origin: self.me,
            name: name.into(),
            payload: payload.into(),
            replayed: false,
        };
        self.log.insert(now.mono, event.clone(), Duration::ZERO);
        self.acts.push_back(Act::Tell(Event::User(event.clone())));
        self.acts.push_back(Act::Spread(Body::Event(event.clone())));
        Ok(event)
    }

    /// Handles an event that has arrived in a rumor. Returns `true` if the event is new.
    pub(super) fn handle_rumor(
        &mut self,
        now: Now,
        gate: &mut ClockGate,
        event: &UserEvent,
    ) -> bool {
        self.handle(now, gate, event.clone(), Age::Rumor)
    }

    /// Handles an event that has arrived in a reconciliation.
    pub(super) fn handle_old(&mut self, now: Now, gate: &mut ClockGate, old: OldEvent) {
        let age = old.age_ms.map(Duration::from_millis);
        self.handle(now, gate, old.event, age.map_or(Age::Unknown, Age::Told));
    }

    /// Called when a wrong clock has been corrected. Gives new timestamps to the events that this
    /// node published while the clock was wrong. If an event from another node has a timestamp
    /// after `bound_ms`, drops the event. That node will publish the event again.
    pub(super) fn stamp_anew(&mut self, now: Now, gate: &mut ClockGate, bound_ms: u64) {
        for event in self.log.take_ahead_of(bound_ms) {
            if event.origin != self.me {
                continue;
            }
            let timestamp = gate.tick(now);
            let anew = UserEvent { timestamp, ..event };
            self.log.insert(now.mono, anew.clone(), Duration::ZERO);
            self.acts.push_back(Act::Spread(Body::Event(anew)));
        }
    }

    // --- helpers ---

    fn handle(&mut self, now: Now, gate: &mut ClockGate, mut event: UserEvent, age: Age) -> bool {
        let (origin, timestamp) = (event.origin, event.timestamp);
        if gate.is_ahead(now, timestamp) {
            self.acts.push_back(Act::RefuseAhead(origin, timestamp));
            return false;
        }
        gate.resume(now, timestamp);
        event.replayed = is_replayed(now, gate, timestamp, age);
        let known_age = match age {
            Age::Told(age) => age,
            Age::Rumor | Age::Unknown => Duration::ZERO,
        };
        let news = self.log.insert(now.mono, event.clone(), known_age);
        let told_twice = || !matches!(age, Age::Rumor) && self.bugs.has(Bug::ToldTwice);
        if news || told_twice() {
            self.acts.push_back(Act::Tell(Event::User(event)));
        }
        news
    }
}

/// Whether a name and a payload can be published.
///
/// # Errors
/// See [`PublishError`].
pub(super) fn check(name: &str, payload: &[u8]) -> Result<(), PublishError> {
    if !wire::valid_event_name(name) {
        return Err(PublishError::Name);
    }
    let (max, got) = (wire::EVENT_PAYLOAD_BYTES_MAX, payload.len());
    if got > max {
        return Err(PublishError::TooLarge { max, got });
    }
    Ok(())
}

/// Whether an event was published before this node started.
fn is_replayed(now: Now, gate: &ClockGate, timestamp: Timestamp, age: Age) -> bool {
    let uptime = gate.uptime(now.mono);
    match age {
        Age::Told(age) => age > uptime,
        Age::Rumor if uptime > RUMOR_LIVES => false,
        Age::Rumor | Age::Unknown => {
            // Use the median of the members' clocks, because our own clock may be wrong.
            let now_ms = gate.median_ms(now).unwrap_or(now.wall_ms);
            timestamp.ms() < now_ms.saturating_sub(uptime.as_millis() as u64)
        }
    }
}
