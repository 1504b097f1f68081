//! Examine: runs an *examination*, which is the connectivity test of `dui doctor`. It tests each
//! transport between this node and its peers separately.
//!
//! ```text
//! ann                                          bo
//! packets of five lengths, a stream, a beacon ─▶   notes which of them arrive
//!   ◀─ by packet: what has arrived so far
//!   ◀─ on the stream: what has arrived so far
//!   ◀─ packets of five lengths, a stream of bo's own, a beacon
//! ```
//!
//! The messages in the last line of the diagram test the direction from bo to ann. This test works
//! even if some messages from ann to bo are blocked.
//!
//! Every message contains the random id of the examination. An examined node also answers unknown
//! nodes, but does not add them to its member list. An answer in a packet is never longer than the
//! request. Test packets go through the usual checks against replays and forged addresses. When
//! other nodes examine a node, that node uses only a limited amount of memory and a limited number
//! of messages.

mod act;
mod answer;
mod own;
mod subject;

use std::collections::VecDeque;
use std::net::SocketAddr;

use rand_chacha::ChaCha12Rng;

use super::streams::Streams;
use crate::clock::{Mono, Now};
use crate::diagnosis::{Examination, StreamSeen};
use crate::id::NodeId;
use crate::seal::Stranger;
use crate::types::{EndOfStream, MemberState, Refusal, StreamId};
use crate::wire::{Beacon, Examine, Examined, MemberRecord, Path, Way, Ways};
pub(super) use act::{Act, Answer, By};
use answer::Others;
use own::{Asker, Own};
pub use own::{LASTS_MAX, SUBJECTS_MAX};
pub(super) use subject::Subject;

/// A special examination id. A beacon with this id belongs to no examination. Its only purpose is
/// to ask the receivers to send hellos.
pub(super) const CALL: u64 = 0;
/// Maximum number of addresses in `overheard`.
const OVERHEARD_MAX: usize = 64;

/// Addresses to examine in addition to the known peers.
#[derive(Clone, Debug, Default)]
pub struct ExamineAlso {
    /// Addresses at which a node is expected to run.
    pub expected: Vec<SocketAddr>,
    /// Addresses at which a node might run. It is not an error if no node runs there.
    pub possible: Vec<SocketAddr>,
}

/// The examination that this node has started, and the examinations that other nodes have started.
#[derive(Debug)]
pub(super) struct Examinations {
    /// Whether this process is an examiner and not a running node. An examiner
    /// is not a member: it sends no hellos, and ignores rumors.
    pub(super) examiner: bool,
    own: Option<Own>,
    others: Others,
    /// Addresses that have sent a hello or a beacon to this examiner.
    overheard: Vec<SocketAddr>,
    /// The links (multicast, broadcast) on which this node listens.
    links: Ways,
    pub(super) acts: VecDeque<Act>,
}

impl Examinations {
    pub(super) fn new(examiner: bool) -> Self {
        Self {
            examiner,
            own: None,
            others: Others::default(),
            overheard: Vec::new(),
            links: Ways::default(),
            acts: VecDeque::new(),
        }
    }

    // --- getters ---

    pub(super) fn deadline(&self) -> Option<Mono> {
        self.own.as_ref()?.deadline()
    }

    /// Whether our own examination is running. If so, the caller must call `handle_refusal` for
    /// each refused packet or stream.
    pub(super) fn is_open(&self) -> bool {
        self.own.as_ref().is_some_and(Own::is_open)
    }

    /// Addresses that have sent a hello or a beacon to this examiner.
    pub(super) fn overheard(&self) -> &[SocketAddr] {
        &self.overheard
    }

    /// The result, if the examination has ended; see [`Own::result`].
    pub(super) fn result(
        &self,
        now: Now,
        address: SocketAddr,
        refusals: impl FnOnce() -> Vec<Refusal>,
        state_at: impl Fn(SocketAddr) -> Option<MemberState>,
    ) -> Option<Examination> {
        let asker = self.asker(now, address);
        let own = self.own.as_ref()?;
        own.result(asker, !self.examiner, refusals, state_at)
    }

    // --- inputs ---

    /// Sets the links (multicast, broadcast) on which this node listens. The node reports them to
    /// examiners.
    pub(super) fn set_links(&mut self, links: &[&str]) {
        let links = links.iter();
        self.links = links.filter_map(|link| Way::of_provider(link)).collect();
    }

    /// Begins an examination; see [`Own::new`].
    pub(super) fn begin(&mut self, now: Mono, subjects: Vec<Subject>, rng: &mut ChaCha12Rng) {
        self.own = Some(Own::new(now, subjects, rng));
    }

    /// Sends the requests that are due. `address` is this node's own address.
    pub(super) fn on_time(&mut self, now: Now, address: SocketAddr, streams: &Streams) {
        let asker = self.asker(now, address);
        if let Some(own) = &mut self.own {
            own.on_time(asker, streams, &mut self.acts);
        }
    }

    /// Records an address from which a hello or a beacon has arrived.
    pub(super) fn overhear(&mut self, address: SocketAddr) {
        if self.overheard.len() < OVERHEARD_MAX && !self.overheard.contains(&address) {
            self.overheard.push(address);
        }
    }

    /// Records that a packet to this address was answered with the ICMP message *port unreachable*.
    pub(super) fn handle_unreachable(&mut self, address: SocketAddr) {
        if let Some(subject) = self.at(address) {
            subject.seen.refused = true;
        }
    }

    /// Records that a message has arrived by multicast or broadcast, from any sender.
    pub(super) fn handle_link(&mut self, provider: &str) {
        if let (Some(own), Some(way)) = (&mut self.own, Way::of_provider(provider)) {
            own.heard.insert(way);
        }
    }

    /// Stores a refusal in the results for the matching peer. Either this node has
    /// refused the peer, or the peer has refused this node.
    pub(super) fn handle_refusal(&mut self, refusal: &Refusal) {
        let Some(from) = refusal.from() else {
            return;
        };
        // The refused message may be a beacon. The source port of a beacon is not the port on which
        // its sender listens. So a peer also matches if its IP address is the same and its port
        // differs. Skip a peer that has answered or is an alive member. In that case, the refused
        // message must come from another node on the same host.
        let fits = |subject: &Subject| {
            let alone = !from.ip().is_loopback() && subject.seen.state != Some(MemberState::Alive);
            subject.id.is_none()
                && (subject.seen.address == from || alone && subject.seen.address.ip() == from.ip())
        };
        if let Some(subject) = self.subject(fits) {
            subject.seen.refusal = Some(refusal.clone());
        }
    }

    /// Records that a node has refused our packet or stream, because that node has a
    /// different key.
    pub(super) fn handle_stranger(
        &mut self,
        now: Now,
        from: SocketAddr,
        way: Way,
        by: Stranger,
        same_name: bool,
    ) {
        let Some(subject) = self.at(from).filter(|subject| subject.id.is_none()) else {
            return;
        };
        let told = subject.seen.turned_away.get_or_insert_default();
        told.by.insert(way);
        told.same_name = same_name;
        // This estimate ignores the network delay, because the error of a wrong clock is
        // much larger than that delay.
        let ahead = by.wall_ms.wrapping_sub(now.wall_ms) as i64;
        subject.seen.clock_ahead_ms = Some(ahead);
    }

    /// If the stream belongs to our examination, records how the stream has ended.
    pub(super) fn handle_stream_end(&mut self, stream: StreamId, how: EndOfStream) {
        let Some(subject) = self.subject(|subject| subject.stream == Some(stream)) else {
            return;
        };
        subject.stream = None;
        // If an earlier stream has connected, a later broken stream does not change the result.
        subject.seen.stream = match (subject.seen.stream, how) {
            (StreamSeen::Answered, _) => StreamSeen::Answered,
            (_, EndOfStream::Refused) => StreamSeen::Refused,
            (StreamSeen::Silent, _) | (_, EndOfStream::Silent | EndOfStream::Closed) => {
                StreamSeen::Silent
            }
            (_, EndOfStream::Broken) => StreamSeen::Broken,
        };
    }

    /// If the beacon belongs to an examination, records the link on which it has arrived.
    pub(super) fn handle_beacon(&mut self, now: Mono, beacon: &Beacon, provider: &str) {
        let Some(way) = Way::of_provider(provider) else {
            return;
        };
        let ours = self.own.as_ref().map(|own| own.number);
        if beacon.examined.is_some() && beacon.examined == ours {
            if let Some(subject) = self.at(beacon.address) {
                subject.seen.back.insert(way);
            }
        } else if let Some(number) = beacon.examination.filter(|number| *number != CALL)
            && let Some(other) = self.others.other(now, number)
        {
            other.arrived.insert(way);
        }
    }

    /// Records the stream that was opened to this examined peer. `stream` is `None` if
    /// opening failed.
    pub(super) fn handle_opened(&mut self, address: SocketAddr, stream: Option<StreamId>) {
        if let Some(subject) = self.at(address) {
            subject.stream = stream;
        }
    }

    /// Adds `members`, which come from a peer's answer, to the examination. `address` is
    /// this node's own address.
    pub(super) fn handle_members(&mut self, address: SocketAddr, members: &[MemberRecord]) {
        if let Some(own) = &mut self.own {
            own.handle_members(address, members);
        }
    }

    /// Handles a request from a node that examines this node; see [`Others::handle_question`].
    pub(super) fn handle_question(
        &mut self,
        now: Now,
        address: SocketAddr,
        streams: &Streams,
        source: (Path, NodeId),
        padding: usize,
        asked: Examine,
    ) {
        let (own, acts) = (self.asker(now, address), &mut self.acts);
        self.others
            .handle_question(own, streams, source, padding, asked, acts);
    }

    /// Records the stream that was opened to answer the examination `number`. `stream` is
    /// `None` if opening failed.
    pub(super) fn handle_answering(&mut self, now: Mono, number: u64, stream: Option<StreamId>) {
        self.others.handle_answering(now, number, stream);
    }

    /// Handles an answer to our examination; see [`Own::handle_answer`].
    pub(super) fn handle_answer(
        &mut self,
        now: Now,
        address: SocketAddr,
        path: (Path, bool),
        from: NodeId,
        answer: Examined,
        seen: Option<SocketAddr>,
    ) {
        let asker = self.asker(now, address);
        if let Some(own) = &mut self.own {
            own.handle_answer(asker, path, from, answer, seen, &mut self.acts);
        }
    }

    /// Handles a challenge that contains a peer's cookie; see [`Own::handle_challenge`].
    pub(super) fn handle_challenge(
        &mut self,
        now: Now,
        own_address: SocketAddr,
        address: SocketAddr,
        cookie: u64,
    ) {
        let asker = self.asker(now, own_address);
        if let Some(own) = &mut self.own {
            own.handle_challenge(asker, address, cookie, &mut self.acts);
        }
    }

    /// Records that the local operating system has refused to send a packet to this address.
    pub(super) fn handle_denial(&mut self, to: SocketAddr) {
        if let Some(subject) = self.at(to) {
            subject.seen.denied = true;
        }
    }

    // --- helpers ---

    fn asker(&self, now: Now, address: SocketAddr) -> Asker {
        let links = self.links;
        Asker {
            now,
            address,
            links,
        }
    }

    fn subject(&mut self, fits: impl Fn(&Subject) -> bool) -> Option<&mut Subject> {
        self.own.as_mut()?.subject(fits)
    }

    fn at(&mut self, address: SocketAddr) -> Option<&mut Subject> {
        self.subject(|subject| subject.seen.address == address)
    }
}
