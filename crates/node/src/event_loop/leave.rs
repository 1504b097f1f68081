//! Leave: a node leaves its cluster only once. If several callers ask the node to leave, they all
//! get the same result.

use dui_core::Mono;
use tokio::sync::oneshot;

/// The result when a node leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaveOutcome {
    /// How many peers have confirmed that the node left. The value is 0 if the wait for
    /// confirmations timed out.
    pub acked: usize,
    /// The number of peers that were asked to confirm that this node is leaving.
    pub wanted: usize,
}

/// The progress of a node that leaves its cluster.
#[derive(Debug, Default)]
pub(crate) enum Leave {
    /// The node is not leaving.
    #[default]
    No,
    /// The node is leaving.
    Going {
        /// The time at which the leaving node stops waiting for its peers.
        give_up_at: Mono,
        /// The callers that wait for the result.
        waiting: Vec<oneshot::Sender<LeaveOutcome>>,
    },
    /// The node has left.
    Done(LeaveOutcome),
}

impl Leave {
    /// Registers a caller that waits for the result. Returns `true` for the first caller, which
    /// means that the node must now begin to leave.
    pub(crate) fn ask(&mut self, reply: oneshot::Sender<LeaveOutcome>, give_up_at: Mono) -> bool {
        match self {
            Leave::No => {
                let waiting = vec![reply];
                *self = Leave::Going {
                    give_up_at,
                    waiting,
                };
                true
            }
            Leave::Going { waiting, .. } => {
                waiting.push(reply);
                false
            }
            Leave::Done(outcome) => {
                // Ignore a send error. It only means that the caller has stopped waiting.
                let _ = reply.send(*outcome);
                false
            }
        }
    }

    /// Stores this result, and sends it to all waiting callers. Later calls do nothing.
    pub(crate) fn finish(&mut self, outcome: LeaveOutcome) {
        if matches!(self, Leave::Done(_)) {
            return;
        }
        if let Leave::Going { waiting, .. } = std::mem::replace(self, Leave::Done(outcome)) {
            for reply in waiting {
                let _ = reply.send(outcome);
            }
        }
    }

    /// The time at which the leaving node stops waiting for its peers. Returns `None` if the node
    /// is not waiting.
    pub(crate) fn give_up_at(&self) -> Option<Mono> {
        match self {
            Leave::Going { give_up_at, .. } => Some(*give_up_at),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::time::Duration;

    use super::*;

    #[test]
    fn everybody_who_asks_learns_the_first_outcome() {
        let deadline = Duration::from_secs(8);
        let good = LeaveOutcome {
            acked: 3,
            wanted: 3,
        };
        let late = LeaveOutcome {
            acked: 0,
            wanted: 3,
        };
        let mut leave = Leave::default();
        let ask = |leave: &mut Leave| {
            let (reply, outcome) = oneshot::channel();
            (leave.ask(reply, deadline), outcome)
        };
        let (first_begins, mut first) = ask(&mut leave);
        let (second_begins, mut second) = ask(&mut leave);
        assert!(first_begins && !second_begins);
        assert_eq!(leave.give_up_at(), Some(deadline));

        leave.finish(good);
        leave.finish(late);
        let (third_begins, mut third) = ask(&mut leave);
        assert!(!third_begins);
        for outcome in [&mut first, &mut second, &mut third] {
            assert_eq!(outcome.try_recv().unwrap(), good);
        }
        assert_eq!(leave.give_up_at(), None);
    }
}
