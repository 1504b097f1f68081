//! Copies: compares the logs of a cluster's remaining managers, to find the longest log.
//!
//! Each manager reports the end of its log.

use std::collections::BTreeMap;

use dui_core::NodeId;

use crate::ids::ClusterId;
use crate::rpc::ManagerStatus;
use crate::status::LogEnd;

/// What a manager has answered about its copy of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Copy {
    /// The request was sent to the manager, but no answer has arrived yet.
    Asked,
    /// The manager has no copy of this cluster's log.
    None,
    /// The log of the manager ends here.
    Until(LogEnd),
}

/// The answers of the other managers.
#[derive(Debug, Default)]
pub(super) struct Copies {
    answers: BTreeMap<NodeId, Copy>,
    /// The end of this manager's log when it asked.
    asked_at: LogEnd,
}

impl Copies {
    /// Forgets all answers.
    pub(super) fn clear(&mut self) {
        self.answers.clear();
    }

    /// Whether this manager (`me`) has the longest log. `log` is the end of this manager's log, and
    /// `left` lists the other remaining managers. Returns `false` until all of these managers have
    /// answered. If two logs are equally long, the manager with the higher id wins.
    pub(super) fn are_shorter(&mut self, log: LogEnd, me: NodeId, left: &[NodeId]) -> bool {
        // A manager that has ended may have passed on its log after the others answered.
        // And a leader that has made this log longer may have made the others longer still.
        if self.answers.keys().any(|id| !left.contains(id)) || log > self.asked_at {
            self.clear();
            self.asked_at = log;
        }
        for id in left {
            self.answers.entry(*id).or_insert(Copy::Asked);
        }
        self.answers.iter().all(|(id, copy)| match copy {
            Copy::Asked => false,
            Copy::None => true,
            Copy::Until(other) => (*other, *id) < (log, me),
        })
    }

    /// Stores the end of the log that the manager `id` reports in its `status`. `status` is
    /// `None` if the manager did not answer. Returns `true` if the stored answer has
    /// changed.
    pub(super) fn handle(
        &mut self,
        own: ClusterId,
        id: NodeId,
        status: Option<ManagerStatus>,
    ) -> bool {
        let (Some(copy), Some(status)) = (self.answers.get_mut(&id), status) else {
            return false;
        };
        let log = status.log.filter(|_| status.member == Some(own));
        let reported = log.map_or(Copy::None, Copy::Until);
        std::mem::replace(copy, reported) != reported
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: ClusterId = ClusterId(7);
    const ANN: NodeId = NodeId(1);
    const BO: NodeId = NodeId(2);
    const CY: NodeId = NodeId(3);

    fn until(index: u64) -> LogEnd {
        LogEnd { term: 1, index }
    }

    fn status(cluster: ClusterId, index: u64) -> Option<ManagerStatus> {
        Some(ManagerStatus {
            expect: 0,
            fresh: false,
            member: Some(cluster),
            ephemeral: true,
            sees: Vec::new(),
            log: Some(until(index)),
        })
    }

    #[test]
    fn the_longest_log_is_known_once_every_manager_has_answered() {
        let mut copies = Copies::default();
        let longest = |copies: &mut Copies| copies.are_shorter(until(8), BO, &[ANN, CY]);
        assert!(!longest(&mut copies));
        assert!(copies.handle(OWN, ANN, status(OWN, 8)));
        assert!(!copies.handle(OWN, ANN, status(OWN, 8)), "nothing new");
        assert!(!copies.handle(OWN, CY, None), "no answer");
        assert!(!longest(&mut copies));
        assert!(copies.handle(OWN, CY, status(OWN, 8)));
        assert!(!longest(&mut copies), "cy has the higher id");
        assert!(copies.handle(OWN, CY, status(ClusterId(9), 99)));
        assert!(longest(&mut copies), "cy is in another cluster");
        assert!(copies.handle(OWN, ANN, status(OWN, 9)));
        assert!(!longest(&mut copies));
    }

    #[test]
    fn all_are_asked_again_when_the_own_log_has_grown() {
        let mut copies = Copies::default();
        assert!(!copies.are_shorter(until(8), BO, &[ANN]));
        copies.handle(OWN, ANN, status(OWN, 9));
        assert!(
            !copies.are_shorter(until(10), BO, &[ANN]),
            "ann may have 11"
        );
        copies.handle(OWN, ANN, status(OWN, 9));
        assert!(copies.are_shorter(until(10), BO, &[ANN]));
    }

    #[test]
    fn all_are_asked_again_when_one_has_ended() {
        let mut copies = Copies::default();
        assert!(!copies.are_shorter(until(8), BO, &[ANN, CY]));
        copies.handle(OWN, ANN, status(OWN, 9));
        copies.handle(OWN, CY, status(OWN, 0));
        let longest = |copies: &mut Copies| copies.are_shorter(until(8), BO, &[CY]);
        assert!(!longest(&mut copies), "ann may have handed over to cy");
        assert!(copies.handle(OWN, CY, status(OWN, 0)));
        assert!(longest(&mut copies));
    }
}
