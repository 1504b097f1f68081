//! Demand: refuses what only a manager may say, unless a manager has signed it.
//!
//! Each statement of a packet is judged just before it is applied. Otherwise a packet could make a
//! manager known with a true record, and follow it with a forged leave. A rumor that is refused
//! does not count as received, so a later copy with its proof is still new.
//!
//! A signature says who made a statement, not when. Replays are harmless because each statement is
//! ordered: records and leaves by incarnation, news by revision, and a forget is final. A statement
//! that this order makes void passes without a verification.

use std::cmp::Ordering;
use std::net::SocketAddr;

use super::Peer;
use super::signatures::Offer;
use crate::clock::Now;
use crate::id::{Incarnation, NodeId};
use crate::membership::corrects;
use crate::types::{MemberState, Refusal, Role, Unsigned};
use crate::wire::{MemberInfo, Packet, Path, Rumor, Signed, Subject};

/// What a statement would do to this node's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    /// Nothing that concerns the managers.
    None,
    /// The node holds it already, and may lack its signature.
    Repeats,
    /// It needs a proof.
    Changes(Unsigned),
}

impl Peer {
    /// How often this node has refused something that lacked the proof of the managers' key.
    pub fn proofs_refused(&self) -> Vec<(Unsigned, u64)> {
        Unsigned::ALL.into_iter().zip(self.unsigned).collect()
    }

    /// Counts a refusal for lack of proof, and reports it at a bounded rate. The shell calls this
    /// for the streams that it refuses.
    pub fn refuse_unsigned(&mut self, now: Now, what: Unsigned, from: SocketAddr) {
        self.unsigned[what as usize] += 1;
        self.refuse(now.mono, Refusal::Unsigned { what, from });
    }

    pub(super) fn demands_proof(&self) -> bool {
        self.managers_keys().demands_proof()
    }

    /// Whether to apply a part of a packet, which says `said`. A node that does not demand the proof
    /// applies everything, and only collects the signatures.
    pub(super) fn passes(
        &mut self,
        now: Now,
        path: Path,
        said: Option<Signed<'_>>,
        offer: &mut Offer,
    ) -> bool {
        let Some(said) = said.filter(|_| !self.managers_keys().is_empty()) else {
            return true;
        };
        let effect = self.effect(now, said);
        if effect == Effect::None || self.outbox.signatures.verify(now.mono, said, offer) {
            return true;
        }
        match effect {
            Effect::Changes(what) if self.demands_proof() => {
                self.refuse_unsigned(now, what, path.address());
                false
            }
            _ => true,
        }
    }

    /// Whether this rumor, which has [passed](Self::passes), is a manager's word that this node has
    /// not applied. Its id does not matter then: anybody can use up a manager's next rumor ids, to
    /// make its news and its refutations look like duplicates.
    pub(super) fn is_proven_news(&self, now: Now, rumor: &Rumor) -> bool {
        let changes = |said| matches!(self.effect(now, said), Effect::Changes(_));
        self.demands_proof()
            && Signed::of_rumor(&rumor.body).is_some_and(changes)
            && self.rumors.gossip.get(rumor.id) != Some(rumor)
    }

    /// Returns those of the forgotten `ids` of a reconciliation that count. Workers keep no
    /// signatures of old forgets, so an unsigned id is usually no lie: a manager is asked about it.
    pub(super) fn proven_forgets(
        &mut self,
        now: Now,
        path: Path,
        packet: &Packet,
        ids: Vec<NodeId>,
        offer: &mut Offer,
    ) -> Vec<NodeId> {
        if !self.demands_proof() {
            return ids;
        }
        let (proven, unsigned): (Vec<NodeId>, Vec<NodeId>) = ids.into_iter().partition(|id| {
            let signatures = &mut self.outbox.signatures;
            self.membership.is_forgotten(*id)
                || signatures.verify(now.mono, Signed::Forget(*id), offer)
        });
        if unsigned.iter().any(|id| self.membership.is_live(*id)) {
            self.refuse_unsigned(now, Unsigned::Forget, path.address());
        }
        // If a manager's own answer is unsigned, asking again would never end.
        let is_answer =
            !packet.members.forgotten_ids.is_empty() && self.membership.is_manager(packet.from);
        if !unsigned.is_empty() && !is_answer {
            self.ask_if_forgotten(&unsigned);
        }
        proven
    }

    /// Drops the workers that are listed under the id of a voter.
    pub(super) fn drop_impostors(&mut self, now: Now) {
        if self.demands_proof() {
            for voter in self.leading.voters() {
                self.membership.drop_impostor(*voter);
            }
            self.drain_acts(now);
        }
    }

    /// The managers to which this node keeps an idle stream, besides its successors. A manager
    /// takes no rumor for the crash of a voter, so it has to see the crash itself, and as early.
    pub(super) fn watched_voters(&self) -> impl Iterator<Item = NodeId> {
        let watches = self.membership.is_guarded(self.config.id);
        let voters = self.leading.voters().iter().copied();
        voters.filter(move |id| watches && *id != self.config.id && self.membership.is_live(*id))
    }

    fn effect(&self, now: Now, said: Signed<'_>) -> Effect {
        match said {
            Signed::Member(info) => self.effect_of_record(now, info),
            Signed::Left(subject) => self.effect_of_leave(now, subject),
            Signed::Forget(id) if self.is_forgotten(id) => Effect::None,
            Signed::Forget(_) => Effect::Changes(Unsigned::Forget),
            Signed::Leader(news) => match self.leading.news() {
                Some(held) if held == news => Effect::Repeats,
                Some(held)
                    if self.leading.is_confirmed()
                        && held.cluster_id == news.cluster_id
                        && held.is_newer_than(news) =>
                {
                    Effect::None
                }
                _ => Effect::Changes(Unsigned::News),
            },
        }
    }

    fn effect_of_record(&self, now: Now, info: &MemberInfo) -> Effect {
        let changes = Effect::Changes(Unsigned::Record);
        let listed = self.membership.table().get(info.id).map(|it| &it.info);
        let Some(held) = listed.filter(|held| held.role == Role::Manager) else {
            let of_manager = info.role == Role::Manager || self.leading.voters().contains(&info.id);
            let counts = of_manager && !self.is_forgotten(info.id);
            return if counts { changes } else { Effect::None };
        };
        match order(now, info.incarnation, held.incarnation) {
            Ordering::Less => Effect::None,
            // Another run under our own id could make this node stop as a copy.
            Ordering::Equal if info.run == held.run => Effect::Repeats,
            _ => changes,
        }
    }

    fn effect_of_leave(&self, now: Now, subject: Subject) -> Effect {
        let listed = self.membership.table().get(subject.id);
        let Some(held) = listed.filter(|held| held.info.role == Role::Manager) else {
            return Effect::None;
        };
        match order(now, subject.incarnation, held.info.incarnation) {
            Ordering::Less => Effect::None,
            Ordering::Equal if held.state == MemberState::Left => Effect::Repeats,
            _ => Effect::Changes(Unsigned::Leave),
        }
    }
}

/// A lower incarnation that replaces one from the future needs a proof, like a higher one.
fn order(now: Now, said: Incarnation, held: Incarnation) -> Ordering {
    match corrects(now, said, held) {
        true => Ordering::Greater,
        false => said.cmp(&held),
    }
}
