//! Subject: one peer that is being examined, and the results so far.

use std::net::SocketAddr;

use crate::diagnosis::{LINKS, PeerSeen, StreamSeen, TurnedAway};
use crate::id::NodeId;
use crate::types::{Refusal, StreamId};
use crate::wire::{Way, Ways};

#[derive(Debug)]
pub(in crate::peer) struct Subject {
    pub(in crate::peer) seen: PeerSeen,
    pub(super) id: Option<NodeId>,
    /// The peer's cookie, if it has sent one.
    pub(super) cookie: Option<u64>,
    pub(super) stream: Option<StreamId>,
    /// Round-trip time of the fastest answer. This answer gives the best
    /// estimate of the peer's clock.
    pub(super) rtt_ms: Option<u64>,
}

impl Subject {
    pub(in crate::peer) fn new(address: SocketAddr, expected: bool) -> Self {
        Self {
            seen: PeerSeen {
                address,
                name: None,
                state: None,
                expected,
                there: Ways::default(),
                back: Ways::default(),
                links: Ways::default(),
                stream: StreamSeen::Untried,
                refused: false,
                denied: false,
                speaks: false,
                clock_ahead_ms: None,
                seen: None,
                refusal: None,
                turned_away: None,
            },
            id: None,
            cookie: None,
            stream: None,
            rtt_ms: None,
        }
    }

    /// Whether the peer's beacons have arrived on each of these links.
    pub(super) fn hears(&self, links: Ways) -> bool {
        let mut used = LINKS.into_iter().filter(|link| links.contains(*link));
        used.all(|link| self.seen.back.contains(link))
    }

    /// Whether the stream test has a final result: the peer has either answered on our stream, or
    /// refused the stream.
    pub(super) fn is_done_with_streams(&self) -> bool {
        let turned_away = |told: TurnedAway| told.by.contains(Way::Stream);
        [StreamSeen::Answered, StreamSeen::Refused].contains(&self.seen.stream)
            || self.seen.turned_away.is_some_and(turned_away)
    }

    /// Returns `true` if packets reach the peer, but the stream tests have no final result yet.
    pub(super) fn waits_for_streams(&self) -> bool {
        let packets = self.seen.back.contains(Way::Packet)
            || self
                .seen
                .turned_away
                .is_some_and(|told| told.by.contains(Way::Packet));
        let back = self.seen.turned_away.is_some() || self.seen.back.contains(Way::StreamBack);
        packets && !(self.is_done_with_streams() && back)
    }

    /// Whether the examination of this peer is complete: every message that can arrive has arrived.
    pub(super) fn complete(&self, links: Ways, heard: Ways) -> bool {
        let through = |ways: Ways| {
            ways.contains_all(&Way::PACKETS)
                && LINKS.into_iter().all(|link| {
                    ways.contains(link) || !links.contains(link) || !self.seen.links.contains(link)
                })
        };
        let streams =
            self.seen.stream == StreamSeen::Answered && self.seen.back.contains(Way::StreamBack);
        // A peer with another key refuses both packets and streams, so wait for both refusals.
        let refused = match (&self.seen.refusal, self.seen.turned_away) {
            (Some(Refusal::OtherKey { .. }), told) => {
                told.is_some_and(|told| told.by.contains_all(&[Way::Packet, Way::Stream]))
            }
            (refusal, _) => refusal.is_some(),
        };
        (through(self.seen.there) && through(self.seen.back) && streams)
            || refused
                && LINKS
                    .into_iter()
                    .all(|link| heard.contains(link) || !links.contains(link))
    }
}
