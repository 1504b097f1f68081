//! Packet: passes each section of a packet to the component that handles it.

use super::Peer;
use super::contact::WELCOME_MEMBERS;
use super::forgetting::{self, Compared};
use super::member_sync::{Held, records};
use super::rumors::ungroup;
use super::signatures::Offer;
use crate::bugs::Bug;
use crate::clock::Now;
use crate::entries::{Moment, Source};
use crate::id::{Incarnation, NodeId};
use crate::membership::Heard;
use crate::types::{Event, MemberState, Unsigned};
use crate::wire::{Body, CLOCK_EVERY, Greeting, MemberRecord, Packet, Path, Signed, section};

/// Number of members that the answer to a hello does not list: the sender and the receiver.
const UNNAMED: usize = 2;
/// The largest number of members that a new node knows after the first answer to its hello.
const KNOWS_MANY: usize = WELCOME_MEMBERS + UNNAMED;
/// If this node knows more than `FAR_MORE` times as many members as a peer, it assumes that the
/// peer has just started. This node then waits for the peer to start comparing the member lists. At
/// a lower ratio, the peer might belong to a separate part of the cluster. Such a peer would not
/// start the comparison at once.
const FAR_MORE: usize = 3;

/// The sender of a packet, classified by its id.
#[derive(Clone, Copy)]
enum Author {
    Ourselves,
    /// An operator has removed this id permanently.
    Forgotten,
    Another,
}

impl Peer {
    /// Handles a packet that has passed the checks against replays and forged addresses.
    pub(super) fn handle_packet(
        &mut self,
        now: Now,
        path: Path,
        packet: &mut Packet,
        mut offer: Offer,
    ) {
        let from = packet.from;
        if let Some(cookie) = packet.challenge {
            self.handle_challenge(now, path, from, cookie);
        }
        self.handle_examination(now, path, packet);
        if self.examinations.examiner {
            return self.handle_as_examiner(path, packet);
        }
        let own_end = packet.meeting.forgotten.filter(|id| *id == self.config.id);
        match self.author(from) {
            // Do not answer this packet. Otherwise two nodes that have forgotten each other would
            // answer each other forever.
            Author::Forgotten if packet.meeting.forgotten.is_some() => {}
            Author::Forgotten => self.send_forgotten(path, from),
            // An answer to the rest of this packet would only bring the same claim again.
            _ if !self.passes(now, path, own_end.map(Signed::Forget), &mut offer) => {}
            Author::Ourselves => self.handle_own_id(now, path, packet, &mut offer),
            Author::Another => self.handle_sections(now, path, packet, &mut offer),
        }
        if offer.forged {
            self.refuse_unsigned(now, Unsigned::Signature, path.address());
        }
    }

    fn author(&self, from: NodeId) -> Author {
        if from == self.config.id {
            Author::Ourselves
        } else if self.membership.is_forgotten(from) {
            Author::Forgotten
        } else {
            Author::Another
        }
    }

    /// Handles a packet whose sender has our own id. The sender is a copy of this node,
    /// or the packet is our own multicast.
    fn handle_own_id(&mut self, now: Now, path: Path, packet: &mut Packet, offer: &mut Offer) {
        let from = packet.from;
        for rumor in std::mem::take(&mut packet.rumors) {
            if let Body::Alive(info) = rumor.body
                && self.passes(now, path, Some(Signed::Member(&info)), offer)
            {
                self.membership.hear_alive(now, info, &mut self.rng);
            }
        }
        if let Some(seq) = packet.probe.ack {
            let by_packet = matches!(path, Path::Packet(_));
            self.membership.hear_since(packet.probe.clock);
            self.membership
                .hear_ack(now, seq, from, by_packet, &mut self.rng);
        } else if let Some(seq) = packet.probe.ping
            && path.address() != self.config.address
        {
            let answer = self.answer_to_ping(now, from, seq, packet.brief);
            self.send_both_ways(path, from, answer);
        }
        self.drain_acts(now);
    }

    /// Handles a packet from another node, section by section.
    fn handle_sections(&mut self, now: Now, path: Path, packet: &mut Packet, offer: &mut Offer) {
        let from = packet.from;
        let source = match path {
            Path::Packet(source) => Some(source),
            Path::Stream(..) | Path::Multicast(_) => None,
        };
        self.membership.heard(now, from, source);
        let incarnation = self.membership.myself().incarnation;
        let greets = packet.meeting.greeting.is_some() || !packet.rumors.is_empty();
        self.handle_news(now, path, packet, offer);
        if let Path::Multicast(_) = path {
            return self.drain_acts(now);
        }
        if let Some(wall_ms) = packet.probe.clock
            && self.membership.hear_clock(now, wall_ms)
        {
            self.drain_acts(now);
            // The sender may not be a member, and would then miss the rumor.
            if let Some(source) = source {
                self.greet_back(source);
            }
        }
        self.handle_meeting(now, path, from, &packet.meeting);
        self.handle_probe(now, path, packet);
        self.answer_pull(now, path, from, &packet.gossip.pull);
        let confirmed = ungroup(&packet.gossip.confirmed).map(|(id, _)| id);
        self.leave.handle_confirmed(from, confirmed);
        if let (Some(purpose), Some(stream)) = (packet.stream, path.stream()) {
            self.streams.spoken(stream, from, purpose);
        }
        packet
            .leader
            .take_if(|news| !self.passes(now, path, Some(Signed::Leader(news)), offer));
        self.handle_leader(now, path, packet);
        self.handle_forgotten_ids(now, path, packet, offer);
        self.handle_reconciliation(now, path, packet);
        if packet.meeting.forgotten == Some(self.config.id) {
            // Send no correction. The sender would answer each correction with the same claim, so
            // the two nodes would exchange packets without a pause.
            return self.handle_own_end(now, path);
        }
        let members = &self.membership;
        self.entries
            .handle_acks(Moment { now, members }, from, &packet.entries);
        self.drain_entries(now);
        let quiet = greets || packet.probe.ping.is_none();
        self.correct(path, from, &packet.members.records, incarnation, quiet);
        let source = Source {
            from,
            path,
            asks: self.asks_on(path),
        };
        let said = std::mem::take(&mut packet.entries);
        let members = &self.membership;
        self.entries
            .handle_section(Moment { now, members }, source, said);
        self.drain_entries(now);
        self.handle_digest(now, packet);
    }

    /// Handles the rumors, member records and events in `packet`.
    fn handle_news(&mut self, now: Now, path: Path, packet: &mut Packet, offer: &mut Offer) {
        let from = packet.from;
        for rumor in &packet.rumors {
            if self.passes(now, path, Signed::of_rumor(&rumor.body), offer) {
                self.handle_rumor(now, path, from, rumor);
            }
        }
        self.handle_ids(now, path, from, &packet.gossip.ids);
        for record in &packet.members.records {
            if self.passes(now, path, Signed::of_record(record), offer) {
                self.handle_record(now, from, record.clone());
            }
        }
        for event in std::mem::take(&mut packet.events.records) {
            let gate = self.entries.gate_mut();
            self.events.handle_old(now, gate, event);
            self.drain_events(now);
        }
    }

    fn handle_meeting(&mut self, now: Now, path: Path, from: NodeId, said: &section::Meeting) {
        match said.greeting {
            Some(Greeting::Hello) => self.welcome(now, path, from),
            Some(Greeting::Welcome) => {
                self.introduced_to(from);
                self.answered_by_stream(path, from);
            }
            None => {}
        }
        if let Some(seen) = said.seen {
            let (present, advertised) = (self.outbox.present, self.config.address);
            let whereabouts = &mut self.outbox.whereabouts;
            if whereabouts.is_mismatch(present, advertised, seen) {
                self.outbox
                    .tell(Event::AddressMismatch { advertised, seen });
            }
        }
    }

    fn handle_probe(&mut self, now: Now, path: Path, packet: &Packet) {
        let (from, said) = (packet.from, &packet.probe);
        if let Some(seq) = said.ping {
            let mut answer = self.answer_to_ping(now, from, seq, packet.brief);
            if packet
                .digest
                .is_some_and(|theirs| answer.digest != Some(theirs))
            {
                // The digests differ, so the other node will soon ask for data. Send a challenge
                // now, so that the other node's address is validated before that request arrives.
                answer.challenge = self.outbox.wanted_echo(path.address());
            }
            if self.is_wronged(&packet.members.records) {
                answer.members.records = records(&self.membership, &[self.config.id]);
            }
            // If we suspect the sender, include the suspicion in this ack. Other packets
            // might not reach the sender's listed address.
            let accused = self.membership.accused(from);
            answer.members.records.extend(accused);
            self.send_both_ways(path, from, answer);
        }
        if let Some(seq) = said.ack {
            self.handle_ack(now, path, from, seq, said.clock);
        }
        if let Some(seq) = said.nack {
            self.membership.hear_nack(seq);
        }
        let (membership, rng) = (&mut self.membership, &mut self.rng);
        if let Some(relay) = said.relay {
            membership.relay_for(now, from, relay.seq, relay.target, relay.address, rng);
        }
        if let Some(confirm) = said.confirm {
            membership.confirm_for(now, from, confirm.seq, confirm.subject, rng);
        }
        if let Some(report) = said.report {
            membership.hear_report(now, report.seq, from, report.verdict, rng);
        }
        self.drain_acts(now);
    }

    fn handle_ack(&mut self, now: Now, path: Path, from: NodeId, seq: u32, clock: Option<u64>) {
        let by_packet = matches!(path, Path::Packet(_));
        if by_packet {
            self.introduced_to(from);
            if self.outbox.detours.answered_by_packet(from) {
                self.tell_path(from, true);
            }
        }
        self.answered_by_stream(path, from);
        let answers = self
            .membership
            .hear_ack(now, seq, from, by_packet, &mut self.rng);
        self.ending.handle_ack(path);
        self.drain_ending(now);
        if let Some(wall_ms) = clock.filter(|_| answers) {
            self.entries.gate_mut().handle_clock(now, from, wall_ms);
        }
        if let Some(stream) = path
            .stream()
            .filter(|stream| self.streams.is_probe(*stream))
        {
            self.close(stream);
        }
    }

    /// Called for each answer to a probe. An answer on a stream that this node has opened suggests
    /// that UDP packets do not reach the member `from`.
    fn answered_by_stream(&mut self, path: Path, from: NodeId) {
        let ours = path.stream().is_some_and(|it| self.streams.is_ours(it));
        let present = self.outbox.present;
        if ours
            && self.membership.is_live(from)
            && self.outbox.detours.answered_by_stream(present, from)
        {
            self.tell_path(from, false);
        }
    }

    fn tell_path(&mut self, id: NodeId, udp: bool) {
        if let Some(member) = self.membership.snapshot(id) {
            self.outbox.tell(Event::PathChanged { member, udp });
        }
    }

    // --- comparisons ---

    /// Handles the news about the leader in `packet`. If the sender does not know our news, answers
    /// with our news.
    fn handle_leader(&mut self, now: Now, path: Path, packet: &Packet) {
        let leaves = self.leave.is_begun();
        if let Some(theirs) = &packet.leader {
            let is_news = self.leading.handle_news(now.mono, theirs);
            self.drain_leading(now);
            if is_news {
                // This news did not come as a rumor, so other nodes might not know it yet. Spread
                // the news as a rumor.
                if !leaves && !self.member_sync.newcomer.is_active() {
                    self.originate(now, Body::Leader(theirs.clone()));
                }
                return;
            }
        }
        if let Some(ours) = self.leading.lacked_by(packet)
            && !leaves
            && self.membership.is_live(packet.from)
        {
            let mut answer = self.outbox.packer.empty();
            answer.leader = Some(ours.clone());
            self.send(path, Some(packet.from), answer);
        }
    }

    /// Compares the sender's forgotten ids with ours. This method also runs if the sender has no
    /// forgotten ids.
    fn handle_forgotten_ids(&mut self, now: Now, path: Path, packet: &Packet, offer: &mut Offer) {
        let (from, said) = (packet.from, &packet.members);
        if self.leave.is_begun() || !self.membership.is_live(from) {
            return;
        }
        let forgotten = self.membership.forgotten();
        let compared = forgetting::compare(forgotten, said, &self.outbox.packer, path);
        let Some(Compared { told, answers }) = compared else {
            return;
        };
        for id in self.proven_forgets(now, path, packet, told, offer) {
            if id == self.config.id {
                self.handle_own_end(now, path);
            } else if self.handle_forget(id) == Heard::News {
                // The id need not be persisted at once. If this node stops before the
                // write, it learns the id again from a peer.
                self.persist_soon(now.mono);
                self.drain_acts(now);
            }
        }
        for answer in answers {
            self.send(path, Some(from), answer);
        }
    }

    /// Handles a peer's report that an operator has removed this id permanently.
    pub(super) fn handle_forget(&mut self, id: NodeId) -> Heard {
        let heard = self.membership.hear_forget(id);
        if heard == Heard::News {
            // Discovery may still search for this id, even if the id is no longer in the
            // member list. Stop that search.
            self.discovery.unmeet(id);
        }
        heard
    }

    /// Handles another node's claim that our own id was forgotten. This node checks the claim with
    /// other nodes before it stops, unless the claim had to be signed to get here.
    pub(super) fn handle_own_end(&mut self, now: Now, path: Path) {
        if self.demands_proof() || self.config.bugs().has(Bug::GullibleEnd) {
            self.ending.end();
        } else {
            let (members, rng) = (&self.membership, &mut self.rng);
            self.ending.handle_forgotten(now.mono, path, members, rng);
        }
        self.drain_ending(now);
    }

    /// Handles the messages of a reconciliation of members or events.
    fn handle_reconciliation(&mut self, now: Now, path: Path, packet: &Packet) {
        let from = packet.from;
        // Without a cluster key, any host can pass the address validation and send a request. So in
        // that case, answer only nodes that are in the member list.
        let member = self.outbox.seal.keyed() || self.membership.table().get(from).is_some();
        if self.leave.is_begun() || !member {
            return;
        }
        let held = Held {
            membership: &self.membership,
            events: self.events.log(),
            leading: &self.leading,
            packer: &self.outbox.packer,
        };
        self.member_sync
            .handle_packet(held, now, path, from, packet);
        self.drain_member_sync(now);
    }

    /// Handles the digest in `packet`. A digest is a hash of the sender's data, and shows whether
    /// the two nodes need to reconcile.
    fn handle_digest(&mut self, now: Now, packet: &Packet) {
        let (from, probe) = (packet.from, &packet.probe);
        let Some(theirs) = packet.digest else {
            return;
        };
        let deaf = self.config.bugs().has(Bug::DeafDigest);
        if self.leave.is_begun() || !self.membership.is_live(from) || deaf {
            return;
        }
        let seq = probe.ping.or(probe.ack).unwrap_or(0);
        let equal = theirs == self.digest(seq);
        let members = &self.membership;
        self.entries
            .handle_digest(Moment { now, members }, from, equal);
        self.drain_entries(now);
        // If both nodes started the reconciliation, both would send the same members. A `Welcome`
        // is the answer to our hello. We assume that its sender has just started if we know many
        // members, or far more members than the `Welcome` lists. In that case, the sender starts
        // the reconciliation.
        let knows = packet.members.records.len() + UNNAMED;
        let greeted = packet.meeting.greeting == Some(Greeting::Welcome)
            && self.member_sync.newcomer.is_active()
            && self.membership.live().len() > KNOWS_MANY.min(knows * FAR_MORE);
        let asks = probe.ping.is_some() || greeted;
        let (wave, known) = (
            self.rumors.gossip.wave(now.mono),
            self.membership.live().len(),
        );
        let sync = &mut self.member_sync;
        if sync.handle_digest(now.mono, from, equal, seq, asks)
            && !sync.leaves_to_gossip(now.mono, wave, known)
        {
            self.reconcile_with(now, from);
        }
    }

    /// Starts a reconciliation, which compares all data of this node with the data of the member
    /// `with`.
    fn reconcile_with(&mut self, now: Now, with: NodeId) {
        self.outbox.counters.reconciliations += 1;
        let held = Held {
            membership: &self.membership,
            events: self.events.log(),
            leading: &self.leading,
            packer: &self.outbox.packer,
        };
        self.member_sync.open(held, now.mono, with);
        self.drain_member_sync(now);
        let members = &self.membership;
        self.entries.compare_with(Moment { now, members }, with);
        self.drain_entries(now);
    }

    // --- answers ---

    /// Builds the ack for a probe. The sender might expect another node, which had our address
    /// before. The ack contains our id, so the sender learns which node uses the address now.
    pub(super) fn answer_to_ping(&self, now: Now, from: NodeId, seq: u32, brief: bool) -> Packet {
        let mut answer = self.outbox.packer.empty();
        // A brief packet contains only half of the sender's id. If the probe was brief, its sender
        // already knows our whole id, so the answer can be brief, too.
        answer.brief = brief;
        answer.probe.ack = Some(seq);
        answer.digest = Some(self.digest(seq));
        // Only some acks contain the wall clock. The random sequence number of the probe
        // decides which acks contain it.
        answer.probe.clock = seq.is_multiple_of(CLOCK_EVERY).then_some(now.wall_ms);
        if from == self.config.id {
            answer.probe.clock = Some(self.membership.since_ms());
        }
        answer
    }

    /// Whether these records contain a suspicion of this node that it has already refuted.
    fn is_wronged(&self, members: &[MemberRecord]) -> bool {
        let myself = self.membership.myself();
        members.iter().any(|record| {
            let doubted = record.state == MemberState::Suspect;
            doubted && record.info.id == myself.id && record.info.incarnation < myself.incarnation
        })
    }

    /// Answers a challenge by echoing its cookie, which proves that our packets are not replays. A
    /// challenge means that the peer has dropped one of our packets. If the peer is not a live
    /// member, the dropped packet was probably a hello, so the answer repeats the hello.
    pub(super) fn answer_challenge(&mut self, path: Path, from: NodeId, cookie: u64) {
        self.membership.set_introduced(from, 0);
        let mut answer = self.outbox.packer.empty();
        answer.echo = Some(cookie);
        let unwanted = self.leave.is_begun() || self.membership.is_forgotten(from);
        let stranger = from == self.config.id || !self.membership.is_live(from);
        // If the sender's address is not validated yet, send only the echoed cookie.
        if !unwanted && !self.examinations.examiner && !self.outbox.reach.is_limited() {
            if stranger {
                answer.meeting.greeting = Some(Greeting::Hello);
                answer.digest = Some(self.digest(0));
            }
            // Without a cluster key, a challenge from a member can mean that the member does not
            // know this node. So send our record.
            if stranger || !self.outbox.seal.keyed() {
                answer.rumors.push(self.rumors.my_alive());
            }
        }
        self.send_both_ways(path, from, answer);
    }

    /// Tells the node at this address that its id was removed permanently.
    pub(super) fn send_forgotten(&mut self, path: Path, id: NodeId) {
        let mut packet = self.outbox.packer.empty();
        packet.meeting.forgotten = Some(id);
        self.send(path, None, packet);
    }

    /// Sends a correction to the sender if:
    /// - the sender considers this node failed,
    /// - this node considers the sender failed, or
    /// - this node does not know the sender.
    ///
    /// `incarnation` is our incarnation before this packet was handled.
    fn correct(
        &mut self,
        path: Path,
        from: NodeId,
        told: &[MemberRecord],
        incarnation: Incarnation,
        quiet: bool,
    ) {
        let myself = self.membership.myself();
        let dead = |record: &MemberRecord| record.state == MemberState::Failed;
        if !told.iter().any(|it| it.info.id == myself.id && dead(it)) {
            self.correct_itself(path, from, quiet);
        } else if myself.incarnation > incarnation {
            // The sender considers this node failed, and this node has just refuted that. But the
            // refutation goes only to members that are alive in our view, and the sender might not
            // be one of them. So greet the sender. Otherwise two sides that consider each other
            // failed could stay separate for a long time.
            self.greet_back(path.address());
        }
    }

    /// If the sender is not in the member list, sends it a hello. If the member list shows the
    /// sender as failed, sends it that record.
    fn correct_itself(&mut self, path: Path, from: NodeId, quiet: bool) {
        let Path::Packet(_) = path else {
            return;
        };
        match self.membership.table().get(from) {
            None if !quiet => self.greet_back(path.address()),
            Some(entry) if entry.state == MemberState::Failed && !self.leave.is_begun() => {
                let mut packet = self.outbox.packer.empty();
                packet.members.records.push(MemberRecord {
                    info: entry.info.clone(),
                    state: entry.state,
                });
                self.send(path, Some(from), packet);
            }
            _ => {}
        }
    }
}
