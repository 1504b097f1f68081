//! Doctor: the methods of `Peer` for examinations. An *examination* (`dui doctor`) tests the
//! transports between this node and other nodes.

use std::net::SocketAddr;

use super::Peer;
use super::examine::{Act, Answer, By, CALL, ExamineAlso, Subject};
use super::member_sync::records;
use crate::clock::Now;
use crate::diagnosis::Examination;
use crate::id::NodeId;
use crate::types::MemberState;
use crate::wire::{Body, Examine, Greeting, Packet, Path, Purpose, Way};

/// Maximum number of member records in an answer to an examiner (`dui doctor`).
const MEMBERS_TOLD: usize = 24;

impl Peer {
    // --- commands ---

    /// Sets the links (multicast, broadcast) on which this node listens. The node reports them to
    /// examiners.
    pub fn set_links(&mut self, links: &[&str]) {
        self.examinations.set_links(links);
    }

    /// Finds the nodes that `dui doctor` will examine. This method sends a beacon, and each node
    /// that receives the beacon answers with a hello.
    pub fn call_out(&mut self, now: Now) {
        self.send_beacon(Some(CALL), None);
        self.settle(now);
    }

    /// Whether this examiner has received a message from any node.
    pub fn overheard(&self) -> bool {
        !self.examinations.overheard().is_empty()
    }

    /// Begins to examine all peers that this node knows; see
    /// [`Peer::examination`]. If an examination is running, the new one
    /// replaces it.
    pub fn examine(&mut self, now: Now, also: &ExamineAlso) {
        let subjects = self.subjects(also);
        self.examinations.begin(now.mono, subjects, &mut self.rng);
        self.settle(now);
    }

    /// Returns the result of the examination, or `None` while it is still running. The examination
    /// ends as soon as all test messages have arrived. It normally takes at most 2.8 s. If packets
    /// arrive but streams are blocked, the examination may take as long as
    /// [`EXAMINATION_LASTS`](crate::EXAMINATION_LASTS).
    pub fn examination(&self, now: Now) -> Option<Examination> {
        let table = self.membership.table();
        self.examinations.result(
            now,
            self.config.address,
            || self.refusals.recent(now.mono),
            |address| table.live_at(address).map(|entry| entry.state),
        )
    }

    /// All peers to examine. Members in the state `Alive` come last in the list.
    fn subjects(&self, also: &ExamineAlso) -> Vec<Subject> {
        let mut subjects: Vec<Subject> = Vec::new();
        let mut add = |address: SocketAddr, expected: bool| {
            let known = subjects.iter().any(|it| it.seen.address == address);
            if !known && address != self.config.address {
                subjects.push(Subject::new(address, expected));
            }
        };
        also.expected.iter().for_each(|at| add(*at, true));
        self.discovery
            .lost(|at| self.membership.table().live_at(at).is_some())
            .into_iter()
            .for_each(|at| add(at, true));
        let overheard = self.examinations.overheard().iter();
        overheard.for_each(|at| add(*at, true));
        also.possible.iter().for_each(|at| add(*at, false));
        for refusal in self.refusals.recent(self.outbox.present) {
            // The refused message may be a beacon. The source port of a beacon is not the port on
            // which its sender listens. So assume that the sender listens on the same port as this
            // node.
            if let Some(from) = refusal.from() {
                let port = self.config.address.port();
                add(SocketAddr::new(from.ip(), port), false);
            }
        }
        let mut members: Vec<Subject> = Vec::new();
        for member in self.members() {
            if member.state == MemberState::Left || member.id == self.config.id {
                continue;
            }
            let mut at = Subject::new(member.address, true);
            at.seen.name = Some(member.name.to_string());
            at.seen.state = Some(member.state);
            at.seen.speaks = self.membership.is_unreachable(member.id);
            match subjects
                .iter_mut()
                .find(|it| it.seen.address == member.address)
            {
                Some(known) => *known = at,
                None => members.push(at),
            }
        }
        subjects.extend(members);
        subjects.sort_by_key(|subject| subject.seen.state == Some(MemberState::Alive));
        subjects
    }

    // --- inputs ---

    /// Handles a challenge, in which a peer asks us to echo its cookie.
    pub(super) fn handle_challenge(&mut self, now: Now, path: Path, from: NodeId, cookie: u64) {
        let address = self.config.address;
        self.examinations
            .handle_challenge(now, address, path.address(), cookie);
        self.drain_examinations(now);
        self.answer_challenge(path, from, cookie);
    }

    /// Handles the examination section of a packet: a request from another node, or an answer to
    /// our own request.
    pub(super) fn handle_examination(&mut self, now: Now, path: Path, packet: &mut Packet) {
        let (from, address, said) = (packet.from, self.config.address, &packet.examination);
        let streams = &self.streams;
        if let Some(asked) = said.examine {
            let source = (path, from);
            self.examinations
                .handle_question(now, address, streams, source, said.padding, asked);
            self.drain_examinations(now);
        }
        if let Some(answer) = said.examined {
            // `seen` is the source address of our request, as the peer saw it. `dui doctor` may
            // send from a port that differs from the advertised port. So take the field out of the
            // packet, to hide it from the normal address check.
            let seen = packet.meeting.seen.take();
            let ours = path.stream().is_some_and(|it| self.streams.is_ours(it));
            self.examinations
                .handle_answer(now, address, (path, ours), from, answer, seen);
            self.drain_examinations(now);
        }
    }

    /// Handles a packet if this process is an examiner and not a running node.
    /// An examiner uses the packet only to learn the addresses of nodes.
    pub(super) fn handle_as_examiner(&mut self, path: Path, packet: &Packet) {
        if packet.meeting.greeting == Some(Greeting::Hello)
            && let Some(address) = greeter(path, packet)
        {
            self.examinations.overhear(address);
        }
        if packet.examination.examined.is_some() && path.stream().is_some() {
            let address = self.config.address;
            self.examinations
                .handle_members(address, &packet.members.records);
        }
    }

    /// Runs the due steps of this node's examination (`dui doctor`).
    pub(super) fn tend_examination(&mut self, now: Now) {
        let address = self.config.address;
        self.examinations.on_time(now, address, &self.streams);
        self.drain_examinations(now);
    }

    // --- acts ---

    fn drain_examinations(&mut self, now: Now) {
        while let Some(act) = self.examinations.acts.pop_front() {
            match act {
                Act::Beacon {
                    examination,
                    examined,
                } => self.send_beacon(examination, examined),
                Act::Ask {
                    to,
                    question,
                    cookie,
                } => self.ask_by_packet(to, question, cookie),
                Act::AskOn {
                    stream,
                    to,
                    question,
                } => {
                    let packet = self.question(to, question);
                    self.send(Path::Stream(stream, to), None, packet);
                }
                Act::Open { to, question } => {
                    let mut packet = self.question(to, question);
                    packet.stream = Some(Purpose::Examine);
                    let stream = self.open_stream(to, None, packet);
                    self.examinations.handle_opened(to, stream);
                }
                Act::Close(stream) => self.close(stream),
                Act::Answer(answer) => self.answer_examiner(now, answer),
            }
        }
    }

    fn question(&self, to: SocketAddr, question: Examine) -> Packet {
        let seal = &self.outbox.seal;
        let cookie = if seal.keyed() {
            seal.cookie()
        } else {
            seal.cookie_for(to)
        };
        let mut packet = self.outbox.packer.empty();
        packet.examination.examine = Some(Examine { cookie, ..question });
        packet
    }

    fn ask_by_packet(&mut self, to: SocketAddr, question: Examine, cookie: Option<u64>) {
        let member = self.membership.table().live_at(to);
        let member = member.map(|entry| entry.info.id);
        let mut packet = self.question(to, question);
        packet.echo = cookie.or_else(|| member.and_then(|id| self.proof_for(id)));
        if self.outbox.seal.keyed() && cookie.is_none() && member.is_none() {
            // The receiver does not know this node, so it will reply with a challenge. Send our
            // cookie now, so that the receiver can echo the cookie in its reply. This node can then
            // accept the reply at once.
            packet.challenge = Some(self.outbox.seal.cookie());
        }
        self.send_padded(to, packet, question.way);
    }

    fn answer_examiner(&mut self, now: Now, answer: Answer) {
        let Answer {
            by,
            echo,
            seen,
            answer,
        } = answer;
        let mut packet = self.outbox.packer.empty();
        packet.echo = (echo != 0).then_some(echo);
        packet.meeting.seen = seen;
        packet.examination.examined = Some(answer);
        match by {
            By::Packet(to) => self.send_padded(to, packet, answer.way),
            By::Path(path, from) => {
                // If the sender is not a member, the answer lists some members. The sender can then
                // examine these members, too.
                if !self.membership.is_live(from) {
                    let (members, rng) = (&self.membership, &mut self.rng);
                    let some = members.sample(MEMBERS_TOLD, rng, |id| id == from);
                    packet.members.records = records(members, &some);
                }
                self.send(path, None, packet);
            }
            By::Stream(to, number) => {
                packet.stream = Some(Purpose::Examine);
                let stream = self.open_stream(to, None, packet);
                self.examinations.handle_answering(now.mono, number, stream);
            }
        }
    }

    fn send_padded(&mut self, address: SocketAddr, mut packet: Packet, way: Way) {
        if packet.challenge.is_none() {
            packet.challenge = self.outbox.wanted_echo(address);
        }
        let overhead = self.outbox.seal.overhead();
        let bytes = way.packet_bytes().saturating_sub(overhead);
        packet.pad(&self.config.cluster, bytes);
        self.send_packet(address, None, packet);
    }
}

/// Returns the address at which the sender of `hello` listens. The source port of a stream is not
/// the listening port. So for a stream, the address is taken from the sender's `Alive` rumor.
fn greeter(path: Path, hello: &Packet) -> Option<SocketAddr> {
    if let Path::Packet(address) = path {
        return Some(address);
    }
    hello.rumors.iter().find_map(|rumor| match &rumor.body {
        Body::Alive(info) if info.id == hello.from => Some(info.address),
        _ => None,
    })
}
