//! Ending: asks other nodes whether an operator has really removed this node (`dui forget`). This
//! check is called an *inquiry*. If the other nodes confirm the removal, this node must stop.
//!
//! A packet may claim that this node was forgotten, but the packet may be forged or old. So the
//! node opens streams to the sender of the packet and to a few members, and sends a probe on each
//! stream. If a member has forgotten this node, the member says so on the stream. Otherwise the
//! member acks the probe. This check also works if the member runs an older version of dui.
//!
//! ```text
//! the packet ─▶ round 1: ask its sender and 3 members ─▶ 2 confirm ─▶ the node stops
//!                  │ after 1 s, if fewer confirm
//!                  ▼ round 2: ask 3 more members, and again those that denied it
//! ```
//!
//! The node identifies the sender of an answer by the address of the stream, and not by the node id
//! in the answer. If the node reaches only one member, that member's confirmation is enough. If a
//! member denies the removal, the *forget* rumor might not have reached this member yet. So the
//! node asks this member again.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use rand_chacha::ChaCha12Rng;

use crate::clock::Mono;
use crate::id::NodeId;
use crate::membership::Membership;
use crate::types::StreamId;
use crate::wire::Path;

/// Number of members that have to confirm that this node was forgotten.
const WITNESSES: usize = 2;
/// In each round, this node asks this many additional members whether our id was forgotten.
const ASKED_EACH: usize = 3;
/// The length of one round: how long this node waits for answers before it asks more members.
const ROUND: Duration = Duration::from_secs(1);
/// Maximum number of rounds in which this node asks other members whether an operator has removed
/// it (`dui forget`). If there is no result after these rounds, the node continues to run.
const ROUNDS: u32 = 5;
/// Maximum number of senders to ask in one inquiry. These are the nodes whose packets claimed that
/// this node was forgotten.
const TELLERS_MAX: usize = 8;
/// The shortest time between the end of an inquiry and the start of the next inquiry. An
/// inquiry asks other members whether this node was forgotten.
const AGAIN_AFTER: Duration = Duration::from_secs(10);

/// The answer from one address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    /// No answer yet.
    Waiting(StreamId),
    /// The node at this address has forgotten our id.
    Forgotten,
    /// The node at this address has acked the probe.
    Known,
    /// No answer came before the stream ended.
    Silent,
}

#[derive(Debug)]
struct Inquiry {
    /// The address that first told this node that its id was forgotten.
    told_by: SocketAddr,
    tellers: usize,
    round: u32,
    round_ends: Mono,
    answers: BTreeMap<SocketAddr, Answer>,
}

/// An action that `Peer` must perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Act {
    /// Open a stream to this address, and send a probe on it. Pass the id of the stream
    /// to [`Ending::handle_opened`].
    Ask(SocketAddr),
    /// Close this stream, because its answer has arrived.
    Close(StreamId),
    /// Our id was forgotten, so this node has to stop.
    End,
    /// A packet from the address `from` has falsely claimed that this node was forgotten. `denied`
    /// is the number of members that have denied this claim.
    Deny { from: SocketAddr, denied: usize },
}

/// Holds the current inquiry, if there is one. An *inquiry* checks whether an operator has removed
/// this node.
#[derive(Debug, Default)]
pub(super) struct Ending {
    inquiry: Option<Inquiry>,
    not_before: Mono,
    pub(super) acts: VecDeque<Act>,
}

impl Ending {
    pub(super) fn deadline(&self) -> Option<Mono> {
        self.inquiry.as_ref().map(|inquiry| inquiry.round_ends)
    }

    // --- inputs ---

    /// Handles a packet with the claim that our id was forgotten. If the packet answers a question
    /// from this node, the packet counts as a confirmation. Otherwise this node asks the sender to
    /// confirm the claim.
    pub(super) fn handle_forgotten(
        &mut self,
        now: Mono,
        path: Path,
        membership: &Membership,
        rng: &mut ChaCha12Rng,
    ) {
        if let Some(stream) = path.stream()
            && self.note(stream, Answer::Forgotten)
        {
            self.acts.push_back(Act::Close(stream));
            return;
        }
        self.inquire(now, path.address(), membership, rng);
    }

    /// Handles an ack. An ack on a stream of the inquiry means that the sender has not forgotten
    /// this node.
    pub(super) fn handle_ack(&mut self, path: Path) {
        if let Some(stream) = path.stream() {
            self.note(stream, Answer::Known);
        }
    }

    /// Records that a stream has closed, so no answer will arrive on it.
    pub(super) fn handle_stream_end(&mut self, stream: StreamId) {
        self.note(stream, Answer::Silent);
    }

    /// Records the stream that was opened for [`Act::Ask`]. `stream` is `None` if opening failed.
    pub(super) fn handle_opened(&mut self, address: SocketAddr, stream: Option<StreamId>) {
        let answer = stream.map_or(Answer::Silent, Answer::Waiting);
        if let Some(inquiry) = &mut self.inquiry {
            inquiry.answers.insert(address, answer);
        }
    }

    /// When the time for the current round of answers is over, decides whether this node was
    /// forgotten. If that is still unclear, asks more members.
    pub(super) fn on_time(&mut self, now: Mono, membership: &Membership, rng: &mut ChaCha12Rng) {
        let due = |inquiry: &&Inquiry| inquiry.round_ends <= now;
        let Some(inquiry) = self.inquiry.as_ref().filter(due) else {
            return;
        };
        let (said, denied) = (
            inquiry.count(Answer::Forgotten),
            inquiry.count(Answer::Known),
        );
        let last = inquiry.round >= ROUNDS;
        // This node keeps running in two cases:
        // - Two rounds have passed, and no node has confirmed that our id was forgotten. (One round
        //   is too short, because some streams open slowly.)
        // - The last round is over, and a node still denies that our id was forgotten.
        if (said == 0 && inquiry.round > 1) || (last && denied > 0) {
            return self.go_on_living(now, denied);
        }
        let others = inquiry.unasked(membership, rng);
        // Every answer confirms that our id was forgotten, so this node stops.
        if said > 0 && denied == 0 && (last || others.is_empty()) {
            return self.end();
        }
        let Some(inquiry) = &mut self.inquiry else {
            return;
        };
        inquiry.round += 1;
        inquiry.round_ends = now + ROUND;
        // Some members have denied that our id was forgotten. Ask these members again,
        // because the *forget* rumor may have reached them meanwhile.
        let denied = inquiry.answers.iter();
        let denied = denied.filter(|(_, answer)| **answer == Answer::Known);
        let again = denied.map(|(address, _)| *address);
        self.acts.extend(again.chain(others).map(Act::Ask));
    }

    // --- helpers ---

    /// Records an answer to the question whether this node was forgotten. Returns `false` if this
    /// node has not asked that question on `stream`.
    fn note(&mut self, stream: StreamId, said: Answer) -> bool {
        let Some(inquiry) = &mut self.inquiry else {
            return false;
        };
        let asked = inquiry.note(stream, said);
        if inquiry.count(Answer::Forgotten) >= WITNESSES {
            self.end();
        }
        asked
    }

    fn inquire(
        &mut self,
        now: Mono,
        told_by: SocketAddr,
        membership: &Membership,
        rng: &mut ChaCha12Rng,
    ) {
        match &mut self.inquiry {
            Some(inquiry) => {
                let known = inquiry.answers.contains_key(&told_by);
                if known || inquiry.tellers >= TELLERS_MAX {
                    return;
                }
                inquiry.tellers += 1;
            }
            None if now < self.not_before => return,
            None => {
                let inquiry = Inquiry {
                    told_by,
                    tellers: 1,
                    round: 1,
                    round_ends: now + ROUND,
                    answers: BTreeMap::new(),
                };
                let others = inquiry.unasked(membership, rng).into_iter();
                let others = others.filter(|address| *address != told_by);
                self.acts.extend(others.map(Act::Ask));
                self.inquiry = Some(inquiry);
            }
        }
        self.acts.push_back(Act::Ask(told_by));
    }

    fn go_on_living(&mut self, now: Mono, denied: usize) {
        self.not_before = now + AGAIN_AFTER;
        if let Some(inquiry) = self.inquiry.take() {
            let from = inquiry.told_by;
            self.acts.push_back(Act::Deny { from, denied });
        }
    }

    /// Ends the inquiry and requests a shutdown, because this node's id was forgotten.
    pub(super) fn end(&mut self) {
        self.inquiry = None;
        self.acts.push_back(Act::End);
    }
}

impl Inquiry {
    fn count(&self, wanted: Answer) -> usize {
        let answers = self.answers.values();
        answers.filter(|answer| **answer == wanted).count()
    }

    /// Records an answer. Returns `false` if the stream does not belong to this
    /// inquiry.
    fn note(&mut self, stream: StreamId, said: Answer) -> bool {
        let mut answers = self.answers.values_mut();
        let asked = answers.find(|answer| **answer == Answer::Waiting(stream));
        asked.map(|answer| *answer = said).is_some()
    }

    /// A few random live members that were not asked yet.
    fn unasked(&self, membership: &Membership, rng: &mut ChaCha12Rng) -> Vec<SocketAddr> {
        let (table, me) = (membership.table(), membership.myself().id);
        let address = |id: NodeId| table.get(id).map(|entry| entry.info.address);
        let skip =
            |id| id == me || address(id).is_none_or(|address| self.answers.contains_key(&address));
        let chosen = membership.sample(ASKED_EACH, rng, skip);
        chosen.into_iter().filter_map(address).collect()
    }
}
