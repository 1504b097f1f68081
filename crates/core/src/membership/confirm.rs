//! Confirm: checks with other nodes whether a member has crashed.
//!
//! If an idle stream closes without a goodbye message, or a port refuses packets, the member might
//! have crashed. But the problem could also be on this node. So this node pings the member, and
//! asks up to two other nodes (*witnesses*) to do the same. The member counts as crashed when this
//! node and the witnesses all agree. A node agrees in two cases:
//!
//! - The member's address refused the node's ping.
//! - The node's own stream to the member was lost, and its ping got no answer.
//!
//! The member is alive if it answers this node or any witness. If the nodes do not agree in time,
//! an ordinary suspicion begins.
//!
//! Source of the idea to detect crashes with idle streams: FD_SOCK in JGroups.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::clock::Mono;
use crate::id::NodeId;
use crate::wire::{Subject, Verdict};

/// The time after which a crash check asks more nodes to ping the member. The nodes that were asked
/// first might have crashed too.
const ASK_MORE_AFTER: Duration = Duration::from_millis(150);
/// The timeout of a crash check. If the check has no result after this time, an ordinary
/// suspicion begins.
const GIVE_UP_AFTER: Duration = Duration::from_millis(1_000);

/// The result of asking the witnesses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// More answers are needed.
    Open,
    /// The member has answered this node or a witness.
    Alive,
    /// All needed witnesses agree that the member has crashed.
    Crashed,
    /// The check has timed out. If our own ping got no answer, this node reports the member as
    /// suspect.
    Undecided,
}

/// The state of one crash check.
#[derive(Debug)]
pub(crate) struct Confirmation {
    subject: Subject,
    needed: usize,
    own: Option<Verdict>,
    asked: BTreeMap<u32, NodeId>,
    agree: BTreeSet<NodeId>,
    answered: bool,
    ask_more_at: Mono,
    give_up_at: Mono,
}

impl Confirmation {
    /// Starts a crash check. `live` is the number of live members, including `subject`.
    /// `witnesses` is the number of other nodes that have to agree. If the cluster has
    /// fewer other nodes, all of them have to agree.
    pub(crate) fn new(now: Mono, subject: Subject, live: usize, witnesses: usize) -> Self {
        Self {
            subject,
            needed: witnesses.min(live.saturating_sub(2)),
            own: None,
            asked: BTreeMap::new(),
            agree: BTreeSet::new(),
            answered: false,
            ask_more_at: now,
            give_up_at: now + GIVE_UP_AFTER,
        }
    }

    pub(crate) fn subject(&self) -> Subject {
        self.subject
    }

    pub(crate) fn deadline(&self) -> Mono {
        self.ask_more_at.min(self.give_up_at)
    }

    /// Delays all deadlines by this time.
    pub(crate) fn postpone(&mut self, by: Duration) {
        self.ask_more_at += by;
        self.give_up_at += by;
    }

    /// Returns how many more witnesses the caller must ask now.
    pub(crate) fn wants(&mut self, now: Mono) -> usize {
        if now < self.ask_more_at {
            return 0;
        }
        self.ask_more_at = now + ASK_MORE_AFTER;
        self.needed
    }

    /// Records that the witness `who` was asked in a request with the sequence number `seq`.
    pub(crate) fn asked(&mut self, seq: u32, who: NodeId) {
        self.asked.insert(seq, who);
    }

    /// Whether the member `who` was already asked to take part in this crash check.
    pub(crate) fn has_asked(&self, who: NodeId) -> bool {
        self.asked.values().any(|asked| *asked == who)
    }

    /// Records the result of this node's own probe of the member.
    pub(crate) fn own_verdict(&mut self, verdict: Verdict) {
        self.answered |= verdict == Verdict::Answered;
        self.own = Some(verdict);
    }

    /// Whether the member's address refused this node's ping.
    pub(crate) fn is_refused(&self) -> bool {
        self.own == Some(Verdict::Refused)
    }

    /// Records the verdict of the witness `from`. Returns `false` if that witness was not
    /// asked with this sequence number.
    pub(crate) fn report(&mut self, seq: u32, from: NodeId, verdict: Verdict) -> bool {
        if self.asked.get(&seq) != Some(&from) {
            return false;
        }
        match verdict {
            Verdict::Answered => self.answered = true,
            Verdict::Refused | Verdict::StreamLost => {
                self.agree.insert(from);
            }
            Verdict::Silent => {}
        }
        true
    }

    /// The result so far.
    pub(crate) fn outcome(&self, now: Mono) -> Outcome {
        let own_agrees = matches!(self.own, Some(Verdict::Refused | Verdict::StreamLost));
        if self.answered {
            Outcome::Alive
        } else if own_agrees && self.agree.len() >= self.needed {
            Outcome::Crashed
        } else if now >= self.give_up_at {
            Outcome::Undecided
        } else {
            Outcome::Open
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Incarnation;

    const DEAD: Subject = Subject {
        id: NodeId(9),
        incarnation: Incarnation(1),
    };

    fn asked_two(live: usize) -> Confirmation {
        let mut crash = Confirmation::new(Mono::ZERO, DEAD, live, 2);
        for (seq, who) in [(1, NodeId(1)), (2, NodeId(2))] {
            crash.asked(seq, who);
        }
        crash
    }

    #[test]
    fn a_crash_needs_two_others_who_were_refused() {
        let mut crash = asked_two(10);
        assert_eq!(crash.wants(Mono::ZERO), 2);
        crash.own_verdict(Verdict::Refused);
        crash.report(1, NodeId(1), Verdict::Refused);
        assert_eq!(crash.outcome(Mono::ZERO), Outcome::Open);
        crash.report(2, NodeId(2), Verdict::StreamLost);
        assert_eq!(crash.outcome(Mono::ZERO), Outcome::Crashed);
    }

    #[test]
    fn one_answer_to_anybody_ends_the_matter() {
        let mut crash = asked_two(10);
        crash.own_verdict(Verdict::Refused);
        crash.report(1, NodeId(1), Verdict::Refused);
        crash.report(2, NodeId(2), Verdict::Answered);
        assert_eq!(crash.outcome(Mono::ZERO), Outcome::Alive);
    }

    /// A router can block the pings from half the cluster to a live member. So an unanswered ping
    /// is evidence of a crash only if the sender of the ping has also lost its stream to the
    /// member.
    #[test]
    fn silence_alone_is_left_to_suspicion() {
        let mut crash = asked_two(10);
        crash.own_verdict(Verdict::StreamLost);
        crash.report(1, NodeId(1), Verdict::Silent);
        crash.report(2, NodeId(2), Verdict::Refused);
        assert_eq!(crash.outcome(Mono::from_millis(999)), Outcome::Open);
        assert_eq!(crash.outcome(GIVE_UP_AFTER), Outcome::Undecided);
    }

    #[test]
    fn nobody_speaks_for_somebody_else() {
        let mut crash = asked_two(10);
        crash.own_verdict(Verdict::Refused);
        crash.report(1, NodeId(1), Verdict::Refused);
        crash.report(1, NodeId(7), Verdict::Refused);
        crash.report(2, NodeId(1), Verdict::Refused);
        assert_eq!(crash.outcome(Mono::ZERO), Outcome::Open);
    }

    #[test]
    fn two_nodes_have_no_witness_and_need_none() {
        let mut crash = Confirmation::new(Mono::ZERO, DEAD, 2, 2);
        assert_eq!(crash.wants(Mono::ZERO), 0);
        assert_eq!(crash.outcome(Mono::ZERO), Outcome::Open);
        crash.own_verdict(Verdict::Refused);
        assert_eq!(crash.outcome(Mono::ZERO), Outcome::Crashed);
    }

    #[test]
    fn a_dead_witness_is_replaced() {
        let mut crash = asked_two(10);
        assert_eq!(crash.wants(Mono::ZERO), 2);
        assert_eq!(crash.wants(Mono::from_millis(10)), 0);
        assert_eq!(crash.wants(ASK_MORE_AFTER), 2);
        assert!(crash.has_asked(NodeId(1)) && !crash.has_asked(NodeId(3)));
    }
}
