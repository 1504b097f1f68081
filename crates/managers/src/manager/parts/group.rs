//! Group: what a manager knows about its part in a Raft group.

use std::collections::BTreeSet;
use std::time::Duration;

use dui_core::NodeId;

use super::trouble::Trouble;
use crate::election_timeout::TimeoutFloor;
use crate::ids::ClusterId;
use crate::join::Observed;
use crate::status::{LogEnd, RaftStatus};

/// When the leader is dead, the voters start elections one after the other, in the order of their
/// ids. This is the delay between one voter and the next voter.
const CAMPAIGN_STEP: Duration = Duration::from_millis(80);

/// What the manager knows about its part in a group.
#[derive(Debug, Default)]
pub(crate) struct GroupPart {
    /// The group that this manager runs, or is starting.
    pub(crate) runs: Option<ClusterId>,
    /// The id of the Raft group for which this manager has stored data. The data is on
    /// disk, or in memory if there is no data directory.
    pub(crate) written: Option<ClusterId>,
    /// The group whose data this process has found at its start.
    pub(crate) inherited: Option<ClusterId>,
    /// Where the log ended when this process first saw it, and when it has first grown.
    pub(crate) first_log: Option<LogEnd>,
    pub(crate) led_at: Option<Duration>,
    /// The voters of a new group, until its first configuration is written.
    pub(crate) voters: Option<Vec<NodeId>>,
    /// The last Raft status that this manager has handled.
    pub(crate) last_status: Option<RaftStatus>,
    /// Stopped groups that had no data on disk. This node no longer knows how it has voted in these
    /// groups. So it never votes in them again with the same id.
    pub(crate) unusable: BTreeSet<ClusterId>,
    /// The group whose data is damaged, until that data is replaced.
    pub(crate) damaged: Option<ClusterId>,
    /// The earliest time at which a group may be started again after a failure.
    pub(crate) not_before: Duration,
    /// The lower limit of the election timeout. It rises while there is no leader.
    pub(crate) floor: TimeoutFloor,
    /// Set when the leader has died: its id, and the time at which this manager will start an
    /// election. The time is `None` until it has been computed.
    pub(crate) lost: Option<(NodeId, Option<Duration>)>,
    /// Whether this manager starts an election when it has no contact with a leader.
    pub(crate) campaigns: Option<bool>,
    /// Whether this manager is a voter, and its Raft status shows no working leader.
    pub(crate) doubts: bool,
    /// Whether this leader has still to find out if its log has gone back in time.
    pub(crate) holds_back: bool,
    /// The problems of the Raft log that were already reported.
    pub(crate) trouble: Trouble,
}

impl GroupPart {
    pub(crate) fn new(written: Option<ClusterId>) -> Self {
        Self {
            written,
            inherited: written,
            ..Self::default()
        }
    }

    pub(crate) fn campaign_at(&self) -> Option<Duration> {
        self.lost.and_then(|(_, at)| at)
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = &NodeId> {
        self.last_status.iter().flat_map(|raft| &raft.voters)
    }

    pub(crate) fn votes(&self, id: NodeId) -> bool {
        self.voters().any(|voter| *voter == id)
    }

    /// Whether this manager runs a group that has no leader.
    pub(crate) fn lacks_leader(&self) -> bool {
        self.last_status
            .as_ref()
            .is_some_and(|raft| raft.leader.is_none())
    }

    /// Returns how long to wait until a group may be started, or `None` if the group may be
    /// started now. A wait is necessary only after a failure.
    pub(crate) fn waits(&self, now: Duration) -> Option<Duration> {
        self.not_before
            .checked_sub(now)
            .filter(|wait| !wait.is_zero())
    }

    /// Marks the running group as unusable. This node never takes part in the group again
    /// with its current id.
    pub(crate) fn mark_unusable(&mut self) {
        self.unusable.extend(self.runs);
    }

    /// Handles the loss of the member `id`. If this member was the leader and `me` is a voter,
    /// prepares an election and returns `true`.
    pub(crate) fn lost_leader(&mut self, id: NodeId, me: NodeId) -> bool {
        let led = self
            .last_status
            .as_ref()
            .is_some_and(|raft| raft.leader == Some(id));
        let lost = led && self.votes(me);
        if lost {
            self.lost = Some((id, None));
        }
        lost
    }

    /// If `me` must start an election now, returns the id of the dead leader. The voters start
    /// their elections one after the other. The result is `None` while `me` is waiting for its
    /// turn.
    pub(crate) fn campaign(
        &mut self,
        now: Duration,
        me: NodeId,
        raft: &RaftStatus,
        observed: &Observed,
    ) -> Option<NodeId> {
        let (leader, at) = self.lost.take()?;
        if raft.leader != Some(leader) || !raft.voters.contains(&me) {
            return None;
        }
        let at = at.unwrap_or_else(|| {
            let before = observed.managers().take_while(|id| *id != me);
            let before = before.filter(|id| raft.voters.contains(id)).count();
            now + CAMPAIGN_STEP * u32::try_from(before).unwrap_or(u32::MAX)
        });
        if at <= now {
            return Some(leader);
        }
        self.lost = Some((leader, Some(at)));
        None
    }
}

#[cfg(test)]
mod tests {
    use dui_core::MemberState;

    use super::*;
    use crate::join::tests::{member, raft_status};

    #[test]
    fn when_the_leader_has_died_the_voters_campaign_one_after_the_other() {
        let (ann, bo, cy) = (NodeId(1), NodeId(2), NodeId(3));
        let mut raft = raft_status(&BTreeSet::from([ann, bo, cy]));
        raft.leader = Some(ann);
        let observed = Observed {
            members: [bo, cy].map(|id| member(id, MemberState::Alive)).into(),
            ..Observed::default()
        };
        let ms = Duration::from_millis;
        for (me, turn) in [(bo, ms(10)), (cy, ms(90))] {
            let mut group = GroupPart {
                last_status: Some(raft.clone()),
                ..GroupPart::default()
            };
            assert!(!group.lost_leader(bo, me), "it did not lead");
            assert!(group.lost_leader(ann, me));
            let mut campaigns = |now| group.campaign(now, me, &raft, &observed).is_some();
            assert_eq!(campaigns(ms(10)), turn == ms(10));
            assert!(!campaigns(ms(89)));
            assert_eq!(campaigns(ms(90)), turn == ms(90));
            assert!(!campaigns(ms(91)), "once");
        }
    }
}
