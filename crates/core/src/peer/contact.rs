//! Contact: how two nodes meet. A node announces its address in *beacons*. Another node sends a
//! *hello* to this address, and receives a *welcome* as the answer.

use std::net::SocketAddr;

use super::Peer;
use super::examine::CALL;
use super::member_sync::records;
use crate::clock::Now;
use crate::discovery::{Call, Sighting};
use crate::id::NodeId;
use crate::seal::Channel;
use crate::types::Output;
use crate::wire::{Beacon, Greeting, MemberRecord, Packet, Path, Purpose};

/// Maximum number of member records in a *welcome*, which is the answer to a hello. The receiver
/// can find the rest of the cluster through these members.
pub(super) const WELCOME_MEMBERS: usize = 24;

impl Peer {
    /// Runs the discovery tasks that are due.
    pub(super) fn discover(&mut self, now: Now) {
        if self.leave.is_begun() || self.examinations.examiner {
            return;
        }
        let table = self.membership.table();
        let lives = |address| table.live_at(address).is_some();
        let (departures, alive) = (table.departures(), table.live().len());
        let discovery = &mut self.discovery;
        for call in discovery.on_time(now.mono, departures, alive, lives, &mut self.rng) {
            match call {
                Call::Beacon => self.send_beacon(None, None),
                Call::Greet(address) => self.greet(address),
                Call::GreetByStream(address) => self.greet_by_stream(address),
                Call::Compare(id) => {
                    self.compare_with(id);
                }
            }
        }
    }

    /// Sends a beacon by multicast and broadcast. The arguments are ids of connectivity tests
    /// (`dui doctor`). `examination` identifies this node's test, and `examined` identifies another
    /// node's test.
    pub(super) fn send_beacon(&mut self, examination: Option<u64>, examined: Option<u64>) {
        // A beacon of an examiner (a `dui doctor` process) always contains an examination id.
        // Without the id, other examiners would mistake this examiner for a node. They would try to
        // reach it after it has exited.
        let examination = examination.or(self.examinations.examiner.then_some(CALL));
        let myself = self.membership.myself();
        let beacon = Beacon {
            id: myself.id,
            name: myself.name.clone(),
            address: myself.address,
            role: myself.role,
            messages: self.rumors.messages(),
            view: self.membership.table().fingerprint(),
            examination,
            examined,
        };
        let plain = beacon.encode(&self.config.cluster);
        let bytes = self
            .outbox
            .seal
            .seal(Channel::Beacon, &plain, &mut self.rng);
        self.outbox.counters.beacons_sent += 1;
        self.outbox.push(Output::Beacon { bytes });
    }

    /// Handles a beacon of this cluster. A beacon is only a hint for discovery, and does
    /// not change the member list.
    pub(super) fn handle_beacon(&mut self, now: Now, beacon: Beacon, provider: &'static str) {
        self.examinations.handle_beacon(now.mono, &beacon, provider);
        if self.examinations.examiner {
            // Record the sender's address only if the sender is a node. Ignore other `dui doctor`
            // processes, because they exit soon.
            if beacon.examination.is_none() {
                self.examinations.overhear(beacon.address);
            }
            return;
        }
        if beacon.id == self.config.id {
            // The beacon has our id. It comes from this node, or from a node with a copy of our
            // data directory. Send a hello, so that this node and its copy detect each other.
            return self.greet_back(beacon.address);
        }
        if self.leave.is_begun() {
            return;
        }
        let table = self.membership.table();
        // A member that is listed at another address may have moved. Treat such a member as
        // unknown, so that discovery sends it a hello.
        let known = table
            .get(beacon.id)
            .is_some_and(|entry| entry.is_live() && entry.info.address == beacon.address);
        let sighting = Sighting {
            id: beacon.id,
            address: beacon.address,
            known,
            same_view: beacon.view == table.fingerprint(),
        };
        let members = table.live().len();
        self.discovery
            .sighted(now, provider, sighting, members, &mut self.rng);
    }

    /// Sends a hello to the node at an address.
    pub(super) fn greet(&mut self, address: SocketAddr) {
        if self.leave.is_begun() || self.examinations.examiner || address == self.config.address {
            return;
        }
        let to = self
            .membership
            .table()
            .live_at(address)
            .map(|entry| entry.info.id);
        let packet = self.hello();
        self.send(Path::Packet(address), to, packet);
    }

    /// Sends a hello in reaction to a packet from another node. Unlike [`Peer::greet`], this method
    /// sends nothing if the rate limit of discovery is exceeded.
    pub(super) fn greet_back(&mut self, address: SocketAddr) {
        if self.discovery.may_greet(self.outbox.present, address) {
            self.greet(address);
        }
    }

    /// Builds a hello: a packet that introduces this node, and requests the records of other
    /// members.
    pub(super) fn hello(&self) -> Packet {
        let mut packet = self.outbox.packer.empty();
        packet.meeting.greeting = Some(Greeting::Hello);
        packet.rumors.push(self.rumors.my_alive());
        packet.digest = Some(self.digest(0));
        packet
    }

    /// Answers a hello. The answer contains this node's record, the records of some members, and
    /// the fingerprints of this node's data.
    pub(super) fn welcome(&mut self, now: Now, path: Path, newcomer: NodeId) {
        if self.leave.is_begun() {
            return;
        }
        let mut packet = self.outbox.packer.empty();
        packet.meeting.greeting = Some(Greeting::Welcome);
        packet.rumors.push(self.rumors.my_alive());
        packet.digest = Some(self.digest(0));
        // Tell the sender its source address only if the hello came in a packet. The source port of
        // a stream differs from the port on which the sender listens.
        packet.meeting.seen = match path {
            Path::Packet(address) => Some(address),
            Path::Stream(..) | Path::Multicast(_) => None,
        };
        packet.probe.clock = Some(now.wall_ms);
        packet.leader = self.leading.news().cloned();
        let some = self
            .membership
            .sample(WELCOME_MEMBERS, &mut self.rng, |id| id == newcomer);
        let packer = &self.outbox.packer;
        let records = records(&self.membership, &some);
        let len = |record: &MemberRecord| packer.record_len(record);
        let put = |packet: &mut Packet, record| packet.members.records.push(record);
        for packet in packer.list(path, packet, records, len, put) {
            self.send(path, Some(newcomer), packet);
        }
    }

    /// Called when the address of this node has changed. Announces the new address with a higher
    /// incarnation.
    pub(super) fn readdress(&mut self, now: Now, address: SocketAddr) {
        let former = std::mem::replace(&mut self.config.address, address);
        if former == address {
            // The advertised address has not changed, for example because this node is behind a
            // NAT. But the network change has broken the streams, so reopen them.
            self.close_all(self.streams.ids());
            self.streams.view_changed(now.mono);
            return;
        }
        self.outbox.whereabouts.moved(now.mono, former);
        // A node that is leaving must not announce that it is alive.
        if self.leave.is_begun() {
            return;
        }
        // Send a goodbye message on the idle streams now, while the sockets still use the old
        // address. The message arrives if that address still works. If a stream closes without a
        // goodbye, the other node suspects a crash.
        self.say_goodbye(self.streams.ring());
        self.close_all(self.streams.ids());
        self.outbox.detours.clear();
        self.discovery.readdressed(now.mono, address);
        self.membership.readdress(now, address);
        self.drain_acts(now);
        self.streams.view_changed(now.mono);
        // Packets may have been lost during the address change, so compare views again.
        self.member_sync.newcomer.begin(now.mono);
    }

    /// Greets an address by stream, because packets might not reach it.
    fn greet_by_stream(&mut self, to: SocketAddr) {
        if self.leave.is_begun() || to == self.config.address {
            return;
        }
        let mut packet = self.hello();
        packet.stream = Some(Purpose::Bulk);
        self.open_stream(to, None, packet);
    }
}
