//! Answer: responds to the requests of nodes that examine this node, and limits the number of
//! responses.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::super::streams::Streams;
use super::act::{Act, Answer, By};
use super::own::Asker;
use crate::clock::Mono;
use crate::id::NodeId;
use crate::types::StreamId;
use crate::wire::{Examine, Examined, Path, Way, Ways};

/// Other nodes can examine this node. This node tracks at most `OTHERS_MAX` such examinations at
/// the same time, each for the duration `OTHERS_KEPT`.
const OTHERS_MAX: usize = 64;
const OTHERS_KEPT: Duration = Duration::from_secs(15);
/// Limits for one examination by another node. This node sends at most `ANSWERS_MAX` answers and
/// `BEACONS_MAX` beacons. It sends extra test packets at most `FAVOURS_MAX` times.
const ANSWERS_MAX: u32 = 256;
const FAVOURS_MAX: u32 = 3;
const BEACONS_MAX: u32 = 8;
/// Maximum number of streams that this node opens to answer one examination. Several attempts are
/// needed, because a stream may break if many packets are lost. If the previous stream is still
/// open, this node waits `STREAM_EVERY` before it opens the next stream.
const STREAMS_MAX: u32 = 24;
const STREAM_EVERY: Duration = Duration::from_millis(250);

/// The state of another node's examination.
#[derive(Debug)]
pub(super) struct Other {
    since: Mono,
    pub(super) arrived: Ways,
    answers: u32,
    packets: u32,
    streams: u32,
    /// The latest stream that this node has opened to the examining node.
    stream: Option<StreamId>,
    beacons: u32,
}

/// Adds one to `count` if it is below `max`. Returns `true` if `count` was increased.
fn once_more(count: &mut u32, max: u32) -> bool {
    let more = *count < max;
    *count += u32::from(more);
    more
}

/// The examinations that other nodes have started, by examination id.
#[derive(Debug, Default)]
pub(super) struct Others {
    by_number: BTreeMap<u64, Other>,
}

impl Others {
    /// Returns the state of the examination with the id `number`, and creates it if
    /// needed. Returns `None` if there are too many examinations.
    pub(super) fn other(&mut self, now: Mono, number: u64) -> Option<&mut Other> {
        self.by_number
            .retain(|_, other| now.saturating_sub(other.since) < OTHERS_KEPT);
        if self.by_number.len() >= OTHERS_MAX && !self.by_number.contains_key(&number) {
            return None;
        }
        Some(self.by_number.entry(number).or_insert(Other {
            since: now,
            arrived: Ways::default(),
            answers: 0,
            packets: 0,
            streams: 0,
            stream: None,
            beacons: 0,
        }))
    }

    /// Handles a request from a node that examines this node. Records which test message has
    /// arrived, sends an answer, and sends the extra messages that the other node wants. `padding`
    /// is the number of padding bytes in the request.
    pub(super) fn handle_question(
        &mut self,
        own: Asker,
        streams: &Streams,
        (path, from): (Path, NodeId),
        padding: usize,
        asked: Examine,
        acts: &mut VecDeque<Act>,
    ) {
        let Asker {
            now,
            address,
            links,
        } = own;
        let Some(other) = self.other(now.mono, asked.number) else {
            return;
        };
        let by_packet = matches!(path, Path::Packet(_));
        let way = if by_packet { asked.way } else { Way::Stream };
        let truthful = padding + 200 >= asked.way.packet_bytes();
        other.arrived.insert(way);
        let answer = truthful && once_more(&mut other.answers, ANSWERS_MAX);
        // This node sends extra packets and streams only to the IP address from which the
        // request came. So an attacker cannot direct this traffic to another host.
        let honest = asked.address.ip() == path.address().ip();
        let packets = !by_packet
            && honest
            && asked.wishes.packets
            && once_more(&mut other.packets, FAVOURS_MAX);
        let age = other.stream.and_then(|it| streams.age(it, now.mono));
        let stream = asked.wishes.stream
            && honest
            && age.is_none_or(|age| age >= STREAM_EVERY)
            && once_more(&mut other.streams, STREAMS_MAX);
        let beacon = asked.wishes.beacon && once_more(&mut other.beacons, BEACONS_MAX);
        let examined = Examined {
            number: asked.number,
            clock_ms: now.wall_ms,
            asked_ms: asked.clock_ms,
            address,
            way,
            arrived: other.arrived,
            links,
        };
        let mut answer_by = |by: By, way: Way| {
            acts.push_back(Act::Answer(Answer {
                by,
                echo: asked.cookie,
                seen: by_packet.then(|| path.address()),
                answer: Examined { way, ..examined },
            }));
        };
        if answer {
            let by = match path {
                Path::Packet(address) => By::Packet(address),
                Path::Stream(..) | Path::Multicast(_) => By::Path(path, from),
            };
            answer_by(by, way);
        }
        if packets {
            for way in Way::PACKETS {
                answer_by(By::Packet(asked.address), way);
            }
        }
        if stream {
            let by = By::Stream(asked.address, asked.number);
            answer_by(by, Way::StreamBack);
        }
        if beacon {
            acts.push_back(Act::Beacon {
                examination: None,
                examined: Some(asked.number),
            });
        }
    }

    /// Records the stream that was opened to answer the examination `number`. `stream` is
    /// `None` if opening failed.
    pub(super) fn handle_answering(&mut self, now: Mono, number: u64, stream: Option<StreamId>) {
        if let Some(other) = self.other(now, number) {
            other.stream = stream;
        }
    }
}
