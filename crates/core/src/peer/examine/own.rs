//! Own: the examination that this node has started itself.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use rand_chacha::ChaCha12Rng;
use rand_core::Rng;

use super::super::streams::Streams;
use super::act::Act;
use super::subject::Subject;
use crate::clock::{Mono, Now};
use crate::diagnosis::{Examination, StreamSeen};
use crate::id::NodeId;
use crate::types::{MemberState, Refusal, StreamId};
use crate::wire::{Examine, Examined, MemberRecord, Path, Way, Ways, Wishes};

/// Maximum number of peers in one examination. If there are more, some are
/// chosen at random.
pub const SUBJECTS_MAX: usize = 64;
/// The time between two attempts to send an unanswered request. Even if a path loses a third of its
/// packets in each direction, the chance that all attempts fail is only 1 in 40,000.
const TRY_EVERY: Duration = Duration::from_millis(150);
/// Starting with the attempt with this index, every attempt asks the peer which test messages have
/// arrived.
const ROLL_CALL: u32 = 6;
/// The value of `tries` when an examination is over.
const OVER: u32 = u32::MAX;
/// The normal time limit of an examination. The examination ends after this time even if some peers
/// have not answered.
const LASTS: Duration = Duration::from_millis(2_800);
/// The extended time limit of an examination. It applies if packets reach a peer, but the
/// stream tests have no result yet. If a third of the packets is lost, TCP can take this
/// long to open a connection.
pub const LASTS_MAX: Duration = Duration::from_secs(12);
/// Time between two attempts after [`LASTS`] has passed.
const OVERTIME_EVERY: Duration = Duration::from_millis(400);
/// The time that a stream test needs. If less time is left in the examination, this node
/// opens no new stream.
const STREAM_TAKES: Duration = Duration::from_millis(600);
/// The longest time to wait for an answer on a stream. After this time, a new stream
/// replaces the silent stream.
const STREAM_WAITS: Duration = Duration::from_millis(1_500);

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Own {
    pub(super) number: u64,
    began: Mono,
    tries: u32,
    /// The planned length of the examination. It grows to `LASTS_MAX` if streams are slow to open.
    lasts: Duration,
    subjects: Vec<Subject>,
    left_out: usize,
    pub(super) heard: Ways,
}

/// Data about this node. Each request needs this data.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asker {
    pub(super) now: Now,
    pub(super) address: SocketAddr,
    /// The links (multicast, broadcast) on which this node listens.
    pub(super) links: Ways,
}

impl Own {
    /// Begins an examination. In `subjects`, the members in the state `Alive` must come last.
    pub(super) fn new(now: Mono, mut subjects: Vec<Subject>, rng: &mut ChaCha12Rng) -> Self {
        let left_out = subjects.len().saturating_sub(SUBJECTS_MAX);
        // At most `SUBJECTS_MAX` peers are examined. Prefer the peers that are not in the state
        // `Alive`, and choose the rest at random.
        let lost = subjects
            .iter()
            .take_while(|subject| subject.seen.state != Some(MemberState::Alive))
            .count();
        for place in lost..subjects.len().min(SUBJECTS_MAX) {
            let other = place + (rng.next_u64() % (subjects.len() - place) as u64) as usize;
            subjects.swap(place, other);
        }
        subjects.truncate(SUBJECTS_MAX);
        Self {
            number: rng.next_u64(),
            began: now,
            tries: 0,
            lasts: LASTS,
            subjects,
            left_out,
            heard: Ways::default(),
        }
    }

    // --- getters ---

    pub(super) fn deadline(&self) -> Option<Mono> {
        let next = self.next_try().unwrap_or(self.lasts);
        self.is_open().then_some(self.began + next)
    }

    /// Whether this examination may still send requests.
    pub(super) fn is_open(&self) -> bool {
        self.tries != OVER
    }

    pub(super) fn subject(&mut self, fits: impl Fn(&Subject) -> bool) -> Option<&mut Subject> {
        self.subjects.iter_mut().find(|it| fits(it))
    }

    /// The result, if the examination has ended. `refusals` returns the recent
    /// refusals. `state_at` returns the state of the live member at an address.
    pub(super) fn result(
        &self,
        asker: Asker,
        member: bool,
        refusals: impl FnOnce() -> Vec<Refusal>,
        state_at: impl Fn(SocketAddr) -> Option<MemberState>,
    ) -> Option<Examination> {
        let complete = |subject: &Subject| subject.complete(asker.links, self.heard);
        let complete = !self.subjects.is_empty() && self.subjects.iter().all(complete);
        if !self.is_over(asker.now.mono) && !complete {
            return None;
        }
        let refusals = refusals();
        let peers = self.subjects.iter().map(|subject| {
            let mut seen = subject.seen.clone();
            if seen.stream == StreamSeen::Untried && subject.stream.is_some() {
                // The stream has connected, but got no answer. If the connection had failed, the
                // I/O layer would have reported the failure.
                seen.stream = StreamSeen::Silent;
            }
            if !seen.answered() && seen.stream == StreamSeen::Silent {
                // A peer without a cluster key does not say why it refuses a stream. But if the
                // keys differ, this node may have refused the peer's beacons, too. So search our
                // own refusals for the peer's IP address.
                let from_there =
                    |it: &&Refusal| it.from().is_some_and(|from| from.ip() == seen.address.ip());
                let refusal = refusals.iter().find(from_there).cloned();
                seen.refusal = seen.refusal.take().or(refusal);
            }
            seen.state = state_at(seen.address).or(seen.state);
            seen
        });
        let peers = peers.collect();
        Some(Examination {
            own: asker.address,
            member,
            peers,
            left_out: self.left_out,
            refusals,
            heard: self.heard,
        })
    }

    // --- inputs ---

    /// Sends the requests that are due.
    pub(super) fn on_time(&mut self, asker: Asker, streams: &Streams, acts: &mut VecDeque<Act>) {
        let now = asker.now.mono;
        if now >= self.began + self.lasts {
            let slow = self.subjects.iter().any(Subject::waits_for_streams);
            if self.lasts == LASTS && slow {
                self.lasts = LASTS_MAX;
            } else {
                self.tries = OVER;
            }
        }
        if self.is_over(now) {
            return;
        }
        let next = self.next_try().map(|after| self.began + after);
        if next.is_none_or(|next| now < next) {
            return;
        }
        let turn = self.tries;
        self.tries += 1;
        let due: Vec<usize> = (0..self.subjects.len())
            .filter(|place| !self.subjects[*place].complete(asker.links, self.heard))
            .collect();
        if !due.is_empty() {
            acts.push_back(Act::Beacon {
                examination: Some(self.number),
                examined: None,
            });
        }
        for place in due {
            self.ask(asker, streams, place, turn, acts);
        }
    }

    /// Called when an answer lists members. The next attempt examines these members, too.
    pub(super) fn handle_members(&mut self, own_address: SocketAddr, members: &[MemberRecord]) {
        let alive = members
            .iter()
            .filter(|record| record.state == MemberState::Alive);
        for address in alive.map(|record| record.info.address) {
            let known = self.subjects.iter().any(|it| it.seen.address == address);
            let room = self.subjects.len() < SUBJECTS_MAX && self.tries <= ROLL_CALL;
            if !known && room && address != own_address {
                self.subjects.push(Subject::new(address, true));
            }
        }
    }

    /// Records the results that a peer reports in `answer`. `ours` is true if the answer
    /// came on a stream that this node opened.
    pub(super) fn handle_answer(
        &mut self,
        asker: Asker,
        (path, ours): (Path, bool),
        from: NodeId,
        answer: Examined,
        seen: Option<SocketAddr>,
        acts: &mut VecDeque<Act>,
    ) {
        let now = asker.now;
        if self.number != answer.number || self.is_over(now.mono) {
            return;
        }
        let by_stream = path.stream();
        let subject = self.subject(|subject| match by_stream {
            Some(stream) if ours => subject.stream == Some(stream),
            Some(_) => subject.id == Some(from) || subject.seen.address == answer.address,
            None => subject.seen.address == path.address(),
        });
        let Some(subject) = subject else {
            return;
        };
        let first = subject.id.replace(from).is_none();
        subject.seen.refusal = None;
        subject.seen.turned_away = None;
        subject.seen.there.extend(answer.arrived);
        subject.seen.links = answer.links;
        match by_stream {
            Some(_) if ours => subject.seen.stream = StreamSeen::Answered,
            Some(_) => subject.seen.back.insert(Way::StreamBack),
            None => subject.seen.back.insert(answer.way),
        }
        if seen.is_some() {
            subject.seen.seen = seen;
        }
        let rtt_ms = now.wall_ms.saturating_sub(answer.asked_ms);
        if subject.rtt_ms.is_none_or(|best| rtt_ms < best) {
            let midway = answer.asked_ms + rtt_ms / 2;
            subject.rtt_ms = Some(rtt_ms);
            subject.seen.clock_ahead_ms = Some(answer.clock_ms.wrapping_sub(midway) as i64);
        }
        // Short packets get through, so send the longer ones at once.
        if first && by_stream.is_none() {
            for way in Way::PACKETS.into_iter().skip(1) {
                acts.extend(self.ask_by_packet(asker, path.address(), way));
            }
        }
    }

    /// Repeats the request, and includes the peer's cookie. The peer has sent this cookie in a
    /// challenge. It needs the echo to make sure that our packets are not replays.
    pub(super) fn handle_challenge(
        &mut self,
        asker: Asker,
        address: SocketAddr,
        cookie: u64,
        acts: &mut VecDeque<Act>,
    ) {
        let Some(subject) = self.subject(|it| it.seen.address == address) else {
            return;
        };
        subject.cookie = Some(cookie);
        if subject.seen.back.is_empty() {
            acts.extend(self.ask_by_packet(asker, address, Way::Packet));
        }
    }

    // --- helpers ---

    fn ask(
        &mut self,
        asker: Asker,
        streams: &Streams,
        place: usize,
        turn: u32,
        acts: &mut VecDeque<Act>,
    ) {
        let now = asker.now.mono;
        let subject = &self.subjects[place];
        let to = subject.seen.address;
        let (there, back) = (subject.seen.there, subject.seen.back);
        let time = self.began + self.lasts - now;
        let due = !subject.is_done_with_streams() && time >= STREAM_TAKES;
        let wishes = Wishes {
            packets: true,
            stream: !back.contains(Way::StreamBack),
            beacon: !subject.hears(asker.links),
        };
        for way in Way::PACKETS {
            let through = there.contains(way) && back.contains(way);
            let due = match way {
                // Starting with attempt number `ROLL_CALL`, always send the short packet. The
                // answer to this packet says which other messages have arrived.
                Way::Packet => !through || turn >= ROLL_CALL,
                // Long packets are sent only if short ones get through.
                _ => !through && (there.contains(Way::Packet) || back.contains(Way::Packet)),
            };
            if due {
                acts.extend(self.ask_by_packet(asker, to, way));
            }
        }
        let question = self.question(asker, Way::Stream, wishes);
        match self.stream_to(now, streams, place, acts) {
            None if due => acts.push_back(Act::Open { to, question }),
            Some(stream) if turn >= ROLL_CALL => acts.push_back(Act::AskOn {
                stream,
                to,
                question,
            }),
            _ => {}
        }
    }

    /// Returns the open stream to a peer. If that stream has waited too long for an
    /// answer, closes it and returns `None`.
    fn stream_to(
        &mut self,
        now: Mono,
        streams: &Streams,
        place: usize,
        acts: &mut VecDeque<Act>,
    ) -> Option<StreamId> {
        let subject = &mut self.subjects[place];
        let stream = subject.stream?;
        let age = streams.age(stream, now);
        let vain = subject.seen.stream != StreamSeen::Answered;
        if vain && age.is_none_or(|age| age >= STREAM_WAITS) {
            subject.stream = None;
            subject.seen.stream = StreamSeen::Silent;
            acts.push_back(Act::Close(stream));
            return None;
        }
        Some(stream)
    }

    fn ask_by_packet(&self, asker: Asker, to: SocketAddr, way: Way) -> Option<Act> {
        let mut subjects = self.subjects.iter();
        let subject = subjects.find(|subject| subject.seen.address == to)?;
        // A request in a packet never asks for extra packets.
        let wishes = Wishes {
            stream: way == Way::Packet && !subject.seen.back.contains(Way::StreamBack),
            beacon: way == Way::Packet && !subject.hears(asker.links),
            packets: false,
        };
        Some(Act::Ask {
            to,
            question: self.question(asker, way, wishes),
            cookie: subject.cookie,
        })
    }

    /// Builds a request. The caller must add the cookie that the answer has to echo.
    fn question(&self, asker: Asker, way: Way, wishes: Wishes) -> Examine {
        Examine {
            number: self.number,
            clock_ms: asker.now.wall_ms,
            cookie: 0,
            address: asker.address,
            way,
            wishes,
        }
    }

    /// When the next attempt is due, counted from the beginning of the examination.
    fn next_try(&self) -> Option<Duration> {
        let in_time = TRY_EVERY.checked_mul(self.tries)?;
        let after = if in_time < LASTS {
            in_time
        } else {
            let regular = LASTS.as_millis().div_ceil(TRY_EVERY.as_millis()) as u32;
            LASTS.checked_add(OVERTIME_EVERY.checked_mul(self.tries - regular)?)?
        };
        (after < self.lasts).then_some(after)
    }

    fn is_over(&self, now: Mono) -> bool {
        self.tries == OVER || now >= self.began + self.lasts
    }
}
