//! Send: chooses UDP or a stream for each message, and performs the actions that the components of
//! `Peer` request.

use std::net::SocketAddr;

use rand_core::Rng;

use super::act::{Act, Acts};
use super::streams::successors;
use super::{PERSIST_INTERVAL, Peer, ending};
use crate::clock::{Mono, Now};
use crate::id::NodeId;
use crate::types::{EndOfStream, Event, Fatal, Output, Refusal, StreamId};
use crate::wire::{Body, Packet, Path, Purpose, Signed};

impl Peer {
    // --- packets ---

    /// Sends a packet to a member's address.
    pub(super) fn send_to(&mut self, to: NodeId, packet: Packet) {
        if let Some(entry) = self.membership.table().get(to) {
            let address = entry.info.address;
            self.send(Path::Packet(address), Some(to), packet);
        }
    }

    /// Sends a packet on `path`. If UDP packets do not reach the member, uses a stream instead.
    /// `to` is the id of the receiver, if it is known. With this id, the packet can echo the
    /// receiver's cookie.
    pub(super) fn send(&mut self, path: Path, to: Option<NodeId>, packet: Packet) {
        match path {
            Path::Packet(address) => match to.filter(|to| self.outbox.detours.is_taken(*to)) {
                Some(to) => self.send_by_detour(address, to, packet),
                None => self.send_packet(address, to, packet),
            },
            Path::Stream(stream, _) => self.send_frame(stream, &packet),
            Path::Multicast(_) => {}
        }
    }

    /// Sends an answer. If the traffic for the member goes by stream (a detour), also sends a copy
    /// by UDP. The copy is needed for two reasons. First, only the copy can show that UDP works
    /// again. Second, the receiver creates a replay window only if we echo its cookie in a UDP
    /// packet.
    pub(super) fn send_both_ways(&mut self, path: Path, to: NodeId, packet: Packet) {
        if let Path::Packet(address) = path
            && self.outbox.detours.is_taken(to)
        {
            self.send_packet(address, Some(to), packet.clone());
        }
        self.send(path, Some(to), packet);
    }

    /// Sends a UDP packet. This method never falls back to a stream, even if UDP seems to be
    /// blocked.
    pub(super) fn send_packet(
        &mut self,
        address: SocketAddr,
        to: Option<NodeId>,
        mut packet: Packet,
    ) {
        if packet.echo.is_none() {
            packet.echo = to.and_then(|to| self.proof_for(to));
        }
        if packet.challenge.is_none() && self.asks_for_echo(&packet) {
            packet.challenge = self.outbox.wanted_echo(address);
        }
        self.vouch(Signed::all_in(&packet));
        self.outbox.send_packet(address, &packet, &mut self.rng);
    }

    /// Whether this packet should carry a challenge when it goes to an address that is not
    /// validated yet. A probe needs no challenge, because its ack also validates the address. While
    /// many nodes start, gossip contains no challenge either. In that phase, gossip constantly goes
    /// to new receivers, and each receiver would have to answer with an extra packet.
    fn asks_for_echo(&self, packet: &Packet) -> bool {
        let is_gossip = !packet.rumors.is_empty() && packet.meeting.greeting.is_none();
        let is_spared = is_gossip && self.rumors.gossip.many_start(self.outbox.present);
        !(packet.brief || is_spared)
    }

    /// Returns the cookie that our next packet to this member should echo. With the echo, the
    /// member can accept the packet without sending a challenge. Returns `None` if the member has
    /// no cookie, or already has a replay window for our encryption salt.
    pub(super) fn proof_for(&self, to: NodeId) -> Option<u64> {
        let entry = self.membership.table().get(to)?;
        let cookie = entry.info.cookie;
        (entry.introduced != self.outbox.standing() && cookie != 0).then_some(cookie)
    }

    /// Records that a member has a replay window for our current encryption salt. Call this when
    /// the member has answered one of our packets.
    pub(super) fn introduced_to(&mut self, id: NodeId) {
        let standing = self.outbox.standing();
        self.membership.set_introduced(id, standing);
    }

    // --- streams ---

    fn send_frame(&mut self, stream: StreamId, packet: &Packet) {
        self.vouch(Signed::all_in(packet));
        self.outbox.send_frame(stream, packet);
    }

    /// Asks a member for something that is too large for a packet.
    pub(super) fn ask_by_stream(&mut self, from: NodeId, mut packet: Packet) {
        if let Some(entry) = self.membership.table().get(from) {
            let address = entry.info.address;
            packet.stream = Some(Purpose::Bulk);
            self.open_stream(address, Some(from), packet);
        }
    }

    /// Opens a stream and sends its first frame. Returns `None` if too many streams are
    /// open, or if `first.stream` does not contain a purpose.
    pub(super) fn open_stream(
        &mut self,
        to: SocketAddr,
        peer: Option<NodeId>,
        mut first: Packet,
    ) -> Option<StreamId> {
        let present = self.outbox.present;
        let stream = self.streams.start(present, to, peer, first.stream?)?;
        first.brief = false;
        self.outbox.push(Output::StreamOpen { stream, to });
        self.send_frame(stream, &first);
        Some(stream)
    }

    /// Sends a packet by stream, and keeps the stream open.
    fn send_by_detour(&mut self, to: SocketAddr, peer: NodeId, mut packet: Packet) {
        if let Some(path) = self.streams.detour_to(self.outbox.present, peer) {
            self.send(path, Some(peer), packet);
        } else {
            packet.stream = Some(Purpose::Detour);
            self.open_stream(to, Some(peer), packet);
        }
    }

    pub(super) fn close(&mut self, stream: StreamId) {
        self.entries.handle_stream_end(stream);
        if self.streams.remove(stream).is_some() {
            self.outbox.push(Output::StreamClose { stream });
        }
    }

    pub(super) fn close_all(&mut self, streams: Vec<StreamId>) {
        for stream in streams {
            self.close(stream);
        }
    }

    /// Sends a goodbye message on each of these streams, and closes them. The message tells the
    /// other node that this node has not crashed.
    pub(super) fn say_goodbye(&mut self, streams: Vec<StreamId>) {
        for stream in streams {
            let mut packet = self.outbox.packer.empty();
            packet.stream = Some(Purpose::Goodbye);
            self.outbox.send_frame(stream, &packet);
            self.close(stream);
        }
    }

    /// Closes short-lived streams that have been unused for too long. Then adjusts the idle
    /// streams, so that they lead to the current successors on the ring.
    pub(super) fn tend_streams(&mut self, now: Now) {
        if self.streams.deadline().is_none_or(|at| at > now.mono) {
            return;
        }
        self.close_all(self.streams.expired(now.mono));
        if !self.streams.adjusts_ring(now.mono) || self.leave.is_begun() {
            return;
        }
        let mut successors = successors(self.config.id, self.membership.live());
        successors.extend(self.watched_voters());
        self.say_goodbye(self.streams.surplus(&successors));
        for peer in successors {
            let entry = self.membership.table().get(peer);
            if let Some(address) = entry.map(|entry| entry.info.address)
                && !self.streams.to_successor(peer)
            {
                let mut packet = self.outbox.packer.empty();
                packet.stream = Some(Purpose::Ring);
                self.open_stream(address, Some(peer), packet);
            }
        }
    }

    /// Handles the end of a stream. If an idle stream has closed without a goodbye, checks
    /// whether the member has crashed.
    pub(super) fn handle_stream_end(&mut self, now: Now, id: StreamId, how: EndOfStream) {
        self.entries.handle_stream_end(id);
        self.examinations.handle_stream_end(id, how);
        self.ending.handle_stream_end(id);
        self.drain_ending(now);
        let Some(stream) = self.streams.remove(id) else {
            return;
        };
        if stream.ring && stream.ours {
            self.streams.ring_broken(now.mono, how);
        }
        if self.leave.is_begun() {
            return;
        }
        // Any member can open a stream in the name of a voter, and close it.
        let counts = |peer| stream.ours || !self.watched_voters().any(|voter| voter == peer);
        match (how, stream.peer) {
            (EndOfStream::Closed, Some(peer)) if stream.ring && counts(peer) => {
                self.membership.stream_lost(now, peer, &mut self.rng);
            }
            (EndOfStream::Refused, _) if stream.ours => {
                self.handle_refusal(now, stream.address);
            }
            _ => {}
        }
        self.drain_acts(now);
    }

    // --- acts ---

    /// Performs the actions that a component has requested.
    fn carry_out(&mut self, now: Now, acts: Acts) {
        for act in acts {
            match act {
                Act::Send(path, to, packet) => self.send(path, to, packet),
                Act::AskByStream(from, packet) => self.ask_by_stream(from, packet),
                Act::Spread(Body::Forget(subject))
                    if self.demands_proof() && !self.can_prove(Signed::Forget(subject.id)) => {}
                Act::Spread(body) => self.originate(now, body),
                Act::Tell(event) => self.outbox.tell(event),
                Act::RefuseAhead(origin, timestamp) => {
                    self.refuse_ahead(now, origin, timestamp);
                }
            }
        }
    }

    pub(super) fn drain_events(&mut self, now: Now) {
        let acts = std::mem::take(&mut self.events.acts);
        self.carry_out(now, acts);
    }

    pub(super) fn drain_leading(&mut self, now: Now) {
        let acts = std::mem::take(&mut self.leading.acts);
        if !acts.is_empty() && self.demands_proof() {
            // The voters may have changed.
            self.drop_impostors(now);
            self.streams.view_changed(now.mono);
        }
        self.carry_out(now, acts);
    }

    pub(super) fn drain_member_sync(&mut self, now: Now) {
        let acts = std::mem::take(&mut self.member_sync.acts);
        self.carry_out(now, acts);
    }

    /// Performs the pending actions of `self.ending`. That component checks whether the cluster has
    /// forgotten this node's id.
    pub(super) fn drain_ending(&mut self, now: Now) {
        while let Some(act) = self.ending.acts.pop_front() {
            match act {
                ending::Act::Ask(address) if address == self.config.address => {}
                ending::Act::Ask(address) => {
                    let mut packet = self.outbox.packer.empty();
                    packet.probe.ping = Some(self.rng.next_u32());
                    packet.stream = Some(Purpose::Probe);
                    let stream = self.open_stream(address, None, packet);
                    self.ending.handle_opened(address, stream);
                }
                ending::Act::Close(stream) => self.close(stream),
                ending::Act::End => {
                    let id = self.config.id;
                    self.outbox.tell(Event::Fatal(Fatal::Forgotten { id }));
                }
                ending::Act::Deny { from, denied } => {
                    self.refuse(now.mono, Refusal::NotForgotten { from, denied });
                }
            }
        }
    }

    // --- the record ---

    pub(super) fn persist(&mut self, urgent: bool) {
        self.outbox.persist_at = None;
        let record = self.to_keep(urgent);
        self.outbox.push(Output::Persist(record));
    }

    /// Schedules a write of this node's persistent state to the disk, within a few seconds.
    pub(super) fn persist_soon(&mut self, now: Mono) {
        let at = now + PERSIST_INTERVAL;
        self.outbox.persist_at.get_or_insert(at);
    }
}
