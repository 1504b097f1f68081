//! Streams: tracks the open TCP streams. *Idle* streams stay open to detect crashes. All other
//! streams that this node opens are *short* (short-lived).
//!
//! The ids of the live members form a sorted ring. Each node keeps one idle stream to each of the
//! next two members on this ring. When a process dies, its streams close, so its neighbours detect
//! the crash within milliseconds. Before a node leaves normally, it sends a goodbye message on
//! these streams.
//!
//! Source: FD_SOCK in JGroups, which connects to only one neighbour.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use crate::clock::Mono;
use crate::id::NodeId;
use crate::types::{EndOfStream, StreamId};
use crate::wire::{Path, Purpose};

/// Number of members to which this node keeps an idle stream, to detect their crashes. These
/// members are the *successors*: their ids come next after this node's id.
const SUCCESSORS: usize = 2;
/// The delay between a change of the member list and the adjustment of the idle streams.
const SETTLE: Duration = Duration::from_millis(500);
/// The delay before the next attempt, if an idle stream could not be opened.
const RETRY: Duration = Duration::from_secs(5);
/// The longest time that an unused short-lived stream stays open.
const SHORT_LIVED: Duration = Duration::from_secs(5);
/// Maximum number of short-lived streams that this node keeps open at the same time.
const SHORT_MAX: usize = 64;

/// One stream.
#[derive(Debug)]
struct Stream {
    address: SocketAddr,
    ours: bool,
    /// The purpose of the stream, as given in its first frame.
    purpose: Option<Purpose>,
    peer: Option<NodeId>,
    opened: Mono,
}

/// The facts about a stream that has ended.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ended {
    pub(super) ours: bool,
    pub(super) ring: bool,
    pub(super) address: SocketAddr,
    pub(super) peer: Option<NodeId>,
}

/// All streams of a node.
#[derive(Debug, Default)]
pub(super) struct Streams {
    open: BTreeMap<StreamId, Stream>,
    /// The streams that this node has opened. They are few, while a manager accepts thousands.
    ours: BTreeSet<StreamId>,
    next: u64,
    ring_at: Option<Mono>,
}

impl Streams {
    pub(super) fn address(&self, stream: StreamId) -> Option<SocketAddr> {
        self.open.get(&stream).map(|stream| stream.address)
    }

    /// How long ago the stream was opened or last used. `None` if the stream has ended.
    pub(super) fn age(&self, stream: StreamId, now: Mono) -> Option<Duration> {
        let stream = self.open.get(&stream)?;
        Some(now.saturating_sub(stream.opened))
    }

    pub(super) fn len(&self) -> usize {
        self.open.len()
    }

    pub(super) fn is_ours(&self, stream: StreamId) -> bool {
        self.open.get(&stream).is_some_and(|stream| stream.ours)
    }

    /// Whether the other side has opened this stream for this purpose.
    pub(super) fn is_theirs_for(&self, stream: StreamId, purpose: Purpose) -> bool {
        let stream = self.open.get(&stream);
        stream.is_some_and(|stream| !stream.ours && stream.purpose == Some(purpose))
    }

    pub(super) fn accepted(&mut self, stream: StreamId, address: SocketAddr) {
        self.open.insert(
            stream,
            Stream {
                address,
                ours: false,
                purpose: None,
                peer: None,
                opened: Mono::ZERO,
            },
        );
    }

    /// Records the purpose that the other side has stated for a stream. If this node opened the
    /// stream, only `Purpose::Goodbye` changes the purpose.
    pub(super) fn spoken(&mut self, stream: StreamId, peer: NodeId, purpose: Purpose) {
        if let Some(stream) = self.open.get_mut(&stream)
            && (!stream.ours || purpose == Purpose::Goodbye)
        {
            stream.peer = Some(peer);
            stream.purpose = Some(purpose);
        }
    }

    /// Schedules an adjustment of the idle streams, because the successors on the ring
    /// may have changed.
    pub(super) fn view_changed(&mut self, now: Mono) {
        // Keep the deadline of an earlier change. Otherwise frequent changes would postpone the
        // update of the idle streams again and again.
        let at = now + SETTLE;
        self.ring_at = Some(self.ring_at.map_or(at, |set| set.min(at)));
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let shorts = self.ours().filter(|stream| stream.is_short());
        let expiry = shorts.map(|stream| stream.opened + SHORT_LIVED).min();
        self.ring_at.into_iter().chain(expiry).min()
    }

    /// Adds a new stream of this node. Returns `None` if too many streams are open.
    pub(super) fn start(
        &mut self,
        now: Mono,
        address: SocketAddr,
        peer: Option<NodeId>,
        purpose: Purpose,
    ) -> Option<StreamId> {
        if purpose != Purpose::Ring && self.shorts() >= SHORT_MAX {
            return None;
        }
        self.next += 2;
        let id = StreamId(self.next);
        let stream = Stream {
            address,
            ours: true,
            purpose: Some(purpose),
            peer,
            opened: now,
        };
        self.open.insert(id, stream);
        self.ours.insert(id);
        Some(id)
    }

    /// Removes a stream that has closed. Returns `None` if the stream was not open.
    pub(super) fn remove(&mut self, id: StreamId) -> Option<Ended> {
        let stream = self.open.remove(&id)?;
        self.ours.remove(&id);
        Some(Ended {
            ours: stream.ours,
            ring: stream.is_ring(),
            address: stream.address,
            peer: stream.peer,
        })
    }

    /// Records that a short-lived stream is in use, so that it stays open.
    pub(super) fn use_again(&mut self, now: Mono, id: StreamId) -> Option<Path> {
        let stream = self.open.get_mut(&id)?;
        stream.opened = now;
        Some(Path::Stream(id, stream.address))
    }

    /// Returns the stream that carries the traffic for `peer` instead of UDP, and marks that stream
    /// as used.
    pub(super) fn detour_to(&mut self, now: Mono, peer: NodeId) -> Option<Path> {
        let mut open = self.open.iter();
        let kept = open.find(|(_, stream)| {
            stream.ours && stream.purpose == Some(Purpose::Detour) && stream.peer == Some(peer)
        });
        let id = *kept?.0;
        self.use_again(now, id)
    }

    /// Call this when an idle stream has ended. Schedules a new stream to this node's
    /// successor on the ring.
    pub(super) fn ring_broken(&mut self, now: Mono, how: EndOfStream) {
        let wait = if how == EndOfStream::Closed {
            SETTLE
        } else {
            RETRY
        };
        self.ring_at.get_or_insert(now + wait);
    }

    // --- closing and opening ---

    /// The short-lived streams that have been unused for too long, and must be closed.
    pub(super) fn expired(&self, now: Mono) -> Vec<StreamId> {
        self.all(|stream| stream.is_short() && now >= stream.opened + SHORT_LIVED)
    }

    /// Whether it is time to adjust the idle (crash-detecting) streams to the current member list.
    pub(super) fn adjusts_ring(&mut self, now: Mono) -> bool {
        self.ring_at.take_if(|at| *at <= now).is_some()
    }

    /// Idle streams of this node to members that are not in `successors`.
    pub(super) fn surplus(&self, successors: &[NodeId]) -> Vec<StreamId> {
        let wanted = |stream: &Stream| stream.peer.is_some_and(|peer| successors.contains(&peer));
        self.all(|stream| stream.ours && stream.is_ring() && !wanted(stream))
    }

    /// All idle streams, including those that other nodes have opened.
    pub(super) fn ring(&self) -> Vec<StreamId> {
        self.all(Stream::is_ring)
    }

    /// All streams with this member.
    pub(super) fn with(&self, peer: NodeId) -> Vec<StreamId> {
        self.all(|stream| stream.peer == Some(peer))
    }

    /// All streams.
    pub(super) fn ids(&self) -> Vec<StreamId> {
        self.all(|_| true)
    }

    /// Whether this node has opened this stream for a probe.
    pub(super) fn is_probe(&self, id: StreamId) -> bool {
        let stream = self.open.get(&id);
        stream.is_some_and(|stream| stream.ours && stream.purpose == Some(Purpose::Probe))
    }

    fn all(&self, fits: impl Fn(&Stream) -> bool) -> Vec<StreamId> {
        let open = self.open.iter().filter(|(_, stream)| fits(stream));
        open.map(|(id, _)| *id).collect()
    }

    fn ours(&self) -> impl Iterator<Item = &Stream> {
        self.ours.iter().filter_map(|id| self.open.get(id))
    }

    fn shorts(&self) -> usize {
        self.ours()
            .filter(|stream| stream.is_short() && stream.purpose != Some(Purpose::Examine))
            .count()
    }

    /// Whether this node has an idle stream to this member.
    pub(super) fn to_successor(&self, peer: NodeId) -> bool {
        self.ours()
            .any(|stream| stream.is_ring() && stream.peer == Some(peer))
    }
}

impl Stream {
    fn is_ring(&self) -> bool {
        self.purpose == Some(Purpose::Ring)
    }

    fn is_short(&self) -> bool {
        self.ours && !self.is_ring()
    }
}

/// Returns the members whose ids follow `me` in `live`. After the highest id, the search continues
/// with the lowest id. `live` must be sorted.
pub(super) fn successors(me: NodeId, live: &[NodeId]) -> Vec<NodeId> {
    let place = live.partition_point(|id| *id <= me);
    let after = live[place..].iter().chain(&live[..place]);
    after
        .copied()
        .filter(|id| *id != me)
        .take(SUCCESSORS)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn churn_does_not_put_the_ring_off_for_ever() {
        let mut streams = Streams::default();
        for change in 0..100 {
            streams.view_changed(Duration::from_millis(100 * change));
        }
        assert_eq!(streams.deadline(), Some(SETTLE));
    }
}
