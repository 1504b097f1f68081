//! Newcomer: how a node that has just started learns about all members.
//!
//! The node compares its *view* (its list of live members) with the view of a random member, and
//! requests the missing members. The node repeats this step until the views are equal three times
//! in a row. Then it compares five more times, and waits longer each time.
//!
//! The node asks one member at a time for records. Each wait between two comparisons is at least
//! eight times the last response time. So if hundreds of nodes start on one slow machine, they send
//! fewer requests and do not overload the machine.
//!
//! When two separate parts of a cluster meet, neither part knows the members of the other part. So
//! the nodes of both parts compare their views in the same way as newcomers. Probes would also
//! reveal the difference, but one second later.

use std::time::Duration;

use crate::bugs::{Bug, Bugs};
use crate::clock::Mono;
use crate::id::NodeId;

/// The shortest and the longest time between two comparisons of our member list with a peer's list.
const WAIT_MIN: Duration = Duration::from_millis(50);
const WAIT_MAX: Duration = Duration::from_secs(1);
/// The shortest wait before the next comparison of views, as a multiple of the last
/// response time.
const PACE: u32 = 8;
/// The longest time to wait for requested member records. After this time, the node may
/// request the records from another member.
const ANSWER_MAX: Duration = Duration::from_millis(200);
/// The view of this node counts as complete when this many members in a row report the same view.
/// One member is not enough: two newcomers that know only each other would have the same view, too.
const AGREEMENTS: u32 = 3;
/// Number of extra times that a node compares its view with a peer's view after the view seems
/// complete. The time between these comparisons doubles each time. If thousands of nodes start at
/// once, several nodes may have equal views that all lack the same member. Without the extra
/// comparisons, only a probe would reveal the missing member, one or two seconds later.
const SETTLING: u32 = 5;
/// Maximum number of `Alive` rumors that a newcomer forwards in a second. If more rumors arrive,
/// the newcomer does not forward them. Other nodes then learn of these members by comparing their
/// views. Forwarding all rumors would take ten times as much work, because each node would receive
/// thousands of rumors several times.
const ARRIVALS_MAX: u32 = 256;
const ARRIVALS_SPAN: Duration = Duration::from_secs(1);

/// The threshold for detecting that this node has met a separate part of the cluster. The threshold
/// is passed when the node learns of more than `known members / FOUND_SHARE` new members within
/// [`FOUND_SPAN`]. A smaller number might only mean that some nodes are starting.
const FOUND_SHARE: usize = 4;
const FOUND_SPAN: Duration = Duration::from_secs(1);

/// The progress of a node that has just started and is learning about all members.
#[derive(Debug)]
pub(super) struct Newcomer {
    /// True until `AGREEMENTS` members in a row have had the same view as this node.
    active: bool,
    /// The time of the next comparison of our member list with a peer's list.
    compare_at: Option<Mono>,
    /// The sequence number and the send time of the last ping that compares member lists. It is
    /// `None` after the answer has arrived.
    asked: Option<(u32, Mono)>,
    wait: Duration,
    /// The member from which this node has requested member records, and the time of the request.
    /// Meanwhile this node asks no other member, because that would fetch the same records twice.
    reconciles: Option<(NodeId, Mono)>,
    /// Number of members that have appeared since the last comparison of member lists.
    learned: usize,
    /// Number of members in a row that have reported the same view as this node.
    agreed: u32,
    /// How many extra times this node has compared member lists after its own list became complete.
    settled: u32,
    /// Number of rumors about new members that this node has counted since `arrivals_since`.
    arrivals: u32,
    arrivals_since: Mono,
    /// Number of new members that this node has learned from other nodes' records since
    /// `named_since`.
    named: usize,
    named_since: Mono,
    bugs: Bugs,
}

impl Newcomer {
    /// Starts without known members.
    pub(super) fn new(bugs: Bugs) -> Self {
        Self {
            active: true,
            compare_at: None,
            asked: None,
            wait: WAIT_MIN,
            reconciles: None,
            learned: 0,
            agreed: 0,
            settled: 0,
            arrivals: 0,
            arrivals_since: Mono::ZERO,
            named: 0,
            named_since: Mono::ZERO,
            bugs,
        }
    }

    /// Restarts the comparison of our member list with the lists of other members, as if this node
    /// had just started. Call this method if our list may be out of date.
    pub(super) fn begin(&mut self, now: Mono) {
        *self = Self {
            compare_at: Some(now),
            ..Self::new(self.bugs)
        };
    }

    /// Cancels the next comparison.
    pub(super) fn stop(&mut self) {
        self.compare_at = None;
    }

    // --- getters ---

    /// Whether this node is still completing its view. The view is complete when several members in
    /// a row have reported the same view as this node.
    pub(super) fn is_active(&self) -> bool {
        self.active
    }

    /// The time of the next comparison of our member list with a peer's list.
    pub(super) fn deadline(&self) -> Option<Mono> {
        self.compare_at
    }

    // --- inputs ---

    /// Counts a new member. If the view is not complete yet, schedules a comparison with a peer's
    /// view.
    pub(super) fn met_somebody(&mut self, now: Mono) {
        self.learned += 1;
        if self.active {
            self.compare_at.get_or_insert(now + WAIT_MIN);
        }
    }

    /// Called when this node learns of a new member from a record that another node has sent.
    /// `known` is the number of members in our view.
    pub(super) fn named(&mut self, now: Mono, known: usize) {
        if now >= self.named_since + FOUND_SPAN {
            (self.named_since, self.named) = (now, 0);
        }
        self.named += 1;
        if !self.active && self.named * FOUND_SHARE > known {
            self.begin(now);
        }
    }

    /// Counts a received rumor about a new member. Returns `true` if there are too many such
    /// rumors. This node must then not forward the rumor. Other nodes will learn of the member when
    /// they compare their member lists.
    pub(super) fn leaves_out_arrival(&mut self, now: Mono) -> bool {
        if now >= self.arrivals_since + ARRIVALS_SPAN {
            (self.arrivals_since, self.arrivals) = (now, 0);
        }
        self.arrivals += u32::from(self.active);
        self.active && self.arrivals > ARRIVALS_MAX
    }

    /// Records that this node has sent the ping `seq` to compare member lists, and schedules the
    /// next comparison. `known` is the number of members in our view.
    pub(super) fn compares(&mut self, now: Mono, seq: u32, known: usize) {
        let wait = if self.active {
            // If the last comparison found many new members, compare again soon. Otherwise double
            // the wait, because rumors will deliver the few remaining members.
            let lacked_much = self.learned > known / 8;
            self.wait = if lacked_much || self.bugs.has(Bug::Impatient) {
                WAIT_MIN
            } else {
                (self.wait * 2).min(WAIT_MAX)
            };
            Some(self.wait)
        } else {
            self.settled += 1;
            (self.settled < SETTLING).then(|| WAIT_MIN * (1 << self.settled))
        };
        self.learned = 0;
        self.asked = Some((seq, now));
        self.compare_at = wait.map(|wait| now + wait);
    }

    /// Called for each ack. If the ack answers our last request to compare member lists, delays the
    /// next request. The longer the response time, the longer the delay.
    pub(super) fn answered(&mut self, now: Mono, seq: u32) {
        if let Some((_, asked_at)) = self.asked.take_if(|(asked, _)| *asked == seq)
            && !self.bugs.has(Bug::Impatient)
        {
            let pace = (now.saturating_sub(asked_at) * PACE).min(WAIT_MAX);
            self.compare_at = self.compare_at.map(|at| at.max(now + pace));
        }
    }

    /// Records that a member has the same view as this node.
    pub(super) fn agrees(&mut self, now: Mono) {
        self.agreed += 1;
        if self.active && self.agreed >= AGREEMENTS {
            self.active = false;
            self.compare_at = Some(now + WAIT_MIN);
        }
    }

    /// Records that the view of `peer` differs from ours. Returns `true` if this node has
    /// to reconcile with that peer now.
    pub(super) fn differs(&mut self, now: Mono, peer: NodeId) -> bool {
        self.agreed = 0;
        self.compare_at.get_or_insert(now + WAIT_MIN);
        let since = self.reconciles.map(|(_, since)| since);
        let waits = since.is_some_and(|since| now < since + ANSWER_MAX);
        if waits && !self.bugs.has(Bug::Impatient) {
            return false;
        }
        self.reconciles = Some((peer, now));
        true
    }

    /// Records that a member has answered in a reconciliation. This node may then request records
    /// from another member.
    pub(super) fn reconciled(&mut self, with: NodeId) {
        self.reconciles.take_if(|(peer, _)| *peer == with);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANN: NodeId = NodeId(1);
    const BO: NodeId = NodeId(2);

    fn ms(ms: u64) -> Mono {
        Mono::from_millis(ms)
    }

    #[test]
    fn the_slower_the_answers_the_rarer_the_questions() {
        for (took, next) in [(1, 50), (20, 180), (60, 540), (900, 1_900)] {
            let mut newcomer = Newcomer::new(Bugs::default());
            newcomer.met_somebody(ms(0));
            newcomer.compares(ms(0), 7, 1);
            newcomer.answered(ms(took), 6);
            newcomer.answered(ms(took), 7);
            assert_eq!(newcomer.deadline(), Some(ms(next)), "{took} ms");
        }
    }

    #[test]
    fn one_peer_at_a_time_is_asked_for_what_is_missing() {
        let mut newcomer = Newcomer::new(Bugs::default());
        assert!(newcomer.differs(ms(0), ANN));
        assert!(!newcomer.differs(ms(1), BO));
        newcomer.reconciled(BO);
        assert!(!newcomer.differs(ms(2), BO));
        newcomer.reconciled(ANN);
        assert!(newcomer.differs(ms(3), BO));
        assert!(newcomer.differs(ms(203), ANN), "bo is silent");
    }

    #[test]
    fn who_learns_little_compares_ever_more_slowly_and_after_three_agreements_ends() {
        let mut newcomer = Newcomer::new(Bugs::default());
        let mut now = ms(0);
        let mut waits = Vec::new();
        for seq in 0..7 {
            newcomer.compares(now, seq, 100);
            let next = newcomer.deadline().expect("it goes on");
            waits.push((next - now).as_millis());
            now = next;
        }
        assert_eq!(waits, [100, 200, 400, 800, 1_000, 1_000, 1_000]);
        (0..AGREEMENTS).for_each(|_| newcomer.agrees(now));
        assert!(!newcomer.is_active());
        let mut more = 0;
        while let Some(at) = newcomer.deadline() {
            newcomer.compares(at, 0, 100);
            more += 1;
        }
        assert_eq!(more, SETTLING);
    }
}
