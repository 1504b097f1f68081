//! Hearsay: what this node makes of another node's verdict on a manager.
//!
//! Any node may accuse, so verdicts are not signed. But if a manager has crashed, the others start
//! an election, and may replace it. So a node that demands the proof *guards* the managers: it takes
//! "failed" only as an accusation, which the manager can refute. It takes "crashed" only if the
//! manager's host also refuses this node's own ping.

use rand_chacha::ChaCha12Rng;

use super::Membership;
use super::act::{Cause, Heard};
use super::damping::Evidence;
use super::probe::Reason;
use crate::bugs::Bug;
use crate::clock::Now;
use crate::id::NodeId;
use crate::types::{MemberState, Role};
use crate::wire::Subject;

impl Membership {
    /// Whether the member `id` is a manager whose own words need a proof.
    pub(crate) fn is_guarded(&self, id: NodeId) -> bool {
        self.guards_managers && self.is_manager(id)
    }

    /// Handles the rumor that the node `by` has declared a member failed.
    pub(crate) fn hear_verdict(
        &mut self,
        now: Now,
        subject: Subject,
        by: NodeId,
        cause: Cause,
        rng: &mut ChaCha12Rng,
    ) -> Heard {
        if !self.is_guarded(subject.id) || self.bugs.has(Bug::Hearsay) {
            return self.hear_failed(now, subject, by, cause);
        }
        let subject = self.as_signed(subject);
        let accusation = self.hear_suspect(now, subject, by);
        let entry = self.table.get(subject.id).filter(|entry| {
            let open = match entry.state {
                MemberState::Suspect => true,
                MemberState::Failed => cause == Cause::Crash && !entry.is_crashed(),
                MemberState::Alive | MemberState::Left => false,
            };
            open && entry.subject() == subject
        });
        let Some(address) = entry.map(|entry| entry.info.address) else {
            return accusation;
        };
        let check = Reason::Confirm(subject);
        if cause == Cause::Crash && !self.detector.is_probing(check) {
            self.start_probe(now, check, address, rng);
        }
        match self.hearsay.get(&subject.id) {
            Some((known, _)) if *known == cause || *known == Cause::Crash => accusation,
            _ => {
                self.hearsay.insert(subject.id, (cause, by));
                Heard::News
            }
        }
    }

    /// Called when the host of a member has refused a ping, and the member has not answered. A
    /// rumor of its crash replaces the witnesses.
    pub(super) fn confirm_hearsay(&mut self, now: Now, subject: Subject) {
        if let Some((Cause::Crash, by)) = self.hearsay.get(&subject.id).copied()
            && !self.is_dismissed(now, subject.id, Evidence::Refusal)
        {
            self.hear_failed(now, subject, by, Cause::Crash);
        }
    }

    /// Lowers an accusation of a guarded manager to the incarnation that it has signed. Otherwise
    /// an accuser could push the incarnation so far ahead that no refutation is accepted.
    pub(super) fn as_signed(&self, mut subject: Subject) -> Subject {
        if self.is_guarded(subject.id)
            && let Some(entry) = self.table.get(subject.id)
        {
            subject.incarnation = subject.incarnation.min(entry.info.incarnation);
        }
        subject
    }

    /// Whether the member `id` is listed as a manager, in any state.
    pub(crate) fn is_manager(&self, id: NodeId) -> bool {
        let entry = self.table.get(id);
        entry.is_some_and(|entry| entry.info.role == Role::Manager)
    }
}
