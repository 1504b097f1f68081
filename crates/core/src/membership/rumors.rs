//! Rumors: handles the reports that other nodes send about members.
//!
//! Only the member itself announces that it is alive. A member that has failed or left needs a
//! higher incarnation to become alive again. A report that a member has failed or left applies only
//! to the incarnation in the report. A report from another node never changes which node owns an
//! address. The owner changes only when a node answers from that address.

use rand_chacha::ChaCha12Rng;

use super::Membership;
use super::act::{Act, Cause, Heard};
use super::ahead::{corrects, is_ahead, made_up};
use super::entry::Entry;
use super::probe::Reason;
use super::story::Fact;
use crate::bugs::Bug;
use crate::clock::Now;
use crate::id::{Incarnation, NodeId};
use crate::types::{Event, ForgetReason, MemberState, Role};
use crate::wire::{MemberInfo, MemberRecord, Subject};

/// Maximum number of members in the member list, in any state.
const MEMBERS_MAX: usize = 65_536;

impl Membership {
    /// Handles an announcement that a member is alive. Any node may have forwarded the
    /// announcement.
    pub(crate) fn hear_alive(
        &mut self,
        now: Now,
        info: MemberInfo,
        rng: &mut ChaCha12Rng,
    ) -> Heard {
        let subject = Subject {
            id: info.id,
            incarnation: info.incarnation,
        };
        if info.id == self.table.me() {
            return self.handle_rival(now, info, rng);
        }
        if self.forgotten.has(info.id) {
            return Heard::Forgotten;
        }
        if is_ahead(now, info.incarnation) {
            return Heard::Ahead;
        }
        let signed = self.guards_managers && info.role == Role::Manager;
        let listed = self.table.get(info.id);
        if signed && listed.is_some_and(|entry| entry.info.incarnation >= info.incarnation) {
            self.drop_impostor(info.id);
        }
        let retired = match signed {
            true => &self.retired_managers,
            false => &self.retired,
        };
        let full = self.table.len() >= MEMBERS_MAX && !signed;
        match self.table.get_mut(info.id) {
            Some(entry) if corrects(now, info.incarnation, entry.info.incarnation) => {}
            Some(entry)
                if info.incarnation < entry.info.incarnation && !self.bugs.has(Bug::OlderWins) =>
            {
                return Heard::Old;
            }
            Some(entry) if info.incarnation == entry.info.incarnation => {
                entry.info.messages = entry.info.messages.max(info.messages);
                return Heard::Old;
            }
            Some(_) => {}
            None if retired.has_left(now, subject) => return Heard::Old,
            None if full => return Heard::Old,
            None => {}
        }
        if let Some(heard) = self.hold_back(now, &info) {
            return heard;
        }
        if self.table.others_at(info.address, info.id).is_empty() {
            self.admit(now, info);
            return Heard::News;
        }
        // Any node can crowd out or answer a claim. So a signed record does not wait for one. Its
        // manager then counts as live, and the claim can supersede only members that are not.
        if signed {
            self.admit(now, info.clone());
        }
        self.verify_claim(now, info, rng);
        Heard::News
    }

    /// Handles an accusation: the node `by` got no answer from the member `subject`.
    pub(crate) fn hear_suspect(&mut self, now: Now, subject: Subject, by: NodeId) -> Heard {
        let subject = self.as_signed(subject);
        if subject.id == self.table.me() {
            return self.refute_above(now, subject.incarnation);
        }
        let Some(entry) = self.table.get(subject.id) else {
            return Heard::Old;
        };
        let held = entry.info.incarnation;
        if subject.incarnation < held || made_up(now, subject.incarnation, held) {
            return Heard::Old;
        }
        match entry.state {
            MemberState::Failed | MemberState::Left => Heard::Old,
            MemberState::Suspect => {
                if !self.suspects.accuse(subject.id, by) {
                    return Heard::Old;
                }
                self.table.note(now, subject.id, Fact::Accused(by));
                Heard::News
            }
            MemberState::Alive => {
                let live = self.table.live().len();
                self.suspects.suspect(now.mono, subject.id, by, live);
                self.table
                    .set_state(now, subject.id, subject.incarnation, MemberState::Suspect);
                self.table.note(now, subject.id, Fact::Suspected(by));
                self.tell(subject.id, Event::MemberSuspect);
                Heard::News
            }
        }
    }

    /// Handles a report that the node `by` has declared the member `subject` failed. If the report
    /// proves a crash, it counts as new, even if the member is already listed as failed. The new
    /// information is that the process cannot come back.
    pub(crate) fn hear_failed(
        &mut self,
        now: Now,
        subject: Subject,
        by: NodeId,
        cause: Cause,
    ) -> Heard {
        if subject.id == self.table.me() {
            return self.refute_above(now, subject.incarnation);
        }
        let heard = self.end_life(now, subject, Some(cause), by);
        if self.note_cause(subject, Some(cause)) {
            Heard::News
        } else {
            heard
        }
    }

    /// Marks the member as crashed if `cause` is a crash. Returns `true` if this call has added the
    /// mark.
    fn note_cause(&mut self, subject: Subject, cause: Option<Cause>) -> bool {
        let entry = self.table.get_mut(subject.id);
        let entry = entry.filter(|entry| cause == Some(Cause::Crash) && entry.subject() == subject);
        entry.is_some_and(Entry::prove_crash)
    }

    /// Handles a member's announcement that it is leaving the cluster.
    pub(crate) fn hear_left(&mut self, now: Now, subject: Subject) -> Heard {
        if subject.id == self.table.me() {
            // This node has sent the announcement itself, either from this process or before a
            // restart.
            return Heard::Old;
        }
        if is_ahead(now, subject.incarnation) {
            return Heard::Ahead;
        }
        self.retired.left(now, subject);
        if self.is_manager(subject.id) {
            self.retired_managers.left(now, subject);
        }
        self.end_life(now, subject, None, subject.id)
    }

    /// Drops a member that an operator has removed permanently, and adds its id to the
    /// forgotten ids.
    pub(crate) fn hear_forget(&mut self, id: NodeId) -> Heard {
        if !self.forgotten.add(id) {
            return Heard::Old;
        }
        self.drop_member(id, ForgetReason::Operator);
        self.claims.take(id);
        Heard::News
    }

    /// Handles a member record from a reconciliation. A record with the state *failed* or
    /// *left* has an effect only if this node lists the member. For an unlisted member,
    /// such a record is only a hint that a node may run at that address.
    pub(crate) fn hear_record(
        &mut self,
        now: Now,
        record: MemberRecord,
        by: NodeId,
        rng: &mut ChaCha12Rng,
    ) -> Heard {
        let subject = Subject {
            id: record.info.id,
            incarnation: record.info.incarnation,
        };
        match record.state {
            MemberState::Alive if self.bugs.has(Bug::AdoptedLeaver) && self.holds_left(subject) => {
                self.admit(now, record.info);
                Heard::News
            }
            MemberState::Alive | MemberState::Suspect if subject.id != self.table.me() => {
                let heard = self.hear_alive(now, record.info, rng);
                if record.state == MemberState::Suspect {
                    self.hear_suspect(now, subject, by);
                }
                heard
            }
            MemberState::Alive => self.hear_alive(now, record.info, rng),
            _ if self.table.get(subject.id).is_none() => Heard::Old,
            MemberState::Left if subject.id != self.table.me() => self.hear_left(now, subject),
            MemberState::Suspect | MemberState::Failed | MemberState::Left => {
                self.hear_suspect(now, subject, by)
            }
        }
    }

    // --- helpers ---

    fn holds_left(&self, subject: Subject) -> bool {
        let held = self.table.get(subject.id);
        held.is_some_and(|held| held.state == MemberState::Left && held.subject() == subject)
    }

    fn admit(&mut self, now: Now, info: MemberInfo) {
        let id = info.id;
        let before = self
            .table
            .get(id)
            .map(|entry| (entry.state, (entry.info.run, entry.info.address)));
        let (incarnation, address) = (info.incarnation, info.address);
        let process = (info.run, info.address);
        self.table.put(now, info);
        self.crashes.settled(id);
        self.hearsay.remove(&id);
        self.claims.take(id);
        if !self.bugs.has(Bug::StaleSuspicion) {
            self.suspects.remove(id);
        }
        if before.is_some_and(|(_, (_, address))| address != process.1) {
            // Answers to probes of the old address cannot arrive any more.
            self.settle(id);
            self.acts.push_back(Act::Moved(id));
        }
        match before {
            Some((MemberState::Suspect | MemberState::Failed, before)) if before == process => {
                self.damping.came_back(now.mono, id);
            }
            Some((_, before)) if before == process => {}
            _ => self.damping.forget(id),
        }
        let alive = Fact::Alive(incarnation, address);
        let (fact, tell) = match before {
            Some((MemberState::Suspect, _)) => (Fact::Refuted(incarnation, address), true),
            // The member is already alive in our view: it may have refuted a suspicion that never
            // reached this node. Report an event only if the member's address or process has
            // changed.
            Some((MemberState::Alive, before)) => (alive, before != process),
            Some((MemberState::Failed | MemberState::Left, _)) | None => (alive, true),
        };
        self.table.note(now, id, fact);
        if tell {
            self.tell(id, Event::MemberAlive);
        }
    }

    /// Probes the address of a listed member, because a new node claims this address. The new node
    /// replaces the member only if the answer contains the new id. A report from another node is
    /// not enough.
    ///
    /// Suppose that node A has moved away, and node B now has A's old address. Without the probe, a
    /// delayed rumor that lists A at this address would remove B.
    fn verify_claim(&mut self, now: Now, info: MemberInfo, rng: &mut ChaCha12Rng) {
        let (reason, address) = (Reason::Claim(info.id), info.address);
        // One probe is enough, even if several messages report the new node at this address.
        if self.claims.add(now.mono, info) && !self.detector.is_probing_at(reason, address) {
            self.start_probe(now, reason, address, rng);
        }
    }

    /// Adds the new node `id` to the member list, after the node has answered at its announced
    /// address. If another member is listed at that address, removes that member. Exception: a
    /// member that may have moved to another address stays in the list. So does a guarded manager
    /// if the new node is a worker: a superseded voter counts as gone for good.
    pub(super) fn grant_claim(&mut self, now: Now, id: NodeId) {
        let Some(info) = self.claims.take(id) else {
            return;
        };
        for old in self.table.others_at(info.address, id) {
            let outranks = self.is_guarded(old) && info.role == Role::Worker;
            if old != self.table.me() && !outranks && !self.may_have_moved(old, id) {
                self.drop_member(old, ForgetReason::Superseded);
            }
        }
        self.admit(now, info);
    }

    /// Whether `old` may have moved to another address. `old` was listed at the address that `heir`
    /// now uses.
    ///
    /// If two nodes swap their addresses, this node may learn the new address of `heir` first. Then
    /// `old` is still alive, and will soon announce its own new address. If that announcement never
    /// arrives, `old` is declared failed, like any silent member.
    fn may_have_moved(&self, old: NodeId, heir: NodeId) -> bool {
        self.claims.has(old) || (self.is_live(old) && self.is_live(heir))
    }

    /// Marks a member as failed or left. `cause` is the cause of the failure, or `None`
    /// if the member has left.
    fn end_life(&mut self, now: Now, subject: Subject, cause: Option<Cause>, by: NodeId) -> Heard {
        let state = cause.map_or(MemberState::Left, |_| MemberState::Failed);
        self.claims.take(subject.id);
        let Some(entry) = self.table.get(subject.id) else {
            return Heard::Old;
        };
        let held = entry.info.incarnation;
        let stale = subject.incarnation < held || made_up(now, subject.incarnation, held);
        // The state `Left` replaces the state `Failed`, because the member chose to leave. `Failed`
        // never replaces `Left`.
        let settled = match entry.state {
            MemberState::Left => !self.bugs.has(Bug::LeaverFails),
            MemberState::Failed => state == MemberState::Failed,
            MemberState::Alive | MemberState::Suspect => false,
        };
        if stale || settled {
            return Heard::Old;
        }
        self.table
            .set_state(now, subject.id, subject.incarnation, state);
        // Record the proof of a crash before the `MemberFailed` event is created. The
        // event must contain this proof, because the managers base their decisions on it.
        self.note_cause(subject, cause);
        self.settle(subject.id);
        let left = state == MemberState::Left;
        if left {
            self.damping.forget(subject.id);
        }
        let fact = if left {
            Fact::Left(by)
        } else {
            Fact::Failed(by)
        };
        self.table.note(now, subject.id, fact);
        self.tell(
            subject.id,
            if left {
                Event::MemberLeft
            } else {
                Event::MemberFailed
            },
        );
        Heard::News
    }

    fn refute_above(&mut self, now: Now, accused: Incarnation) -> Heard {
        let mine = self.myself().incarnation;
        if self.leaving || accused < mine || made_up(now, accused, mine) {
            return Heard::Old;
        }
        self.refutations += 1;
        self.detector.note_own_fault();
        if self.bugs.has(Bug::FlatRefutation) {
            self.acts.push_back(Act::Refute);
            return Heard::Old;
        }
        self.raise_incarnation(now, accused);
        // The new incarnation refutes the accusation. Return `Old`, so that the
        // accusation is not forwarded.
        Heard::Old
    }
}
