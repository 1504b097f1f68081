//! Signing: what a manager signs, and how the other nodes come by the signatures.
//!
//! A manager signs only its own state, and only when it sends it. So it also vouches for ids that
//! were forgotten before the key existed, and nothing has to be stored on disk.
//!
//! A node can hold a statement without its signature: an older node has dropped the signature on
//! the way, or its key was removed. Nodes that join later would refuse such a copy. So the node
//! asks the manager for the signature.

use std::time::Duration;

use super::Peer;
use crate::clock::Now;
use crate::id::{Incarnation, NodeId};
use crate::managers_key::ManagersKeys;
use crate::types::Role;
use crate::wire::{self, PROOF_BYTES, Signed, Subject};

/// The time between two searches for missing and useless signatures.
const REVIEW_EVERY: Duration = Duration::from_secs(5);
/// Maximum number of forgotten ids in one question to a manager. They fit into a packet.
const ASKED_MAX: usize = 24;

impl Peer {
    /// Replaces the managers' keys. The caller checks that they [fit](ManagersKeys::fit).
    pub fn replace_managers_keys(&mut self, now: Now, keys: ManagersKeys) {
        self.use_managers_keys(now, keys);
        self.streams.view_changed(now.mono);
        self.settle(now);
    }

    /// The managers' keys of this node.
    pub fn managers_keys(&self) -> &ManagersKeys {
        self.outbox.signatures.keys()
    }

    /// Whether this node has verified the signature of the member's present record.
    pub fn is_proven_manager(&self, id: NodeId) -> bool {
        let entry = self.membership.table().get(id);
        entry.is_some_and(|entry| self.outbox.signatures.has(Signed::Member(&entry.info)))
    }

    pub(super) fn use_managers_keys(&mut self, now: Now, keys: ManagersKeys) {
        self.membership.guard_managers(keys.demands_proof());
        self.outbox.packer.proof_bytes = if keys.is_empty() { 0 } else { PROOF_BYTES };
        self.review_at = (!keys.is_empty()).then_some(now.mono);
        self.outbox.signatures.replace_keys(keys);
        self.drop_impostors(now);
    }

    /// Signs those of these statements that are this manager's own state.
    pub(super) fn vouch<'a>(&mut self, said: impl IntoIterator<Item = Signed<'a>>) {
        if self.managers_keys().signer().is_none() {
            return;
        }
        for signed in said {
            if self.stands_for(signed) {
                self.outbox.signatures.sign(self.outbox.present, signed);
            }
        }
    }

    /// Whether a node that demands the proof would accept `signed` from this node.
    pub(super) fn can_prove(&self, signed: Signed<'_>) -> bool {
        let signs = self.managers_keys().signer().is_some() && self.stands_for(signed);
        signs || self.outbox.signatures.has(signed)
    }

    /// Drops the signatures that are no longer needed, and asks for the missing ones. It needs no
    /// timer, because a node wakes up for every probe.
    pub(super) fn review_signatures(&mut self, now: Now) {
        if self.review_at.is_none_or(|at| now.mono < at) || self.leave.is_begun() {
            return;
        }
        self.review_at = Some(now.mono + REVIEW_EVERY);
        let members = self.membership.table().iter();
        let managers: Vec<_> = members.filter(|it| it.info.role == Role::Manager).collect();
        let news = self.leading.news();
        let needed = managers
            .iter()
            .map(|it| Signed::of_member(&it.info, it.state));
        let needed = needed.flatten().chain(news.map(Signed::Leader));
        self.outbox.signatures.keep_only(now.mono, needed);

        let others = managers
            .iter()
            .filter(|it| it.is_live() && it.info.id != self.config.id);
        let (proven, unproven): (Vec<&&_>, Vec<_>) =
            others.partition(|it| self.is_proven_manager(it.info.id));
        let unproven: Vec<Subject> = unproven.iter().map(|it| it.subject()).collect();
        let leader = news
            .filter(|news| !self.can_prove(Signed::Leader(news)))
            .and_then(|news| proven.iter().find(|it| it.info.id == news.leader))
            .map(|leader| leader.info.address);
        for subject in unproven {
            self.ask_about(subject.id, [subject]);
        }
        // The answer to a hello has the leader news.
        if let Some(address) = leader {
            self.greet(address);
        }
    }

    /// Asks a manager whether these ids are forgotten. It answers with those that are, signed.
    pub(super) fn ask_if_forgotten(&mut self, ids: &[NodeId]) {
        let members = &self.membership;
        let asked = members.sample(1, &mut self.rng, |id| !members.is_manager(id));
        if let Some(manager) = asked.first() {
            let incarnation = Incarnation(0);
            let ids = ids.iter().take(ASKED_MAX);
            self.ask_about(*manager, ids.map(|&id| Subject { id, incarnation }));
        }
    }

    fn ask_about(&mut self, manager: NodeId, subjects: impl IntoIterator<Item = Subject>) {
        let mut packet = self.outbox.packer.empty();
        packet.members.want = subjects.into_iter().map(wire::member_key).collect();
        self.send_to(manager, packet);
    }

    fn stands_for(&self, signed: Signed<'_>) -> bool {
        let (own, cluster) = (self.membership.myself(), &self.config.cluster);
        match signed {
            Signed::Member(info) => {
                info.id == own.id
                    && signed.statement(cluster) == Signed::Member(own).statement(cluster)
            }
            Signed::Left(Subject { id, incarnation }) => {
                (id, incarnation) == (own.id, own.incarnation) && !self.membership.is_live(id)
            }
            Signed::Forget(id) => self.membership.is_forgotten(id),
            Signed::Leader(news) => {
                self.leading.is_confirmed() && self.leading.news() == Some(news)
            }
        }
    }
}
