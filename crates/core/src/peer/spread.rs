//! Spread: sends, receives, forwards and pulls rumors.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::Peer;
use super::rumors::{group, ungroup};
use crate::clock::Now;
use crate::entries::Moment;
use crate::gossip::What;
use crate::id::NodeId;
use crate::membership::{Cause, Change, Heard, corrects};
use crate::types::{MemberState, Refusal};
use crate::wire::{Body, MemberRecord, Packet, Path, Rumor, RumorId, RumorIds, Signed, Subject};

/// Maximum size in bytes of one rumor id in a list. Ids with the same `origin` and `run` are
/// encoded together, and need less space.
const ID_BYTES: usize = 52;

impl Peer {
    /// Creates a rumor, and starts to spread it.
    pub(super) fn originate(&mut self, now: Now, body: Body) {
        let rumor = self.rumors.originate(body);
        // Sign now, because newer news may have replaced this news when the rumor is sent.
        self.vouch(Signed::of_rumor(&rumor.body));
        self.outbox.counters.rumors_originated += 1;
        self.membership.set_messages(rumor.id.counter);
        let concerns_all = matches!(
            rumor.body,
            Body::Alive(_) | Body::Failed(_) | Body::Crashed(_) | Body::Left(_)
        );
        if concerns_all && self.discovery.beacons_work() {
            let mut packet = self.outbox.packer.empty();
            packet.rumors.push(rumor.clone());
            self.outbox.send_multicast(&packet, &mut self.rng);
        }
        self.rumors.gossip.spread(now.mono, rumor, None);
    }

    /// Handles a received rumor, and forwards it if it is new.
    pub(super) fn handle_rumor(&mut self, now: Now, path: Path, from: NodeId, rumor: &Rumor) {
        let id = rumor.id;
        if self.rumors.is_own(id) {
            return;
        }
        // If a leaving node has sent its `Left` rumor directly to us, confirm the rumor.
        // That node waits for such confirmations.
        if matches!(rumor.body, Body::Left(_))
            && from == id.origin
            && !matches!(path, Path::Multicast(_))
        {
            let mut packet = self.outbox.packer.empty();
            packet.gossip.confirmed = group([(id, false)]);
            self.send(path, Some(from), packet);
        }
        let is_new = self.rumors.gossip.receive(id, from);
        if !is_new && self.is_proven_news(now, rumor) {
            self.rumors.gossip.discard(id);
        } else if !is_new {
            self.outbox.counters.rumors_duplicate += 1;
            // After a long partition, this node may have dropped a live member from its list. That
            // member might not send a newer `Alive` rumor. So apply this duplicate rumor, which
            // adds the member again. The same holds if our clock was wrong when the rumor first came.
            if let Body::Alive(info) = &rumor.body
                && self.membership.table().get(info.id).is_none_or(|listed| {
                    let held = listed.info.incarnation;
                    !listed.is_live()
                        && (info.incarnation > held || corrects(now, info.incarnation, held))
                })
            {
                self.believe(now, path, from, rumor);
                self.drain_acts(now);
            }
            return;
        }
        self.outbox.counters.rumors_new += 1;
        self.membership.counted(id.origin, id.run, id.counter);
        let heard = self.believe(now, path, from, rumor);
        self.drain_acts(now);
        let arrival = matches!(rumor.body, Body::Alive(_));
        let newcomer = &mut self.member_sync.newcomer;
        if heard == Heard::News && !(arrival && newcomer.leaves_out_arrival(now.mono)) {
            let rumor = rumor.clone();
            self.rumors.gossip.spread(now.mono, rumor, Some(from));
        }
    }

    fn believe(&mut self, now: Now, path: Path, from: NodeId, rumor: &Rumor) -> Heard {
        let by = rumor.id.origin;
        match &rumor.body {
            Body::Alive(info) => {
                let heard = self.membership.hear_alive(now, info.clone(), &mut self.rng);
                self.object(now, heard, info.id, info.incarnation.0, info.address);
                heard
            }
            Body::Suspect(subjects) => {
                let mut news = Heard::Old;
                for subject in subjects {
                    if self.membership.hear_suspect(now, *subject, by) == Heard::News {
                        news = Heard::News;
                        self.look_if_neighbour(now, *subject);
                    }
                }
                news
            }
            Body::Failed(subjects) | Body::Crashed(subjects) => {
                let cause = match rumor.body {
                    Body::Crashed(_) => Cause::Crash,
                    _ => Cause::Silence,
                };
                let mut news = Heard::Old;
                for subject in subjects {
                    let (members, rng) = (&mut self.membership, &mut self.rng);
                    if members.hear_verdict(now, *subject, by, cause, rng) == Heard::News {
                        news = Heard::News;
                    }
                }
                news
            }
            Body::Left(subject) => self.membership.hear_left(now, *subject),
            // The rumor says that our own id was forgotten. Check whether that is true. This node
            // need not forward the rumor, because the other nodes forward it.
            Body::Forget(subject) if subject.id == self.config.id => {
                self.handle_own_end(now, path);
                Heard::Old
            }
            Body::Forget(subject) => {
                let heard = self.handle_forget(subject.id);
                if heard == Heard::News {
                    self.persist(true);
                }
                heard
            }
            Body::Event(event) => {
                let gate = self.entries.gate_mut();
                let is_news = self.events.handle_rumor(now, gate, event);
                self.drain_events(now);
                news_if(is_news)
            }
            Body::Entries(news) => {
                let members = &self.membership;
                let at = Moment { now, members };
                let is_news = self.entries.handle_rumor(at, from, rumor, news);
                self.drain_entries(now);
                news_if(is_news)
            }
            Body::Leader(news) => {
                let is_news = self.leading.handle_news(now.mono, news);
                self.drain_leading(now);
                news_if(is_news)
            }
        }
    }

    /// Handles a member record that has arrived in a reconciliation.
    pub(super) fn handle_record(&mut self, now: Now, by: NodeId, record: MemberRecord) {
        let (info, state) = (record.info.clone(), record.state);
        let subject = Subject {
            id: info.id,
            incarnation: info.incarnation,
        };
        let unknown = self.membership.table().get(info.id).is_none();
        let live = matches!(state, MemberState::Alive | MemberState::Suspect);
        let heard = self.membership.hear_record(now, record, by, &mut self.rng);
        self.object(now, heard, info.id, info.incarnation.0, info.address);
        self.drain_acts(now);
        if unknown && live && heard == Heard::News {
            let known = self.membership.live().len();
            self.member_sync.named(now.mono, known);
            self.rumors.gossip.named(now, info.incarnation);
        }
        if unknown && !live && info.id != self.config.id && !self.membership.is_forgotten(info.id) {
            // We do not know this member, and the sender reports that it has failed or left. Send a
            // hello to the member, because it may still be running.
            self.greet_back(info.address);
        } else if heard == Heard::News && !live && self.membership.is_live(info.id) {
            // The received record has changed the member's state to *suspect*. Start a rumor, so
            // that the member learns of the suspicion.
            self.originate(now, Body::Suspect(vec![subject]));
        }
    }

    /// Handles a rumor or member record that this node has refused. If `incarnation` is too far
    /// ahead of the clock, reports the refusal to the application. If `id` was forgotten, informs
    /// the node with that id.
    fn object(&mut self, now: Now, heard: Heard, id: NodeId, incarnation: u64, from: SocketAddr) {
        match heard {
            Heard::Ahead => {
                let refusal = Refusal::ClockAhead {
                    id,
                    from,
                    incarnation,
                };
                self.refuse(now.mono, refusal);
            }
            Heard::Forgotten => {
                self.send_forgotten(Path::Packet(from), id);
            }
            Heard::News | Heard::Old => {}
        }
    }

    /// If this node is a neighbour of the suspect on the gossip rings, it
    /// probes the suspect at once.
    fn look_if_neighbour(&mut self, now: Now, subject: Subject) {
        self.look_around();
        let live = self.membership.live();
        if self.rumors.gossip.is_neighbour(subject.id, live) {
            self.membership.look_at(now, subject.id, &mut self.rng);
        }
    }

    /// Handles the ids of rumors that a peer has announced. Requests (pulls) the rumors
    /// that this node lacks.
    pub(super) fn handle_ids(&mut self, now: Now, path: Path, from: NodeId, lists: &[RumorIds]) {
        let mut pull = Vec::new();
        let mut pull_by_stream = Vec::new();
        let wait = self.membership.answer_within(from);
        for (id, large) in ungroup(lists) {
            let wait = (!large).then_some(wait);
            if self.rumors.gossip.wants(now.mono, id, from, wait) {
                self.outbox.counters.rumors_pulled += 1;
                if large {
                    pull_by_stream.push((id, false));
                } else {
                    pull.push(id);
                }
            } else {
                self.rumors.gossip.had(id, from);
            }
        }
        self.pull(path, from, &pull);
        // Limit the request to the number of rumor ids that fit into one packet. The peer will
        // announce the other ids again.
        pull_by_stream.truncate(self.outbox.packer.room.in_packet() / ID_BYTES);
        if !pull_by_stream.is_empty() {
            let mut packet = self.outbox.packer.empty();
            packet.gossip.pull = group(pull_by_stream);
            self.ask_by_stream(from, packet);
        }
    }

    fn pull(&mut self, path: Path, from: NodeId, ids: &[RumorId]) {
        for some in ids.chunks(self.outbox.packer.room.on(path) / ID_BYTES) {
            let mut packet = self.outbox.packer.empty();
            packet.gossip.pull = group(some.iter().map(|id| (*id, false)));
            self.send(path, Some(from), packet);
        }
    }

    /// Sends the rumors that a peer has requested by their ids.
    pub(super) fn answer_pull(&mut self, now: Now, path: Path, from: NodeId, lists: &[RumorIds]) {
        // Send each rumor once, even if the peer has requested it several times.
        let ids: BTreeSet<RumorId> = ungroup(lists).map(|(id, _)| id).collect();
        let shares = self.shares_with(now, from);
        let rumors: Vec<Rumor> = ids
            .into_iter()
            .filter_map(|id| self.rumors.gossip.get(id))
            .filter(|rumor| shares || !is_of_entries(rumor))
            .cloned()
            .collect();
        if !rumors.is_empty() {
            self.send_rumors(path, from, rumors);
        }
    }

    /// Sends stored rumors to the node `to`.
    fn send_rumors(&mut self, path: Path, to: NodeId, rumors: Vec<Rumor>) {
        self.outbox.counters.rumors_sent += rumors.len() as u64;
        let (packer, gossip) = (&self.outbox.packer, &self.rumors.gossip);
        // Use the length that the gossip component has stored. To compute the length again, we
        // would have to encode the rumor.
        let len = |rumor: &Rumor| {
            gossip.bytes_of(rumor.id) + packer.proof_len(Signed::of_rumor(&rumor.body))
        };
        let put = |packet: &mut Packet, rumor| packet.rumors.push(rumor);
        let packets = packer.list(path, packer.empty(), rumors, len, put);
        for packet in packets {
            self.send(path, Some(to), packet);
        }
    }

    /// Tells the gossip component which members have joined and which are gone.
    fn look_around(&mut self) {
        for change in self.membership.take_changes() {
            match change {
                Change::Joined(id) => self.rumors.gossip.joined(id),
                Change::Gone(id) => self.rumors.gossip.gone(id),
            }
        }
    }

    /// Sends all gossip that is due: rumors, announcements of rumor ids, and requests for missed
    /// rumors.
    pub(super) fn deliver_rumors(&mut self, now: Now) {
        self.look_around();
        let deliveries = self.rumors.gossip.on_time(now.mono, self.membership.live());
        for delivery in deliveries {
            let Some(entry) = self.membership.table().get(delivery.to) else {
                continue;
            };
            let path = Path::Packet(entry.info.address);
            let room = self.outbox.packer.room.in_packet();
            if delivery.what == What::Pull {
                self.pull(path, delivery.to, &delivery.rumors);
                continue;
            }
            let mut delivery = delivery;
            if !self.shares_with(now, delivery.to) {
                let rumors = |id: &RumorId| self.rumors.gossip.get(*id);
                let meant = |id: &RumorId| !rumors(id).is_some_and(is_of_entries);
                delivery.rumors.retain(meant);
            }
            let (full, mut by_id): (Vec<RumorId>, Vec<RumorId>) =
                delivery.rumors.into_iter().partition(|id| {
                    delivery.what == What::Full && self.rumors.gossip.bytes_of(*id) <= room
                });
            if !full.is_empty() {
                let rumors: Vec<Rumor> = full
                    .iter()
                    .filter_map(|id| self.rumors.gossip.get(*id).cloned())
                    .collect();
                self.send_rumors(path, delivery.to, rumors);
            }
            by_id.sort_unstable();
            self.outbox.counters.rumor_ids_sent += by_id.len() as u64;
            for ids in by_id.chunks(room / ID_BYTES) {
                let ids = ids
                    .iter()
                    .map(|id| (*id, self.rumors.gossip.bytes_of(*id) > room));
                let mut packet = self.outbox.packer.empty();
                packet.gossip.ids = group(ids);
                self.send(path, Some(delivery.to), packet);
            }
        }
    }
}

/// Whether this rumor carries shared entries. Such a rumor goes only to nodes
/// that exchange entries with this node.
fn is_of_entries(rumor: &Rumor) -> bool {
    matches!(rumor.body, Body::Entries(_))
}

fn news_if(is_news: bool) -> Heard {
    if is_news { Heard::News } else { Heard::Old }
}
