//! Membership: decides which nodes are in the cluster, and which of them are
//! alive.
//!
//! Membership uses SWIM with Lifeguard. In addition, it uses direct evidence of crashes. It returns
//! its decisions as [`Act`]s (actions for the caller). The parent module turns these actions into
//! packets, rumors and events. So membership needs no packets, rings or sockets.
//!
//! [`Membership`] combines several components. Each component has one task, and calls no other
//! component. This file handles commands and time. The file `evidence` handles what this node
//! observes itself, and the file `rumors` handles reports from other nodes.
//!
//! Sources: SWIM (Das et al., DSN 2002); Lifeguard (arXiv:1707.00788).

mod act;
mod addresses;
mod ahead;
mod awareness;
mod claims;
mod clones;
mod confirm;
mod crashes;
mod damping;
mod entry;
mod evidence;
mod failure_detector;
mod forgotten;
mod future;
mod hearsay;
mod probe;
mod reaper;
mod retired;
mod rivals;
mod rumors;
mod schedule;
mod story;
mod suspects;
mod suspicion;
mod table;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use rand_chacha::ChaCha12Rng;

use crate::bugs::{Bug, Bugs};
use crate::clock::{Mono, Now};
use crate::id::{Incarnation, MessageCounter, NodeId, RunId};
use crate::tuning::Tuning;
use crate::types::{Event, ForgetError, ForgetReason, Histogram, Member, MemberState, Timer};
use crate::wire::{MemberInfo, MemberRecord, Subject};
pub(crate) use act::{Act, Cause, Heard};
pub(crate) use ahead::{corrects, is_ahead};
use claims::Claims;
use crashes::Crashes;
use damping::Damping;
use entry::Entry;
use failure_detector::FailureDetector;
pub(crate) use forgotten::Forgotten;
use reaper::Reaper;
use retired::Retired;
use rivals::Rivals;
use suspects::Suspects;
pub(crate) use table::{Change, Table};

/// The membership of one node.
#[derive(Debug)]
pub(crate) struct Membership {
    table: Table,
    retired: Retired,
    /// The members that left while they were listed as managers. Anybody can add to `retired`, so
    /// that list must not keep a guarded manager out.
    retired_managers: Retired,
    /// Whether the caller lets only signed records and leaves of managers through.
    guards_managers: bool,
    /// The verdicts on guarded managers that this node has heard, and not reached itself.
    hearsay: BTreeMap<NodeId, (Cause, NodeId)>,
    forgotten: Forgotten,
    detector: FailureDetector,
    suspects: Suspects,
    crashes: Crashes,
    damping: Damping,
    claims: Claims,
    rivals: Rivals,
    /// The incarnation that this process has given up, because it was in the [`future`].
    former: Option<Incarnation>,
    reaper: Reaper,
    leaving: bool,
    acts: VecDeque<Act>,
    bugs: Bugs,
    pub(crate) probes_sent: u64,
    pub(crate) probes_failed: u64,
    pub(crate) refutations: u64,
}

impl Membership {
    pub(crate) fn new(
        now: Now,
        me: MemberInfo,
        interval: Duration,
        tuning: Tuning,
        forgotten: Vec<NodeId>,
        bugs: Bugs,
        rng: &mut ChaCha12Rng,
    ) -> Self {
        Self {
            retired: Retired::default(),
            retired_managers: Retired::default(),
            guards_managers: false,
            hearsay: BTreeMap::new(),
            forgotten: Forgotten::new(forgotten),
            detector: FailureDetector::new(now.mono, interval, &tuning, bugs, rng),
            suspects: Suspects::new(me.id, interval, tuning),
            crashes: Crashes::new(tuning.witnesses),
            damping: Damping::default(),
            claims: Claims::default(),
            rivals: Rivals::new(now.mono, me.incarnation.0),
            former: None,
            reaper: Reaper::new(now.mono),
            leaving: false,
            acts: VecDeque::new(),
            bugs,
            probes_sent: 0,
            probes_failed: 0,
            refutations: 0,
            table: Table::new(now, me),
        }
    }

    // --- getters ---

    pub(crate) fn table(&self) -> &Table {
        &self.table
    }

    pub(crate) fn myself(&self) -> &MemberInfo {
        self.table.myself()
    }

    pub(crate) fn awareness(&self) -> u32 {
        self.detector.awareness()
    }

    /// All live members, including this node.
    pub(crate) fn live(&self) -> &[NodeId] {
        self.table.live()
    }

    pub(crate) fn is_live(&self, id: NodeId) -> bool {
        self.table.get(id).is_some_and(Entry::is_live)
    }

    /// Whether a live member sends packets but does not answer at its address.
    pub(crate) fn is_unreachable(&self, id: NodeId) -> bool {
        self.is_live(id) && self.damping.is_told(id)
    }

    pub(crate) fn forgotten(&self) -> &Forgotten {
        &self.forgotten
    }

    pub(crate) fn is_forgotten(&self, id: NodeId) -> bool {
        self.forgotten.has(id)
    }

    /// Whether an operator can remove this member permanently. `counts` is true if the member is a
    /// voter, according to the latest information about the leader. Such a member can be removed
    /// even if it is no longer in the member list.
    pub(crate) fn may_forget(
        &self,
        id: NodeId,
        force: bool,
        counts: bool,
    ) -> Result<(), ForgetError> {
        let known = self.forgotten.has(id);
        match self.table.get(id) {
            _ if id == self.table.me() => Err(ForgetError::Myself),
            None if !(known || counts || force) => Err(ForgetError::Unknown),
            Some(entry) if entry.is_live() && !force => Err(ForgetError::Alive),
            _ if self.forgotten.is_full() && !known => {
                let max = forgotten::ASKED_MAX;
                Err(ForgetError::Full { max })
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn snapshot(&self, id: NodeId) -> Option<Member> {
        self.table.get(id).map(Entry::snapshot)
    }

    /// The longest time that the member `id` normally needs to answer, if no packet is lost.
    pub(crate) fn answer_within(&self, id: NodeId) -> Duration {
        self.detector.answer_within(&self.table, id)
    }

    /// Returns `count` random live members. Excludes this node, and every member for which `skip`
    /// returns `true`.
    pub(crate) fn sample(
        &self,
        count: usize,
        rng: &mut ChaCha12Rng,
        skip: impl FnMut(NodeId) -> bool,
    ) -> Vec<NodeId> {
        self.table.sample(count, rng, skip)
    }

    /// Returns the member's record if the member is a suspect. The record is sent with a
    /// ping, so that the member learns of the suspicion.
    pub(crate) fn accused(&self, target: NodeId) -> Option<MemberRecord> {
        self.table.accused(target)
    }

    /// The same as [`Self::accused`], if this node is the only accuser.
    pub(crate) fn accused_by_us_alone(&self, target: NodeId) -> Option<MemberRecord> {
        self.suspects
            .is_ours(target)
            .then(|| self.accused(target))?
    }

    /// Number of probes that wait for an answer.
    pub(crate) fn probing(&self) -> usize {
        self.detector.in_flight()
    }

    /// A histogram of the round-trip times of probes.
    pub(crate) fn round_trips(&self) -> Histogram {
        self.detector.round_trips()
    }

    // --- commands ---

    /// Marks this node as left. From now on, this node accuses no member.
    pub(crate) fn leave(&mut self, now: Now) -> Subject {
        self.leaving = true;
        let (id, incarnation) = (self.table.me(), self.myself().incarnation);
        self.table
            .set_state(now, id, incarnation, MemberState::Left);
        self.detector.stop();
        self.crashes.close_all();
        Subject { id, incarnation }
    }

    /// Removes a member permanently. Call [`may_forget`](Self::may_forget) first.
    pub(crate) fn forget(&mut self, id: NodeId) -> (Option<Member>, Subject) {
        let member = self.snapshot(id);
        let incarnation = member.as_ref().map_or(Incarnation(0), |it| it.incarnation);
        self.hear_forget(id);
        (member, Subject { id, incarnation })
    }

    /// Sets whether managers are [guarded](hearsay).
    pub(crate) fn guard_managers(&mut self, guards: bool) {
        self.guards_managers = guards;
    }

    /// Drops a worker that is listed under the id of the manager `id`. Its record was forged
    /// before this node knew the manager, and may have a higher incarnation than the true one.
    pub(crate) fn drop_impostor(&mut self, id: NodeId) {
        if self.guards_managers && id != self.table.me() && !self.is_manager(id) {
            self.drop_member(id, ForgetReason::Reaped);
        }
    }

    /// Records which of our encryption salts the member `id` knows. A member knows a salt if its
    /// replay protection tracks that salt. `salt` is a short id for the salt, or 0 if the member
    /// knows no salt.
    pub(crate) fn set_introduced(&mut self, id: NodeId, salt: u16) {
        if let Some(entry) = self.table.get_mut(id) {
            entry.introduced = salt;
        }
    }

    /// Updates the message counter (the number of rumors that this process has created) in this
    /// node's own record.
    pub(crate) fn set_messages(&mut self, messages: MessageCounter) {
        if let Some(entry) = self.table.get_mut(self.table.me()) {
            entry.info.messages = messages;
        }
    }

    /// Records that the member `id` has created the rumor with the number `counter`. The member's
    /// record keeps the highest such number.
    pub(crate) fn counted(&mut self, id: NodeId, run: RunId, counter: MessageCounter) {
        if let Some(entry) = self.table.get_mut(id)
            && entry.info.run == run
        {
            entry.info.messages = entry.info.messages.max(counter);
        }
    }

    /// Updates the cookie in this node's own record. Another node has to echo this cookie in the
    /// first packet that it sends to this node.
    pub(crate) fn set_cookie(&mut self, cookie: u64) {
        if let Some(entry) = self.table.get_mut(self.table.me()) {
            entry.info.cookie = cookie;
        }
    }

    /// Sets whether this node's next probes ask members for their wall-clock time.
    pub(crate) fn ask_time(&mut self, asks: bool) {
        self.detector.ask_time(asks);
    }

    /// Drops the open probes after this process was suspended for the time `gap`. A missing answer
    /// during the suspension is not evidence against a member. After a long suspension, this node
    /// announces a higher incarnation, to refute possible suspicions.
    pub(crate) fn thaw(&mut self, now: Now, gap: Duration) {
        if self.bugs.has(Bug::HastyWaking) {
            return;
        }
        self.detector.thaw(now.mono);
        self.crashes.close_all();
        self.rivals.rival = None;
        self.suspects.be_quiet(now.mono);
        self.suspects.postpone(gap);
        // Announce a higher incarnation only if the pause was long enough for a suspicion to
        // expire. During a shorter pause, other nodes cannot have declared this node failed.
        // Needless announcements harm an overloaded machine: many delayed nodes would send them,
        // and would delay each other even more.
        if !self.leaving && self.suspects.can_end_within(gap) {
            let mine = self.myself().incarnation;
            self.raise_incarnation(now, mine);
            // A copy of this node may have taken its place, and have the newer data by now.
            self.rivals.since_ms = self.rivals.since_ms.max(now.wall_ms);
            self.rivals.since = now.mono;
        }
    }

    /// Announces the new address of this node, and drops the open probes. These probes were sent
    /// from the old address, so a missing answer is no evidence against a member.
    pub(crate) fn readdress(&mut self, now: Now, address: SocketAddr) {
        self.detector.clear();
        self.crashes.clear();
        self.damping.clear();
        self.suspects.be_quiet(now.mono);
        // Other members may still be listed at our new address. Drop such a member if it has failed
        // or left. Keep a live member, because it will announce its own new address.
        for old in self.table.others_at(address, self.table.me()) {
            if !self.is_live(old) {
                self.drop_member(old, ForgetReason::Superseded);
            }
        }
        let mut info = self.myself().clone();
        info.address = address;
        self.say_alive(now, info);
    }

    /// Postpones all deadlines, because this node woke up too late. `by` is the length of the
    /// delay. Answers may have arrived during the delay and still be unread. So a missing answer is
    /// no evidence against a member yet.
    pub(crate) fn was_late(&mut self, by: Duration) {
        if self.bugs.has(Bug::HastyWaking) {
            return;
        }
        self.detector.was_late(by);
        self.crashes.postpone(by);
        self.suspects.postpone(by);
    }

    // --- time ---

    /// When to call [`Membership::on_time`], and for which timer.
    pub(crate) fn deadline(&self) -> (Mono, Timer) {
        let mut first = (self.reaper.deadline(), Timer::Reap);
        if self.leaving {
            return first;
        }
        for (at, why) in [
            (Some(self.detector.deadline()), Timer::Probe),
            (self.rivals.deadline(), Timer::Probe),
            (self.suspects.deadline(), Timer::Suspicion),
            (self.crashes.deadline(), Timer::Confirmation),
        ] {
            if let Some(at) = at
                && at < first.0
            {
                first = (at, why);
            }
        }
        first
    }

    /// Runs the timers that are due. `round_ms` is the current time of the hybrid logical clock,
    /// from which the current probe round is computed. A round skips a member if the member's
    /// uptime is shorter than `spared`.
    pub(crate) fn on_time(
        &mut self,
        now: Now,
        round_ms: u64,
        spared: Duration,
        rng: &mut ChaCha12Rng,
    ) {
        if self.reaper.is_due(now.mono) {
            self.reap(now);
        }
        if self.leaving {
            return;
        }
        self.release_held(now, rng);
        if self.detector.is_round_due(now.mono) {
            self.begin_round(now, round_ms, spared, rng);
        }
        while let Some((seq, step)) = self.detector.due(now.mono) {
            self.take_step(now, seq, step, rng);
        }
        self.judge_crashes(now, rng);
        self.judge_suspects(now);
    }

    // --- outputs ---

    /// Returns the next task for the caller.
    pub(crate) fn poll(&mut self) -> Option<Act> {
        self.acts.pop_front()
    }

    /// Members that have become alive, or are no longer alive, since the last
    /// call.
    pub(crate) fn take_changes(&mut self) -> Vec<Change> {
        self.table.take_changes()
    }

    // --- helpers ---

    /// Cancels the probes, the suspicion and the crash check of a member whose state has changed.
    fn settle(&mut self, id: NodeId) {
        self.detector.settled(id);
        self.crashes.settled(id);
        self.suspects.remove(id);
        self.hearsay.remove(&id);
    }

    fn drop_member(&mut self, id: NodeId, reason: ForgetReason) {
        self.settle(id);
        self.damping.forget(id);
        if let Some(entry) = self.table.remove(id) {
            let member = entry.snapshot();
            self.acts
                .push_back(Act::Tell(Event::MemberForgotten { member, reason }));
        }
    }

    fn raise_incarnation(&mut self, now: Now, above: Incarnation) {
        let mut info = self.myself().clone();
        info.incarnation = info.incarnation.max(above);
        self.say_alive(now, info);
    }

    /// Announces `info` with the next higher incarnation.
    fn say_alive(&mut self, now: Now, mut info: MemberInfo) {
        info.incarnation = info.incarnation.next();
        self.table.put(now, info);
        self.acts.push_back(Act::Refute);
    }

    fn reap(&mut self, now: Now) {
        self.claims.tidy(now.mono);
        self.damping.tidy(now.mono);
        for id in reaper::overdue(now, &self.table) {
            self.drop_member(id, ForgetReason::Reaped);
        }
    }

    fn tell(&mut self, id: NodeId, event: impl FnOnce(Member) -> Event) {
        if let Some(member) = self.snapshot(id) {
            self.acts.push_back(Act::Tell(event(member)));
        }
    }
}
